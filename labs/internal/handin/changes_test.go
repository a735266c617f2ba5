// The zip file that make submit writes, and the workspace that the grader rebuilds from it.

package handin_test

import (
	"archive/zip"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

const manifestFile = handin.ManifestFile

// workIn returns a workspace made from smallCourse, with these changes. An empty string deletes a
// file.
func workIn(t *testing.T, from string, changes map[string]string) *workspace.Tree {
	t.Helper()
	reference, err := overlay.Read(asDirectory(t, smallCourse))
	require.NoError(t, err)
	files, err := workspace.Files(reference, smallTable, workspace.Setup{From: from})
	require.NoError(t, err)
	for name, content := range changes {
		files[name] = []byte(content)
		if content == "" {
			files.Delete(name)
		}
	}
	root := t.TempDir()
	require.NoError(t, files.WriteTo(root))
	w, err := workspace.FindFor(root, smallTable)
	require.NoError(t, err)
	return w
}

// submitted runs Submit and returns the files in the zip file.
func submitted(t *testing.T, w *workspace.Tree) map[string]string {
	t.Helper()
	_, _, err := handin.Submit(w)
	require.NoError(t, err)
	archive, err := zip.OpenReader(filepath.Join(w.Root, handin.SubmissionFile))
	require.NoError(t, err)
	defer archive.Close()
	files := map[string]string{}
	for _, file := range archive.File {
		content, err := fs.ReadFile(archive, file.Name)
		require.NoError(t, err)
		files[file.Name] = string(content)
	}
	return files
}

func TestSubmitPacksOnlyChangedCode(t *testing.T) {
	files := submitted(t, workIn(t, "1a", map[string]string{
		"kv/box/get.go": ownGet, "kv/mine/mine.go": "package mine\n",
		"kv/box/given.go": strings.ReplaceAll(givenFile, "\n", "\r\n"),
		"data/000001.sst": "data", ".labs/backup/1a-1/kv/box/get.go": referenceGet,
	}))
	delete(files, manifestFile)
	assert.Equal(t, map[string]string{"changes/kv/box/get.go": ownGet, "changes/kv/mine/mine.go": "package mine\n"},
		files)
}

func TestEveryFormOfTheChangesGivesTheWorkspacesTree(t *testing.T) {
	for _, from := range []string{"1a", "1b"} {
		w := workIn(t, from, map[string]string{
			"kv/box/put.go": "", "kv/box/mine.go": "package box\n\nfunc Put() {}\n", "go.mod": "module tiny // mine\n",
		})
		files := submitted(t, w)
		want, wantNotices := assemble(t, w.Root)
		assert.NotContains(t, wantNotices, handin.SubmissionFile)

		packed, err := os.ReadFile(filepath.Join(w.Root, handin.SubmissionFile))
		require.NoError(t, err)
		enclosed := map[string]string{}
		for name, content := range files {
			enclosed["hw/alice/"+name] = content
		}
		for name, submission := range map[string]string{
			"packed":              filepath.Join(w.Root, handin.SubmissionFile),
			"packed in a folder":  asDirectory(t, map[string]string{"a/hw-1.ZIP": string(packed), "report.pdf": ""}),
			"unpacked":            asDirectory(t, files),
			"unpacked in folders": asDirectory(t, enclosed),
			"packed again":        asZip(t, enclosed),
		} {
			got, notices := assemble(t, submission)
			assert.Empty(t, got.Changes(want).Paths(), name)
			assert.Equal(t, wantNotices, notices, name)
		}
	}
}

func TestSubmitLeavesOutAnUnpackedSubmission(t *testing.T) {
	w := workIn(t, "1a", map[string]string{"kv/box/get.go": ownGet})
	first := submitted(t, w)
	for _, dir := range []string{".", "submission"} {
		write(t, filepath.Join(w.Root, dir), first)
		assert.Equal(t, first, submitted(t, w), dir)
	}
}

// The zip file may be newer than the files that were once unpacked from it.
func TestZipFileBesideUnpackedChangesIsNoted(t *testing.T) {
	files := submitted(t, workIn(t, "1a", map[string]string{"kv/box/get.go": ownGet}))
	files[handin.SubmissionFile] = "a later submission"
	_, notices := assemble(t, asDirectory(t, files))
	assert.Contains(t, notices, "ignored: submission.zip")
}

func TestOtherVersionOfTheCourseIsNoted(t *testing.T) {
	submission := asZip(t, submitted(t, workIn(t, "1a", map[string]string{"kv/box/get.go": ownGet})))
	for file, isNoted := range map[string]bool{
		"kv/box/given.go": true, "labs/tests/1a/box_test.go": true, "labs/handouts/1a.md": false,
	} {
		newer := maps.Clone(smallCourse)
		newer[file] += "// A correction.\n"
		notices, err := pristine(asDirectory(t, newer), submission, t.TempDir(), smallTable, nil)
		require.NoError(t, err)
		if isNoted {
			assert.Contains(t, notices, grade.OtherVersion, file)
		} else {
			assert.Empty(t, notices, file)
		}
	}
}

func TestHiddenPackIsNotPartOfARebuiltWorkspace(t *testing.T) {
	submission := asZip(t, submitted(t, workIn(t, "1a", nil)))
	clone := asDirectory(t, smallCourse)
	write(t, clone, map[string]string{"midterm/" + grade.PackFile: "", "midterm/model.go": "package midterm\n"})
	dst := t.TempDir()
	notices, err := pristine(clone, submission, dst, smallTable, nil)
	require.NoError(t, err)
	assert.Empty(t, notices)
	assert.NoDirExists(t, filepath.Join(dst, "midterm"))
}

func TestDamagedChangesAreNotGraded(t *testing.T) {
	intact := submitted(t, workIn(t, "1a", map[string]string{"kv/box/get.go": ownGet}))
	const changed = `"release": 99, "changed": ["kv/box/get.go"]`
	for _, c := range []struct{ file, content, want string }{
		{"changes/kv/box/get.go", "", `"changes/kv/box/get.go" is missing`},
		{"changes/kv/box/get.go", strings.Repeat(" ", 2<<20), "added, moved or removed"},
		{"changes/kv/box/more.go", "package box\n", "added, moved or removed"},
		{manifestFile, "", "has no " + manifestFile},
		{manifestFile, "{", "is corrupt"},
		{manifestFile, `{"from": "\u001b[2J"}`, `stage "\x1b[2J"`},
		{manifestFile, `{"from": "1a", "changed": ["../../get.go"]}`, "added, moved or removed"},
		{manifestFile, `{"from": "1a", ` + changed + `, "deleted": ["labs/textbook/box/get.go"]}`, "no Go files in"},
	} {
		files := maps.Clone(intact)
		files[c.file] = c.content
		maps.DeleteFunc(files, func(_, content string) bool { return content == "" })
		err := refusal(t, asZip(t, files))
		assert.ErrorContains(t, err, c.want)
		assert.ErrorIs(t, err, grade.ErrSubmission, c.want)
	}
}

func TestManifestCannotDeleteOrReplaceTheCoursesFiles(t *testing.T) {
	dir := asDirectory(t, map[string]string{"grades.go": "package grades\n"})
	const test = "labs/tests/1a/box_test.go"
	submission := asZip(t, map[string]string{
		manifestFile: `{"from": "1a", "release": 99, "changed": ["` + test + `"], ` +
			`"deleted": ["../grades.go", "go.mod"]}`,
		"changes/" + test: "package empty_test\n",
	})
	dst := filepath.Join(dir, "tree")
	_, err := pristine(asDirectory(t, smallCourse), submission, dst, smallTable, nil)
	require.NoError(t, err)
	assert.FileExists(t, filepath.Join(dir, "grades.go"))
	tree, err := overlay.Read(dst)
	require.NoError(t, err)
	for _, name := range []string{"go.mod", test} {
		assert.Equal(t, smallCourse[name], string(tree[name]))
	}
}

// Submission sites limit the number of files and their size, in some cases after unpacking.
func TestSolutionOfProjectsOneToFourIsSmall(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	clone, err := workspace.Find(".")
	require.NoError(t, err)
	reference, err := clone.Reference()
	require.NoError(t, err)
	files, err := workspace.Files(reference, course.Stages(), workspace.Setup{From: "1a"})
	require.NoError(t, err)
	solutions := overlay.Files{}
	for _, s := range course.Before(course.Stages(), "5a") {
		for _, file := range s.Files() {
			solutions[file] = reference[file]
		}
	}
	root := t.TempDir()
	require.NoError(t, solutions.Over(files).WriteTo(root))
	w, err := workspace.Find(root)
	require.NoError(t, err)

	packed := submitted(t, w)
	size := 0
	for _, content := range packed {
		size += len(content)
	}
	t.Logf("%d files, %d bytes", len(packed), size)
	assert.LessOrEqual(t, len(packed), 100)
	assert.LessOrEqual(t, size, 500_000)
	notices, err := pristine(clone.Root, asZip(t, packed), t.TempDir(), course.Stages(), nil)
	require.NoError(t, err)
	assert.NotContains(t, notices, grade.OtherVersion)
}

func TestFileWithAnAccentIsGradedHoweverItWasUnpacked(t *testing.T) {
	const name, content = "changes/kv/box/größe.go", "package box\n\nconst size = 3\n"
	packed := submitted(t, workIn(t, "1a", map[string]string{"kv/box/größe.go": content}))
	for _, unpacked := range []string{"größe", "gro\u0308ße", "gr├╢├ƒe", "gr#U00f6#U00dfe", "gr\x94\xe1e"} {
		files := maps.Clone(packed)
		delete(files, name)
		files["changes/kv/box/"+unpacked+".go"] = content
		tree, _ := assemble(t, asZip(t, files))
		assert.Equal(t, content, string(tree["kv/box/größe.go"]), unpacked)
	}
}

func TestSubmissionMayBePackedAgainWithOtherFiles(t *testing.T) {
	zipOf := func(files map[string]string) string {
		content, err := os.ReadFile(asZip(t, files))
		require.NoError(t, err)
		return string(content)
	}
	files := submitted(t, workIn(t, "1a", map[string]string{"kv/box/get.go": ownGet}))
	tree, _ := assemble(t, asZip(t, map[string]string{
		"me/submission.zip": zipOf(files), "me/copy.zip": zipOf(files), "me/report.pdf": "", "me/notes.go": "",
		"me/figures.zip": zipOf(map[string]string{"a.png": ""}),
	}))
	assert.Equal(t, ownGet, string(tree["kv/box/get.go"]))
}
