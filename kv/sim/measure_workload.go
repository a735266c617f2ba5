// The input and output of Measure.

package sim

import (
	"time"

	"tinykv/internal/load"
	"tinykv/kv/client/percolator"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// Workload describes a measurement. Initially, store 1 leads region 1, store 2 leads region 2, and
// so on, round-robin.
type Workload struct {
	Costs

	// Pattern says when the clients send requests. The stores run for at least its Duration. A
	// closed loop that gets no response for Grace ends; without a Grace, it fails after 10 s.
	load.Pattern

	Seed    uint64 // default 1
	Stores  int    // default 3
	Regions int    // at most 50 with OwnKeys, and 10,000 otherwise

	// Replicas is the number of stores that hold a replica of each region; 0 means all stores. With
	// fewer than all, OneLeader, FollowerReads and Faults must not be set.
	Replicas int

	OneLeader bool // store 1 leads all regions instead

	Operation Operation
	Keys      Distribution
	// WritePercent applies to OpGet: this percentage of the operations are puts, starting with the
	// first.
	WritePercent int

	ValueBytes int             // at least 8; 0 means puts write 8 to 95 bytes
	HotKeys    int             // for OpUpdate: the number of keys per region
	Commit     percolator.Mode // how transactions commit

	// Starts, if not nil, lists the times at which requests are due, instead of a Rate.
	Starts []time.Duration

	// Faults are ordered by time, counted from the start of the measurement. They may start, crash
	// or stop a store, transfer leadership, cut, delay or heal links, and set the loss rate.
	Faults []Decision

	Raft               raft.Config
	Limits             replica.Limits
	HibernateTicks     int  // see store.Config
	AsyncApply         bool // see store.Config
	AsyncLogWrites     bool // see store.Config
	BriefLockWaits     bool // a read or prewrite that encounters a lock waits in the store
	MaxTurnEvents      int  // how many requests and messages one turn of the loop takes; 0 means all
	OneMessagePerFrame bool // otherwise the messages in one Send to the same store share a frame

	// LogReads turns each get into a log entry. A store has no such get, so the smallest put, which
	// takes the same steps, is used in its place.
	LogReads bool
	// LoopReads makes the store's loop serve every get, even if the server could use the lease
	// itself.
	LoopReads bool
	// FollowerReads spreads gets across the followers. With WritePercent, the leader also serves
	// its share, because follower reads then change its lease. With RoundTrips, gets go to the
	// nearest store.
	FollowerReads bool

	FrameBytes func([]replica.Message) int // returns a frame's size; nil if bytes are not counted
	Record     bool                        // fill in Measurement.Spans and Measurement.Traces
}

// Clients represents the clients where a store id is expected.
const Clients uint64 = 0

// Costs specifies how long things take. A zero field means no cost. A frame carries one or more
// Raft messages to another store.
type Costs struct {
	RoundTrip time.Duration // between any two of the clients, the stores and the scheduler; at least 2 ns
	Bandwidth int           // the bytes a store can send per second, in frames and in values returned by gets

	// RoundTrips, if not nil, returns the round-trip time between two stores, or between Clients
	// and a store. RoundTrip must then be the longest of these.
	RoundTrips func(a, b uint64) time.Duration

	SlowLinks    map[uint64]time.Duration // per store: the additional time for each round trip to it
	LossPerMille int                      // how many of 1000 frames are lost, once the clients have started

	// A sync blocks the loop, or the background job that issues it, and uses no CPU.
	Sync      time.Duration  // a synced write to the raft log
	Jitter    time.Duration  // each sync's duration varies by up to this much in either direction
	SlowDisks map[uint64]int // per store: the factor by which its syncs are slower

	// The CPU time of a store's server, which has its own core.
	Request time.Duration // receiving a client's request and replying

	// The CPU time of a store's loop and transport, which share a second core. Asynchronous apply
	// moves Apply and Write to a third.
	Apply   time.Duration // writing a batch to the data engine
	Write   time.Duration // additional cost per client key in that batch
	Frame   time.Duration // sending a frame, and the same for receiving it
	Message time.Duration // additional cost per message in the frame
	Read    time.Duration // a read that the loop answers
}

// Operation is what the clients do in a measurement.
type Operation uint8

// The operations.
const (
	OpPut Operation = iota
	OpGet
	OpTransaction // begins, writes new keys (see Distribution), and commits
	OpUpdate      // reads and writes hot keys instead, retrying until it commits
)

// OperationName returns what the n-th request (counting from 0) does: "put", "get" or
// "transaction". In a mixed workload the puts are spread evenly, so even a short run gets its exact
// share.
func (w *Workload) OperationName(n int) string {
	switch {
	case w.Operation == OpTransaction || w.Operation == OpUpdate:
		return "transaction"
	case w.Operation == OpPut || n*w.WritePercent%100 < w.WritePercent:
		return "put"
	}
	return "get"
}

// Distribution specifies how clients choose their keys. Except with OwnKeys, each operation picks
// its own key, and a transaction picks two, which may be in any region.
type Distribution uint8

// The distributions.
const (
	// OwnKeys ties each client to one key and spreads the clients across the regions. A transaction
	// has a key in each region.
	OwnKeys Distribution = iota
	// Uniform makes all keys equally likely.
	Uniform
	// Skewed approximates Zipf's law for a million keys: the hottest key gets 5% of the
	// operations, the next two together 5%, the next four 5%, and so on. Hot keys fall in random
	// regions.
	Skewed
	// Ascending models ever-increasing keys, such as timestamps: they all fall in the last region.
	Ascending
)

// Measurement is the result of a workload. Its counts are totals across all stores and include the
// work they finish after the last response.
type Measurement struct {
	Counts
	Frames, Bytes int // between stores
	Requests      int // from clients to stores
	MostRequests  int // the Requests to the store that received the most
	Aborts        int // the transactions aborted by a conflict
	LeaderGets    int // the gets served by a leader
	LoopGets      int // the LeaderGets that waited for the loop

	Samples      []load.Sample   // all requests, ordered by number
	Latencies    []time.Duration // the latencies of successful operations, in ascending order
	Elapsed      time.Duration   // from the start of the measurement to the last response
	LongestStall time.Duration   // the longest period in which no operation succeeded
	Elections    []Election

	Spans  []Span  // what happened; spans of the same kind on the same store are in order
	Traces []Trace // one per sample; zero for a transaction or a request without an answer
}

// Election is the moment at which a store becomes a region's leader.
type Election struct {
	At    time.Duration
	Store uint64
}
