// The types of the calls. Most come from package cluster.

package client

import (
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// Types of the scheduler, so that callers need no other package.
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

// The APIs of a cluster.
const (
	TxnAPI = cluster.TxnAPI
	RawAPI = cluster.RawAPI
)

// States of a Store.
const (
	Up        = cluster.Up
	Offline   = cluster.Offline
	Tombstone = cluster.Tombstone
)

// Permanent errors. Test with errors.Is.
var (
	// ErrNotBootstrapped: the cluster has no store yet. Start one.
	ErrNotBootstrapped = cluster.ErrNotBootstrapped
	// ErrUnknownStore: no store has this id.
	ErrUnknownStore = cluster.ErrUnknownStore
	// ErrTombstone: the store was removed permanently.
	ErrTombstone = cluster.ErrTombstone
	// ErrInvalid: the request violates a rule, which the text names.
	ErrInvalid = cluster.ErrInvalid
)

// Member is one scheduler.
type Member struct {
	ID   uint64
	Name string
	URLs []string
}

// Members are the schedulers of a cluster.
type Members struct {
	ClusterID uint64
	Members   []Member
	Leader    Member
}

// Order is what the leader of a region has to do for the scheduler.
type Order struct {
	RegionID uint64
	Epoch    region.Epoch // the order is void if the region has a different epoch
	Kind     OrderKind
	Peer     region.Peer // the peer that the order concerns; zero in a Merge
	Target   uint64      // in a Merge: the id of a neighbour
	Demote   region.Peer // with Promote: a voter that becomes a learner in the same joint change; may be zero
}

// OrderKind says what to do with a peer or the region.
type OrderKind uint8

// The kinds of orders.
const (
	AddLearner     OrderKind = iota // add a replica without a vote
	Promote                         // give the learner a vote
	TransferLeader                  // make the peer the leader
	Remove                          // remove the replica
	Merge                           // merge the region into the target
)

// SplitIDs are the ids for one new region of a split: the region's id, and an id for each of its
// peers. Peers has the same order as the peers of the old region.
type SplitIDs struct {
	Region uint64
	Peers  []uint64
}

// TimestampFromUint64 converts an integer into a Timestamp.
func TimestampFromUint64(ts uint64) Timestamp { return tso.FromUint64(ts) }

// MaxAdvance is how far ahead of the clock timestamps may be moved.
const MaxAdvance = cluster.MaxAdvance
