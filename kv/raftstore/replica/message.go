// Messages between stores, and the lookup of a peer's store.

package replica

import (
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// Message is a raft message between two peers of a region, with the fields that a store needs to
// find the receiver and to detect stale senders.
//
// There is no Message of type MsgSnap: a snapshot is sent as a Stream. A heartbeat between two
// stores has no region and no peers (IsStoreHeartbeat). A split notice comes from a store, and
// not from a peer (IsSplitNotice).
type Message struct {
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
	Raft          raft.Message // its From and To are the ids of the peers above
}

// IsStoreHeartbeat reports whether the message is a store's heartbeat, or the answer to such a
// heartbeat. A store's heartbeat replaces the heartbeats of all hibernating regions that the store
// leads.
func (m *Message) IsStoreHeartbeat() bool { return m.RegionID == 0 && m.Incarnation != 0 }

// IsSplitNotice reports whether the message tells a peer that its region has committed a split.
// Its Commit and LogTerm are the index and the term of that entry. Raft never gets the
// message: see origin.go in package store.
func (m *Message) IsSplitNotice() bool {
	return m.Raft.Type == raft.MsgHeartbeatResp && m.RegionID != 0 && m.From.ID == 0 && m.Raft.Commit != 0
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
