// The tests write a small clone of a course and create workspaces from it.

package workspace

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
)

// table is a three-stage course.
var table = []course.Stage{
	{
		ID:        "1a",
		Project:   1,
		Title:     "First",
		TestDir:   "labs/tests/1a",
		Functions: []course.Function{{File: "kv/a/a.go", Name: "A"}},
	},
	{ID: "1b", Project: 1, Title: "Second", TestDir: "labs/tests/1b",
		Functions: []course.Function{{File: "kv/b/b.go", Name: "T.B"}}},
	{ID: "2a", Project: 2, Title: "Third", TestDir: "labs/tests/2a",
		Functions: []course.Function{{File: "kv/b/c.go", Name: "C"}}},
}

// cloneFiles is a tree with the functions listed in table. Each solution contains the word
// "solved".
var cloneFiles = overlay.Files{
	"go.mod":                     []byte("module tinykv\n\ngo 1.26\n"),
	"Makefile":                   []byte("# of the clone\n"),
	"README.md":                  []byte("# of the clone\n"),
	".ci/run":                    []byte("#!/bin/sh\n"),
	"labs/cmd/labs/main.go":      []byte("package main\n\nfunc main() {}\n"),
	"labs/cmd/labs/main_test.go": []byte("package main\n"),
	"labs/x/testdata/a.go":       []byte("package x\n"),
	"labs/mutants/1a.toml":       []byte("secret"),
	"labs/tests/1a/a_test.go":    []byte("package stage1a_test\n\nimport _ \"tinykv/kv/a\"\n"),
	"labs/tests/1b/b_test.go":    []byte("package stage1b_test\n\nimport _ \"tinykv/kv/both\"\n"),
	"labs/tests/2a/c_test.go":    []byte("package stage2a_test\n\nimport _ \"tinykv/kv/both\"\n"),
	"kv/both/both.go":            []byte("package both\n\nimport (\n\t_ \"tinykv/kv/a\"\n\t_ \"tinykv/kv/b\"\n)\n"),
	"kv/tests/bench/go.mod":      []byte("module tinykv/kv/tests/bench\n"),
	"kv/tests/bench/b.go":        []byte("package bench\n"),
	"kv/a/a.go":                  []byte("package a\n\n// A is of 1a.\nfunc A() string { return \"1a solved\" }\n"),
	"kv/b/b.go": []byte("package b\n\n// T is a type.\ntype T struct{}\n\n" +
		"// B is of 1b.\nfunc (t *T) B() string { return help() }\n\nfunc help() string { return \"1b solved\" }\n"),
	"kv/b/c.go": []byte("package b\n\n// C is of 2a.\nfunc C() string { return \"2a solved\" }\n"),
}

// clone writes cloneFiles to a new directory and returns that tree.
func clone(t *testing.T) *Tree {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	root := filepath.Join(t.TempDir(), "clone")
	require.NoError(t, cloneFiles.WriteTo(root))
	return find(t, root)
}

func find(t *testing.T, dir string) *Tree {
	t.Helper()
	tree, err := FindFor(dir, table)
	require.NoError(t, err)
	return tree
}

// made creates a workspace next to the clone, with from as its first stage that has stubs.
func made(t *testing.T, clone *Tree, from string) *Tree {
	t.Helper()
	dir := filepath.Join(filepath.Dir(clone.Root), "workspace-"+from)
	require.NoError(t, clone.Create(t.Context(), dir, Setup{From: from}, t.Logf))
	return find(t, dir)
}

func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := repository{ctx: t.Context(), root: dir}.git(args...)
	require.NoError(t, err)
	return out
}

func TestWorkspaceContainsStarterAndPackedReference(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")

	// The workspace has one commit, which contains the files a student needs but no solutions.
	assert.True(t, w.Student, "the workspace is %+v", w)
	assert.Equal(t, "1a", w.From)
	assert.Equal(t, "1", git(t, w.Root, "rev-list", "--count", "--all"))
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
	tracked := strings.Fields(git(t, w.Root, "ls-files"))
	for _, want := range []string{
		recordFile, referenceFile, "Makefile", "labs/cmd/labs/main.go", "labs/tests/1a/a_test.go", "kv/a/a.go",
	} {
		assert.Contains(t, tracked, want)
	}
	for _, unwanted := range []string{
		"labs/mutants/1a.toml", ".ci/run", "labs/cmd/labs/main_test.go", "labs/x/testdata/a.go", "kv/tests/bench/b.go",
	} {
		assert.NotContains(t, tracked, unwanted)
	}
	history := git(t, w.Root, "log", "-p", "--all", "--", "*.go")
	assert.NotContains(t, history, "solved", "a solution stands in the history")

	// Its archive contains the entire reference, even in a clone of the workspace.
	git(t, w.Root, "clone", "-q", ".", "../copy")
	reference, err := find(t, filepath.Join(w.Root, "../copy/kv")).Reference()
	require.NoError(t, err)
	original, err := clone.Reference()
	require.NoError(t, err)
	assert.Empty(t, reference.Changes(original).Paths())

	// It compiles and doesn't mention where it was created.
	shell(t, w, "GOPROXY=off go vet ./kv/... ./labs/...")
	assert.NotContains(t, git(t, w.Root, "show", "--format="), filepath.Dir(clone.Root))
}

// logTo returns a function that appends lines to text.
func logTo(text *string) func(format string, args ...any) {
	return func(format string, args ...any) { *text += fmt.Sprintf(format+"\n", args...) }
}

func TestCreateWithoutGit(t *testing.T) {
	goCommand, err := exec.LookPath("go")
	require.NoError(t, err)
	path := t.TempDir() // a PATH with only the go command
	require.NoError(t, os.Symlink(goCommand, filepath.Join(path, "go")))
	clone := clone(t)
	t.Setenv("PATH", path)
	output := ""
	dir := filepath.Join(filepath.Dir(clone.Root), "workspace")
	require.NoError(t, clone.Create(t.Context(), dir, Setup{From: "1a"}, logTo(&output)))
	assert.NoDirExists(t, filepath.Join(dir, ".git"))
	assert.Contains(t, output, "git is not installed")
	assert.True(t, find(t, dir).Student, "it is no workspace")
}

func TestCreateRejectsBadDirectories(t *testing.T) {
	clone := clone(t)
	beside := filepath.Dir(clone.Root)
	full := filepath.Join(beside, "full")
	link := filepath.Join(beside, "link")
	require.NoError(t, os.Mkdir(full, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(full, "thesis.txt"), []byte("x"), 0o644))
	require.NoError(t, os.Symlink(clone.Root, link))
	for name, c := range map[string]struct{ dir, from, want string }{
		"not empty":            {full, "1a", "it contains thesis.txt"},
		"the clone itself":     {clone.Root, "1a", "is inside"},
		"in the clone":         {filepath.Join(clone.Root, "kv/w"), "1a", "is inside"},
		"in the clone by link": {filepath.Join(link, "w"), "1a", "is inside"},
		"a file":               {filepath.Join(full, "thesis.txt"), "1a", "not a directory"},
		"below a file":         {filepath.Join(full, "thesis.txt/w"), "1a", "not a directory"},
		"an unknown stage":     {filepath.Join(beside, "new"), "9z", "no stage"},
	} {
		err := clone.Create(t.Context(), c.dir, Setup{From: c.from}, t.Logf)
		assert.ErrorContains(t, err, c.want, name)
		assert.NotContains(t, err.Error(), "\n", name)
	}

	// Nothing was created.
	entries, err := os.ReadDir(beside)
	require.NoError(t, err)
	assert.Len(t, entries, 3) // clone, full and link
	tree, _ := overlay.Read(clone.Root)
	assert.False(t, tree.Has("kv/w/go.mod"), "the clone was written to")
	assert.Empty(t, tree.Under("w"))
}

func TestInterruptedCreateLeavesNoFiles(t *testing.T) {
	clone := clone(t)
	empty := filepath.Join(filepath.Dir(clone.Root), "empty")
	require.NoError(t, os.Mkdir(empty, 0o755))
	for _, dir := range []string{filepath.Join(filepath.Dir(clone.Root), "new"), empty} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		tell := func(string, ...any) { cancel() } // the user presses ^C at the first progress line
		require.Error(t, clone.Create(ctx, dir, Setup{From: "1a"}, tell), "an interrupted Create succeeded")
		entries, _ := os.ReadDir(dir)
		assert.Empty(t, entries)
	}
	assert.DirExists(t, empty)
}

// The student starts to work in another terminal while Create is waiting, and then interrupts it.
func TestInterruptedCreateKeepsTheStudentsWork(t *testing.T) {
	for _, name := range []string{"notes.txt", "kv/a/a.go"} {
		clone := clone(t)
		dir := filepath.Join(filepath.Dir(clone.Root), "workspace")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		tell := func(format string, _ ...any) {
			if strings.Contains(format, "modules") {
				require.NoError(t, overlay.Files{name: []byte("// mine\n")}.WriteTo(dir))
				cancel()
			}
		}
		require.Error(t, clone.Create(ctx, dir, Setup{From: "1a"}, tell))
		assert.FileExists(t, filepath.Join(dir, name))
	}
}

// A second command starts when the first has found the directory missing but has written no files.
func TestFailedCreateKeepsAnotherCommandsWorkspace(t *testing.T) {
	clone := clone(t)
	dir := filepath.Join(filepath.Dir(clone.Root), "workspace")
	var secondErr error
	second := sync.OnceFunc(func() { secondErr = clone.Create(t.Context(), dir, Setup{From: "1a"}, t.Logf) })
	firstErr := clone.Create(t.Context(), dir, Setup{From: "1a"}, func(string, ...any) { second() })
	assert.NotEqual(t, firstErr == nil, secondErr == nil, "exactly one must succeed: %v, %v", firstErr, secondErr)
	assert.FileExists(t, filepath.Join(dir, "kv/a/a.go"))
}

func TestFailedCreateKeepsALinkToAMissingDisk(t *testing.T) {
	clone := clone(t)
	link := filepath.Join(filepath.Dir(clone.Root), "link")
	require.NoError(t, os.Symlink("unmounted/course", link))
	require.Error(t, clone.Create(t.Context(), link, Setup{From: "1a"}, t.Logf))
	_, err := os.Lstat(link)
	assert.NoError(t, err)
}

func TestSolutionReplacesTheFilesOfItsStages(t *testing.T) {
	w := made(t, clone(t), "1a")
	mine := []byte("package b\n\n// mine\n")
	require.NoError(t, os.WriteFile(filepath.Join(w.Root, "kv/b/b.go"), mine, 0o644))

	solution, err := w.Solution(table[:2]...) // 1a and 1b
	require.NoError(t, err)
	assert.Equal(t, []string{"kv/a/a.go", "kv/b/b.go"}, solution.Paths())
	backup, err := w.Rewrite(solution, "1a-1b")
	require.NoError(t, err)
	assert.Equal(t, ".labs/backup/1a-1b-1", backup)
	assert.Equal(t, mine, read(t, w, backup+"/kv/b/b.go"))
	assert.Contains(t, string(read(t, w, "kv/b/b.go")), "1b solved")
	assert.NotContains(t, string(read(t, w, "kv/b/c.go")), "2a solved")

	again, err := w.Solution(table[:2]...)
	require.NoError(t, err)
	assert.Empty(t, again)
	_, err = clone(t).Solution(table[1])
	assert.ErrorIs(t, err, ErrNotAWorkspace)
}

func read(t *testing.T, w *Tree, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(w.Root, name))
	require.NoError(t, err)
	return content
}

// combined returns the changes that complete a tree's code while a stage is tested.
func combined(t *testing.T, w *Tree, stage string) overlay.Files {
	code, err := w.Collect()
	require.NoError(t, err)
	supplied, err := w.Supplied(stage)
	require.NoError(t, err)
	program, messages, err := code.Plan(supplied).Compile(func(p *combine.Program) (string, error) {
		if len(p.DirsWithExtraCode()) == 0 {
			return "", nil
		}
		return w.export(t.Context(), p.DirsWithExtraCode()[0], p.Changes)
	})
	require.NoError(t, err)
	require.Empty(t, messages)
	return program.Changes
}

func TestWorkspaceFromALaterStage(t *testing.T) {
	w := made(t, clone(t), "2a")
	assert.Contains(t, string(read(t, w, "kv/b/b.go")), "1b solved")
	stubs, err := w.Unimplemented(table[2]) // 2a
	require.NoError(t, err)
	assert.Equal(t, table[2].Functions, stubs)
	stubs, err = w.Unimplemented(table[1]) // 1b
	require.NoError(t, err)
	assert.Empty(t, stubs)
}

// Each case writes bad content to one workspace file, or removes the file if content is "".
func TestErrorsAboutDamagedFilesNameTheRemedy(t *testing.T) {
	for name, c := range map[string]struct{ file, content, want string }{
		"record cut off":    {recordFile, "{\"format\": 2", "git checkout"},
		"record of a newer": {recordFile, "{\"format\": 99}", "format 99"},
		"unknown stage":     {recordFile, "{\"format\": 2, \"from\": \"9z\"}", "9z"},
		"archive cut off":   {referenceFile, "\x1f\x8b\x08\x00", "git checkout"},
		"archive is text":   {referenceFile, "hello", "git checkout"},
		"archive gone":      {referenceFile, "", "git checkout"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			files := overlay.Files{
				"go.mod":      []byte("module tinykv\n"),
				recordFile:    []byte("{\"format\": 2, \"from\": \"1a\"}"),
				referenceFile: {},
			}
			files[c.file] = []byte(c.content)
			if c.content == "" {
				delete(files, c.file)
			}
			require.NoError(t, files.WriteTo(root))
			tree, err := FindFor(root, table)
			if err == nil {
				_, err = tree.Reference()
			}
			assert.ErrorContains(t, err, c.want)
			assert.NotContains(t, err.Error(), "\n")
		})
	}
}

func TestFindOutsideOfAWorkspace(t *testing.T) {
	_, err := Find(t.TempDir())
	assert.Error(t, err)
}

func TestReferenceIsWhatGitTracks(t *testing.T) {
	clone := clone(t)
	git(t, clone.Root, "init", "-q")
	git(t, clone.Root, "add", "go.mod", "Makefile", "kv/tests/bench", "README.md")
	require.NoError(t, os.Remove(filepath.Join(clone.Root, "README.md"))) // deleted but not yet committed
	reference, err := clone.Reference()
	require.NoError(t, err)
	// kv/tests/bench is tracked, but it is a nested module.
	assert.Equal(t, []string{"Makefile", "go.mod"}, reference.Paths())
}

func TestOwnStages(t *testing.T) {
	w := made(t, clone(t), "1a")
	own := func(stage string) (ids []string) {
		stages, err := w.Own(stage)
		require.NoError(t, err)
		for _, s := range stages {
			ids = append(ids, s.ID)
		}
		return ids
	}
	assert.Empty(t, own(""), "nothing is implemented")
	assert.Empty(t, own(Written), "no stage is begun")

	mine := []byte("package a\n\nfunc A() string { return \"mine\" }\n")
	require.NoError(t, os.WriteFile(filepath.Join(w.Root, "kv/a/a.go"), mine, 0o644))
	assert.Equal(t, []string{"1a"}, own(""))
	assert.Equal(t, []string{"1a", "1b"}, own("1b"), "the tested stage is the student's, stubs included")
	assert.Equal(t, []string{"1a"}, own(Written), "1a is implemented in full")

	// Stage 1a gets a second function, which is still a stub.
	w.stages = slices.Clone(table)
	w.stages[0].Functions = append([]course.Function{{File: "kv/a/b.go", Name: "T.B"}}, table[0].Functions...)
	stub := []byte("package a\n\nfunc B() { panic(\"1a: T.B is not implemented\") }\n")
	require.NoError(t, os.WriteFile(filepath.Join(w.Root, "kv/a/b.go"), stub, 0o644))
	assert.Empty(t, own(""), "one function of 1a is a stub")
	assert.Equal(t, []string{"1a"}, own(Written), "1a is begun")
}

func TestCopyWithoutHiddenFoldersSaysWhatIsMissing(t *testing.T) {
	reference := overlay.Files{plainTestFile: []byte("package editor\n")}.Over(cloneFiles)
	files, err := Files(reference, table, Setup{From: "1a"})
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, files.WriteTo(dir))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, Dir)))
	_, err = FindFor(dir, table)
	assert.ErrorContains(t, err, "copy .labs from the original workspace")
}

func TestArchiveThatIsOnlyCompressedDifferentlyIsNoUpdate(t *testing.T) {
	packed, err := pack(overlay.Files{"go.mod": []byte("module m\n")})
	require.NoError(t, err)
	other := bytes.Clone(packed)
	const systemByte = 9 // in gzip's header
	other[systemByte]--
	next := overlay.Files{referenceFile: packed, starterFile: packed}
	previous := overlay.Files{referenceFile: other, starterFile: other}
	require.NoError(t, keepEqualArchives(next, previous))
	assert.Empty(t, next.Changes(previous))
}
