// Messages between stores, and the lookup of a peer's store.

package replica

import (
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Message goes from one store to another. Normally it is a raft message between two peers of a
// region, with the fields that a store needs to find the receiver and to detect stale senders.
//
// A snapshot crosses the network as a Stream. The receiving store then makes a Message of the type
// MsgSnap for it, only to find or create the peer.
type Message struct {
	Kind     Kind // the zero value means a raft message
	RegionID uint64
	From, To region.Peer
	Epoch    region.Epoch // the region's epoch that the sender has applied
	// Range is the region's range that the sender has applied. It is set only in messages that can
	// create the receiving peer: vote requests, and heartbeats of a leader that has not heard from
	// the receiver in its term. Otherwise it is nil.
	Range *region.Range
	// Incarnation is the number that the sender's store has chosen at its start. It is set in a
	// leader's last append before the region hibernates, and in heartbeats of stores. Otherwise it
	// is 0.
	Incarnation uint64
	// GrantsNoLease says that the sender may vote before a lease of the receiver would end, because
	// its store has a shorter tick or uses no leases. The receiver's transport sets this field.
	GrantsNoLease bool
	Raft          raft.Message     // its From and To are the ids of the peers above
	Split         raftlog.Position // only in a split notice
}

// Kind says what a Message is. TiKV calls the kinds that raft never gets extra messages.
type Kind uint8

// The kinds of messages.
const (
	// KindRaft is a raft message between two peers.
	KindRaft Kind = iota
	// KindStoreHeartbeat replaces the heartbeats of all hibernating regions that a store leads. It
	// has only the two store ids and Incarnation.
	KindStoreHeartbeat
	// KindStoreHeartbeatResp is the response to a store's heartbeat, with the same fields.
	KindStoreHeartbeatResp
	// KindSplitNotice tells a peer that the entry at Split is committed. It comes from a store, and
	// not from a peer: see origin.go in package store.
	KindSplitNotice
	// KindWakeUp ends the hibernation of a peer. It comes from a learner that misses its leader.
	KindWakeUp
	// NumKinds is the number of kinds.
	NumKinds
)

// String returns the name of the kind.
func (k Kind) String() string {
	if k >= NumKinds {
		return "unknown"
	}
	return [NumKinds]string{"Raft", "StoreHeartbeat", "StoreHeartbeatResp", "SplitNotice", "WakeUp"}[k]
}

// IsResponse reports whether the message proves that its sender hears the receiver's store.
func (m *Message) IsResponse() bool {
	if m.Kind == KindRaft {
		return m.Raft.Type == raft.MsgAppResp || m.Raft.Type == raft.MsgHeartbeatResp
	}
	return m.Kind == KindStoreHeartbeatResp || m.Kind == KindSplitNotice
}

// addRange adds Range to the messages of this peer that can create their receiver.
func (r *Replica) addRange(messages []Message) {
	for i := range messages {
		m := &messages[i]
		asksForVote := m.Raft.Type == raft.MsgVote || m.Raft.Type == raft.MsgPreVote
		// A heartbeat's Commit is 0 until the receiver has acknowledged entries to this leader.
		firstHeartbeat := m.Raft.Type == raft.MsgHeartbeat && m.Raft.Commit == 0
		if asksForVote || firstHeartbeat {
			keys := r.region.Range
			m.Range = &keys
		}
	}
}

// maxCachedPeers bounds the cached peers that are not members of the region as it is applied here.
// A follower lags behind by a few membership changes at most, because the leader waits for each
// change.
const maxCachedPeers = 8

// peerCache finds the store of a peer by the peer's id, which is all that raft knows.
type peerCache struct {
	region *region.Region // the replica's region; get looks at its peers first
	others []region.Peer  // senders that are not members, or not yet; oldest first
}

// insert remembers the sender of a message, so that the reply reaches it.
func (b *peerCache) insert(p region.Peer) {
	if slices.Contains(b.region.Peers, p) || slices.Contains(b.others, p) {
		return
	}
	if len(b.others) == maxCachedPeers {
		b.others = append(b.others[:0], b.others[1:]...) // drops the oldest sender
	}
	b.others = append(b.others, p)
}

// get returns the peer with this id; the zero Peer if it is unknown.
func (b *peerCache) get(id uint64) region.Peer {
	for _, p := range b.region.Peers {
		if p.ID == id {
			return p
		}
	}
	for _, p := range b.others {
		if p.ID == id {
			return p
		}
	}
	return region.Peer{}
}
