// Stats: a store's counters.

package store

import "tinykv/kv/raftstore/replica"

// Stats holds the counts since Open.
type Stats struct {
	Events    uint64 // events passed to Handle
	Turns     uint64 // turns that had effects
	Proposals uint64 // client writes accepted by raft
	Reads     uint64 // client reads accepted by a peer

	MessagesSent     uint64
	MessagesReceived uint64 // including refused ones
	LogWrites        uint64
	LogSyncs         uint64
	DataWrites       uint64 // batches written by the loop, excluding background work
	DataSyncs        uint64
	SnapshotsSent    uint64 // streams started
	SnapshotsTaken   uint64 // received and accepted

	// Refused counts refused messages and snapshots by reason.
	Refused [replica.NumReasons]uint64

	PeerTicks uint64 // ticks delivered to peers; hibernating peers get none

	Peers        int // peers currently running on this store
	AwakePeers   int // peers receiving ticks
	BacklogPeers int // peers that need ticks but are waiting until fewer are awake
}
