package rafttest_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft/rafttest"
)

var rewrite = flag.Bool("rewrite", false, "update the output in testdata; review the changes")

// TestScripts runs the scripts in testdata and compares their output.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 40) // the test must not pass just because it found no scripts
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			got := rafttest.RunScript(string(text))
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			assert.Equal(t, string(text), got,
				"differs from %s: %s\n(-rewrite updates it; "+
					"go run ./labs/cmd/labs scenes raft/rafttest/%[1]s draws it)",
				file, firstDifference(string(text), got))
		})
	}
}

// firstDifference shows the first line that differs between two texts.
func firstDifference(want, got string) string {
	wantLines := strings.Split(want, "\n")
	gotLines := strings.Split(got, "\n")
	for i := range min(len(wantLines), len(gotLines)) {
		if wantLines[i] != gotLines[i] {
			return "\n  want " + wantLines[i] + "\n  got  " + gotLines[i]
		}
	}
	return "one is longer"
}
