// Environment: what a driver provides for its store.

package simstore

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// Environment is the world around a store: its clock, the network, the clients, and a test's
// checks. The arguments belong to the store, which may reuse them after the turn.
type Environment interface {
	// Now returns the time since the store started.
	Now() time.Duration
	// Receive is given the event reporting that background work has finished. It must pass the
	// event to Store.Deliver.
	Receive(e store.Event)

	// Publish receives new replica views: the state that reads are checked against from now on.
	Publish(views []replica.View)
	// Send hands a message to the network.
	Send(m *replica.Message)
	// Answer receives the answer to a request. If the request is a successful read, the environment
	// must read its result from data before Answer returns. For other answers, data may be nil.
	Answer(a *replica.Answer, data engine.Snapshot)
	// Checksum receives the result of a consistency check.
	Checksum(e store.Checksum, sum uint64)

	// StartJob receives background work, which advances only when the driver calls Job.Step.
	StartJob(j *Job)
	// StartStream receives a snapshot for the driver to carry to another store.
	StartStream(s *Stream)

	// WroteLog is called after each write to the raft log. If err is non-nil, any part of the batch
	// may be on disk.
	WroteLog(w store.WriteLog, err error)
	// WroteData is called after each batch is written to the data engine. job is nil if the loop
	// wrote the batch.
	WroteData(b *engine.Batch, job *Job)
	// DiskFailed is called before the core learns that a disk has failed.
	DiskFailed(err error)
	// Stopped is called when the core has stopped. err is nil if the core was asked to stop.
	Stopped(err error)
}
