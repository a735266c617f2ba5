// The same files count at home and in class.

package handin_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// assertSameTrees checks that make project and the grader see the same files, apart from those that
// nothing builds. It returns the graded tree and the student's notices.
func assertSameTrees(t *testing.T, w *workspace.Tree) (overlay.Files, string) {
	undo, notices, err := handin.AsGraded(w, smallTable)
	require.NoError(t, err)
	onDisk, err := overlay.Read(w.Root)
	require.NoError(t, err)
	fromWorkspace, _ := assemble(t, w.Root)
	graded, _ := assemble(t, asZip(t, submitted(t, w)))
	assert.Empty(t, graded.Changes(fromWorkspace).Paths(), "the zip file and the workspace")
	for _, p := range undo.Over(onDisk).Changes(graded).Paths() {
		assert.Regexp(t, `^(.gitignore|README.md|AGENTS.md|Makefile|notes.txt|internal/zstd/.*)$`, p)
	}
	return graded, strings.Join(notices, "\n")
}

func embedding(pattern string) string {
	return "package box\n//go:embed " + pattern + "\nvar data embed.FS\n"
}

func TestEmbeddedFilesAreGraded(t *testing.T) {
	for pattern, file := range map[string]string{
		"advice.txt": "advice.txt", `a.txt "my file.zip"`: "my file.zip", "*.sql": "a.sql", "表": "表/a/b.txt",
		"testdata": "testdata/a.txt", "all:_data": "_data/.a", "t/*/a.txt": "t/1/a.txt",
	} {
		const content = "line\r\n"
		graded, notices := assertSameTrees(t, workIn(t, "1a", map[string]string{
			"kv/box/more.go": embedding(pattern), "kv/box/" + file: content, "notes.txt": "not embedded",
		}))
		assert.Equal(t, content, string(graded["kv/box/"+file]), pattern)
		assert.False(t, graded.Has("notes.txt"))
		assert.Empty(t, notices, pattern)
	}
}

// Go would initialize the package "0" before the guard. The import check doesn't read proto. On a
// case-insensitive file system, Labs is the same as labs.
func TestChangesThatDoNotCountAreUndoneAndNamed(t *testing.T) {
	for _, file := range []string{
		"go.mod", "go.sum", "kv/given/given.go", "kv/given/mine.go", "labs/mine/mine.go", "labs/tests/1a/box_test.go",
		"labs/tests/1a/mine_test.go", "0/first.go", "proto/mine/mine.go", "Labs/tests/1a/x.go", "kv/Given/x.go",
	} {
		graded, notices := assertSameTrees(t, workIn(t, "1a", map[string]string{file: "module tiny // mine\n"}))
		assert.Equal(t, smallCourse[file], string(graded[file]), file)
		assert.Contains(t, notices, "a grader won't use your changes to: "+file+".")
	}
}

func TestRenamedProvidedFileIsRestored(t *testing.T) {
	w := workIn(t, "1a", nil)
	require.NoError(t, os.Rename(filepath.Join(w.Root, "kv/given/given.go"), filepath.Join(w.Root, "kv/given/my.go")))
	_, notices := assertSameTrees(t, w)
	assert.Contains(t, notices, "that you deleted: kv/given/given.go")
}

func TestUnreadableFolderDoesNotStopARun(t *testing.T) {
	w := workIn(t, "1a", nil)
	require.NoError(t, os.Mkdir(filepath.Join(w.Root, "volume"), 0))
	_, _, err := handin.AsGraded(w, smallTable)
	assert.NoError(t, err)
}

func TestEmbeddedFileCannotEnterAProvidedPackage(t *testing.T) {
	files := map[string]string{"kv/more.go": embedding("given"), "kv/given/a.s": "TEXT"}
	graded, notices := assertSameTrees(t, workIn(t, "1a", files))
	assert.False(t, graded.Has("kv/given/a.s"))
	assert.Contains(t, notices, "kv/given/a.s")
}

func TestOwnTestsAndExperimentsGetNoNotice(t *testing.T) {
	_, notices, err := handin.AsGraded(workIn(t, "1a", map[string]string{
		"kv/given/mine_test.go": "package given\n", "labs/study/experiments.go": "package study\n",
	}), smallTable)
	require.NoError(t, err)
	assert.Empty(t, notices)
}

func TestFileThatCannotBeHandedInIsNamed(t *testing.T) {
	importing := func(dir string) string { return "package box\nimport _ \"tiny/" + dir + "\"\n" }
	for want, files := range map[string]map[string]string{
		"go.mod doesn't declare module tiny": {"go.mod": "module mine\n"},
		"handed in: kv/_a/a.go":              {"kv/box/a.go": importing("kv/_a"), "kv/_a/a.go": "package a\n"},
		"kv/box/a.txt can't be read (larger": {
			"kv/box/a.go": embedding("a.txt"), "kv/box/a.txt": strings.Repeat(" ", 2<<20),
		},
		"kv/box/link.go can't be read (a symbolic link": nil,
	} {
		w := workIn(t, "1a", files)
		if files == nil {
			require.NoError(t, os.Symlink("get.go", filepath.Join(w.Root, "kv/box/link.go")))
			assert.ErrorIs(t, refusal(t, w.Root), grade.ErrSubmission)
		}
		_, _, err := handin.AsGraded(w, smallTable)
		assert.ErrorContains(t, err, want, "make project")
		_, _, err = handin.Submit(w)
		assert.ErrorContains(t, err, want, "make submit")
	}
}
