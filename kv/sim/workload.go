// The input and output of Measure.

package sim

import (
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// Workload describes a measurement. Initially, store 1 leads region 1, store 2 leads region 2, and
// so on, round-robin.
type Workload struct {
	Costs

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
	Clients    int             // each waits for a response before starting its next operation
	Think      time.Duration   // a client waits a random time up to this long before each operation

	// The clients stop after this many Operations or, if that is 0, after Duration. The stores run
	// for at least Duration.
	Operations int
	Duration   time.Duration

	// Starts replaces Think and Operations if it is not nil. It holds the time at which each client
	// starts its only operation.
	Starts []time.Duration

	// Faults are ordered by time, counted from the start of the measurement. Among the network
	// faults, only VerbCut and VerbHeal have any effect.
	Faults []Decision

	Raft               raft.Config
	Limits             replica.Limits
	HibernateTicks     int  // see store.Config
	AsyncApply         bool // see store.Config
	AsyncLogWrites     bool // see store.Config
	BriefLockWaits     bool // a read or prewrite that encounters a lock waits in the store
	OneEventPerTurn    bool // the loop takes a turn after each request and each message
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
	Record     bool                        // fill in Measurement.Spans and Measurement.Breakdown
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

	Latencies    []time.Duration // the latencies of successful operations, in ascending order
	Gets, Puts   []time.Duration // with WritePercent: the same, split by kind
	Elapsed      time.Duration   // from the start of the measurement to the last response
	LongestStall time.Duration   // the longest period in which no operation succeeded

	Spans     []Span    // what happened; spans of the same kind on the same store are in order
	Breakdown Breakdown // for puts and gets in one region, without faults
}
