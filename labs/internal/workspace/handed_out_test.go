// The files of a workspace of the real course.

package workspace

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/book"
	"tinykv/labs/internal/overlay"
)

func realWorkspace(t *testing.T) overlay.Files {
	reference, err := tracked("../../..")
	require.NoError(t, err)
	files, err := Files(reference, course.Stages(), Setup{From: "1a"})
	require.NoError(t, err)
	return files
}

func TestBookOfAWorkspaceHasNoDeadLinks(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, realWorkspace(t).WriteTo(dir))
	_, err := book.Build(os.DirFS(dir))
	assert.NoError(t, err)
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
	imported := map[string]bool{}  // the packages of the module that a file of the workspace imports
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
	delete(libraries, overlay.ZstdModule) // the engines import it, by another path
	for dir := range libraries {
		assert.True(t, imported[dir], "nothing in a workspace imports %s: add it to leftOut", dir)
	}
	for dir := range imported {
		assert.True(t, libraries[dir], "a workspace imports %s: remove it from leftOut", dir)
	}
}
