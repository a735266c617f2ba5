// Per-request limits: the deadline and the result size.

package stage1b_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

// stall is how long the storage waits on a context that should be done within 20 ms.
const stall = 2 * time.Second

// untilDone waits until ctx is done, as a blocked storage would. Once stall has elapsed, it gives
// up and returns nil.
func untilDone(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(stall):
		return nil
	}
}

// TestRequestsEndWithTheirContext sends requests with a 20 ms deadline to a storage that takes
// longer than that.
func TestRequestsEndWithTheirContext(t *testing.T) {
	h := newHarness(t, explain.NoRule)
	rc := &kvrpcpb.Context{MaxExecutionDurationMs: 20}
	get := call{`RawGet("k")`, rawGet(&kvrpcpb.RawGetRequest{Context: rc, Key: []byte("k")})}
	scan := call{`RawScan(limit 5000)`, func(h *harness) (anyResponse, error) {
		return h.kv.RawScan(h.ctx(), &kvrpcpb.RawScanRequest{Context: rc, Limit: 5000})
	}}
	put := call{`RawPut("k", "put")`,
		rawPut(&kvrpcpb.RawPutRequest{Context: rc, Key: []byte("k"), Value: []byte("put")})}
	casRequest := swap{key: "k", previous: "old", value: "swapped"}.request()
	casRequest.Context = rc
	cas := call{`RawCompareAndSwap("k": if "old" then "swapped")`, rawSwap(casRequest)}

	h.put("k", "old")
	h.store.reset()
	h.store.onContext = untilDone
	for _, c := range []call{get, scan, put, cas} {
		h.requireTimeout(c, "the storage takes longer")
	}
	h.store.onContext = nil
	h.requireAllClosed()

	checkSlowWrite(h, cas)
	checkSlowIterator(h, scan)
	checkWaitForLatch(h, put, cas)
	checkWaitForLatch(h, cas, put)
	checkCancellation(h)
}

// requireTimeout checks that a request fails soon after its deadline. meanwhile describes what is
// delaying the request.
func (h *harness) requireTimeout(c call, meanwhile string) {
	h.t.Helper()
	h.step("%s with max_execution_duration_ms 20, while %s", c.name, meanwhile)
	start := time.Now()
	r, err := c.do(h)
	took := time.Since(start)
	if failed := failureOf(r, err); !failed.any() || took > stall {
		h.fail("an error soon after 20 ms, when the context that the service passes to the storage, latches and "+
			"iterators expires",
			fmt.Sprintf("%v, after %v", failed, took.Round(time.Millisecond)))
	}
	if cas, ok := r.(*kvrpcpb.RawCASResponse); ok && cas.GetSucceed() {
		h.fail("succeed false", "succeed true")
	}
}

// checkSlowWrite gives a compare-and-swap its snapshot immediately but blocks its write.
func checkSlowWrite(h *harness, cas call) {
	h.t.Helper()
	calls := 0
	h.store.onContext = func(ctx context.Context) error {
		calls++
		if calls == 1 { // the call to Snapshot
			return nil
		}
		return untilDone(ctx)
	}
	h.requireTimeout(cas, "the storage takes longer to write")
	h.store.onContext = nil
	h.requireValue("", "k", "old")
}

// checkSlowIterator gives a long scan its snapshot immediately but delays one iterator move.
func checkSlowIterator(h *harness, scan call) {
	h.t.Helper()
	const many, slowAt = 3000, 10 // the number of pairs, and the move that blocks until the deadline
	var pairs []pair
	for i := range many {
		pairs = append(pairs, pair{fmt.Sprintf("k%04d", i), ""})
	}
	h.batchPut(pairs...)
	h.store.reset()

	var scanContext context.Context
	h.store.onContext = func(ctx context.Context) error {
		scanContext = ctx
		return nil
	}
	h.store.onRead = func(n int) {
		if n == slowAt {
			_ = untilDone(scanContext)
		}
	}
	h.requireTimeout(scan, fmt.Sprintf("the storage takes longer on pair %d of %d", slowAt, many))
	h.store.onContext, h.store.onRead = nil, nil
	if c, _ := h.store.counted(); c.moves > many/2 {
		h.fail("the scan stops within a few hundred pairs after its request ends: see limited",
			fmt.Sprintf("%d more iterator moves", c.moves-slowAt))
	}
	h.requireAllClosed()
}

// checkCancellation checks that a request without a deadline stops when its client cancels it.
func checkCancellation(h *harness) {
	h.t.Helper()
	for _, c := range []struct {
		name string
		do   func(ctx context.Context)
	}{
		{`RawGet("k")`, func(ctx context.Context) { h.kv.RawGet(ctx, &kvrpcpb.RawGetRequest{Key: []byte("k")}) }},
		{`RawPut("k", "x")`, func(ctx context.Context) { h.kv.RawPut(ctx, &kvrpcpb.RawPutRequest{Key: []byte("k")}) }},
		{`RawCompareAndSwap("k")`, func(ctx context.Context) {
			h.kv.RawCompareAndSwap(ctx, swap{key: "k", absent: true}.request())
		}},
	} {
		h.step("%s; the client cancels it while the storage is busy", c.name)
		ctx, cancel := context.WithCancel(h.ctx())
		ended := make(chan error, 1) // receives the storage context's error, or nil if that context is never done
		h.store.onContext = func(ctx context.Context) error {
			cancel()
			err := untilDone(ctx)
			ended <- err
			return err
		}
		c.do(ctx)
		if ctx.Err() == nil {
			h.fail("the service calls the storage", "no call")
		}
		select {
		case err := <-ended:
			if err == nil {
				h.fail("the context passed to the storage ends with the request",
					fmt.Sprintf("it is still not done after %v", stall))
			}
		case <-time.After(testTimeout):
			h.fail("the request finishes", fmt.Sprintf("it is still running after %v", testTimeout))
		}
	}
}

// checkWaitForLatch blocks the first request's write while that request holds a key's latch. A
// second request for the same key must still time out at its deadline.
func checkWaitForLatch(h *harness, first, second call) {
	h.t.Helper()
	h.put("k", "old")
	h.store.reset()
	reached := make(chan struct{}) // closed when the first request begins its write
	release := make(chan struct{}) // closed to let that write continue
	h.store.onWrite = func(n int) {
		if n == 1 {
			close(reached)
			<-release
		}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		first.do(h)
	}()
	select {
	case <-reached:
		h.requireTimeout(second, first.name+" holds the key's latch")
		close(release)
	case <-done:
		close(release)
		h.step("%s", first.name)
		h.fail("the service writes a batch to the storage", "no batch")
	}
	<-done
	h.store.onWrite = nil
}

// TestResultSizeLimit reads as much as one request may return, and then more.
func TestResultSizeLimit(t *testing.T) {
	h := newHarness(t, bounded)
	const most = raw.MaxResultSize / raw.MaxValueSize // how many maximum-size values fit in a result
	value := []byte(strings.Repeat("v", raw.MaxValueSize))
	const now = 0 // no pair expires, so the time doesn't matter
	for i := range most + 1 {
		b, err := raw.Put(engine.Default, fmt.Appendf(nil, "%d", i), value, raw.NoTTL, now)
		if err != nil {
			h.fail("a batch", err.Error())
		}
		if err := h.store.e.Write(b, engine.Buffered); err != nil {
			t.Fatal(err)
		}
	}

	// check verifies the result of reading n pairs.
	check := func(what string, n int, pairs []raw.Pair, err error) {
		t.Helper()
		h.step("%s of %d pairs of %d MiB each", what, n, raw.MaxValueSize>>20)
		got := fmt.Sprintf("%d pairs, error %v", len(pairs), err)
		if n == most && (err != nil || len(pairs) != n) {
			h.fail(fmt.Sprintf("%d pairs: their size is below raw.MaxResultSize", n), got)
		}
		if n > most && (!errors.Is(err, raw.ErrResultTooLarge) || pairs != nil) {
			h.fail("no pairs, and an error matching raw.ErrResultTooLarge: their size exceeds raw.MaxResultSize", got)
		}
	}
	h.withSnapshot(func(snap engine.Snapshot) {
		for n := most; n <= most+1; n++ {
			var keys [][]byte
			for i := range n {
				keys = append(keys, fmt.Appendf(nil, "%d", i))
			}
			pairs, err := raw.BatchGet(snap, engine.Default, keys, now)
			check("raw.BatchGet", n, pairs, err)
			pairs, err = raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: uint32(n)}, now)
			check("raw.Scan", n, pairs, err)
		}
		h.step("raw.Scan, keys only")
		h.rule = explain.NoRule
		pairs, err := raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: most + 1, KeyOnly: true}, now)
		if err != nil || len(pairs) != most+1 {
			h.fail(fmt.Sprintf("%d pairs: values that are not returned don't count toward the size", most+1),
				fmt.Sprintf("%d pairs, error %v", len(pairs), err))
		}
	})
}
