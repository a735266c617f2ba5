// The generated code is committed, so it goes stale when a .proto file changes. This test detects
// that.

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// root is the module directory, relative to this package.
const root = "../.."

func TestCommittedCodeMatchesItsProtoFiles(t *testing.T) {
	files, err := generate(t.Context(), root)
	require.NoError(t, err)
	expected := map[string]bool{}
	for _, file := range files {
		expected[file.path] = true
		committed, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(file.path)))
		if !assert.NoError(t, err, "run `make proto` and commit the result") {
			continue
		}
		assert.Equal(t, file.content, string(committed),
			"%s differs from what its .proto file says, run `make proto` and commit the result", file.path)
	}

	// Generated code without a source file is also stale.
	committed, err := filepath.Glob(filepath.Join(root, "proto", "*", "*.pb.go"))
	require.NoError(t, err)
	for _, path := range committed {
		relative, err := filepath.Rel(root, path)
		require.NoError(t, err)
		assert.True(t, expected[filepath.ToSlash(relative)],
			"%s has no .proto file: remove it", filepath.ToSlash(relative))
	}
}
