// Package service is a replicated key-value service on the Raft of labs/textbook/raft. Command
// raftkv runs it.
//
//	Client ──HTTP──► server ──Propose──► raft.Node ──Apply──► a map ──► the answer
//	                                       │  └──Send──► HTTP, to the other servers
//	                                       └──Save──► one file
//
// # Invariants
//
//  1. Gets go through the log like puts, and are answered when they are applied. So the service is
//     linearizable: a deposed leader can't answer from old data.
//  2. A client repeats a put only if it is sure that no server has proposed it. So a put is
//     executed at most once.
//
// The service has no authentication, and writes the whole state of Raft for each change. It is for
// learning.
package service
