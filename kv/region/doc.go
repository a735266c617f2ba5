// Package region represents regions as values: range, epoch and peers. Changing a region produces a
// new value.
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
// changes, so that a client can tell when a region it has cached has changed.
//
// Invariants:
//
//	R1  when a region changes, neither epoch number decreases, and at least one increases
//	R2  equal Version means equal Range; equal ConfVer means equal Peers
//	R3  a peer id is never reused, so a message to a removed peer can't reach another peer
//
// Copies of a value share its slices. Treat them as immutable.
package region
