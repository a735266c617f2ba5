// An editor's test button runs plain go test, without the overlay that replaces other stages' stubs
// with their solutions. A workspace's editor settings set an environment variable. If it is set,
// the tests rebuild themselves with the overlay. Otherwise, they say which make command to use.

package workspace

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/internal/overlay"
)

// editorWorkspace returns a workspace in which a package's test calls a stage 1b stub, and a
// function that runs that test with an environment variable and flags. The workspace has a fake
// labs program that just prints the path of an overlay file written in advance.
func editorWorkspace(t *testing.T, pkg string) (w *Tree, goTest func(string, ...string) (string, error)) {
	w = made(t, clone(t), "1a")
	file, err := w.OverlayFile("1a", combined(t, w, "1a"))
	require.NoError(t, err)
	plain, err := os.ReadFile(filepath.Join("../../..", plainTestFile))
	require.NoError(t, err)
	files := overlay.Files{
		plainTestFile:            plain,
		"internal/editor/doc.go": []byte("package editor\n"),
		"labs/cmd/labs/main.go": fmt.Appendf(nil,
			"package main\nimport \"os\"\nfunc main() { os.Stdout.WriteString(%q) }\n", file),
		"labs/tests/1a/e_test.go": fmt.Appendf(nil, editorSource, "a"),
		pkg + "/a_test.go": []byte("package a\nimport (\"testing\"; \"tinykv/kv/b\")\n" +
			"func TestB(t *testing.T) { t.Log(new(b.T).B()) }\n"),
	}
	addEditorFiles(files, w.stages)
	// The template imports from the real module, whose path changes when it is published.
	module := strings.TrimSuffix(reflect.TypeFor[Tree]().PkgPath(), "/labs/internal/workspace")
	for name, content := range files {
		files[name] = []byte(strings.ReplaceAll(string(content), module, "tinykv"))
	}
	require.NoError(t, files.WriteTo(w.Root))
	return w, func(variable string, flags ...string) (string, error) {
		cmd := exec.Command("go", "test", "-trimpath", "-vet=off", "-v", "./"+pkg)
		cmd.Args = append(cmd.Args, flags...)
		cmd.Dir = w.Root
		cmd.Env = append(os.Environ(), variable)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

func TestEditorRunsAGradedTestWithTheOverlay(t *testing.T) {
	w, goTest := editorWorkspace(t, "labs/tests/1a")

	// The VS Code and GoLand settings must name the same variable.
	settings := string(read(t, w, ".vscode/settings.json"))
	variable := regexp.MustCompile(`TINYKV_\w+`).FindString(settings)
	assert.Contains(t, string(read(t, w, ".run/tests.run.xml")), `<env name="`+variable+`" value="1" />`)

	out, err := goTest(variable + "=")
	assert.Error(t, err)
	assert.Contains(t, out, "run make project1a")
	out, err = goTest(variable + "=1")
	assert.NoError(t, err)
	assert.Contains(t, out, "1b solved")
	assert.NotContains(t, git(t, w.Root, "status", "--porcelain"), Dir, "git ignores the overlay")
}

func TestEditorRunsAStudentsOwnTestWithTheOverlay(t *testing.T) {
	_, goTest := editorWorkspace(t, "kv/a")
	out, err := goTest("TINYKV_EDITOR=")
	assert.Error(t, err)
	assert.Contains(t, out, "run make unit PKG=./kv/a")
	out, err = goTest("TINYKV_EDITOR=1")
	assert.NoError(t, err)
	assert.Contains(t, out, "1b solved")
}

func TestGoTestOfAllStagesTogetherNamesTheSoak(t *testing.T) {
	w, goTest := editorWorkspace(t, "labs/together")
	require.NoError(t, overlay.Files{"labs/together/e_test.go": read(t, w, "labs/tests/1a/e_test.go")}.WriteTo(w.Root))
	out, err := goTest("TINYKV_EDITOR=")
	assert.Error(t, err)
	assert.Contains(t, out, "run make soak STAGE=all")
	assert.NotContains(t, out, "panic")
}

const racyTest = `package a

import "testing"

func TestRace(*testing.T) {
	n, done := 0, make(chan bool)
	go func() { n++; close(done) }()
	n++
	<-done
}
`

func TestEditorKeepsTheRaceDetector(t *testing.T) {
	w, goTest := editorWorkspace(t, "labs/tests/1a")
	require.NoError(t, overlay.Files{"labs/tests/1a/race_test.go": []byte(racyTest)}.WriteTo(w.Root))
	out, err := goTest("TINYKV_EDITOR=1", "-race")
	if strings.Contains(out, "-race requires cgo") {
		prerequisite.Missing(t, "the race detector needs cgo: install the package gcc")
	}
	assert.Error(t, err)
	assert.Contains(t, out, "1b solved", "the second build has run")
	assert.Contains(t, out, "DATA RACE")
}
