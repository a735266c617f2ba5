// Tests that run the real go command with an overlay.

package overlay

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// module writes a small module to disk.
func module(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	err := Files{
		"go.mod": []byte("module example\n\ngo 1.26\n"),
		"a/a.go": []byte("package a\n\nimport _ \"embed\"\n\n//go:embed a.txt\nvar Text string\n\n" +
			"func Where() string { return \"disk\" }\n"),
		"a/a.txt":     []byte("disk"),
		"a/a_test.go": []byte("package a\n\nimport \"testing\"\n\nfunc TestA(t *testing.T) { t.Fatal(\"on disk\") }\n"),
		"main.go":     []byte("package main\n\nimport \"example/a\"\n\nfunc main() { print(a.Where(), a.Text) }\n"),
	}.WriteTo(root)
	require.NoError(t, err)
	return root
}

// goRun runs the go command in root with an overlay. args starts with the subcommand.
func goRun(t *testing.T, root string, changes Files, args ...string) (output string, err error) {
	t.Helper()
	m, err := Mount(root, changes)
	require.NoError(t, err)
	defer m.Close()
	cmd := exec.Command("go", append([]string{args[0], "-trimpath", m.Flag()}, args[1:]...)...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "GOTOOLCHAIN=local", "GOFLAGS=")
	raw, err := cmd.CombinedOutput()
	return m.Origin(string(raw)), err
}

func TestGoCommandSeesTheOverlay(t *testing.T) {
	root := module(t)

	// The overlay replaces an embedded file and a Go file, and adds a Go file.
	binary := filepath.Join(t.TempDir(), "main")
	output, err := goRun(t, root, Files{
		"a/a.txt": []byte("laid over"),
		"a/a.go":  []byte("package a\n\nimport _ \"embed\"\n\n//go:embed a.txt\nvar Text string\n"),
		"a/b.go":  []byte("package a\n\nfunc Where() string { return \"new \" }\n"),
	}, "build", "-o", binary, ".")
	require.NoError(t, err, fmt.Sprint(err, output))
	out, err := exec.Command(binary).CombinedOutput()
	require.NoError(t, err)
	assert.Equal(t, "new laid over", string(out))

	// The overlay deletes a file.
	output, err = goRun(t, root, Files{"a/a_test.go": nil}, "test", "./a")
	require.NoError(t, err)
	assert.Contains(t, output, "no test files")

	// The replacement go.mod requires a Go version that doesn't exist.
	output, err = goRun(t, root, Files{"go.mod": []byte("module example\n\ngo 1.999\n")}, "list", "./a")
	assert.Error(t, err)
	assert.Contains(t, output, "1.999")
}

func TestOriginTranslatesPaths(t *testing.T) {
	root := module(t)
	for _, args := range [][]string{{"build", "./a"}, {"vet", "./a"}} {
		output, err := goRun(t, root, Files{"a/b.go": []byte("package a\n\nfunc b() { undefined() }\n")}, args...)
		assert.Error(t, err)
		assert.Contains(t, output, "a/b.go:3:12: undefined")
		assert.NotContains(t, output, "labs-overlay-")
	}
}

func TestEqualFilesShareTheBuildCache(t *testing.T) {
	root := module(t)
	// The temporary directory's name makes the text unique, so it can't be in the build cache yet.
	changes := Files{
		"a/a.go": []byte("package a\n\nvar Text string\n\nfunc Where() string { return \"" + t.TempDir() + "\" }\n"),
	}
	// compiled builds with a new mount and reports whether the compiler ran. -x prints commands.
	compiled := func() bool {
		output, err := goRun(t, root, changes, "build", "-x", "./a")
		require.NoError(t, err, fmt.Sprint(err, output))
		return strings.Contains(output, "/compile ")
	}
	require.True(t, compiled(), "a text that is new was not compiled, so this test shows nothing")
	assert.False(t, compiled(), "the same text, mounted a second time, was compiled again")
}

func TestMountDoesNotWriteToTheTree(t *testing.T) {
	root := module(t)
	before, err := Read(root)
	require.NoError(t, err)
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	m, err := Mount(root, Files{"a/a.go": nil, "b/b.go": []byte("package b\n")})
	require.NoError(t, err)
	require.NoError(t, m.Close())
	left, _ := os.ReadDir(temporary)
	assert.Empty(t, left)
	after, err := Read(root)
	require.NoError(t, err)
	assert.Empty(t, after.Changes(before), "the tree changed, %v", after.Changes(before).Paths())
}
