package workspace

import (
	"archive/zip"
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

func TestSubmitPacksTheFilesOnDiskWithoutGit(t *testing.T) {
	w := made(t, clone(t), "1a")
	work := overlay.Files{
		"kv/a/a.go": []byte("package a // mine\n"), "kv/a/mine.go": []byte("package a\n"),
		"data/mine.go": []byte("package data\n"), "answers.md": []byte("Yes.\n"),
	}
	leftovers := overlay.Files{"bin/labs": {}, "data/000001.sst": {}, ".labs/backup/kv/a/a.go": {}, submissionFile: {}}
	require.NoError(t, work.Over(leftovers).WriteTo(w.Root))
	status := git(t, w.Root, "status", "--porcelain")
	require.NotContains(t, status, submissionFile)

	path := os.Getenv("PATH")
	t.Setenv("PATH", "")
	file, err := w.Submit()
	require.NoError(t, err)
	t.Setenv("PATH", path)
	assert.Equal(t, status, git(t, w.Root, "status", "--porcelain"))

	archive, err := zip.OpenReader(file)
	require.NoError(t, err)
	defer archive.Close()
	for _, name := range append(work.Paths(), "go.mod", recordFile, referenceFile) {
		packed, err := fs.ReadFile(archive, name)
		require.NoError(t, err)
		assert.Equal(t, read(t, w, name), packed, name)
	}
	for _, name := range append(leftovers.Paths(), ".git") {
		_, err := fs.Stat(archive, name)
		assert.ErrorIs(t, err, fs.ErrNotExist, name)
	}
}
