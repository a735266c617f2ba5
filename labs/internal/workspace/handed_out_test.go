// Tests of the files in a workspace for the real course.

package workspace

import (
	"bytes"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/book"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/translation"
)

// handedOut generates the files only once, because that takes seconds.
var handedOut = sync.OnceValues(func() (overlay.Files, error) {
	reference, err := tracked("../../..")
	if err != nil {
		return nil, err
	}
	return Files(reference, course.Stages(), Setup{From: "1a"})
})

func realWorkspace(t *testing.T) overlay.Files {
	prerequisite.Long(t, "make proof STAGE=tools")
	files, err := handedOut()
	require.NoError(t, err)
	return files
}

func TestBookOfAWorkspaceHasNoDeadLinksAndAllPages(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, realWorkspace(t).WriteTo(dir))
	w, err := Find(dir)
	require.NoError(t, err)
	files, err := w.Pages()
	require.NoError(t, err)
	site, err := book.Build(files)
	require.NoError(t, err)

	handout := string(site["labs/handouts/2ab.html"])
	assert.True(t, strings.Contains(handout, "<summary>raft.maybeCommit</summary>"), "2ab has no walkthroughs")
	assert.True(t, strings.Contains(handout, `labs/handouts/2ab.code.html"`), "2ab has no link to its provided code")
	assert.Regexp(t, `source/raft/progress.go.html#L\d+`, string(site["labs/handouts/2ab.code.html"]))
}

// Project 1 is excluded because its stubs are always guided.
func TestSearchOfAWorkspaceFindsNoAnswer(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	dir := t.TempDir()
	require.NoError(t, realWorkspace(t).WriteTo(dir))
	w, err := Find(dir)
	require.NoError(t, err)
	_, err = w.OverlayFile("", combined(t, w, "")) // as make play does
	require.NoError(t, err)

	var all bytes.Buffer
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		all.Write(read(t, w, name))
		return nil
	}))
	reference, err := w.Reference()
	require.NoError(t, err)
	for _, s := range course.From(course.Stages(), "2aa") {
		for _, name := range append(s.Files(), s.Walkthroughs()) {
			found := reference.Has(name) && bytes.Contains(all.Bytes(), reference[name])
			assert.False(t, found, "the workspace has the reference's %s", name)
		}
	}
}

func TestOnlyAWorkspaceInstructsAssistants(t *testing.T) {
	assert.Contains(t, string(realWorkspace(t)["AGENTS.md"]), "be a tutor")
	reference, err := tracked("../../..")
	require.NoError(t, err)
	for name := range reference {
		assert.NotEqual(t, "AGENTS.md", path.Base(name), "it would apply to a contributor's assistant")
	}
}

func TestOnlyDeadLinksAreRemoved(t *testing.T) {
	files := overlay.Files{
		"kv/a.go":  []byte("package kv"),
		"doc/a.md": []byte("[a](../kv/a.go#L1), [b](../kv/a_test.go), [c](../kv), [d](https://go.dev), [e](#top)"),
	}
	removeDeadLinks(files)
	assert.Equal(t, "[a](../kv/a.go#L1), b, [c](../kv), [d](https://go.dev), [e](#top)", string(files["doc/a.md"]))
}

func TestWorkspaceHasExactlyThePackagesThatItImports(t *testing.T) {
	libraries := map[string]bool{} // the workspace's packages, except programs and graded tests
	imported := map[string]bool{}  // the module's packages that are imported by a workspace file
	for name, content := range realWorkspace(t) {
		if path.Ext(name) != ".go" {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, content, parser.ImportsOnly)
		require.NoError(t, err)
		if file.Name.Name != "main" && !gradedTests.MatchString(name) {
			libraries[path.Dir(name)] = true
		}
		for _, spec := range file.Imports {
			if dir, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "tinykv/"); ok {
				imported[dir] = true
			}
		}
	}
	delete(libraries, overlay.ZstdModule) // the engines import it under a different path
	for dir := range libraries {
		assert.True(t, imported[dir], "nothing in a workspace imports %s: add it to leftOut", dir)
	}
	for dir := range imported {
		assert.True(t, libraries[dir], "a workspace imports %s: remove it from leftOut", dir)
	}
}

func TestTranslationStaysUpToDateWhenItsOriginalLosesALink(t *testing.T) {
	english := []byte("See [a test](gone_test.go).\n")
	stamp := "<!-- translated from page.md, version " + translation.Version(english) + " -->\n"
	files := overlay.Files{"page.md": english, "page.zh.md": []byte(stamp + "见[测试](gone_test.go)。\n")}
	removeDeadLinks(files)
	assert.Equal(t, translation.Version(files["page.md"]), translation.Followed(files["page.zh.md"]))
}

func TestGivenCodeOfTheReferenceLinksToNoSolution(t *testing.T) {
	reference, err := Find("../../..")
	require.NoError(t, err)
	files, err := reference.Pages()
	require.NoError(t, err)
	for _, s := range course.Stages() {
		page, err := fs.ReadFile(files, s.GivenCode())
		require.NoError(t, err)
		for _, other := range course.Stages() {
			for _, file := range other.Files() {
				assert.False(t, strings.Contains(string(page), "](../../"+file), "%s links to %s", s.ID, file)
			}
		}
	}
}
