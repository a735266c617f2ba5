package raft_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// faultyStorage is a Storage whose Entries and Term methods fail while the corresponding field is
// set.
type faultyStorage struct {
	raft.Storage
	entries, term error
}

func (s *faultyStorage) Entries(lo, hi, max uint64) ([]raft.Entry, error) {
	if s.entries != nil {
		return nil, s.entries
	}
	return s.Storage.Entries(lo, hi, max)
}

func (s *faultyStorage) Term(i uint64) (uint64, error) {
	if s.term != nil {
		return 0, s.term
	}
	return s.Storage.Term(i)
}

// panics returns the value that f panics with.
func panics(f func()) (v any) {
	defer func() { v = recover() }()
	f()
	return nil
}

// NewRawNode rejects an invalid Config.
func TestBadConfigs(t *testing.T) {
	for _, o := range []option{
		func(c *raft.Config) { c.ID = 0 },
		func(c *raft.Config) { c.Storage = nil },
		func(c *raft.Config) { c.Rand = nil },
		func(c *raft.Config) { c.ElectionTicks, c.HeartbeatTicks = 3, 3 },
		func(c *raft.Config) { c.HeartbeatTicks = -1 },
		func(c *raft.Config) { c.ReadMode, c.DisableCheckQuorum = raft.ReadLease, true },
		func(c *raft.Config) { c.LeaseTicks = 10 }, // not below the default ElectionTicks
	} {
		cfg := raft.Config{ID: 1, Storage: raft.NewMemoryStorage(), Rand: rand.New(rand.NewPCG(1, 1))}
		o(&cfg)
		_, err := raft.NewRawNode(cfg)
		assert.ErrorIs(t, err, raft.ErrBadConfig, "%+v", cfg)
	}
}

// PauseApply holds back committed entries and nothing else.
func TestPauseApply(t *testing.T) {
	p := newPeer(t, 1, voters(1))
	p.must(p.Campaign())
	p.drain()
	applied := p.Status().Applied
	p.PauseApply(true)
	p.must(p.Propose([]byte("a")))
	p.drain()
	s := p.Status()
	assert.Equal(t, applied, s.Applied)
	assert.Equal(t, applied+1, s.HardState.Commit)
	assert.False(t, p.HasReady(),
		"paused at %d: applied %d, committed %d, HasReady %v", applied, s.Applied, s.HardState.Commit, p.HasReady())
	p.PauseApply(false)
	p.drain()
	assert.Equal(t, applied+1, p.Status().Applied)
}

// An entry is written, truncated, and appended again. Completing its first write doesn't make it
// durable.
func TestAsyncStorageRewrittenEntry(t *testing.T) {
	p := newPeer(t, 1, voters(1, 2, 3), func(c *raft.Config) { c.AsyncStorage = true })
	take := func() raft.Ready {
		rd, err := p.Ready()
		p.must(err)
		p.Advance()
		return rd
	}
	receive := func(m raft.Message) {
		m.To = 1
		p.must(p.Step(m))
	}

	// The arguments to app are sender, term, previous index, previous term and commit index. The
	// arguments to entries are the previous index followed by the term of each entry.
	receive(app(2, 2, 0, 0, 0, entries(0, 2)...)) // entry 1 has term 2
	first := take()
	receive(app(3, 3, 0, 0, 0, entries(0, 3)...)) // an entry from term 3 replaces it
	take()
	receive(app(2, 4, 0, 0, 1, entries(0, 2, 4)...)) // the first entry comes back and is committed
	take()
	p.Persisted(first.Number)
	for p.HasReady() {
		assert.Empty(t, take().CommittedEntries, "applied an entry whose last write isn't durable")
	}
}

// Storage errors are returned to the caller. They have no effect, and the node continues
// afterwards.
func TestStorageErrorsAreReturned(t *testing.T) {
	broken := errors.New("disk failure")
	disk := logOf(voters(1, 2, 3), 1, 1, 1)

	// NewRawNode reads the term of the last entry.
	st := &faultyStorage{Storage: disk, term: broken}
	cfg := raft.Config{ID: 1, Storage: st, Rand: rand.New(rand.NewPCG(1, 1))}
	_, err := raft.NewRawNode(cfg)
	assert.ErrorIs(t, err, broken)
	st.term = nil
	rn, err := raft.NewRawNode(cfg)
	require.NoError(t, err)
	p := &peer{RawNode: rn, t: t, cfg: cfg, disk: disk}

	// Step reads the term of entry 2 to handle an empty append that follows that entry and commits
	// it.
	st.term = broken
	m := app(2, 1, 2, 1, 2)
	m.To = 1
	assert.ErrorIs(t, p.Step(m), broken)
	st.term = nil
	p.must(p.Step(m))

	// Ready reads the two committed entries.
	st.entries = broken
	_, err = p.Ready()
	assert.ErrorIs(t, err, broken)
	st.entries = nil
	p.drain()
	assert.Len(t, p.done, 2)
}

// With AsyncStorage, Readies overlap. An entry counts once its own write is durable, and is applied
// after that.
func TestAsyncStorage(t *testing.T) {
	p := newPeer(t, 1, voters(1), func(c *raft.Config) { c.AsyncStorage = true })
	p.must(p.Campaign())
	var taken []raft.Ready
	take := func() {
		for p.HasReady() {
			rd, err := p.Ready()
			p.must(err)
			p.Advance()
			taken = append(taken, rd)
		}
	}

	// Three Readies carry entries 1 (the empty one), 2 and 3. None has been written yet.
	take()
	p.must(p.Propose([]byte("a")))
	take()
	p.must(p.Propose([]byte("b")))
	take()
	require.Zero(t, p.Status().HardState.Commit)
	require.Len(t, taken, 3)

	// The first two writes complete, which commits two entries.
	p.write(taken[0])
	p.write(taken[1])
	p.Persisted(taken[1].Number)
	require.Equal(t, uint64(2), p.Status().HardState.Commit)

	// The next Ready returns both entries. They count as applied only after Applied is called.
	taken = nil
	take()
	assert.Len(t, taken[0].CommittedEntries, 2)
	assert.Zero(t, p.Status().Applied)
	p.Applied(2)
	assert.Equal(t, uint64(2), p.Status().Applied)

	// The caller must not report an entry or a Ready that it hasn't received.
	assert.Equal(t, raft.ErrAckOutOfRange, panics(func() { p.Applied(3) }))
	assert.Equal(t, raft.ErrAckOutOfRange, panics(func() { p.Persisted(99) }))
}
