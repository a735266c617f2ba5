// Package cluster is the scheduler's view of the cluster: its stores, its regions and their
// leaders. It decides which region heartbeats are newer than the view and finds the region for a
// key.
//
// The stores are the authority on regions: a region changes when its Raft group applies an entry.
// The scheduler learns of the change from region leaders' heartbeats, which may arrive late, twice
// or out of order. The region's epoch shows which heartbeat is newer:
//
//	                  first key                                                    last key
//	at first          [                        region 1, version 1                        ]
//	region 1 splits   [ region 1, version 2 ][            region 2, version 2             ]
//	region 2 splits   [ region 1, version 2 ][ region 2, version 3 ][ region 3, version 3 ]
//
// For each key, the versions of the regions that have contained it strictly increase: a split gives
// both parts the old version plus one, and a merge gives the result the greater of the two versions
// plus one. So if two different regions claim the same key, the one with the lower version is
// outdated.
//
// Invariants:
//
//	C1  the regions in the view never overlap
//	C2  while a region is known, neither number in its epoch decreases
//	C3  an epoch has one range and one set of peers: a heartbeat with the same epoch changes neither
//	C4  once every region's leader has reported its current state, the view is correct, regardless
//	    of what arrived earlier
//	C5  a cluster is bootstrapped only once
//	C6  an id is allocated only once, even across restarts (type IDs), and never if a store has
//	    chosen it itself
//	C7  a store's load is the sum over the regions that have a peer on it
//
// Cluster is plain data, with no clock, lock or disk. Changes that must first be made durable are
// returned as a Change:
//
//	change, err := c.PutStore(store)  // decides, but changes nothing yet
//	ids.Skip(change.LastID)           // the ids in the change are not allocated again
//	save(change)                      // the caller makes it durable
//	c.Commit(change)                  // now the view contains it
//
// The view's regions are a cache of what the stores know. A heartbeat takes effect immediately and
// may be saved later; if it is lost, the leader sends another.
//
// Cost: a lookup is a binary search. A heartbeat that doesn't change the range updates one record.
// A split moves the tail of a slice of pointers, which takes 40 microseconds with 100,000 regions.
//
// Each heartbeat also updates the store loads and the set of hot regions (flow.go). The package
// makes no placement decisions.
package cluster
