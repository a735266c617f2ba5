// Hidden packs.

package grade_test

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// write writes files to a directory.
func write(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	all := overlay.Files{}
	for p, content := range files {
		all[p] = []byte(content)
	}
	require.NoError(t, all.WriteTo(dir))
}

// hiddenTest is a hidden pack's test file.
const hiddenTest = `package hidden
import (
	"testing"
)
func TestUnseen(*testing.T) {}
func TestUnseenToo(*testing.T) {}`

// packToml is the table for the pack containing hiddenTest.
const packToml = `name = "midterm"
[[test]]
name = "TestUnseen"
points = 3
stage = "9a"
[[test]]
name = "TestUnseenToo"
points = 4
stage = "9a"
`

// Each case introduces one mistake into the valid packToml by replacing c.old with c.new. The error
// must be a single line containing c.want.
func TestLoadPackReportsMistakes(t *testing.T) {
	for name, c := range map[string]struct{ old, new, want string }{
		"unknown key":   {`points = 3`, "points = 3\ncolour = 1", "unknown key: test.colour"},
		"bad name":      {`"midterm"`, `"../x"`, `but has "../x"`},
		"no points":     {`points = 3`, `points = 0`, "TestUnseen is worth 0 points"},
		"unknown stage": {`stage = "9a"`, `stage = "7z"`, `no stage "7z"`},
		"not declared":  {`"TestUnseen"`, `"TestElse"`, "declares TestUnseen, which pack.toml does not list"},
		"only listed": {`name = "TestUnseenToo"`, "name = \"TestUnseenToo\"\npackage = \"x\"",
			"declares TestUnseenToo"},
		"listed twice":     {`"TestUnseenToo"`, `"TestUnseen"`, "TestUnseen is listed twice"},
		"escapes":          {`stage = "9a"`, "stage = \"9a\"\npackage = \"../..\"", "not a directory inside the pack"},
		"negative timeout": {`stage = "9a"`, "stage = \"9a\"\ntimeout_seconds = -1", "negative timeout"},
		"not toml":         {`points = 3`, `points = `, "pack.toml"},
	} {
		pack := t.TempDir()
		write(t, pack, map[string]string{
			grade.PackFile: strings.Replace(packToml, c.old, c.new, 1), "unseen_test.go": hiddenTest,
		})
		_, err := grade.LoadPack(pack, []course.Stage{stage9a})
		assert.ErrorContains(t, err, c.want, name)
		assert.NotContains(t, err.Error(), "\n", name)
	}
}

func TestPackMayBeAModule(t *testing.T) {
	for _, dir := range []string{".", "engine"} {
		root := t.TempDir()
		write(t, root, map[string]string{
			grade.PackFile:           strings.ReplaceAll(packToml, "stage", "package = '"+dir+"'\nstage"),
			path.Join(dir, "go.mod"): "module midterm\n", path.Join(dir, "a_test.go"): hiddenTest,
		})
		pack, err := grade.LoadPack(root, []course.Stage{stage9a})
		require.NoError(t, err)
		assert.Equal(t, []string{path.Join(pack.Stages[0].TestDir, "a_test.go")}, pack.Files.Paths())
	}
}
