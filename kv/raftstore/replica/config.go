// Replica configuration and limits.

package replica

import (
	"math/rand/v2"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// Config is shared by all replicas on a store.
type Config struct {
	ClusterID uint64
	StoreID   uint64

	// A replica only reads Log and Data. It adds its writes to Work, and the store carries them
	// out.
	Log  raftlog.Log
	Data engine.Engine

	// Rand is the only source of randomness.
	Rand *rand.Rand

	// TickInterval is the time between calls to Tick. It is used to convert lease ticks to time.
	TickInterval time.Duration

	// Raft configures all raft groups: timeouts in ticks, limits, options. The replica sets ID,
	// Storage, Rand, Applied and AsyncStorage.
	Raft raft.Config

	Limits Limits

	// HibernateTicks is the number of ticks without a request after which a region hibernates; 0
	// means never.
	HibernateTicks int

	// AsyncApply hands client writes to background tasks; see async_apply.go.
	AsyncApply bool

	// Peer returns this store's peer for a region, or nil if there is none. A merge target needs
	// the source's peer.
	Peer func(regionID uint64) *Replica

	// Superseded reports whether a split must not create a new region's peer on this store. This is
	// the case if the store has already removed that peer, or if the peer has already received its
	// data from a snapshot.
	Superseded func(regionID, peerID uint64) bool

	// HasCommitted reports whether this store knows that a region created by a split has committed
	// an entry. known is false if this store has no trace of the region.
	HasCommitted func(regionID uint64) (committed, known bool)

	// IsDown reports whether another store has been unresponsive for DownElections election
	// timeouts. When that store responds again, leaders with a member on it must be woken.
	IsDown func(storeID uint64) bool

	// Outgoing limits how many snapshots the store sends concurrently.
	Outgoing *OutgoingSnapshots
}

// Limits bound a store's resource usage. Zero means the default.
type Limits struct {
	// CompactEntries and CompactBytes set the log length that triggers compaction. Defaults: 65536
	// and 32 MiB. That is enough for a follower that was down briefly, and a restart replays no
	// more than that.
	CompactEntries, CompactBytes uint64

	// StoreCompactBytes limits the total log size of the regions that a store leads. Above this
	// limit, the store compacts these logs even if each is within the limits above. Logs of regions
	// led by other stores take additional space. While the disks have room, so do logs waiting for
	// a lagging member, up to five times this limit. Default: 48 MiB.
	StoreCompactBytes uint64

	// MaxLagEntries and MaxLagBytes bound how far a follower may lag before compaction ignores it.
	// It then receives a snapshot. StoreCompactBytes can end the wait earlier. Defaults: four times
	// CompactEntries and CompactBytes.
	MaxLagEntries, MaxLagBytes uint64

	// MaxSnapshots limits how many snapshots a store sends concurrently. Each holds an engine
	// snapshot open, which keeps the engine from freeing old data. Default: 4.
	MaxSnapshots int

	// MaxReads limits a peer's pending reads. Further reads fail with region.BusyError.
	// Default: 65536.
	MaxReads int

	// MaxWrites limits a peer's pending proposals. Further writes fail with region.BusyError.
	// Raft limits their total size (MaxUncommittedBytes). Default: 65536.
	MaxWrites int

	// MaxApplyQueueBytes bounds the committed entries that a peer keeps in memory for asynchronous
	// apply. The entries of one Ready may exceed it. Default: 4 MiB.
	MaxApplyQueueBytes uint64

	// FullBatchBytes is the size at which a data engine batch stops accepting writes. 1 disables
	// batched apply. Default: only the engine's limit applies.
	FullBatchBytes int

	// MaxPeers limits the number of peers on a store. At the limit, a message for an unknown region
	// doesn't create a peer. Default: 65536.
	MaxPeers int

	// MaxAwake is the number of ticking peers at which a store starts waking further peers only a
	// few at a time and stops catching up on late ticks. Requests wake their peers regardless. A
	// store with more peers than this lets idle regions hibernate on the next tick once more than
	// an eighth of this number are awake. It has no effect without hibernation. Default: 1024.
	MaxAwake int

	// MaxUninitialized limits the number of peers waiting for their first snapshot. A single
	// message for an unknown region creates such a peer. A region that can cause a stale peer on
	// the store to be removed is exempt. Default: 1024.
	MaxUninitialized int
}

// WithDefaults replaces zero fields with their defaults.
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

// set assigns a field its default value if it is zero.
func set[T int | uint64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}
