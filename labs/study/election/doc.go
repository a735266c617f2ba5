// Package election repeats the experiment of the Raft paper's §9.3: how long is a group of five
// without a leader after its leader has crashed? It runs package raft alone, because the ticks of a
// store are too coarse for timeouts such as 150 to 151 ms.
//
//	last heartbeat ──► crash ──► timeouts, votes, perhaps split votes ──► a new leader
//	                     └────────────────────── downtime ──────────────────────┘
//
// As in the paper:
//
//  1. The four followers get the last heartbeat at the same time.
//  2. The leader crashes at a random time within its heartbeat interval, which is half of the
//     shortest election timeout.
//  3. The logs have different lengths. So two of the followers can't get three votes.
//  4. There is no quorum check, and no pre-vote unless the setting asks for it.
//
// doc/optimizations/election-timeout.md says what differs from the paper.
package election
