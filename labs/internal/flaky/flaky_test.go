package flaky_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/flaky"
	"tinykv/labs/internal/overlay"
)

// flakyTest fails in every second run. Each run appends a letter to the file "runs".
const flakyTest = `package odd

import (
	"os"
	"testing"
)

func TestRight(t *testing.T) {}

func TestOdd(t *testing.T) {
	runs, _ := os.ReadFile("runs")
	if err := os.WriteFile("runs", append(runs, 'x'), 0o644); err != nil {
		t.Fatal(err)
	}
	if len(runs)%2 == 1 {
		t.Fatal("an even number of runs")
	}
}
`

func layOut(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	files := overlay.Files{"go.mod": []byte("module example.com/tiny\n\ngo 1.26\n"), "odd/odd_test.go": []byte(flakyTest)}
	require.NoError(t, files.WriteTo(root))
	return root
}

func run(t *testing.T, root string, runs int) *flaky.Record {
	t.Helper()
	records, err := flaky.Run(t.Context(), flaky.Options{Root: root, Patterns: []string{"./..."}, Runs: runs, Loops: 1})
	require.NoError(t, err)
	require.Len(t, records, 1)
	return records[0]
}

func TestFailuresAreCountedAndTheFirstIsKept(t *testing.T) {
	root := layOut(t)
	record := run(t, root, 5)
	assert.Equal(t, 5, record.Runs)
	assert.Equal(t, map[string]int{"TestOdd": 2}, record.Failures)
	output, err := os.ReadFile(filepath.Join(root, record.Output("TestOdd")))
	require.NoError(t, err)
	assert.Contains(t, string(output), "an even number of runs")
}

func TestNextCallContinuesAnInterruptedOne(t *testing.T) {
	root := layOut(t)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := flaky.Run(ctx, flaky.Options{Root: root, Patterns: []string{"./..."}, Runs: 4, Progress: func(s flaky.Step) {
		if s.Round == 3 {
			cancel()
		}
	}})
	require.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, 4, run(t, root, 4).Runs)
	runs, err := os.ReadFile(filepath.Join(root, "odd", "runs"))
	require.NoError(t, err)
	assert.Len(t, runs, 4)
}

func TestChangedCodeBeginsAgain(t *testing.T) {
	root := layOut(t)
	run(t, root, 2)
	right := []byte("package odd\n\nimport \"testing\"\n\nfunc TestOdd(t *testing.T) {}\n")
	require.NoError(t, os.WriteFile(filepath.Join(root, "odd", "odd_test.go"), right, 0o644))
	record := run(t, root, 1)
	assert.Equal(t, 1, record.Runs)
	assert.Empty(t, record.Failures)
}

func TestCrashIsAttributedToTheTestInTheStackTrace(t *testing.T) {
	root := layOut(t)
	crash := "package odd\n\nimport \"testing\"\n\nfunc TestCrash(t *testing.T) {\n\tgo func() { panic(1) }()\n\tselect {}\n}\n"
	require.NoError(t, os.WriteFile(filepath.Join(root, "odd", "odd_test.go"), []byte(crash), 0o644))
	assert.Equal(t, map[string]int{"TestCrash": 1}, run(t, root, 1).Failures)
}
