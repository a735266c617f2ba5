// What Measure is given, and what it returns.

package sim

import (
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// Workload describes a measurement. At its start, store 1 leads region 1, store 2 leads region 2,
// and so on in turn.
type Workload struct {
	Costs

	Seed    uint64 // default 1
	Stores  int    // default 3
	Regions int    // at most 50 with OwnKeys, and 10,000 otherwise

	// Replicas is the number of stores that have a replica of a region; 0: all stores. With fewer
	// than all, OneLeader, FollowerReads and Faults must not be set.
	Replicas int

	OneLeader bool // store 1 leads all regions instead

	Operation Operation
	Keys      Distribution
	// WritePercent is for OpGet: this share of the operations are puts, beginning with the first.
	WritePercent int

	ValueBytes int             // at least 8; 0: puts write 8 to 95 bytes
	HotKeys    int             // for OpUpdate: how many keys each region has
	Commit     percolator.Mode // how transactions commit
	Clients    int             // each waits for its answer before it starts the next operation
	Think      time.Duration   // before each operation a client waits for a random time up to this

	// The clients stop after this many Operations, or, if that is 0, after Duration. The stores run
	// for at least Duration.
	Operations int
	Duration   time.Duration

	// Starts replaces Think and Operations, if it is not nil. It has one time for each client, at
	// which that client starts its only operation.
	Starts []time.Duration

	// Faults are in the order of their times, which count from the start of the measurement. Of the
	// faults of the network, only VerbCut and VerbHeal have an effect.
	Faults []Decision

	Raft               raft.Config
	Limits             replica.Limits
	HibernateTicks     int  // see store.Config
	AsyncApply         bool // see store.Config
	AsyncLogWrites     bool // see store.Config
	BriefLockWaits     bool // a read or a prewrite that meets a lock waits in the store
	OneEventPerTurn    bool // the loop takes a turn after each request and each message
	OneMessagePerFrame bool // otherwise the messages of one Send to one store share a frame

	// LogReads makes each get an entry of the log. A store has no such get, so the smallest put
	// stands for it: that takes the same steps.
	LogReads bool
	// LoopReads makes the store's loop serve each get, even if the server could use the lease
	// itself.
	LoopReads bool
	// FollowerReads spreads the gets over the followers. With WritePercent the leader gets its
	// share, because follower reads then change its lease. With RoundTrips, gets go to the nearest
	// store.
	FollowerReads bool

	FrameBytes func([]replica.Message) int // returns the size of a frame; nil if bytes are not counted
	Record     bool                        // fill Measurement.Spans and Measurement.Breakdown
}

// Clients stands for the clients where the id of a store is expected.
const Clients uint64 = 0

// Costs say how long things take. A zero field costs nothing. A frame carries one or more Raft
// messages to another store.
type Costs struct {
	RoundTrip time.Duration // between any two of the clients, the stores and the scheduler; at least 2 ns
	Bandwidth int           // the bytes that a store can send in a second, as frames and as values of gets

	// RoundTrips may be nil. Otherwise it returns the round trip between two stores, or between
	// Clients and a store. RoundTrip must then be the longest one.
	RoundTrips func(a, b uint64) time.Duration

	// A sync blocks the loop, or the background job that makes it, and needs no CPU.
	Sync      time.Duration  // a write to the raft log with a sync
	Jitter    time.Duration  // each sync takes up to this much more or less
	SlowDisks map[uint64]int // by store: the factor by which its syncs take longer

	// The CPU time of a store's server, which has a core of its own.
	Request time.Duration // receiving a client's request, and replying

	// The CPU time of a store's loop and transport, which share a second core. Asynchronous apply
	// moves Apply and Write to a third.
	Apply   time.Duration // a batch that is written to the data
	Write   time.Duration // in addition, for each key of the clients in that batch
	Frame   time.Duration // sending a frame, and again receiving it
	Message time.Duration // in addition, for each of its messages
	Read    time.Duration // a read that the loop answers
}

// Operation is what the clients of a measurement do.
type Operation uint8

// The operations.
const (
	OpPut Operation = iota
	OpGet
	OpTransaction // begins, writes new keys (see Distribution), and commits
	OpUpdate      // reads and writes hot keys instead, and repeats that until it commits
)

// Distribution says how clients choose their keys. With any but OwnKeys, an operation has a key of
// its own choice, and a transaction has two, in whichever regions they lie.
type Distribution uint8

// The distributions.
const (
	// OwnKeys ties each client to one key, and spreads the clients over the regions. A transaction
	// has a key in each region.
	OwnKeys Distribution = iota
	// Uniform makes all keys equally likely.
	Uniform
	// Skewed is close to Zipf's law for a million keys: the hottest key gets 5 % of the operations,
	// the next two together 5 %, the next four 5 %, and so on. Hot keys lie in random regions.
	Skewed
	// Ascending stands for keys that only grow, such as timestamps: all lie in the last region.
	Ascending
)

// Measurement is the result of a workload. Its counts are totals of all stores, and include the
// work that they finish after the last answer.
type Measurement struct {
	Counts
	Frames, Bytes int // between stores
	Requests      int // from clients to stores
	MostRequests  int // the Requests to the store that has got the most
	Aborts        int // the transactions that a conflict has ended
	LeaderGets    int // the gets that a leader has served
	LoopGets      int // the LeaderGets that have waited for the loop

	Latencies    []time.Duration // the latencies of the operations that succeeded, ascending
	Gets, Puts   []time.Duration // with WritePercent: the same by their kind
	Elapsed      time.Duration   // from the start of the measurement to the last answer
	LongestStall time.Duration   // the longest time in which no operation succeeded

	Spans     []Span    // what has happened; the spans of one kind and one store are in order
	Breakdown Breakdown // for puts and gets in one region, without faults
}
