package raft

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// quorumValue returns the highest match index that a quorum has reached (§5.3, figure 2; for joint
// configurations, §6).
func TestQuorumValue(t *testing.T) {
	match := map[uint64]uint64{1: 10, 2: 5, 3: 7, 4: 2, 5: 9} // by node id; all other nodes are at 0
	tests := []struct {
		voters, outgoing []uint64
		want             uint64
	}{
		{[]uint64{1}, nil, 10},
		{[]uint64{1, 2}, nil, 5},
		{[]uint64{1, 2, 3}, nil, 7},
		{[]uint64{1, 2, 3, 4}, nil, 5},
		{[]uint64{1, 2, 3, 4, 5}, nil, 7},
		{[]uint64{1, 2, 3}, []uint64{4}, 2},
		{[]uint64{1, 3, 5}, []uint64{1, 2, 4}, 5},
		{[]uint64{6, 7, 8}, nil, 0},
		{[]uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, nil, 0},
	}
	for _, tt := range tests {
		m := membership{voters: tt.voters, outgoing: tt.outgoing}
		assert.Equal(t, tt.want, m.quorumValue(func(id uint64) uint64 { return match[id] }),
			"%v and %v", tt.voters, tt.outgoing)
	}
}

// tally decides whether an election is won, lost or still pending (§5.2; for joint configurations,
// §6).
func TestTally(t *testing.T) {
	yes := func(id uint64) ballot { return ballot{id, true} }
	no := func(id uint64) ballot { return ballot{id, false} }
	tests := []struct {
		name             string
		voters, outgoing []uint64
		votes            []ballot
		want             voteResult
	}{
		{"no votes", []uint64{1, 2, 3}, nil, nil, votePending},
		{"one of three", []uint64{1, 2, 3}, nil, []ballot{yes(1)}, votePending},
		{"two of three", []uint64{1, 2, 3}, nil, []ballot{yes(1), yes(2)}, voteWon},
		{"a vote of an unknown node", []uint64{1, 2, 3}, nil, []ballot{yes(1), yes(9)}, votePending},
		{"two rejections of three", []uint64{1, 2, 3}, nil, []ballot{no(2), no(3)}, voteLost},
		{"a tie of four", []uint64{1, 2, 3, 4}, nil, []ballot{yes(1), yes(2), no(3), no(4)}, voteLost},
		{"joint, one half", []uint64{1, 2, 3}, []uint64{4, 5, 6}, []ballot{yes(1), yes(2), yes(3)}, votePending},
		{"joint, lost in one half", []uint64{1, 2, 3}, []uint64{4, 5, 6},
			[]ballot{yes(1), yes(2), no(4), no(5)}, voteLost},
		{"joint, both", []uint64{1, 2, 3}, []uint64{3, 4, 5}, []ballot{yes(1), yes(3), yes(4)}, voteWon},
	}
	for _, tt := range tests {
		m := membership{voters: tt.voters, outgoing: tt.outgoing}
		assert.Equal(t, tt.want, m.tally(tt.votes), tt.name)
	}
}

// inflights behaves like a plain list. The test applies the same random operations to both and
// compares them after each one.
func TestInflights(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		w := inflights{maxCount: 1 + rnd.IntN(20), maxBytes: 1 + rnd.Uint64N(1000)}
		var plain []inflight
		index := uint64(0)
		for range 200 {
			switch rnd.IntN(5) {
			case 0, 1, 2:
				if w.full() {
					continue
				}
				index += 1 + rnd.Uint64N(3)
				f := inflight{last: index, bytes: rnd.Uint64N(200)}
				w.add(f.last, f.bytes)
				plain = append(plain, f)
			case 3:
				to := index - min(index, rnd.Uint64N(10))
				w.freeTo(to)
				plain = slices.DeleteFunc(plain, func(f inflight) bool { return f.last <= to })
			case 4:
				w.freeFirst()
				plain = plain[min(1, len(plain)):]
			}
			var bytes uint64
			for _, f := range plain {
				bytes += f.bytes
			}
			full := len(plain) >= w.maxCount || len(plain) > 0 && bytes >= w.maxBytes
			require.Equal(t, len(plain), w.count)
			require.Equal(t, bytes, w.bytes)
			require.Equal(t, full, w.full())
			require.LessOrEqual(t, w.count, w.maxCount)
		}
	}
}

// An acknowledgement or a rejection updates a follower's progress. Each row gives the initial
// progress as fresh(state, match, next), then the response, and then the expected match, next and
// state.
func TestProgress(t *testing.T) {
	fresh := func(s ProgressState, match, next uint64) *progress {
		p := &progress{state: s, match: match, next: next}
		p.inflights.maxCount, p.inflights.maxBytes = 10, 1000
		return p
	}
	ack := func(index uint64) func(*progress) {
		return func(p *progress) { p.acked(index) }
	}
	reject := func(prev, hint uint64) func(*progress) {
		return func(p *progress) { p.rejected(prev, hint) }
	}
	const probe, replicate = ProgressProbe, ProgressReplicate
	tests := []struct {
		name        string
		p           *progress
		act         func(p *progress)
		match, next uint64        // afterwards
		state       ProgressState // afterwards
	}{
		{"response to a probe", fresh(probe, 0, 5), ack(4), 4, 5, replicate},
		{"stale response to a probe", fresh(probe, 3, 5), ack(2), 3, 5, probe},
		{"response in replicate", fresh(replicate, 3, 9), ack(6), 6, 9, replicate},
		{"rejection in replicate", fresh(replicate, 3, 9), reject(6, 4), 3, 5, probe},
		{"stale rejection in replicate", fresh(replicate, 6, 9), reject(5, 2), 6, 9, replicate},
		{"rejection of a probe", fresh(probe, 0, 9), reject(8, 3), 0, 4, probe},
		{"hint above the probe", fresh(probe, 0, 9), reject(8, 50), 0, 8, probe},
		{"hint below match", fresh(probe, 5, 9), reject(8, 1), 5, 6, probe},
		{"rejection of another probe", fresh(probe, 0, 9), reject(5, 1), 0, 9, probe},
		{"rejection at zero", fresh(probe, 0, 1), reject(0, 0), 0, 1, probe},
	}
	for _, tt := range tests {
		tt.act(tt.p)
		assert.Equal(t, tt.match, tt.p.match, tt.name)
		assert.Equal(t, tt.next, tt.p.next, tt.name)
		assert.Equal(t, tt.state, tt.p.state, tt.name)
	}

	// A snapshot at index 8 is pending. Only an acknowledgement of at least 8 ends that state.
	p := fresh(ProgressSnapshot, 0, 1)
	p.pendingSnapshot = 8
	p.acked(5)
	assert.Equal(t, ProgressSnapshot, p.state, "an acknowledgement below the snapshot's index ended the state")
	p.acked(8)
	assert.Equal(t, ProgressReplicate, p.state)
	assert.Equal(t, uint64(9), p.next)
}

// unstable behaves like a plain log, and entries it has returned never change.
func TestUnstableEntriesAreImmutable(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for range 300 {
		u := unstable{offset: 1}
		var plain []Entry // the whole log
		// handed holds a slice returned by takeEntries and a copy made at that time.
		type handed struct{ slice, copy []Entry }
		var out []handed
		for step := range uint64(200) {
			switch rnd.IntN(6) {
			case 0, 1, 2: // append an entry with a unique term
				e := Entry{Index: u.last() + 1, Term: step, Data: make([]byte, rnd.IntN(3000))}
				u.push(e)
				plain = append(plain, e)
			case 3: // truncate the log at a random index
				if u.last() == 0 {
					continue
				}
				i := 1 + rnd.Uint64N(u.last())
				u.truncate(i)
				plain = plain[: i-1 : i-1]
			case 4: // a Ready takes the new entries
				if e := u.takeEntries(); len(e) > 0 {
					out = append(out, handed{e, slices.Clone(e)})
				}
			case 5: // some of the entries being written become durable
				if u.inProgress >= u.offset {
					beingWritten := u.inProgress - u.offset + 1
					u.stableTo(u.offset + rnd.Uint64N(beingWritten))
				}
			}
			checkUnstable(t, &u, plain)
		}
		for _, h := range out {
			require.True(t, slices.EqualFunc(h.slice, h.copy, sameEntry), "returned entries have changed")
		}
	}
}

func sameEntry(a, b Entry) bool { return a.Index == b.Index && a.Term == b.Term }

// checkUnstable checks u's bounds, and that u holds the last entries of plain, the whole log.
func checkUnstable(t *testing.T, u *unstable, plain []Entry) {
	t.Helper()
	require.Equal(t, uint64(len(plain)), u.last())
	require.LessOrEqual(t, u.inProgress, u.last())
	require.LessOrEqual(t, u.offset, u.last()+1)
	require.True(t, slices.EqualFunc(u.entries, plain[u.offset-1:], sameEntry),
		"entries %v, want %v", u.entries, plain[u.offset-1:])
}

// findConflictByTerm finds the last index up to which two logs can match (end of §5.3). In each
// row, the first two fields are its arguments and the last two are its results.
func TestFindConflictByTerm(t *testing.T) {
	s := NewMemoryStorage()
	terms := []uint64{1, 1, 2, 2, 5, 5, 7} // entries 1 to 7
	for i, term := range terms {
		require.NoError(t, s.Append([]Entry{{Index: uint64(i) + 1, Term: term}}))
	}
	l, err := newRaftLog(s, HardState{}, 0)
	require.NoError(t, err)
	for _, tt := range []struct{ from, term, wantIndex, wantTerm uint64 }{
		{from: 7, term: 7, wantIndex: 7, wantTerm: 7},
		{from: 7, term: 6, wantIndex: 6, wantTerm: 5},
		{from: 7, term: 4, wantIndex: 4, wantTerm: 2},
		{from: 99, term: 4, wantIndex: 4, wantTerm: 2},
		{from: 3, term: 9, wantIndex: 3, wantTerm: 2},
		{from: 7, term: 0, wantIndex: 0, wantTerm: 0},
	} {
		index, term, err := l.findConflictByTerm(tt.from, tt.term)
		assert.Equal(t, tt.wantIndex, index)
		assert.Equal(t, tt.wantTerm, term)
		assert.NoError(t, err)
	}
}

// MemoryStorage satisfies the Storage contract.
func TestMemoryStorage(t *testing.T) {
	s := NewMemoryStorage()
	must := func(err error) {
		t.Helper()
		require.NoError(t, err)
	}

	// Replacing entry 3 doesn't change a slice that Entries returned earlier.
	must(s.Append([]Entry{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}))
	held, err := s.Entries(2, 4, ^uint64(0))
	must(err)
	must(s.Append([]Entry{{Index: 3, Term: 2}}))
	assert.Equal(t, uint64(1), held[1].Term, "returned entries have changed")

	// An empty entry counts as 16 bytes, so only one fits in 20. An append must not leave a gap.
	got, _ := s.Entries(1, 4, 20)
	assert.Len(t, got, 1)
	assert.ErrorIs(t, s.Append([]Entry{{Index: 9, Term: 2}}), ErrUnavailable)

	// After compacting up to 2, the log has only entry 3 and the term of entry 2.
	must(s.CreateSnapshot(2, ConfState{Voters: []uint64{1}}, nil))
	must(s.Compact(2))
	term, err := s.Term(2)
	assert.Equal(t, uint64(1), term)
	assert.NoError(t, err)
	_, err = s.Term(1)
	assert.Equal(t, ErrCompacted, err)
	_, err = s.Entries(2, 4, 1)
	assert.Equal(t, ErrCompacted, err)
	_, err = s.Entries(3, 5, 1)
	assert.Equal(t, ErrUnavailable, err)
	assert.Error(t, s.Compact(3), "compacted entries that no snapshot covers")

	// Append skips the compacted entries and replaces entry 3.
	must(s.Append([]Entry{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 3}}))
	term, _ = s.Term(3)
	assert.Equal(t, uint64(3), term)
	assert.Error(t, s.ApplySnapshot(Snapshot{Metadata: SnapshotMetadata{Index: 1, Term: 1}}),
		"applied an older snapshot")
}
