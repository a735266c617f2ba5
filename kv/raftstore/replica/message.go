// Messages between stores, and looking up a peer's store.

package replica

import (
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Message is sent from one store to another. It is normally a raft message between two peers of a
// region, plus the fields a store needs to find the receiver and detect stale senders.
//
// A snapshot crosses the network as a Stream. The receiving store then builds a Message of type
// MsgSnap for it, solely to find or create the peer.
type Message struct {
	Kind     Kind // the zero value means a raft message
	RegionID uint64
	From, To region.Peer
	Epoch    region.Epoch // the region epoch the sender has applied
	// Range is the region's range as applied by the sender. It is set only in messages that can
	// create the receiving peer: vote requests, and heartbeats to a peer that has not acknowledged
	// entries in the leader's term. Otherwise it is nil.
	Range *region.Range
	// Incarnation is the number the sender's store chose at startup. It is set in a leader's last
	// append before the region hibernates, and in store heartbeats. Otherwise it is 0.
	Incarnation uint64
	// GrantsNoLease means that the sender may vote before the receiver's lease would expire,
	// because its store has a shorter tick or doesn't use leases. The receiver's transport sets
	// this field.
	GrantsNoLease bool
	Raft          raft.Message     // its From and To are the ids of the peers above
	Split         raftlog.Position // only in a split notice
}

// Kind is the type of a Message. TiKV uses the term "extra messages" for kinds that never reach
// raft.
type Kind uint8

// The message kinds.
const (
	// KindRaft is a raft message between two peers.
	KindRaft Kind = iota
	// KindStoreHeartbeat replaces the heartbeats of all hibernating regions that a store leads. It
	// carries only the two store ids and Incarnation.
	KindStoreHeartbeat
	// KindStoreHeartbeatResp is the response to a store heartbeat and has the same fields.
	KindStoreHeartbeatResp
	// KindSplitNotice tells a peer that the entry at Split is committed. It comes from a store
	// rather than a peer: see origin.go in package store.
	KindSplitNotice
	// KindWakeUp wakes a hibernating peer. It comes from a learner that isn't hearing from its
	// leader.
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

// IsResponse reports whether the message proves that its sender can hear the receiver's store.
func (m *Message) IsResponse() bool {
	if m.Kind == KindRaft {
		return m.Raft.Type == raft.MsgAppResp || m.Raft.Type == raft.MsgHeartbeatResp
	}
	return m.Kind == KindStoreHeartbeatResp || m.Kind == KindSplitNotice
}

// addRange sets Range in those of this peer's messages that can create their receiver.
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

// maxCachedPeers bounds the number of cached peers that are not members of the region as applied
// here. A follower lags by at most a few membership changes, because the leader waits for each one.
const maxCachedPeers = 8

// peerCache looks up a peer's store by peer id, which is all that raft knows.
type peerCache struct {
	region *region.Region // the replica's region; get checks its peers first
	others []region.Peer  // senders that are not (or not yet) members, oldest first
}

// insert remembers the sender of a message so that the reply can reach it.
func (b *peerCache) insert(p region.Peer) {
	if slices.Contains(b.region.Peers, p) || slices.Contains(b.others, p) {
		return
	}
	if len(b.others) == maxCachedPeers {
		b.others = append(b.others[:0], b.others[1:]...) // drops the oldest sender
	}
	b.others = append(b.others, p)
}

// get returns the peer with the given id, or the zero Peer if it is unknown.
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
