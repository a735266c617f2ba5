// A command that shows little must fetch and format little.

package shell

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
)

// countingShell returns a shell on a new store, and the number of pairs that it has fetched.
func countingShell(t *testing.T) (*Shell, *atomic.Int64) {
	var fetched atomic.Int64
	count := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		res, err := rpc.Send(ctx)
		switch read := res.(type) {
		case interface{ GetPairs() []*kvrpcpb.KvPair }:
			fetched.Add(int64(len(read.GetPairs())))
		case interface{ GetKvs() []*kvrpcpb.KvPair }:
			fetched.Add(int64(len(read.GetKvs())))
		}
		return res, err
	}
	c, err := client.New(client.Options{Scheduler: []string{startNode(t).SchedulerAddr()}, Interceptor: count})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	kv := func(string) KV { return c.Raw() }
	return New(Options{KV: kv, Transactions: c, Out: io.Discard, Err: io.Discard}), &fetched
}

func runAll(t *testing.T, s *Shell, lines ...string) {
	for _, line := range lines {
		require.NoError(t, s.RunLine(t.Context(), line))
	}
}

func TestScanFetchesOnePairMoreThanItsLimit(t *testing.T) {
	s, fetched := countingShell(t)
	var puts []string
	for i := range 50 {
		puts = append(puts, fmt.Sprintf("put k%d v", i))
	}
	runAll(t, s, puts...)
	runAll(t, s, "begin")
	runAll(t, s, puts...)
	runAll(t, s, "commit")
	for _, api := range []string{"raw", "transactional"} {
		for line, want := range map[string]int{
			"scan --limit 1": 2, "rscan --limit 1": 2, "scan --keys --prefix k --limit 1": 2, "scan --limit 20": 21,
		} {
			fetched.Store(0)
			runAll(t, s, line)
			assert.EqualValues(t, want, fetched.Load(), "%s, %s", line, api)
		}
		if api == "raw" {
			runAll(t, s, "begin")
		}
	}
}

// shownBytes is the OutputLimit in these tests.
const shownBytes = 1 << 10

// shortWriter fails after shownBytes.
type shortWriter struct{ text []byte }

func (w *shortWriter) Write(p []byte) (int, error) {
	n := min(len(p), shownBytes-len(w.text))
	if w.text = append(w.text, p[:n]...); n < len(p) {
		return n, io.ErrShortWrite
	}
	return n, nil
}

// runLimited runs a line whose output is too long, and returns what it shows.
func runLimited(t *testing.T, s *Shell, line string) string {
	var out shortWriter
	s.opts.Out = &out
	s.opts.OutputLimit = shownBytes
	s.opts.Files = false
	require.ErrorIs(t, s.RunLine(t.Context(), line), io.ErrShortWrite, line)
	return string(out.text)
}

func TestLimitedOutputFetchesOneLargeValue(t *testing.T) {
	s, fetched := countingShell(t)
	batchGet := "batch-get"
	for i := range 20 {
		runAll(t, s, fmt.Sprintf("put k%d %s", i, strings.Repeat("v", flushBytes)))
		batchGet += fmt.Sprint(" k", i)
	}
	for _, line := range []string{batchGet, "scan", "rscan --limit 0", "export"} {
		fetched.Store(0)
		runLimited(t, s, line)
		assert.EqualValues(t, 1, fetched.Load(), line)
	}
}

// Separate requests could show one key from before a concurrent batch-put, and one from after it.
func TestLimitedBatchGetEndsWithOneRequestForAllItsKeys(t *testing.T) {
	s, fetched := countingShell(t)
	runAll(t, s, "batch-put a 1 b 1")
	s.opts.OutputLimit = shownBytes
	runAll(t, s, "batch-get a b")
	assert.EqualValues(t, 1+2, fetched.Load(), "a alone, then both")
}

// The fake cluster copies the value once for each read.
func TestLimitedOutputDoesNotFormatAWholeValue(t *testing.T) {
	const size = 1 << 20
	m := newMemoryCluster()
	m.pairs["k"] = strings.Repeat("\x00", size)
	s := m.shell(nil, &bytes.Buffer{}, textOutput)
	for _, s.opts.JSON = range []bool{textOutput, jsonOutput} {
		for _, line := range []string{"get k", "batch-get k k k", "cas k old new", "scan", "export"} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			runLimited(t, s, line)
			runtime.ReadMemStats(&after)
			assert.Less(t, int(after.TotalAlloc-before.TotalAlloc), 2*size, line)
		}
	}
}

func TestLimitedOutputBeginsLikeTheWholeOutput(t *testing.T) {
	s, _ := countingShell(t)
	for _, key := range []string{"a", "b", "c"} {
		put := "put " + key + " " + strings.Repeat("键", shownBytes/5)
		runAll(t, s, put, "begin", put, "put k "+strings.Repeat("键", shownBytes), "commit")
	}
	for _, s.opts.JSON = range []bool{textOutput, jsonOutput} {
		for _, line := range []string{"batch-get a x b a c", "scan", "export", "mvcc k"} {
			var whole bytes.Buffer
			s.opts.Out, s.opts.OutputLimit = &whole, 0
			runAll(t, s, line)
			assert.Equal(t, whole.String()[:shownBytes], runLimited(t, s, line), line)
		}
	}
}
