package overlay

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverAppliesChanges(t *testing.T) {
	base := Files{"a": []byte("1"), "b": []byte("2"), "c": {}}
	changes := Files{"b": []byte("3"), "c": nil, "d": {}}
	result := changes.Over(base)
	assert.Equal(t, Files{"a": []byte("1"), "b": []byte("3"), "c": nil, "d": {}}, result)
	assert.Equal(t, changes, result.Changes(base))
	assert.Equal(t, Files{"b": []byte("2"), "c": {}, "d": nil}, base.Changes(result))
	assert.Equal(t, "2", string(base["b"]))
	assert.Len(t, base, 3)
}

func TestEmptyFileIsNotDeleted(t *testing.T) {
	dir := t.TempDir()
	f := Files{"empty": {}, "sub/full": []byte("x")}
	require.NoError(t, f.WriteTo(dir))
	got, err := Read(dir)
	require.NoError(t, err)
	require.Equal(t, f, got)
	f.Delete("sub/full")
	require.NoError(t, f.WriteTo(dir))
	got, _ = Read(dir)
	assert.Equal(t, Files{"empty": {}}, got)
}

// Read skips .git, .labs, the top-level bin, another module, a very large file and a symlink.
func TestReadSkipsOtherThanSourceFiles(t *testing.T) {
	dir := t.TempDir()
	tree := Files{
		"go.mod": []byte("module m\n"), "a/a.go": []byte("package a"), "a/.hidden.go": []byte("x"),
		".ci/run": []byte("#!/bin/sh\n"), ".git/config": []byte("x"), ".labs/w": []byte("x"), "bin/labs": []byte("x"),
		"a/bench/go.mod": []byte("x"), "a/bench/b.go": []byte("x"), "a/bin/b.go": []byte("x"),
	}
	require.NoError(t, tree.WriteTo(dir))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "core"), make([]byte, maxSourceBytes+1), 0o644))
	require.NoError(t, os.Symlink(dir, filepath.Join(dir, "loop")))
	got, err := Read(dir)
	require.NoError(t, err)
	want := []string{".ci/run", "a/a.go", "a/bin/b.go", "go.mod"}
	assert.Equal(t, want, got.Paths())
	info, err := os.Stat(filepath.Join(dir, ".ci/run"))
	require.NoError(t, err)
	assert.NotZero(t, info.Mode()&0o100) // WriteTo makes a script executable
}

// After "cd link", the working directory's path ends in the link.
func TestReadFollowsALinkToTheRoot(t *testing.T) {
	dir := t.TempDir()
	tree := Files{"go.mod": []byte("module m\n"), "a/a.go": []byte("package a")}
	require.NoError(t, tree.WriteTo(dir))
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(dir, link))
	got, err := Read(link)
	require.NoError(t, err)
	assert.Equal(t, tree, got)
}

func TestPathsOutsideTheTreeAreErrors(t *testing.T) {
	for _, path := range []string{"../a", "/etc/passwd", "a/../../b", ""} {
		f := Files{path: []byte("x")}
		assert.Error(t, f.WriteTo(t.TempDir()), "WriteTo took %q", path)
		if m, err := Mount(t.TempDir(), f); err == nil {
			m.Close()
			t.Errorf("Mount took %q", path)
		}
	}
}

func TestEditMustMatchExactlyOnce(t *testing.T) {
	tree := Files{"a.go": []byte("one two two")}
	got, err := Apply(tree, []Edit{
		{File: "a.go", Old: "one", New: "two"},
		{File: "a.go", Old: "two two two", New: "three"},
	})
	require.NoError(t, err)
	assert.Equal(t, "three", string(got["a.go"]))

	// Each key is part of the error that the edit must cause.
	for want, e := range map[string]Edit{
		"no such file": {File: "b.go", Old: "one", New: "x"},
		"2 times":      {File: "a.go", Old: "two", New: "x"},
		"0 times":      {File: "a.go", Old: "three", New: "x"},
		"the same":     {File: "a.go", Old: "one", New: "one"},
		"instead of":   {File: "a.go", Old: "", New: "x"}, // an empty Old
	} {
		_, err := Apply(tree, []Edit{e})
		assert.ErrorContains(t, err, want, "%+v", e)
	}
	assert.Equal(t, "one two two", string(tree["a.go"]), "the tree was modified")
}

func TestEditCanReplaceTheWholeFile(t *testing.T) {
	got, err := Apply(Files{"a.go": []byte("one")}, []Edit{{File: "a.go", Whole: true, New: "two"}})
	require.NoError(t, err)
	assert.Equal(t, "two", string(got["a.go"]))
}
