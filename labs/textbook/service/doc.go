// Package service is a replicated key-value service built on labs/textbook/raft. Command raftkv
// runs it.
//
//	Client ──HTTP──► server ──Propose──► raft.Node ──Apply──► a map ──► the answer
//	                                       │  └──Send──► HTTP, to the other servers
//	                                       └──Save──► one file
//
// # Invariants
//
//  1. Gets go through the log like puts and are answered once applied. This makes the service
//     linearizable: a deposed leader can't serve stale data.
//  2. A client retries a put only if it is certain that no server has proposed it, so a put is
//     executed at most once.
//
// The service has no authentication and writes the entire Raft state on every change. It is meant
// for learning.
package service
