// The types used by the calls. Most come from package cluster.

package client

import (
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// Aliases for scheduler types, so that callers need no other package.
type (
	Store       = cluster.Store
	StoreInfo   = cluster.StoreInfo
	StoreStats  = cluster.StoreStats
	StoreReport = cluster.StoreReport
	Problem     = cluster.Problem
	Health      = cluster.Health
	Label       = cluster.Label
	RegionInfo  = cluster.RegionInfo
	Flow        = cluster.Flow
	Rate        = cluster.Rate
	Timestamp   = tso.Timestamp
	API         = cluster.API
)

// The APIs a cluster can have.
const (
	TxnAPI = cluster.TxnAPI
	RawAPI = cluster.RawAPI
)

// The states of a Store.
const (
	Up        = cluster.Up
	Offline   = cluster.Offline
	Tombstone = cluster.Tombstone
)

// Permanent errors. Test for them with errors.Is.
var (
	// ErrNotBootstrapped: the cluster has no stores yet. Start one.
	ErrNotBootstrapped = cluster.ErrNotBootstrapped
	// ErrUnknownStore: no store has this id.
	ErrUnknownStore = cluster.ErrUnknownStore
	// ErrTombstone: the store was removed permanently.
	ErrTombstone = cluster.ErrTombstone
	// ErrInvalid: the request violates a rule; the message says which.
	ErrInvalid = cluster.ErrInvalid
)

// Member is a single scheduler.
type Member struct {
	ID   uint64
	Name string
	URLs []string
}

// Members lists the schedulers in a cluster.
type Members struct {
	ClusterID uint64
	Members   []Member
	Leader    Member
}

// Order is an instruction from the scheduler to a region's leader.
type Order struct {
	RegionID uint64
	Epoch    region.Epoch // the order is void if the region has a different epoch
	Kind     OrderKind
	Peer     region.Peer // the peer the order applies to; zero for Merge
	Target   uint64      // for Merge: the id of a neighbour
	Demote   region.Peer // for Promote: a voter that becomes a learner in the same joint change; may be zero
}

// OrderKind says what to do with a peer or the region.
type OrderKind uint8

// The kinds of orders.
const (
	AddLearner     OrderKind = iota // add a non-voting replica, or demote the peer if it is a voter
	Promote                         // make the learner a voter
	TransferLeader                  // make the peer the leader
	Remove                          // remove the replica
	Merge                           // merge the region into the target
)

// SplitIDs holds the ids for one new region created by a split: one for the region and one for each
// of its peers. Peers is in the same order as the old region's peers.
type SplitIDs struct {
	Region uint64
	Peers  []uint64
}

// TimestampFromUint64 converts an integer to a Timestamp.
func TimestampFromUint64(ts uint64) Timestamp { return tso.FromUint64(ts) }

// MaxAdvance is how far ahead of the clock timestamps may be moved.
const MaxAdvance = cluster.MaxAdvance
