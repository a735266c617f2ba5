// One scenario for each part of the protocol. A scenario with a fault injects it at each request of
// a commit in turn, however many requests a design uses.
//
// The cluster and its clients are in cluster_test.go. The helpers write, load and expect take
// alternating keys and values. The constant absent represents a delete or a missing key.

package stage6b_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/labs/textbook/percolator"
)

func TestTransactionReadsItsOwnWrites(t *testing.T) {
	run(t, 1, func(c *cluster) {
		k := c.begin().write("a", "1", "b", "2", "a", "3", "b", absent, "c", "")
		k.expect(snapshot, "a", "3", "b", absent, "c", "")
	})
}

func TestCommitIsVisibleFromItsTimestampOn(t *testing.T) {
	run(t, 5, func(c *cluster) {
		ts := c.begin().write("a", "1", "b", "2").mustCommit()
		c.begin().expect(snapshot, "a", "1", "b", "2", "c", absent)
		c.beginAt(ts).expect(snapshot, "a", "1", "b", "2")
		c.beginAt(ts-1).expect(snapshot, "a", absent, "b", absent)
	})
}

func TestOldSnapshotsStay(t *testing.T) {
	run(t, 10, func(c *cluster) {
		values := []string{"1", "", absent, "2", absent, absent, "3"}
		var readers []*client
		for _, value := range values {
			c.load("a", value)
			readers = append(readers, c.begin())
		}
		for i, k := range readers {
			k.expect(snapshot, "a", values[i])
		}
	})
}

func TestFirstCommitterWins(t *testing.T) {
	run(t, 40, func(c *cluster) {
		c.load("a", "old", "b", "old", "c", "old")
		first := c.begin()
		second := c.begin()
		key := explain.Pick(c.t, "a", "b", "c")
		if c.t.OneIn(2) {
			first, second = second, first
		}

		want := pairs{"a": "old", "b": "old", "c": "old"}
		want[key] = explain.Pick(c.t, "first", absent)
		first.write(key, want[key]).mustCommit()
		_, err := second.write("a", "second", "b", absent, "c", "second").commit()
		c.require(conflicts, err != nil, "Commit fails", "no error")
		c.begin().expect(snapshot, "a", want["a"], "b", want["b"], "c", want["c"])

		// The failed transaction must not leave anything that blocks the next writer.
		c.load("a", "new", "b", "new", "c", "new")
	})
}

// transfer is a transaction that changes three keys and whose commit the test runs step by step.
// Below, "the transfer" means this transaction.
type transfer struct {
	*client
	step     func() bool // runs the commit up to its next request or timestamp; see client.background
	done     bool        // Commit has returned commitTS and err
	commitTS uint64
	err      error
}

// The data before and after the transfer in atEachStep, as alternating keys and values.
var (
	before = []string{"a", "old", "b", "old", "c", "old"}
	after  = []string{"a", "new", "b", absent, "c", ""}
)

// transferKey returns the transfer's i-th key: a, b or c.
func transferKey(i int) string { return before[2*i] }

// atEachStep runs a test for each point in a three-key commit and each variant from 0 to n-1. Each
// run gets a new cluster loaded with the "before" data. It also gets a transfer w, which writes the
// "after" data and is paused at that point.
func atEachStep(t *testing.T, n int, test func(c *cluster, w *transfer, variant int)) {
	t.Helper()
	ended := false // the commit finished within this many steps
	for steps := 0; !ended; steps++ {
		for variant := range n {
			run(t, 1, func(c *cluster) {
				c.load(before...)
				c.clock++ // leaves the timestamp w.startTS-1 free for an older transaction
				w := &transfer{client: c.begin().write(after...)}
				w.step = w.background(func() {
					w.commitTS, w.err = w.commit()
					w.done = true
				})
				for range steps {
					w.step()
				}
				ended = w.done
				test(c, w, variant)
			})
		}
	}
}

// finish runs the commit to completion.
func (w *transfer) finish() {
	for w.step() {
	}
}

// outcome reads the transfer's three keys, starting with transferKey(first). It checks that the
// values are either all from before the transfer or all from after it, and reports whether they are
// from after it.
func (c *cluster) outcome(k *client, first int) (committed bool) {
	for i := range 3 {
		at := 2 * ((first + i) % 3) // keys and values alternate
		got := k.read(before[at])
		if i == 0 {
			committed = got == after[at+1]
		}
		want := before[at+1]
		if committed {
			want = after[at+1]
		}
		c.require(atomic, got == want,
			fmt.Sprintf("all keys are old or all are new, so %s is %s", before[at], quote(want)), "%s", quote(got))
	}
	return committed
}

// checkAnswer compares what a transfer's client was told with what actually happened.
func (c *cluster) checkAnswer(w *transfer, committed bool) {
	switch {
	case !w.done || errors.Is(w.err, percolator.ErrUndetermined):
		// The client was told nothing, so either outcome is valid.
	case w.err == nil:
		c.require(truthful, committed, w.name+" is committed, as it was told", "the old values")
		c.beginAt(w.commitTS).expect(atomic, after...)
		c.beginAt(w.commitTS-1).expect(atomic, before...)
	default:
		c.require(truthful, !committed, w.name+" is not committed, as it was told", "the new values")
	}
}

// A reader encounters the transfer before its locks expire. The transfer must still commit, and any
// value the reader saw must remain the value in its snapshot.
func TestReaderDoesNotEndALiveTransaction(t *testing.T) {
	atEachStep(t, 3, func(c *cluster, w *transfer, key int) {
		c.clock += percolator.LockTTL - 1000
		c.Logf("time passes, but less than LockTTL")
		reader := c.begin()
		got, err := reader.get(transferKey(key))
		c.require(progress, err == nil || reader.waits > maxWaits, "Get succeeds, or waits until Wait fails", "%s",
			explain.Error(err))
		w.finish()
		c.require(alive, w.err == nil, w.name+" commits", "%s", explain.Error(w.err))
		if err == nil {
			c.beginAt(reader.startTS).expect(snapshot, transferKey(key), got)
		}
	})
}

// Another transaction commits a write to one key while the transfer is paused. At most one of two
// overlapping writers may commit.
func TestWriterDoesNotEndALiveTransaction(t *testing.T) {
	// Just before it gets its commit timestamp, the transfer holds all of its locks, so at some
	// step the other writer must fail while the transfer still commits. lost records, per variant,
	// whether that has happened.
	var lost [6]bool
	atEachStep(t, len(lost), func(c *cluster, w *transfer, variant int) {
		// The variants cover each key with both an older and a younger writer.
		startTS := w.startTS - 1
		if variant >= 3 {
			c.clock++
			startTS = c.clock
		}
		other := c.beginAt(startTS)
		key := transferKey(variant % 3)

		atLastStep := w.done
		_, err := other.write(key, "other").commit()
		otherEndedAt := c.clock
		w.finish()

		bothCommit := err == nil && w.err == nil
		overlap := startTS <= w.commitTS
		c.require(conflicts, !bothCommit || !overlap, "one of the two fails", "both commit")
		if err != nil && w.commitTS > otherEndedAt {
			lost[variant] = true
		}
		c.require(alive, !atLastStep || lost[variant],
			fmt.Sprintf("at some earlier step of %s, its lock stops the other writer of %s", w.name, key),
			"at each step before its commit timestamp, the other writer makes %s fail", w.name)
	})
}

func TestReaderFinishesForADeadClient(t *testing.T) {
	atEachStep(t, 3, func(c *cluster, w *transfer, first int) {
		c.Logf("%s's client dies", w.name)
		reader := c.begin()
		c.expire()
		c.checkAnswer(w, c.outcome(reader, first))
	})
}

func TestWriterFinishesForADeadClient(t *testing.T) {
	atEachStep(t, 3, func(c *cluster, w *transfer, key int) {
		c.Logf("%s's client dies", w.name)
		c.expire()
		reader := c.begin()
		// A design may fail the first commit after removing the dead client's lock. The second
		// commit must then succeed.
		if _, err := c.begin().write(transferKey(key), "other").commit(); err != nil {
			c.begin().write(transferKey(key), "other").mustCommit()
		}
		c.checkAnswer(w, c.outcome(reader, key))
	})
}

// The transfer's locks expire, and a reader may roll it back. The transfer then resumes. Its client
// must learn the true outcome, and the reader's snapshot must not change.
func TestSlowClientLearnsOfItsRollback(t *testing.T) {
	atEachStep(t, 6, func(c *cluster, w *transfer, variant int) {
		c.expire()
		// The variants cover each key, with and without repeated requests.
		reader := c.begin()
		key := transferKey(variant % 3)
		got := reader.read(key)
		if variant >= 3 {
			for _, r := range slices.Clone(c.sent) {
				if r.client == w.name {
					c.repeat(r)
				}
			}
		}
		w.finish()
		c.expire()
		c.checkAnswer(w, c.outcome(c.begin(), 0))
		c.beginAt(reader.startTS).expect(snapshot, key, got)
	})
}

// The transfer's next request or its reply is lost. Whatever Commit then returns must be true.
func TestCommitWithoutAReply(t *testing.T) {
	atEachStep(t, 8, func(c *cluster, w *transfer, variant int) {
		// Each bit of the variant encodes one choice.
		losesReply := variant&1 != 0
		arrivesLate := variant&2 != 0
		lasts := variant&4 != 0
		w.fault = requestLost
		if losesReply {
			w.fault = replyLost
		}
		if lasts { // the fault also affects a client that retries
			w.outage = 20
		}
		firstLost := len(c.sent)
		w.finish()
		if arrivesLate && firstLost < len(c.sent) {
			c.repeat(c.sent[firstLost])
		}
		c.expire()
		c.checkAnswer(w, c.outcome(c.begin(), 2))
	})
}

func TestRequestArrivesTwice(t *testing.T) {
	atEachStep(t, 1, func(c *cluster, w *transfer, _ int) {
		w.fault = twice
		w.finish()
		c.require(progress, w.err == nil, "Commit succeeds", "%s", explain.Error(w.err))
		c.checkAnswer(w, c.outcome(c.begin(), 0))
	})
}

// The transfer's client dies, and later transactions overwrite its keys. All the old requests then
// arrive repeatedly and must not change the new values or an old snapshot.
func TestLateRequestsChangeNothing(t *testing.T) {
	atEachStep(t, 1, func(c *cluster, w *transfer, _ int) {
		c.Logf("%s's client dies", w.name)
		c.expire()
		reader := c.begin()
		committed := c.outcome(reader, 0)
		c.load("a", "later", "b", "later", "c", "later")

		old := slices.Clone(c.sent)
		next := c.begin().write("a", "last", "b", "last", "c", "last")
		step := next.background(func() { next.mustCommit() })
		c.Logf("before each step of %s, all requests from earlier transactions arrive again", next.name)
		for more := true; more; more = step() {
			for _, r := range old {
				_, _ = c.execute(r)
			}
		}

		c.begin().expect(atomic, "a", "last", "b", "last", "c", "last")
		sameSnapshot := c.beginAt(reader.startTS)
		c.require(atomic, c.outcome(sameSnapshot, 0) == committed,
			"the snapshot of "+reader.name+" stays", "it has changed")
	})
	run(t, 20, outliveCrowd)
}

// outliveCrowd checks that a store remembers a transaction's outcome, no matter how many later
// transactions (the crowd) use its keys. For each step of a commit, it starts one transaction and
// pauses it at that step. The paused transactions all write keys "a" and "c", one of which is the
// primary in most designs. Each also writes a key of its own, which sorts between the two.
func outliveCrowd(c *cluster) {
	n := c.t.IntN(3)             // the size of the crowd
	commit := c.t.OneIn(2)       // whether the crowd commits or is rolled back
	resolvesLate := c.t.OneIn(2) // whether each transaction's own key is read only after the crowd
	if c.t.Large() {
		n = 270
		commit = explain.Grows(c.t, false, true)
		resolvesLate = commit
	}

	type stopped struct {
		*transfer
		own    string  // the key that only this transaction writes
		reader *client // started after this transaction was paused
		seen   string  // the value of a in reader's snapshot
	}
	var all []stopped
	begin := func() stopped {
		w := &transfer{client: c.begin()}
		own := fmt.Sprint("b", c.clients)
		w.quiet = true
		w.write("a", w.name, own, w.name, "c", w.name)
		w.step = w.background(func() { w.commitTS, w.err = w.commit() })
		return stopped{transfer: w, own: own}
	}
	// resolve reads w.own. The reader must see w's write there if and only if it saw w's write to
	// key "a".
	resolve := func(w stopped) {
		got := w.reader.read(w.own)
		wroteOwnKey := got == w.name
		wroteSharedKey := w.seen == w.name
		c.require(atomic, wroteOwnKey == wroteSharedKey, "all writes by "+w.name+" or none",
			"%s, and a is %s", quote(got), quote(w.seen))
	}

	// Run one transaction to completion first, to count the steps in a commit.
	steps := 0
	first := begin()
	for first.step() {
		steps++
	}
	c.expire()
	c.begin().read("a")
	c.begin().read("c")

	// Pause one transaction at each step count. Those that get far enough to commit go first, so
	// they don't conflict with any of the others.
	for ; steps > 0; steps-- {
		w := begin()
		for range steps {
			w.step()
		}
		c.Logf("%s stops after %d calls", w.name, steps)
		c.expire()
		w.reader = c.begin()
		w.reader.quiet = true
		w.seen = w.reader.read("a")
		w.reader.read("c")
		if !resolvesLate {
			resolve(w)
		}
		all = append(all, w)
	}

	c.crowd("a", n, commit)
	c.crowd("c", n, commit)

	// Resume each paused transaction. Its result must be true, and old snapshots must not change.
	for _, w := range all {
		if resolvesLate {
			resolve(w)
		}
		c.Logf("all requests from %s arrive again, and it continues", w.name)
		for _, r := range c.sent {
			if r.client == w.name {
				_, _ = c.execute(r)
			}
		}
		w.finish()
		c.expire()
		if w.err == nil {
			c.beginAt(w.commitTS).expect(atomic, "a", w.name, w.own, w.name, "c", w.name)
		} else {
			c.begin().expect(truthful, w.own, absent)
		}
		c.beginAt(w.reader.startTS).expect(snapshot, "a", w.seen)
		c.begin().read("c") // it may have left a lock
		c.begin().read("a")
	}
}

// failing is a snapshot on which one call fails.
type failing struct {
	engine.Snapshot
	calls *int // how many more calls succeed before one fails
}

// fails counts a call and reports whether it is the one that fails.
func (f failing) fails() bool {
	*f.calls--
	return *f.calls == -1
}

func (f failing) Get(cf engine.CF, key []byte) ([]byte, error) {
	if f.fails() {
		return nil, engine.ErrCorrupt
	}
	return f.Snapshot.Get(cf, key)
}

func (f failing) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if f.fails() {
		return nil, engine.ErrCorrupt
	}
	it, err := f.Snapshot.Iterator(cf, opts)
	return &failingIterator{Iterator: it, snapshot: f}, err
}

// failingIterator is an iterator over a failing snapshot. Each move counts as a call, and the
// iterator stays invalid after the failure.
type failingIterator struct {
	engine.Iterator
	snapshot failing
	err      error
}

func (it *failingIterator) moves() bool {
	if it.snapshot.fails() {
		it.err = engine.ErrCorrupt
	}
	return it.err == nil
}

func (it *failingIterator) First() bool            { return it.moves() && it.Iterator.First() }
func (it *failingIterator) Last() bool             { return it.moves() && it.Iterator.Last() }
func (it *failingIterator) Next() bool             { return it.moves() && it.Iterator.Next() }
func (it *failingIterator) Prev() bool             { return it.moves() && it.Iterator.Prev() }
func (it *failingIterator) SeekGE(key []byte) bool { return it.moves() && it.Iterator.SeekGE(key) }
func (it *failingIterator) SeekLT(key []byte) bool { return it.moves() && it.Iterator.SeekLT(key) }
func (it *failingIterator) Valid() bool            { return it.err == nil && it.Iterator.Valid() }
func (it *failingIterator) Err() error             { return it.err }
func (it *failingIterator) Close() error           { return errors.Join(it.Iterator.Close(), it.err) }

func (it *failingIterator) Key() []byte {
	if it.err != nil {
		return nil
	}
	return it.Iterator.Key()
}

func (it *failingIterator) Value() []byte {
	if it.err != nil {
		return nil
	}
	return it.Iterator.Value()
}

// The test re-executes every request from a commit and a read, making each of the request's engine
// reads fail in turn.
func TestErrorsOfTheEngineAreReturned(t *testing.T) {
	run(t, 1, func(c *cluster) {
		c.load(before...)
		c.begin().expect(snapshot, "a", "old")
		for _, r := range c.sent {
			for n := 0; ; n++ {
				left := n // reads left before the failure; negative once a read has failed
				c.wrap = func(s engine.Snapshot) engine.Snapshot { return failing{s, &left} }
				_, err := c.execute(r)
				if left >= 0 { // the request completed before the failing read
					break
				}
				if err == nil {
					c.Logf("Execute of %s, where read %d fails: a Get, or creating or moving an iterator",
						explain.Text(r.data), n+1)
					c.require(reported, false, "an error", "none")
				}
			}
		}
	})
}

func TestSameRepliesGiveTheSameRequests(t *testing.T) {
	var first []request
	for range 20 {
		run(t, 1, func(c *cluster) {
			c.clock = 0
			c.load("d", "1", "b", "2", "a", "3", "c", "4")
			if first == nil {
				first = c.sent
			}
			c.require(repeatable, slices.Equal(first, c.sent),
				fmt.Sprintf("the requests from an earlier run: %s", first), "%s", c.sent)
		})
	}
}
