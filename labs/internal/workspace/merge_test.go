package workspace

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

// withImports returns a file with a provided function and an exercise.
func withImports(imports, provided, exercise string) string {
	return "package b\n\nimport (\n\t\"" + strings.ReplaceAll(imports, " ", "\"\n\t\"") + "\"\n)\n\n" +
		"func Provided() { _ = " + provided + " }\n\n// T is a type.\ntype T struct{}\n\n" +
		"// B is of 1b.\nfunc (t *T) B() string {\n\t_ = " + exercise + "\n\treturn \"mine\"\n}\n"
}

func TestMergedFileImportsWhatItUses(t *testing.T) {
	previous := withImports("bytes slices", "slices.Sort, bytes.Cut", "0")
	next := withImports("bytes math/rand/v2", "rand.Int, bytes.Cut", "0")
	for name, c := range map[string]struct{ imports, exercise, want string }{
		"an import beside the course's": {"bytes maps slices", "maps.Keys", "bytes maps math/rand/v2"},
		"a use of the removed import":   {"bytes slices", "slices.Max", "bytes math/rand/v2 slices"},
	} {
		own := withImports(c.imports, "slices.Sort, bytes.Cut", c.exercise)
		merged, err := MergeFile([]byte(own), []byte(previous), []byte(next))
		require.NoError(t, err, name)
		assert.Equal(t, withImports(c.want, "rand.Int, bytes.Cut", c.exercise), string(merged), name)
	}
}

func TestUpdateKeepsAnImportThatOnlyTheStudentStillUses(t *testing.T) {
	const file = "kv/b/b.go"
	clone := clone(t)
	publish := func(text string) *Tree {
		require.NoError(t, overlay.Files{file: []byte(text)}.WriteTo(clone.Root))
		return find(t, clone.Root)
	}
	w := made(t, publish(withImports("bytes io", "bytes.Cut; _ = io.EOF", "0")), "1a")
	own, err := w.Starter()
	require.NoError(t, err)
	write(t, w, file, string(own[file])+"\nvar end = io.EOF\n")

	update(t, publish(withImports("bytes", "bytes.Cut", "0")), w)
	merged := git(t, w.Root, "show", "HEAD:"+file)
	assert.Contains(t, merged, `"io"`)
	assert.NotContains(t, merged, "_ = io.EOF")
}
