// Messages that a correct store never sends. Each is refused with a reason, has no effect, and
// never stops the store.

package store_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Each message goes from store 2 to the leader on store 1. Term 90 is higher than the leader's, so
// raft would depose the leader if it accepted such a message.
func TestWrongMessagesAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	term := leader.View().Term
	// appendOf returns an append with e as the first entry of the log, which starts after index 5
	// and term 5.
	appendOf := func(e raft.Entry) raft.Message {
		e.Index, e.Term = 6, 90
		return raft.Message{Type: raft.MsgApp, Term: 90, Index: 5, LogTerm: 5, Entries: []raft.Entry{e}}
	}
	// addUnnamed is missing the Context that names the peer and its store.
	addUnnamed := raft.ConfChange{Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeAddNode, NodeID: 5}}}
	// unknown changes a message's sender to a peer that is not a member.
	unknown := func(m *replica.Message) {
		m.From = region.Peer{ID: 99, StoreID: 9}
		m.Raft.From = 99
	}
	for _, tt := range []struct {
		name    string
		message raft.Message
		change  func(m *replica.Message) // makes the message invalid; nil if it already is
		want    replica.Reason
	}{
		{"to another store", raft.Message{Type: raft.MsgHeartbeat}, func(m *replica.Message) { m.To.StoreID = 2 },
			replica.OtherStore},
		{"to an earlier peer", raft.Message{Type: raft.MsgHeartbeat}, func(m *replica.Message) { m.To.ID = 3 },
			replica.StalePeer},
		{"with another sender inside", raft.Message{Type: raft.MsgHeartbeat},
			func(m *replica.Message) { m.From = storetest.Peer(1, 3) }, replica.BadMessage},
		{"of a member, from another store", raft.Message{Type: raft.MsgHeartbeat, Term: 90},
			func(m *replica.Message) { m.From.StoreID = 9 }, replica.BadMessage},
		{"of a removed peer", raft.Message{Type: raft.MsgPreVote, Term: 90},
			func(m *replica.Message) {
				unknown(m)
				m.Epoch.ConfVer = 0
			}, replica.StaleEpoch},
		{"a response of an unknown peer", raft.Message{Type: raft.MsgAppResp, Term: term},
			unknown, replica.UnknownSender},
		{"a snapshot", raft.Message{Type: raft.MsgSnap, Term: 90, Snapshot: new(raft.Snapshot)},
			nil, replica.BadMessage},
		{"a forwarded proposal", raft.Message{Type: raft.MsgProp, Entries: []raft.Entry{{}}}, nil, replica.BadMessage},
		{"a forwarded transfer", raft.Message{Type: raft.MsgTransferLeader, Context: 12}, nil, replica.BadMessage},
		{"with a term far ahead", raft.Message{Type: raft.MsgApp, Term: 1 << 40, Index: 5, LogTerm: 5}, nil,
			replica.BadMessage},
		{"an acknowledgement of entries that don't exist",
			raft.Message{Type: raft.MsgAppResp, Term: term, Index: 1 << 40}, nil,
			replica.BadMessage},
		{"of a second leader in the term", raft.Message{Type: raft.MsgHeartbeat, Term: term}, nil, replica.BadMessage},
		{"with an oversized entry", appendOf(raft.Entry{Data: make([]byte, command.MaxSize+1)}), nil, replica.BadEntry},
		{"with a corrupt entry", appendOf(raft.Entry{Data: []byte{1}}), nil, replica.BadEntry},
		{"with a membership change that names no peer",
			appendOf(raft.Entry{Type: raft.EntryConfChange, Data: addUnnamed.Encode()}), nil,
			replica.BadEntry},
	} {
		m := storetest.Message(2, 1, tt.message)
		if tt.change != nil {
			tt.change(&m)
		}
		state, view := leader.LogState(), leader.View()
		leader.Deliver(store.Receive{Message: &m})
		before := leader.Core.Stats().Refused[tt.want]
		c.Run()
		assert.Equal(t, before+1, leader.Core.Stats().Refused[tt.want], "%s: refused as %v", tt.name, tt.want)
		assert.Equal(t, state, leader.LogState(), tt.name)
		assert.Equal(t, view, leader.View(), tt.name)
	}
}

// A peer without data could apply a log that starts at index 1, but that log wouldn't tell it its
// region's range and peers. So it must refuse the entries and wait for a snapshot.
func TestUninitializedPeerAcceptsNoEntries(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1, Extra: 1})

	// The heartbeat is accepted and creates a peer without data.
	heartbeat := storetest.Message(1, 2, raft.Message{Type: raft.MsgHeartbeat, Term: 3})
	assert.Equal(t, replica.NumReasons, refused(t, c.Store(2), heartbeat))

	m := storetest.Message(1, 2, raft.Message{
		Type:    raft.MsgApp,
		Term:    3,
		Entries: []raft.Entry{{Index: 1, Term: 3}},
		Commit:  1,
	})
	assert.Equal(t, replica.Uninitialized, refused(t, c.Store(2), m))
	assert.Zero(t, c.Store(2).LogState().Last.Index)
}

// random generates random messages and snapshots for store s. Their fields are mostly plausible
// given the store's state, so that many of them pass the initial checks.
type random struct {
	*rand.Rand
	s *storetest.Store
}

// number returns a number that is correct, slightly off, or far off.
func (r random) number(correct uint64) uint64 {
	switch r.IntN(8) {
	case 0:
		return r.Uint64()
	case 1:
		return ^uint64(0) - r.Uint64N(3) // one of the three largest numbers
	case 2, 3:
		return correct + r.Uint64N(5) - 2 // off by at most 2
	}
	return correct
}

func (r random) epoch() region.Epoch {
	e := r.s.View().Region.Epoch
	return region.Epoch{ConfVer: r.number(e.ConfVer), Version: r.number(e.Version)}
}

// entry returns an entry containing a CompactLog, a write, a membership change, or no data. The
// entry's type need not match its data.
func (r random) entry(index, term uint64) raft.Entry {
	e := raft.Entry{Index: r.number(index), Term: r.number(term), Type: raft.EntryType(r.IntN(2))}
	switch r.IntN(4) {
	case 0:
		e.Data, _ = command.Encode(command.CompactLog{Index: r.number(index), Term: r.number(term)})
	case 1:
		e.Data = storetest.WriteEntry(index, term, r.epoch(), storetest.PutBatch("k", "v")).Data
	case 2:
		change := raft.ConfChangeSingle{Type: raft.ConfChangeType(r.IntN(4)), NodeID: r.number(11)}
		e.Data = raft.ConfChange{Changes: []raft.ConfChangeSingle{change}}.Encode()
	}
	return e
}

func (r random) message() replica.Message {
	state := r.s.LogState()
	from := 1 + r.Uint64N(3)
	m := storetest.Message(from, r.s.ID, raft.Message{
		Type:    raft.MessageType(r.IntN(16)), // all valid types plus two invalid ones
		Reject:  r.IntN(2) == 0,
		Force:   r.IntN(3) == 0,
		Term:    r.number(state.Hard.Term),
		LogTerm: r.number(state.Last.Term),
		Index:   r.number(state.Last.Index),
		Commit:  r.number(state.Hard.Commit),
		Hint:    r.number(state.Last.Index),
		Context: r.number(3),
	})
	m.Epoch = r.epoch()
	if r.IntN(10) == 0 {
		m.RegionID = r.number(1)
	}
	if m.Raft.Type == raft.MsgApp {
		for i := range r.Uint64N(4) {
			m.Raft.Entries = append(m.Raft.Entries, r.entry(m.Raft.Index+1+i, m.Raft.LogTerm))
		}
	}
	return m
}

func (r random) snapshot() snapshot.Header {
	v := r.s.View()
	h := snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  1,
		From:      storetest.Peer(1, 1+r.Uint64N(3)),
		To:        v.Peer,
		Region:    v.Region,
		Term:      r.number(v.Term),
		ConfState: raft.ConfState{Voters: []uint64{11, 12, r.number(13)}},
	}
	h.Position.Index = r.number(v.Applied.Index)
	h.Position.Term = r.number(v.Term)
	h.Region.Epoch = r.epoch()
	return h
}

// The store may end up with incorrect data because it trusts its leader, but it keeps running and
// can be reopened.
func TestRandomMessagesDoNotStopStore(t *testing.T) {
	for seed := range uint64(100) {
		c := storetest.New(t, storetest.Options{Config: shortLogs})
		putMany(c.Elect(1), 15)
		c.Tick(2)
		s := c.Store(1 + seed%3)
		if seed%2 == 0 {
			c.Isolate(s)
		}
		r := random{Rand: rand.New(rand.NewPCG(seed, 1)), s: s}
		c.Logf("seed %d: random messages to store %d", seed, s.ID)
		for range 60 {
			if r.IntN(5) == 0 {
				s.ReceiveSnapshot(r.snapshot(), storetest.PutBatch("k", "v"))
			} else {
				m := r.message()
				c.Logf("a message: %+v", m)
				s.Deliver(store.Receive{Message: &m})
			}
			c.Run()
			if r.IntN(4) == 0 {
				c.Tick(1)
			}
		}
		s.Restart(storetest.LoseUnsynced)
		c.Tick(3)
	}
}
