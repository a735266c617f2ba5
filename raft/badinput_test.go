package raft_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

func snapshotAt(index, term uint64, conf raft.ConfState) *raft.Snapshot {
	meta := raft.SnapshotMetadata{Index: index, Term: term, ConfState: conf}
	return &raft.Snapshot{Data: []byte("state"), Metadata: meta}
}

// A message that no correct node would send returns an error and has no effect. The receiver is
// node 1, and the voters are 1, 2 and 3. It is in term 1 and has three entries from that term. Most
// messages carry term 9, so a node that accepted them would change its hard state.
func TestBadInputHasNoEffect(t *testing.T) {
	tests := []struct {
		name string
		msg  raft.Message
		want error
	}{
		{
			name: "for another node",
			msg:  raft.Message{Type: raft.MsgHeartbeat, From: 2, To: 3, Term: 9},
			want: raft.ErrNotForUs,
		},
		{
			name: "without a sender",
			msg:  raft.Message{Type: raft.MsgHeartbeat, To: 1, Term: 9},
			want: raft.ErrBadMessage,
		},
		{
			name: "from the node itself",
			msg:  raft.Message{Type: raft.MsgHeartbeat, From: 1, To: 1, Term: 9},
			want: raft.ErrBadMessage,
		},
		{
			name: "without a type",
			msg:  raft.Message{From: 2, To: 1, Term: 9},
			want: raft.ErrBadMessage,
		},
		{
			name: "of unknown type",
			msg:  raft.Message{Type: 200, From: 2, To: 1, Term: 9},
			want: raft.ErrBadMessage,
		},
		{
			name: "response of an unknown node",
			msg:  raft.Message{Type: raft.MsgAppResp, From: 8, To: 1, Term: 9},
			want: raft.ErrUnknownPeer,
		},
		{
			name: "proposal of an unknown node",
			msg:  raft.Message{Type: raft.MsgProp, From: 8, To: 1, Entries: make([]raft.Entry, 1)},
			want: raft.ErrUnknownPeer,
		},
		{
			name: "proposal without entries",
			msg:  raft.Message{Type: raft.MsgProp, From: 2, To: 1},
			want: raft.ErrBadMessage,
		},
		{
			name: "append of a term far ahead",
			msg:  raft.Message{Type: raft.MsgApp, From: 2, To: 1, Term: ^uint64(0)},
			want: raft.ErrBadMessage,
		},
		{
			name: "vote request of a term far ahead",
			msg:  raft.Message{Type: raft.MsgVote, From: 2, To: 1, Term: 1 << 40},
			want: raft.ErrBadMessage,
		},
		{
			name: "candidate whose log is of a term far ahead",
			msg: raft.Message{
				Type:    raft.MsgVote,
				From:    2,
				To:      1,
				Term:    9,
				Force:   true,
				Index:   9,
				LogTerm: 1 << 60,
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "without a term",
			msg:  raft.Message{Type: raft.MsgApp, From: 2, To: 1},
			want: raft.ErrBadMessage,
		},
		{
			name: "proposal with a term",
			msg:  raft.Message{Type: raft.MsgProp, From: 2, To: 1, Term: 9, Entries: make([]raft.Entry, 1)},
			want: raft.ErrBadMessage,
		},
		{
			name: "append with a gap",
			msg: raft.Message{
				Type:    raft.MsgApp,
				From:    2,
				To:      1,
				Term:    9,
				Index:   2,
				LogTerm: 1,
				Entries: []raft.Entry{{Term: 9, Index: 4}},
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "entries out of order",
			msg: raft.Message{
				Type:    raft.MsgApp,
				From:    2,
				To:      1,
				Term:    9,
				Index:   2,
				LogTerm: 1,
				Entries: []raft.Entry{{Term: 9, Index: 3}, {Term: 9, Index: 5}, {Term: 9, Index: 4}},
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "entries with falling terms",
			msg: raft.Message{
				Type:    raft.MsgApp,
				From:    2,
				To:      1,
				Term:    9,
				Index:   2,
				LogTerm: 1,
				Entries: []raft.Entry{{Term: 9, Index: 3}, {Term: 8, Index: 4}},
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "entry of a higher term than its leader",
			msg: raft.Message{
				Type:    raft.MsgApp,
				From:    2,
				To:      1,
				Term:    9,
				Index:   2,
				LogTerm: 1,
				Entries: []raft.Entry{{Term: 10, Index: 3}},
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "index that overflows",
			msg: raft.Message{
				Type:    raft.MsgApp,
				From:    2,
				To:      1,
				Term:    9,
				Index:   ^uint64(0),
				LogTerm: 1,
				Entries: []raft.Entry{{Term: 9, Index: 0}},
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "snapshot far ahead",
			msg: raft.Message{
				Type:     raft.MsgSnap,
				From:     2,
				To:       1,
				Term:     9,
				Snapshot: snapshotAt(1<<60, 9, voters(1, 2, 3)),
			},
			want: raft.ErrBadMessage,
		},
		{
			name: "message without its snapshot",
			msg:  raft.Message{Type: raft.MsgSnap, From: 2, To: 1, Term: 9},
			want: raft.ErrBadMessage,
		},
		{
			name: "proposal of an unknown type",
			msg:  raft.Message{Type: raft.MsgProp, From: 2, To: 1, Entries: []raft.Entry{{Type: 9}}},
			want: raft.ErrBadMessage,
		},
		{
			name: "configuration change that doesn't decode",
			msg: raft.Message{
				Type:    raft.MsgProp,
				From:    2,
				To:      1,
				Entries: []raft.Entry{{Type: raft.EntryConfChange, Data: []byte{77}}},
			},
			want: raft.ErrBadMessage,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := startPeer(t, 1, logOf(voters(1, 2, 3), 1, 1, 1))
			before := p.Status().HardState
			assert.ErrorIs(t, p.Step(tt.msg), tt.want)
			assert.False(t, p.HasReady(), "the message had an effect: %+v", p.Status())
			assert.Equal(t, before, p.Status().HardState)
		})
	}
}

// An append that conflicts with a committed entry has no effect.
func TestCommittedEntriesAreNotReplaced(t *testing.T) {
	p := startPeer(t, 1, logOf(voters(1, 2, 3), 1, 1, 1))

	// The log has three entries from term 1. Node 2, that term's leader, commits entry 1. The
	// arguments to app are sender, term, previous index, previous term and commit index.
	p.step(app(2, 1, 3, 1, 1))

	// Node 3 sends entry 1 with term 2. The append starts below the commit index, so the node only
	// acknowledges its commit index.
	m := app(3, 2, 0, 0, 0, entries(0, 2)...)
	m.To = 1
	p.step(m)

	// Node 3 sends entry 2 with term 2, which replaces uncommitted entries 2 and 3.
	m = app(3, 2, 1, 1, 0, entries(1, 2)...)
	p.step(m)

	got := p.terms()
	require.Len(t, got, 2)
	require.Equal(t, uint64(1), got[0])
	require.Equal(t, uint64(2), got[1])
}

// Random messages never cause a panic or lower the term or the commit index.
func TestRandomMessagesAreSafe(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	// small usually returns a number below 6, which is in the range of the cluster's ids, terms and
	// indexes. Occasionally it returns an arbitrary number or a power of two.
	small := func() uint64 {
		switch rnd.IntN(12) {
		case 0:
			return rnd.Uint64()
		case 1:
			return 1 << rnd.IntN(64)
		}
		return rnd.Uint64N(6)
	}
	for range 300 {
		c := newCluster(t, 3)
		p := c.peers[0]
		if rnd.IntN(2) == 0 {
			c.elect(1)
		}
		before := p.Status().HardState
		for range 200 {
			m := raft.Message{
				Type:    raft.MessageType(rnd.IntN(17)), // 1 to 14 are valid
				Reject:  rnd.IntN(2) == 0,
				Force:   rnd.IntN(4) == 0,
				From:    small(),
				To:      1,
				Term:    small(),
				LogTerm: small(),
				Index:   small(),
				Commit:  small(),
				Hint:    small(),
				Context: small(),
			}
			for range rnd.IntN(4) {
				index := m.Index + 1 + uint64(len(m.Entries))
				e := raft.Entry{Term: small(), Index: index, Type: raft.EntryType(rnd.IntN(3))} // type 2 is invalid
				m.Entries = append(m.Entries, e)
			}
			if rnd.IntN(3) == 0 {
				m.Snapshot = snapshotAt(small(), small(), voters(1, 2, 3))
			}

			_ = p.Step(m)
			if rnd.IntN(3) == 0 {
				p.Tick()
			}
			for p.HasReady() {
				rd, err := p.Ready()
				p.must(err)
				p.write(rd)
				p.Advance()
			}
			now := p.Status().HardState
			require.GreaterOrEqual(t, now.Term, before.Term, "hard state %+v, then %+v after %+v", before, now, m)
			require.GreaterOrEqual(t, now.Commit, before.Commit, "hard state %+v, then %+v after %+v", before, now, m)
			before = now
		}
	}
}
