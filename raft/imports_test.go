package raft

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Package raft imports only the standard library, and nothing that would make it depend on time,
// other goroutines or the machine.
func TestImports(t *testing.T) {
	forbidden := []string{"time", "os", "io", "net", "sync", "context", "log", "math/rand"}
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		require.NoError(t, err)
		for _, imp := range f.Imports {
			path := strings.Trim(imp.Path.Value, `"`)
			assert.NotContains(t, path, ".", file) // a path outside the standard library begins with a host name
			assert.False(t, strings.HasPrefix(path, "tinykv"), file)
			for _, name := range forbidden {
				assert.NotEqual(t, name, path, file)
			}
		}
	}
}
