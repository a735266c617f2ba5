// Configuration and limits of replicas.

package replica

import (
	"math/rand/v2"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// Config is shared by all replicas of a store.
type Config struct {
	ClusterID uint64
	StoreID   uint64

	// A replica only reads Log and Data. It adds its writes to Work, and the store carries them
	// out.
	Log  raftlog.Log
	Data engine.Engine

	// Rand is the only source of randomness.
	Rand *rand.Rand

	// TickInterval is the time between two calls of Tick. It converts lease ticks to time.
	TickInterval time.Duration

	// Raft configures all raft groups: timeouts in ticks, limits, options. The replica sets ID,
	// Storage, Rand, Applied and AsyncStorage.
	Raft raft.Config

	Limits Limits

	// HibernateTicks is the number of ticks without a request after which a region hibernates; 0:
	// never.
	HibernateTicks int

	// AsyncApply leaves the writes of clients to tasks in the background: see async_apply.go.
	AsyncApply bool

	// Peer returns this store's peer of a region; nil if there is none. The target of a merge needs
	// the source's peer.
	Peer func(regionID uint64) *Replica

	// Superseded reports whether a split must not create a peer of a new region on this store. That
	// is so if the store has already removed that peer, or if the peer has already got its data
	// from a snapshot.
	Superseded func(regionID, peerID uint64) bool

	// HasCommitted reports whether this store knows that a region, which a split has created, has
	// committed an entry. known is false if this store has no trace of the region.
	HasCommitted func(regionID uint64) (committed, known bool)

	// IsDown reports whether another store has responded to nothing for DownElections election
	// timeouts. When that store responds again, the leaders with a member there must be woken.
	IsDown func(storeID uint64) bool

	// Outgoing bounds the snapshots that the store sends at the same time.
	Outgoing *OutgoingSnapshots
}

// Limits bound the resources of a store. Zero means the default.
type Limits struct {
	// CompactEntries and CompactBytes are the length of a log that triggers compaction. Defaults:
	// 65536 and 32 MiB. That is enough for a follower that was down for a short time, and a restart
	// replays no more than that.
	CompactEntries, CompactBytes uint64

	// StoreCompactBytes limits the total size of the logs of the regions that a store leads. Above
	// it the store compacts these logs, even if each log is within the limits above. The logs of
	// the regions that other stores lead take additional space. While the disks have room, so do
	// the logs that wait for a lagging member, up to five times this limit. Default: 48 MiB.
	StoreCompactBytes uint64

	// MaxLagEntries and MaxLagBytes bound how far a follower may lag before compaction ignores it.
	// It gets a snapshot then. StoreCompactBytes can end the wait earlier.
	// Defaults: four times CompactEntries and CompactBytes.
	MaxLagEntries, MaxLagBytes uint64

	// MaxSnapshots bounds the snapshots that a store sends at the same time. Each holds an engine
	// snapshot open, so the engine can't free old data. Default: 4.
	MaxSnapshots int

	// MaxReads bounds the pending reads of a peer. Further ones get region.BusyError.
	// Default: 65536.
	MaxReads int

	// MaxWrites bounds the pending proposals of a peer. Further ones get region.BusyError. Raft
	// bounds their bytes (MaxUncommittedBytes). Default: 65536.
	MaxWrites int

	// MaxApplyQueueBytes bounds the committed entries that a peer keeps in memory for asynchronous
	// apply. The entries of one Ready may exceed it. Default: 4 MiB.
	MaxApplyQueueBytes uint64

	// FullBatchBytes is the size from which a batch for the data engine takes no further write. 1
	// turns batched apply off. Default: only the engine's limit counts.
	FullBatchBytes int

	// MaxPeers bounds the peers of a store. At this number, a message for an unknown region creates
	// no new peer. Default: 65536.
	MaxPeers int

	// MaxAwake is the number of peers with ticks from which a store wakes further peers only a few
	// at a time, and no longer makes up for late ticks. Requests wake their peers regardless. A
	// store with more peers than this lets idle regions hibernate at the next tick, as soon as an
	// eighth of this number is awake. It has no effect without hibernation. Default: 1024.
	MaxAwake int

	// MaxUninitialized bounds the peers that wait for their first snapshot. A single message for an
	// unknown region creates such a peer. A region that can end an outdated peer of the store is
	// exempt. Default: 1024.
	MaxUninitialized int
}

// WithDefaults replaces zero fields by their defaults.
func (l Limits) WithDefaults() Limits {
	set(&l.CompactEntries, 64<<10)
	set(&l.CompactBytes, 32<<20)
	set(&l.StoreCompactBytes, 48<<20)
	set(&l.MaxLagEntries, 4*l.CompactEntries)
	set(&l.MaxLagBytes, 4*l.CompactBytes)
	set(&l.MaxSnapshots, 4)
	set(&l.MaxReads, 64<<10)
	set(&l.MaxWrites, 64<<10)
	set(&l.MaxApplyQueueBytes, 4<<20)
	set(&l.MaxPeers, 64<<10)
	set(&l.MaxAwake, 1<<10)
	set(&l.MaxUninitialized, 1<<10)
	return l
}

// set gives a field its default value, if the field is zero.
func set[T int | uint64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}
