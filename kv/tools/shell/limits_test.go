// Input far above real use gets a short and clear error.

package shell

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
)

// Comparing the word with each command's name would allocate for each of its letters.
func TestHugeUnknownCommandIsRefusedWithoutComparingIt(t *testing.T) {
	var out, errs bytes.Buffer
	s := newMemoryCluster().shell(&out, &errs, textOutput)
	line := strings.Repeat("k", 1<<20)
	allocations := testing.AllocsPerRun(1, func() {
		assert.ErrorIs(t, s.RunPipe(t.Context(), strings.NewReader(line)), ErrFailed)
	})
	assert.Less(t, allocations, 1000.0)
	assert.Contains(t, errs.String(), `kkk"... (1048576 bytes): type help`)
}

func TestLineAboveTheLimitIsNamed(t *testing.T) {
	input := "\n" + strings.Repeat("k", MaxLineBytes+1)
	var out bytes.Buffer
	err := newMemoryCluster().shell(&out, &out, textOutput).RunPipe(t.Context(), strings.NewReader(input))
	assert.EqualError(t, err, "stopped at line 2: the line is longer than 64 MiB")
	_, err = runArgs(t, newMemoryCluster(), input, "import", "-")
	assert.EqualError(t, err, "input line 2: the line is longer than 64 MiB: put each pair on a line of its own; "+
		"nothing was written")
}

func TestLineHasAtMostAMillionWords(t *testing.T) {
	_, err := ParseWords(strings.Repeat("a ", maxWords+1))
	assert.ErrorContains(t, err, "more than 1000000 words")
}

func TestErrorDoesNotRepeatAHugeArgument(t *testing.T) {
	huge := strings.Repeat("0", 2*maxErrorBytes) + "9999999999"
	for _, start := range []string{"import ", "put a --file ", "export --file ", "put a 1 --ttl "} {
		got := runLines(t, newMemoryCluster(), start+huge)
		assert.Regexp(t, `^error: .*000\.\.\.000`, got, start)
		assert.Less(t, len(got), 500, start)
	}
}

func TestBatchGetOfOneLargeValueManyTimesIsRefused(t *testing.T) {
	m := newMemoryCluster()
	m.pairs["big"] = strings.Repeat("v", txn.MaxValueSize)
	assert.Contains(t, runLines(t, m, "batch-get"+strings.Repeat(" big", 100)), "the values exceed 64 MiB")
}

func TestEscapesInAnImportedValueCostNoAllocations(t *testing.T) {
	line := []byte(`{"key":"a","value":"\ufffd` + strings.Repeat(`\n`, 100_000) + `"}`)
	allocations := testing.AllocsPerRun(1, func() {
		_, err := parsePair(line)
		require.NoError(t, err)
	})
	assert.Less(t, allocations, 1000.0)
}
