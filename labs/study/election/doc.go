// Package election reproduces the experiment in §9.3 of the Raft paper: how long does a group of
// five go without a leader after its leader crashes? It runs package raft on its own, because a
// store's ticks are too coarse for timeouts such as 150 to 151 ms.
//
//	last heartbeat ──► crash ──► timeouts, votes, perhaps split votes ──► a new leader
//	                     └────────────────────── downtime ──────────────────────┘
//
// As in the paper:
//
//  1. The four followers receive the last heartbeat at the same time.
//  2. The leader crashes at a random time within its heartbeat interval, which is half the shortest
//     election timeout.
//  3. The logs have different lengths, so two of the followers can't get three votes.
//  4. There is no quorum check, and no pre-vote unless the setting enables it.
//
// doc/optimizations/election-timeout.md lists the differences from the paper.
package election
