// Package transport carries raft messages and snapshots between stores.
//
//	Send ─► queue ─► all queued messages as one frame ═══ one stream per pair of stores ═══► Handler.Receive
//	        bounded
//
//	SendSnapshot ─► Source.Next ─► rate limit ═══ a connection per snapshot ═══► Handler.ReceiveSnapshot
//
// Raft tolerates message loss, so a message that can't be sent is dropped and counted, and a full
// queue or a failed connection is reported as Unreachable; raft resends whatever it still needs. A
// transport must never block its owner, must use little memory no matter what other stores do, and
// must have a low per-message cost. A frame is a batch of messages sent as one unit. Messages never
// wait for a timer: those queued while one frame is being sent form the next frame.
//
// The protocol is defined in proto/storepb. There are two networks: gRPC, and Memory for several
// stores in one process. Both use the same queues, backoffs and limits, the same opening message on
// a stream (the hello), and the same simulation of broken links (Cut).
//
// Start with transport.go, then read peer.go (sending), session.go (receiving) and snapshot.go. The
// networks are in grpc.go, service.go and memory.go.
//
// # Invariants
//
//	T1  Send, Cut, Heal and Stats never wait for the network or for a Handler.
//	T2  Messages from one store to another are delivered in order, at most once each, and by one
//	    Receive call at a time, even across a reconnect.
//	T3  The per-store queues, the snapshots in progress and the streams from other stores are
//	    bounded. A slow store uses up only its own share.
//	T4  Messages from another cluster, from another version, or for another store are never
//	    delivered. An invalid frame or chunk ends its stream, and no part of it is delivered.
//	T5  Each message passed to Send is counted once: as sent, as dropped (with a reason), or as
//	    waiting.
//	T6  SendSnapshot returns nil only if the other store has confirmed that the whole snapshot is durable.
//	T7  When Close returns, no goroutines or Handler calls are still running.
//
// # Example
//
//	t := transport.New(transport.Options{ClusterID: 7, StoreID: 1, Resolver: addresses}, handler)
//	defer t.Close()
//	t.Register(grpcServer)
//	t.Send(messages)
//	err := t.SendSnapshot(ctx, 3, snapshot.NewSource(snap, head, 0))
//
// # What it leaves out
//
// The package provides no authentication or encryption; kv/security adds both. Without them, any
// process that can reach a store's port and knows the cluster id is trusted to be the store named
// in its hello. The package also has no compression, never uses multiple streams for messages from
// one store to another, and can't resume an interrupted snapshot.
package transport
