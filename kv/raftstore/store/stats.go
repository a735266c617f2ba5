// Stats: the counters of a store.

package store

import "tinykv/kv/raftstore/replica"

// Stats are counters since Open.
type Stats struct {
	Events    uint64 // events passed to Handle
	Turns     uint64 // turns that had effects
	Proposals uint64 // the clients' proposals that raft has accepted
	Reads     uint64 // the clients' reads that a peer has accepted

	MessagesSent     uint64
	MessagesReceived uint64 // refused ones included
	LogWrites        uint64
	LogSyncs         uint64
	DataWrites       uint64 // batches that the loop has written; background work is not counted
	DataSyncs        uint64
	SnapshotsSent    uint64 // streams started
	SnapshotsTaken   uint64 // received and accepted

	// Refused counts refused messages and snapshots by reason.
	Refused [replica.NumReasons]uint64

	PeerTicks uint64 // ticks given to peers; hibernating peers get none

	Peers        int // the peers that run on this store at the moment
	AwakePeers   int // the peers that get ticks
	BacklogPeers int // the peers that need ticks, and wait until fewer are awake
}
