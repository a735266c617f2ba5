// Compare-and-swap: its condition, its response and its atomicity.

package stage1b_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

func TestCompareAndSwap(t *testing.T) {
	missing := "(missing)"
	for _, c := range []struct {
		present string // the key's value before the swap, or "(missing)" if it has none
		swap    swap
		succeed bool
	}{
		{missing, swap{absent: true, value: "new"}, true},
		{missing, swap{absent: true, value: ""}, true},
		{missing, swap{previous: "", value: "new"}, false}, // missing is not the same as empty
		{missing, swap{previous: "old", value: "new"}, false},
		{"", swap{previous: "", value: "new"}, true},
		{"", swap{absent: true, value: "new"}, false}, // empty is not the same as missing
		{"", swap{previous: "old", value: "new"}, false},
		{"old", swap{previous: "old", value: "new"}, true},
		{"old", swap{previous: "old", value: ""}, true},
		{"old", swap{previous: "old", value: "old"}, true},
		{"old", swap{absent: true, value: "new"}, false},
		// previous_not_exist makes previous_value irrelevant
		{"old", swap{absent: true, previous: "old", value: "new"}, false},
		{missing, swap{absent: true, previous: "old", value: "new"}, true},
		{"old", swap{previous: "ol", value: "new"}, false},
		{"old", swap{previous: "old ", value: "new"}, false},
		{"old", swap{previous: "", value: "new"}, false},
	} {
		h := newHarness(t, explain.NoRule)
		if c.present != missing {
			h.put("k", c.present)
		}
		h.put("kk", "neighbour")
		h.store.reset()
		c.swap.key = "k"
		r, failed := h.swap(c.swap)
		h.requireOK(failed)
		if r.GetSucceed() != c.succeed {
			h.fail(fmt.Sprintf("succeed %v: the key is %s", c.succeed, c.present),
				fmt.Sprintf("succeed %v", r.GetSucceed()))
		}
		// The response includes the previous value whether or not the swap succeeds.
		wasMissing := c.present == missing
		if r.GetPreviousNotExist() != wasMissing {
			h.fail(fmt.Sprintf("previous_not_exist %v: the key is %s", wasMissing, c.present),
				fmt.Sprintf("previous_not_exist %v", r.GetPreviousNotExist()))
		}
		if c.present != missing && string(r.GetPreviousValue()) != c.present {
			h.fail("previous_value "+q(c.present), "previous_value "+q(string(r.GetPreviousValue())))
		}
		if n, _ := h.store.counted(); !c.succeed && n.writes > 0 {
			h.fail("nothing is written", fmt.Sprintf("%d batches", n.writes))
		}
		switch {
		case c.succeed:
			h.requireValue("", "k", c.swap.value)
		case c.present == missing:
			h.requireNotFound("", "k")
		default:
			h.requireValue("", "k", c.present)
		}
		h.requireValue("", "kk", "neighbour")
		h.requireAllClosed()
	}
}

// blockFirstWrite makes the storage's first Write block until the test closes release. The reached
// channel is closed when that Write begins.
func (h *harness) blockFirstWrite() (reached, release chan struct{}) {
	reached = make(chan struct{})
	release = make(chan struct{})
	var once sync.Once
	h.store.onWrite = func(n int) {
		if n == 1 {
			once.Do(func() { close(reached) })
			<-release
		}
	}
	return reached, release
}

// TestCompareAndSwapIsAtomic blocks the write of a compare-and-swap until a second request for its
// key has started. The compare-and-swap has already read the key, so the second request must wait.
// Otherwise the blocked write would overwrite the second request's result.
func TestCompareAndSwapIsAtomic(t *testing.T) {
	for _, second := range []call{
		{`RawCompareAndSwap("k": if "old" then "second")`,
			rawSwap(swap{key: "k", previous: "old", value: "second"}.request())},
		{`RawPut("k", "second")`, rawPut(&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("second")})},
		{`RawBatchPut("a"="" "k"="second")`, rawBatchPut(pair{"a", ""}, pair{"k", "second"})},
		{`RawDelete("k")`, rawDelete("", "k")},
		{`RawBatchDelete("a" "k")`, rawBatchDelete("a", "k")},
		{`RawDeleteRange("a", "z")`, rawDeleteRange("a", "z")},
	} {
		h := newHarness(t, atomicSwap)
		h.put("k", "old")
		h.store.reset()
		reached, release := h.blockFirstWrite()

		// Start the compare-and-swap, and wait until its write blocks.
		first := make(chan *kvrpcpb.RawCASResponse, 1)
		h.step(`RawCompareAndSwap("k": if "old" then "first"); the storage is writing its batch`)
		var firstErr error // safe to read after receiving from first
		go func() {
			r, err := h.kv.RawCompareAndSwap(h.ctx(), swap{key: "k", previous: "old", value: "first"}.request())
			firstErr = err
			first <- r
		}()
		select {
		case <-reached:
		case r := <-first:
			close(release)
			h.fail("the first compare-and-swap writes a batch to the storage",
				"no batch, and "+failureOf(r, firstErr).String())
		}

		// Start the second request and let it overtake the first if no latch stops it.
		var secondResponse anyResponse
		var secondErr error
		secondDone := make(chan struct{})
		h.step("%s at the same time", second.name)
		go func() {
			secondResponse, secondErr = second.do(h)
			close(secondDone)
		}()
		waitUntilAllBlocked()

		// Let both requests finish.
		close(release)
		h.step("the storage has written the first batch")
		firstResponse := <-first
		select {
		case <-secondDone:
		case <-time.After(testTimeout):
			h.fail("the second request proceeds once the first has finished",
				fmt.Sprintf("it is still blocked after %v", testTimeout))
		}
		h.requireOK(failureOf(secondResponse, secondErr))

		final, found, failed := h.get("", "k")
		h.requireOK(failed)
		if cas, ok := secondResponse.(*kvrpcpb.RawCASResponse); ok {
			if firstResponse.GetSucceed() && cas.GetSucceed() {
				h.fail("only one of the two compare-and-swaps finds \"old\" and succeeds",
					"both succeeded", "the value is now "+q(final))
			}
			if !firstResponse.GetSucceed() || final != "first" {
				h.fail(`succeed true for the first one, and the value "first"`,
					fmt.Sprintf("succeed %v, the value %s", firstResponse.GetSucceed(), q(final)))
			}
			continue
		}
		secondIsLost := found && final == "first"
		if firstResponse.GetSucceed() && secondIsLost {
			h.fail("the second request takes effect either before the comparison, which then fails, or after the "+
				"swap, in which case its result remains",
				`the swap succeeded, and "first" has overwritten the result of the second request`)
		}
		h.requireAllClosed()
	}
}

// TestCompareAndSwapWaitsForWrites blocks a plain write and starts a compare-and-swap on the same
// key. The compare-and-swap must wait. Otherwise it would read the old value, succeed, and
// overwrite the result of the plain write.
func TestCompareAndSwapWaitsForWrites(t *testing.T) {
	for _, c := range []struct {
		call
		left string // the value after the write; "" means missing
	}{
		{call{`RawPut("k", "put")`, rawPut(&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("put")})}, "put"},
		{call{`RawBatchPut("a"="" "k"="put")`, rawBatchPut(pair{"a", ""}, pair{"k", "put"})}, "put"},
		{call{`RawDelete("k")`, rawDelete("", "k")}, ""},
		{call{`RawDeleteRange("a", "z")`, rawDeleteRange("a", "z")}, ""},
	} {
		h := newHarness(t, atomicSwap)
		h.put("k", "old")
		h.store.reset()

		// The first batch is the plain write. A second batch, if any, is the swap's write.
		reached := make(chan struct{})  // closed when the first batch reaches the storage
		compared := make(chan struct{}) // closed when a second batch arrives
		letWrite := make(chan struct{}) // closed to let the first batch be written
		letSwap := make(chan struct{})  // closed to let the second batch be written
		h.store.onWrite = func(n int) {
			switch n {
			case 1:
				close(reached)
				<-letWrite
			case 2:
				close(compared)
				<-letSwap
			}
		}

		written := make(chan failure, 1)
		swapped := make(chan failure, 1)
		h.step("%s; the storage is writing its batch", c.name)
		go func() { written <- failureOf(c.do(h)) }()
		wait := func(want string, done <-chan failure) {
			t.Helper()
			select {
			case failed := <-done:
				h.requireOK(failed)
			case <-time.After(testTimeout):
				h.fail(want, fmt.Sprintf("it is still blocked after %v", testTimeout))
			}
		}
		select {
		case <-reached:
		case <-written:
			close(letWrite)
			h.fail("the service writes a batch to the storage", "no batch")
		}

		h.step(`RawCompareAndSwap("k": if "old" then "swapped") at the same time`)
		sendSwap := rawSwap(swap{key: "k", previous: "old", value: "swapped"}.request())
		go func() { swapped <- failureOf(sendSwap(h)) }()
		waitUntilAllBlocked()
		select {
		case <-compared: // no latch stopped it: it has read "old"
			h.step(`the swap has read "old", and the storage is writing its batch`)
		default:
		}

		close(letWrite)
		h.step("the storage has written the first batch")
		wait("the write is acknowledged", written)
		close(letSwap)
		wait("the compare-and-swap proceeds once the write has completed", swapped)

		final, found, failed := h.get("", "k")
		h.requireOK(failed)
		want := c.left
		wantFound := want != ""
		if final != want || found != wantFound {
			left := "the key is missing"
			if want != "" {
				left = "the value " + q(want)
			}
			h.fail(left+": the write takes effect after the swap, or the swap reads its result and fails",
				describe(final, found, failed),
				"an acknowledged write was lost: a write must hold its latches until the storage has finished")
		}
		h.requireAllClosed()
	}
}

// The sweep (SweepExpired) finds expired pairs, rereads them while holding their latches, and
// deletes those that are still expired. It must not delete a pair that a client has written in the
// meantime.
func TestSweepKeepsRewrittenPairs(t *testing.T) {
	for _, key := range []string{"a", "b", "c"} {
		checkPutDuringSweep(withExpiredPairs(t), key)
	}
	checkSweepAfterRewrite(withExpiredPairs(t))
}

// withExpiredPairs returns a service in which pairs a, b and c have expired.
func withExpiredPairs(t *testing.T) *harness {
	h := newHarness(t, atomicSwap)
	for _, k := range []string{"a", "b", "c"} {
		h.step("RawPut(%q, ttl 10)", k)
		r, err := h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Key: []byte(k), Value: []byte("old"), Ttl: 10})
		h.requireOK(failureOf(r, err))
	}
	h.step("advance the store's clock by 100 seconds")
	h.clockOffset.Store(100)
	h.store.reset()
	return h
}

// checkPutDuringSweep checks that a pair survives if it is rewritten while the sweep is deleting
// it.
func checkPutDuringSweep(h *harness, key string) {
	type result struct {
		removed int
		err     error
	}
	reached, release := h.blockFirstWrite()
	sweep := make(chan result, 1)
	h.step("SweepExpired; the storage is writing its batch, which deletes a, b and c")
	go func() {
		n, err := h.sweep(h.ctx(), nil)
		sweep <- result{n, err}
	}()
	select {
	case <-reached:
	case <-sweep:
		close(release)
		h.fail("the service writes a batch to the storage", "no batch")
	}

	put := make(chan failure, 1)
	h.step("RawPut(%q, \"new\") at the same time", key)
	sendPut := rawPut(&kvrpcpb.RawPutRequest{Key: []byte(key), Value: []byte("new")})
	go func() { put <- failureOf(sendPut(h)) }()
	waitUntilAllBlocked() // unless a latch stops it, the put has finished by then

	close(release)
	h.step("the storage has written the first batch")
	for range 2 {
		select {
		case failed := <-put:
			h.requireOK(failed)
		case e := <-sweep:
			if e.err != nil || e.removed != 3 {
				h.fail("3 pairs deleted, no error", fmt.Sprintf("%d pairs, error %v", e.removed, e.err))
			}
		case <-time.After(testTimeout):
			h.fail("both requests finish", fmt.Sprintf("one is still waiting after %v", testTimeout))
		}
	}
	h.requireValue("", key, "new") // the sweep latches all of its keys, not just the first
	h.requireAllClosed()
}

// checkSweepAfterRewrite checks that the sweep writes nothing if all pairs are rewritten before its
// second read.
func checkSweepAfterRewrite(h *harness) {
	t := h.t
	h.rule = cheap
	h.store.onSnap = func(n int) {
		if n != 2 { // the sweep takes its second snapshot for the second read
			return
		}
		var b engine.Batch
		for _, k := range []string{"a", "b", "c"} {
			const now = 0 // irrelevant without a TTL
			put, err := raw.Put(engine.Raw, []byte(k), []byte("new"), raw.NoTTL, now)
			if err != nil {
				t.Error(err)
				return
			}
			b.Append(put)
		}
		if err := h.store.e.Write(&b, engine.Buffered); err != nil {
			t.Error(err)
		}
	}
	h.step("SweepExpired finds a, b and c; another client rewrites them; SweepExpired reads them again")
	removed, err := h.sweep(h.ctx(), nil)
	if err != nil || removed != 0 {
		h.fail("0 pairs deleted, no error", fmt.Sprintf("%d pairs, error %v", removed, err))
	}
	if n, _ := h.store.counted(); n.writes > 0 {
		h.rule = explain.NoRule
		h.fail("an empty batch is not written: each Write costs a disk sync",
			fmt.Sprintf("%d calls to Write", n.writes))
	}
	h.store.onSnap = nil
	h.requireValue("", "a", "new")
	h.requireAllClosed()
}

func TestConcurrentCompareAndSwapLosesNoUpdate(t *testing.T) {
	h := newHarness(t, atomicSwap)
	h.put("n", "0")
	const clients, times = 6, 15
	h.step("%d clients increment a number with RawCompareAndSwap, %d times each", clients, times)
	// Each of the first writes takes so long that all the other clients reach their next swap.
	h.store.reset()
	h.store.onWrite = func(n int) {
		if n <= clients {
			waitUntilAllBlocked()
		}
	}
	ctx := h.ctx()
	var wg sync.WaitGroup
	failures := make(chan string, clients)
	for range clients {
		wg.Go(func() {
			if failed := h.increment(ctx, "n", times, clients*times); failed.any() {
				failures <- failed.String()
			}
		})
	}
	wg.Wait()
	select {
	case bad := <-failures:
		h.fail("no error", bad)
	default:
	}
	h.requireValue("", "n", fmt.Sprint(clients*times))
	h.requireAllClosed()
}

// increment adds 1 to the number at key the given number of times. It retries any swap that loses a
// race with another client, and stops at the first failed request. It therefore needs at most total
// attempts, where total is the number of increments across all clients.
func (h *harness) increment(ctx context.Context, key string, times, total int) failure {
	current := "0" // the last value this client saw
	for done, attempts := 0, 0; done < times; attempts++ {
		if attempts == total {
			return failure{text: "swaps keep failing, although no other client has changed the number"}
		}
		n := 0
		fmt.Sscan(current, &n)
		next := fmt.Sprint(n + 1)
		r, err := h.kv.RawCompareAndSwap(ctx, swap{key: key, previous: current, value: next}.request())
		if failed := failureOf(r, err); failed.any() {
			return failed
		}
		if r.GetSucceed() {
			done++
			current = next
		} else {
			current = string(r.GetPreviousValue())
		}
	}
	return failure{}
}

// TestCompareAndSwapReleasesItsLatch makes swaps on one key fail in every possible way. If one of
// them kept the key's latch, the next request would block until its deadline.
func TestCompareAndSwapReleasesItsLatch(t *testing.T) {
	h := newHarness(t, atomicSwap)
	h.put("k", "1")
	try := func(why string, s swap) {
		t.Helper()
		h.step("for the next request, %s", why)
		if _, failed := h.swap(s); failed.status != nil {
			h.fail("a response, even though "+why+": no request is waiting for the latch", failed.String())
		}
	}
	try("the condition does not hold", swap{key: "k", previous: "0", value: "x"})
	try("the previous swap failed", swap{key: "k", previous: "0", value: "x"})
	h.store.writeErr = errDisk
	try("the write fails", swap{key: "k", previous: "1", value: "x"})
	h.store.writeErr = nil
	h.store.getErr = errDisk
	h.store.itErr = errDisk
	try("the read fails", swap{key: "k", previous: "1", value: "x"})
	h.store.getErr = nil
	h.store.itErr = nil
	h.store.snapErr = errDisk
	try("the snapshot fails", swap{key: "k", previous: "1", value: "x"})
	h.store.snapErr = nil
	r, failed := h.swap(swap{key: "k", previous: "1", value: "2"})
	h.requireOK(failed)
	if !r.GetSucceed() {
		h.fail("succeed true", "succeed false")
	}
	h.put("k", "3")
	h.del("k")
	h.requireOK(h.tryDeleteRange("", "", ""))
	h.requireNotFound("", "k")
	h.requireAllClosed()
}
