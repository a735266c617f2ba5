// Stats: a transport's counters.

package transport

// Stats holds the counters since the transport started.
type Stats struct {
	Sent, Received Traffic // raft messages
	Dropped        Dropped // messages that Send did not deliver
	Cut            uint64  // inbound messages dropped because their sender is cut off

	Connected      uint64 // streams opened to other stores
	Lost           uint64 // streams to other stores that broke, and failed attempts to open one
	RefusedByPeers uint64 // the subset of Lost refused by the other store; the reason is logged
	Refused        Refused

	SnapshotsSent     Transfers
	SnapshotsReceived Transfers

	// These fields are current values, not counters.
	WaitingMessages, WaitingBytes uint64
	OpenStreams                   uint64 // from other stores
}

// Traffic counts raft messages in one direction. Byte counts are approximate; see sizeOf.
type Traffic struct{ Frames, Messages, Bytes uint64 }

// Dropped counts messages that were not sent, by reason.
type Dropped struct {
	Full        uint64 // the queue to that store was full
	Unreachable uint64 // the store could not be reached, or the stream broke
	Cut         uint64 // the store is cut off
	TooLarge    uint64 // the message is larger than maxMessageBytes
	Invalid     uint64 // an invalid message: a bug in this process, described in the log
	TooMany     uint64 // already sending to maxPeers other stores
	Closed      uint64 // the transport was closed
}

// Refused counts streams from other stores that this store ended.
type Refused struct {
	Cluster      uint64 // came from another cluster
	Store        uint64 // meant for another store, or without a valid sender
	Version      uint64 // used a different protocol version
	Malformed    uint64 // an invalid frame or chunk
	HelloTimeout uint64 // no hello within the timeout
	TooMany      uint64 // this store already had maxInbound streams
	Superseded   uint64 // replaced by a newer stream from the same store
}

// Transfers counts snapshots in one direction.
type Transfers struct {
	Done    uint64 // complete and durable at the receiver
	Failed  uint64 // cancelled, refused or lost
	Busy    uint64 // refused: too many in progress; not in Failed
	Chunks  uint64 // total chunks in all snapshots
	Bytes   uint64 // total size of the chunks
	Ongoing uint64 // currently in progress
}
