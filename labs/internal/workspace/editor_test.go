package workspace

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

// The test of stage 1a calls a stub of stage 1b. In this tree, labs overlay only prints a file that exists already.
func TestEditorRunsAGradedTestWithTheOverlay(t *testing.T) {
	w := made(t, clone(t), "1a")
	file, err := w.OverlayFile("1a")
	require.NoError(t, err)
	plain, err := os.ReadFile(filepath.Join("../../..", plainTestFile))
	require.NoError(t, err)
	require.NoError(t, overlay.Files{
		plainTestFile:               plain,
		"labs/tests/explain/doc.go": []byte("package explain\n"),
		"labs/main.go":              fmt.Appendf(nil, "package main\nimport \"os\"\nfunc main() { os.Stdout.WriteString(%q) }\n", file),
		"labs/tests/1a/a_test.go": []byte("package a\nimport (\"testing\"; \"tinykv/kv/b\"; _ \"tinykv/labs/tests/explain\")\n" +
			"func TestB(t *testing.T) { t.Log(new(b.T).B()) }\n"),
	}.WriteTo(w.Root))
	goTest := func(variable string) (string, error) {
		cmd := exec.Command("go", "test", "-trimpath", "-vet=off", "-v", "./labs/tests/1a")
		cmd.Dir, cmd.Env = w.Root, append(os.Environ(), variable)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	variable := regexp.MustCompile(`TINYKV_\w+`).FindString(string(read(t, w, ".vscode/settings.json")))
	assert.Contains(t, string(read(t, w, ".run/tests.run.xml")), `<env name="`+variable+`" value="1" />`)

	out, err := goTest(variable + "=")
	assert.Error(t, err)
	assert.Contains(t, out, "run make project1a")
	out, err = goTest(variable + "=1")
	assert.NoError(t, err)
	assert.Contains(t, out, "1b solved")
}
