// Package region describes regions as values: range, epoch and peers. A changed region is a new
// value.
//
// The key space is divided into regions. Each is replicated by its own Raft group, whose members
// are its peers, at most one per store:
//
//	keys    ""            "g"            "p"             end
//	         [  region 1  )[  region 2   )[   region 3   )
//	store 1     peer 11        peer 21
//	store 2     peer 12                       peer 32
//	store 3     peer 13        peer 23        peer 33
//
// Regions are split and merged, and their peers move between stores. The epoch counts these
// changes, so that a client with a cached region notices when the region has changed.
//
// Invariants:
//
//	R1  when a region changes, no number of its epoch falls, and at least one grows
//	R2  equal Version means equal Range; equal ConfVer means equal Peers
//	R3  the id of a peer is never reused, so a message to a removed peer reaches no other peer
//
// Copies of a value share its slices. Treat them as immutable.
package region
