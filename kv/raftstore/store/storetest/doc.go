// Package storetest runs a cluster of stores deterministically inside a test: disks are in memory,
// the network delivers messages immediately unless the test says otherwise, and time passes only
// when the test advances it.
//
//	c := storetest.New(t, storetest.Options{}) // three stores, each with a peer of region 1
//	leader := c.Elect(1)
//	leader.MustPut("a", "1")
//
//	c.Isolate(leader)
//	put := leader.Put("a", "2") // the request waits in the store's inbox
//	c.Run()                     // all stores work until they are idle
//	c.MustWait(put, "no follower can acknowledge it")
//
// Each store is a simstore.Store, which carries out one effect at a time. The Cluster.Before and
// Cluster.After hooks see every effect before and after it is carried out, and may crash the store
// at that point:
//
//	Put, Read, ChangePeer, Deliver ──► inbox ── Turn ──► effects ── Next ──► disks, network, replies
//	                                                        │
//	                                                        └─ Before, After: inspect, or Crash
//
// Background work (data syncs, snapshot streams, installations) runs as a Job. Run finishes jobs
// unless HoldJobs holds them for the test.
//
// A store may have any number of regions. Methods take region ids as optional trailing arguments
// and default to region 1. Requests for a key go to the region that currently holds it.
//
// The cluster records each step. When a test fails, the last steps are printed in the notation used
// in the Raft papers: 7/6 is the entry with index 7 and term 6.
//
// Every random choice comes from a seeded source, so a test runs the same way every time. Package
// kv/sim covers random faults, delays and slow disks.
package storetest
