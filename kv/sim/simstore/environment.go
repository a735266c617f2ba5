// Environment: what a driver provides for its store.

package simstore

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// Environment is the world around a store: its clock, the network, the clients, and the checks of
// a test. The arguments belong to the store, which may reuse them after the turn.
type Environment interface {
	// Now returns the time since the store's start.
	Now() time.Duration
	// Receive gets the event that reports the end of background work. It must pass the event to
	// Store.Deliver.
	Receive(e store.Event)

	// Publish gets new views of replicas: the state against which reads are checked from now on.
	Publish(views []replica.View)
	// Send hands a message to the network.
	Send(m *replica.Message)
	// Answer gets the answer to a request. If the request is a read that has succeeded, the
	// environment must read its result from data before Answer returns. For other answers data may
	// be nil.
	Answer(a *replica.Answer, data engine.Snapshot)
	// Checksum gets the result of a consistency check.
	Checksum(e store.Checksum, sum uint64)

	// StartJob gets background work, which advances only when the driver calls Job.Step.
	StartJob(j *Job)
	// StartStream gets a snapshot that the driver is to carry to another store.
	StartStream(s *Stream)

	// WroteLog is called after each write to the raft log. If err is not nil, any part of the
	// batch may be on the disk.
	WroteLog(w store.WriteLog, err error)
	// WroteData is called after each batch that was written to the data. The job is nil if the
	// loop has written the batch.
	WroteData(b *engine.Batch, job *Job)
	// DiskFailed is called before the core learns that a disk has failed.
	DiskFailed(err error)
	// Stopped is called when the core has stopped. err is nil if the core was asked to stop.
	Stopped(err error)
}
