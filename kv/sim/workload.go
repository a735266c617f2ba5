// What Measure is given, and what it returns.

package sim

import (
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// Workload describes a measurement on three stores. At its start, store 1 leads region 1, store 2
// leads region 2, and so on in turn.
type Workload struct {
	Costs

	Operation Operation
	Commit    percolator.Mode // how transactions commit
	Regions   int             // from 1 to 50. Clients are spread over them
	Clients   int             // each waits for its answer before it starts the next operation
	Think     time.Duration   // before each operation a client waits for a random time up to this

	// The measurement ends after this many Operations, or, if that is 0, after Duration.
	Operations int
	Duration   time.Duration

	Faults []Decision // in the order of their times, which count from the start of the measurement

	Raft               raft.Config
	HibernateTicks     int  // see store.Config
	AsyncApply         bool // see store.Config
	AsyncLogWrites     bool // see store.Config
	FollowerReads      bool // gets go to the followers, half of the clients to each
	OneEventPerTurn    bool // the loop takes a turn after each request and each message
	OneMessagePerFrame bool // otherwise the messages of one Send to one store share a frame

	FrameBytes func([]replica.Message) int // returns the size of a frame; nil if bytes are not counted
	LogEvents  bool                        // fill Measurement.EventLog
}

// Costs say how long things take. All but RoundTrip block the loop of a store, or its background
// job. Everything else takes no time. A frame carries one or more Raft messages to another store.
type Costs struct {
	RoundTrip time.Duration // between any two of the clients, the stores and the scheduler; at least 2 ns
	Sync      time.Duration // a write to the raft log with a sync
	Jitter    time.Duration // each sync takes up to this much more or less
	Apply     time.Duration // a batch that is written to the data
	Frame     time.Duration // sending a frame
	Message   time.Duration // in addition, for each of its messages
	Read      time.Duration // a read that the loop answers
}

// Operation is what the clients of a measurement do.
type Operation uint8

// The operations. Values of puts have 8 to 95 bytes.
const (
	OpPut Operation = iota
	OpGet
	OpTransaction // begins, writes one new key in each region, and commits
)

// Measurement is the result of a workload. Its counts are totals of all stores, and include the
// work that they finish after the last answer.
type Measurement struct {
	Counts
	Frames, Bytes int // between stores

	Latencies    []time.Duration // the latencies of the operations that succeeded, ascending
	Elapsed      time.Duration   // from the start of the measurement to the last answer
	LongestPause time.Duration   // the longest time in which no operation succeeded
	EventLog     []string        // times are in milliseconds
}
