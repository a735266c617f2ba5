// Stores with injected bugs, and the test that the simulator detects them.

package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/simkit"
	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// faultyStore wraps a correct store and modifies its events, effects or clock.
type faultyStore struct {
	core  simstore.Core // the correct store
	p     *process
	turns int // the number of calls to Turn

	// The hooks implement the bug. Any of them may be nil.
	event func(f *faultyStore, e store.Event) []store.Event           // returns the events to pass to core instead
	turn  func(f *faultyStore, effects []store.Effect) []store.Effect // modifies a turn's effects
	done  func(f *faultyStore)                                        // runs at the end of a turn
	clock func(now time.Duration) time.Duration                       // returns the time that core sees

	// State used by the hooks.
	extra   []store.Effect // prepended to the next turn's effects
	failed  bool           // a disk has failed
	deleted []byte         // a value to restore at the end of the turn
	merged  uint64         // the region of the last MergeRegion

	client *faultyClient // if non-nil, the bug is in the clients and the stores are correct
}

func (f *faultyStore) now(now time.Duration) time.Duration {
	if f.clock != nil {
		return f.clock(now)
	}
	return now
}

func (f *faultyStore) Handle(now time.Duration, e store.Event) {
	events := []store.Event{e}
	if f.event != nil {
		events = f.event(f, e)
	}
	for _, e := range events {
		f.core.Handle(f.now(now), e)
	}
}

func (f *faultyStore) Turn(now time.Duration) []store.Effect {
	effects := slices.Concat(f.extra, f.core.Turn(f.now(now)))
	f.extra = nil
	f.turns++
	if f.turn != nil && len(effects) > 0 {
		effects = f.turn(f, effects)
		if len(effects) == 0 { // the simulator calls Done only after a turn with effects, so call it here
			f.core.Done(f.now(now))
		}
	}
	return effects
}

func (f *faultyStore) Done(now time.Duration) {
	if f.done != nil {
		f.done(f)
	}
	f.core.Done(f.now(now))
}

func (f *faultyStore) Fail(err error) {
	f.failed = true
	f.core.Fail(err)
}

// every returns true on every n-th turn, except during the first 20 turns.
func (f *faultyStore) every(n int) bool { return f.turns > 20 && f.turns%n == 0 }

// put writes a pair to the data engine without the store's knowledge.
func (p *process) put(cf engine.CF, key string, value []byte) {
	b := new(engine.Batch)
	b.Put(cf, []byte(key), value)
	_ = p.Data.Write(b, engine.Synced)
}

// remove deletes a pair without the store's knowledge and returns its value.
func (p *process) remove(cf engine.CF, key string) []byte {
	s, err := p.Data.Snapshot()
	if err != nil {
		return nil
	}
	value, _ := s.Get(cf, []byte(key))
	_ = s.Close()
	b := new(engine.Batch)
	b.Delete(cf, []byte(key))
	_ = p.Data.Write(b, engine.Buffered)
	return value
}

// moveBehind moves all effects of type What to just after the last effect of type Behind. If there
// is no effect of type Behind, it moves them to the front.
func moveBehind[What, Behind store.Effect](effects []store.Effect) []store.Effect {
	var moved, rest []store.Effect
	at := 0
	for _, e := range effects {
		if _, ok := e.(What); ok {
			moved = append(moved, e)
			continue
		}
		rest = append(rest, e)
		if _, ok := e.(Behind); ok {
			at = len(rest)
		}
	}
	return slices.Concat(rest[:at], moved, rest[at:])
}

// without returns the effects that are not of type What.
func without[What store.Effect](effects []store.Effect) []store.Effect {
	return slices.DeleteFunc(slices.Clone(effects), simstore.Is[What])
}

// replace applies change to each effect of type What.
func replace[What store.Effect](effects []store.Effect, change func(What) store.Effect) []store.Effect {
	effects = slices.Clone(effects)
	for i, e := range effects {
		if what, ok := e.(What); ok {
			effects[i] = change(what)
		}
	}
	return effects
}

// replaceAnswers applies change to the list of answers in each Answer effect.
func replaceAnswers(effects []store.Effect, change func([]replica.Answer) []replica.Answer) []store.Effect {
	return replace(effects, func(a store.Answer) store.Effect {
		return store.Answer{Answers: change(slices.Clone(a.Answers))}
	})
}

// ownRequest is the first id used for a faulty store's own requests.
const ownRequest = 1 << 40

// hideOwnAnswers is a turn hook. It drops the answers to the faulty store's own requests, which the
// simulator doesn't expect.
func hideOwnAnswers(_ *faultyStore, effects []store.Effect) []store.Effect {
	return replaceAnswers(effects, func(as []replica.Answer) []replica.Answer {
		return slices.DeleteFunc(as, func(a replica.Answer) bool { return a.ID >= ownRequest })
	})
}

// detect tries seeds until the bug breaks one of b.invariants, and returns that run. It skips seeds
// where the bug breaks another invariant first.
func (b *injectedBug) detect(t *testing.T) Result {
	t.Helper()
	const seeds = 100
	for seed := uint64(1); seed <= seeds; seed++ {
		if res := b.cluster(seed).run(); slices.Contains(b.invariants, brokenInvariant(res)) {
			return res
		}
	}
	t.Fatalf("not detected in %d seeds", seeds)
	return Result{}
}

// cluster returns a cluster whose stores or clients all have the bug.
func (b *injectedBug) cluster(seed uint64) *Cluster {
	opts := b.opts
	opts.Record = true
	c := newCluster(seed, opts)
	if b.store.client != nil {
		c.wrapTransactor = func(t *transactor) percolator.Cluster {
			f := *b.store.client
			f.Cluster = t.direct
			return &f
		}
		return c
	}
	for _, p := range c.processes {
		p.WrapCore = func(correct simstore.Core) simstore.Core {
			f := b.store
			f.core = correct
			f.p = p
			return &f
		}
	}
	return c
}

func brokenInvariant(res Result) string { return simkit.Invariant(res.Err) }

// TestInjectedBugsAreDetected checks that each bug breaks the right invariant within a few seeds,
// and that the trace reproduces the failure exactly. Every invariant must be broken by some bug.
func TestInjectedBugsAreDetected(t *testing.T) {
	prerequisite.Long(t, "make sim")
	broken := map[string]bool{"history-undecided": true} // no store bug can break this one
	for i := range injectedBugs {
		b := &injectedBugs[i]
		t.Run(b.name, func(t *testing.T) {
			res := b.detect(t)
			t.Logf("seed %d: %v", res.Seed, res.Err)
			invariant := brokenInvariant(res)
			broken[invariant] = true
			if invariant == "linearizable" {
				assert.NotEmpty(t, res.Picture)
			}
			if invariant == "isolation" {
				// The error looks like "isolation: lost update: ...".
				text := strings.TrimPrefix(res.Err.Error(), "isolation: ")
				anomaly, _, _ := strings.Cut(text, ":")
				assert.Contains(t, b.store.client.anomalies, anomaly)
			}
			b.replay(t, &res)
		})
	}
	if t.Failed() {
		return
	}
	for _, name := range invariants(t) {
		assert.True(t, broken[name], "no bug breaks %s", name)
	}
}

// replay replays a failure's trace and checks that it produces exactly the same run.
func (b *injectedBug) replay(t *testing.T, res *Result) {
	t.Helper()
	decisions, err := ParseDecisions(res.Trace())
	require.NoError(t, err)
	again := b.cluster(res.Seed).replay(decisions)
	assert.Equal(t, res.Hash, again.Hash, "seed %d: %v; its replay: %v", res.Seed, res.Err, again.Err)
	assert.Equal(t, brokenInvariant(*res), brokenInvariant(again), "seed %d", res.Seed)
}
