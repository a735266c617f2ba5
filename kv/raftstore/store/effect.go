// Effects: what a store asks its driver to do.
//
// A turn has the following effects, in this order. Empty ones are omitted.
//
//	Publish     views without the leases that were given up
//	Send        messages that promise nothing
//	WriteLog    one write, at most one sync, for all regions
//	Send        promises
//	WriteData   applied entries, not synced; a Checksum may follow each batch
//	Answer      answers to requests
//	Publish     new views
//	SyncData, Stream, Install, Discard    start work in the background
//	Stopped     a store's last effect
//
// Config.AsyncApply adds Apply, and Config.AsyncLogWrites adds SyncLog. Both come early in the
// turn if they can.

package store

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
)

// Effect is one action for the driver to perform. A turn's effects are carried out in order; a
// crash may occur between any two. If a write fails, the remaining effects are skipped and Fail is
// called instead of Done. Losing a message is not a failure.
//
// A turn's effects are in the same order as the fields of [replica.Work], which explains why.
type Effect interface{ effect() }

// is reports whether an effect is of kind E.
func is[E Effect](e Effect) bool {
	_, ok := e.(E)
	return ok
}

// Publish makes views visible to local readers and reporters. Each view replaces its region's
// previous view. After a view with Removed set, the region can be forgotten. The store reuses the
// slice after Done.
type Publish struct{ Views []replica.View }

// Send hands messages to the network without blocking. The network may lose messages. If the driver
// notices a loss, it reports an Unreachable event. The store reuses the slice after Done.
type Send struct{ Messages []replica.Message }

// WriteLog writes a batch to the raft log. With Synced, the batch must be durable before the next
// effect. The store reuses the batch after Done.
type WriteLog struct {
	Batch      *raftlog.Batch
	Durability engine.Durability
}

// WriteData writes a batch to the data engine in Buffered mode. The store reuses the batch after
// Done.
type WriteData struct{ Batch *engine.Batch }

// Checksum computes a region's checksum (replica.ChecksumOf). The driver takes the engine snapshot
// while carrying out this effect and keeps the result.
type Checksum replica.Checksum

// Answer answers requests. For a successful Read, the driver takes the engine snapshot while
// carrying out this effect; one snapshot serves all reads.
type Answer struct{ Answers []replica.Answer }

// SyncData syncs everything that earlier effects wrote to the data engine. It completes with a
// DataSynced event, which must carry the same Token. At most one runs at a time.
type SyncData struct{ Token uint64 }

// Apply applies committed writes in the background: the driver calls ApplyJob.Batches and writes
// the batches to the data engine in order, in Buffered mode. It ends with an Applied event, or with
// a call to Fail between turns. At most one runs at a time.
type Apply struct{ Job *replica.ApplyJob }

// SyncLog syncs, in the background, everything that earlier effects wrote to the log. It ends with
// a LogSynced event, or with a call to Fail between turns. At most one runs at a time.
type SyncLog struct{}

// Stream sends a snapshot to another store and ends with a StreamEnded event. The driver must
// always close Source.
type Stream replica.Stream

// Install installs a received snapshot and ends with an InstallEnded event. At most one runs at a
// time per region. After a restart, the same file may be installed again from the beginning.
type Install replica.Install

// Discard deletes a received snapshot's file, which may already be gone.
type Discard struct{ File string }

// Stopped is a store's last effect. Err is the reason it failed, or nil if it was asked to stop.
// All requests have been answered.
type Stopped struct{ Err error }

func (Publish) effect()   {}
func (Send) effect()      {}
func (WriteLog) effect()  {}
func (WriteData) effect() {}
func (Checksum) effect()  {}
func (Answer) effect()    {}
func (SyncData) effect()  {}
func (Apply) effect()     {}
func (SyncLog) effect()   {}
func (Stream) effect()    {}
func (Install) effect()   {}
func (Discard) effect()   {}
func (Stopped) effect()   {}
