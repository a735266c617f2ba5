// Package logview shows Raft logs to people.
//
//	shell's log ──► admin ──► gRPC, on the data port ──► each running store ──┐
//	                                                                          ├──► Table
//	tinykv log  ──► OpenStopped ──► a copy of a stopped store's log ──────────┘
//
// A store describes its own entries, so only short texts cross the network. Each store is asked
// separately and answers from its own disk. No leader is needed, and the replicas may be seen at
// slightly different moments.
package logview
