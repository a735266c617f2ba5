package raft

import (
	"fmt"
	"math/rand/v2"
)

// Config configures a node. With all switches off, the node behaves as production systems do. Each
// switch either disables one technique, so that its benefit can be measured, or enables an option
// that has a cost.
type Config struct {
	// ID is this node's id. It must not be None, must be unique in the cluster, and must never be
	// reused with a different log.
	ID uint64

	// Storage provides the durable state.
	Storage Storage

	// Rand is the only source of randomness, used for election timeouts and for numbering forwarded
	// reads. The same seed and inputs produce the same outputs. Seed it differently for every node
	// and on every start. Groups that run on the same thread may share it.
	Rand *rand.Rand

	// Applied is the last index the application has applied, for use on restart. Ready doesn't
	// return entries up to this index again. If Applied is below Storage.FirstIndex()-1, that index
	// is used instead. A log may keep entries that the application's snapshot already covers, so an
	// application that restores a snapshot must pass the snapshot's index here, or it will receive
	// those entries again.
	Applied uint64

	// ElectionTicks is the minimum election timeout. A follower that doesn't hear from a leader
	// campaigns after a random number of ticks, from ElectionTicks to 2*ElectionTicks-1 (§5.2).
	// ElectionTicks must exceed HeartbeatTicks, usually by a factor of ten, so that losing a
	// heartbeat or two doesn't depose a leader. Default 10.
	ElectionTicks int

	// HeartbeatTicks is the interval between a leader's heartbeats. It should be at least a round
	// trip. Default 1.
	HeartbeatTicks int

	// MaxMessageBytes limits the size of the entries in one append; a single entry may exceed it.
	// Small appends keep heartbeats from waiting behind bulk data on a slow link. Default 1 MiB.
	MaxMessageBytes uint64

	// MaxInflightMessages and MaxInflightBytes limit the appends sent to a follower but not yet
	// acknowledged (pipelining, dissertation §10.2.2). Pipelining hides the round trip; the limit
	// keeps a slow follower from filling up memory in the leader's transport. A limit of one
	// message disables pipelining. Defaults 256 and 64 MiB.
	MaxInflightMessages int
	MaxInflightBytes    uint64

	// MaxUncommittedBytes limits a leader's uncommitted entries. Otherwise its log would grow
	// without bound while it can't reach a quorum. Further proposals fail with ErrProposalDropped.
	// An entry counts until a Ready returns it as committed. A leader with no such entries accepts
	// a proposal of any size. Default 64 MiB.
	MaxUncommittedBytes uint64

	// MaxApplyBytes limits the committed entries in one Ready; a single entry may exceed it. This
	// way, a node with many entries to apply still ticks and responds between Readies. Default 16
	// MiB.
	MaxApplyBytes uint64

	// ReadMode selects how ReadIndex confirms that this node is still the leader. Default
	// ReadQuorum.
	//
	// A lease relies on a promise from the other voters: after hearing from the leader, they won't
	// grant a vote for ElectionTicks, even if they restart. Only a node with ReadLease keeps that
	// promise, and its tick length determines for how long. The library can't check other nodes, so
	// if any node uses ReadLease, the caller must follow two rules:
	//   - Either give all nodes the same ReadMode, ElectionTicks and tick length, or call
	//     [RawNode.SkipLeaseRenewal] for each message whose sender promises less than its receiver.
	//   - Before restarting a node with a shorter promise or none, wait for its old promise to
	//     expire.
	ReadMode ReadMode

	// LeaseTicks is how long a leader's lease lasts, measured from the start of the heartbeat round
	// that a quorum responded to. It must be less than ElectionTicks by a margin. The margin must
	// include one tick, because a follower's clock may tick just after the round starts. It must
	// also cover clock drift during the lease. Default 8/10 of ElectionTicks.
	LeaseTicks int

	// DisablePreVote lets a node campaign without a pre-vote. After a partition, such a node
	// rejoins with a high term and deposes a healthy leader (dissertation §9.6).
	DisablePreVote bool

	// DisableCheckQuorum lets a leader keep leading without hearing from a quorum, and lets
	// followers vote while still hearing from a leader (dissertation §6.2, §4.2.3). Lease reads
	// require the check.
	DisableCheckQuorum bool

	// EagerCommit immediately sends the commit index to all followers whenever it advances, in an
	// empty append if necessary. Without EagerCommit, followers learn the commit index from the
	// next append or heartbeat. That halves the number of messages, but followers apply entries
	// later.
	EagerCommit bool

	// EagerAppend sends every follower one append per Propose call, instead of one append for all
	// proposals since the last Ready.
	EagerAppend bool

	// SequentialAppend makes Ready.Immediate empty: the leader sends its appends after its own log
	// is durable, rather than in parallel with the write (dissertation §10.2.1).
	SequentialAppend bool

	// LinearBacktrack makes a leader back up one entry per rejection, as in figure 2, instead of
	// skipping whole terms (end of §5.3). The leader replaces each rejection's hint with its own
	// entry just before the rejected one, then handles the rejection as usual.
	LinearBacktrack bool

	// AsyncStorage lets the caller take the next Ready before the previous one is durable or
	// applied. Advance then only accepts the Ready, and the caller reports progress with Persisted
	// and Applied. See the package documentation.
	AsyncStorage bool
}

// ReadMode is how a leader confirms that it is still the leader before it serves a read.
type ReadMode uint8

const (
	// ReadQuorum checks with a quorum in a heartbeat round (dissertation §6.4). It is safe
	// regardless of clock behaviour.
	ReadQuorum ReadMode = iota
	// ReadLease relies on a lease: no other leader can be elected within LeaseTicks of a round that
	// a quorum responded to (dissertation §6.4.1). It needs no messages, but is safe only while the
	// voters' clocks drift less than the margin described in Config.LeaseTicks.
	ReadLease
)

// Defaults for Config. Its field comments explain them.
const (
	defaultElectionTicks       = 10
	defaultHeartbeatTicks      = 1
	defaultMaxMessageBytes     = 1 << 20
	defaultMaxInflightMessages = 256
	defaultMaxInflightBytes    = 64 << 20
	defaultMaxUncommittedBytes = 64 << 20
	defaultMaxApplyBytes       = 16 << 20
)

func setDefault[T int | uint64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

// withDefaults returns the config with each zero numeric field set to its default, or an error that
// wraps ErrBadConfig.
func (c Config) withDefaults() (Config, error) {
	setDefault(&c.ElectionTicks, defaultElectionTicks)
	setDefault(&c.HeartbeatTicks, defaultHeartbeatTicks)
	setDefault(&c.MaxMessageBytes, defaultMaxMessageBytes)
	setDefault(&c.MaxInflightMessages, defaultMaxInflightMessages)
	setDefault(&c.MaxInflightBytes, defaultMaxInflightBytes)
	setDefault(&c.MaxUncommittedBytes, defaultMaxUncommittedBytes)
	setDefault(&c.MaxApplyBytes, defaultMaxApplyBytes)
	setDefault(&c.LeaseTicks, c.ElectionTicks*8/10)
	return c, c.check()
}

func (c *Config) check() error {
	switch {
	case c.ID == None:
		return fmt.Errorf("%w: ID is None", ErrBadConfig)
	case c.Storage == nil:
		return fmt.Errorf("%w: no Storage", ErrBadConfig)
	case c.Rand == nil:
		return fmt.Errorf("%w: no Rand", ErrBadConfig)
	case c.HeartbeatTicks < 1:
		return fmt.Errorf("%w: HeartbeatTicks is %d, but must be positive", ErrBadConfig, c.HeartbeatTicks)
	case c.ElectionTicks <= c.HeartbeatTicks:
		return fmt.Errorf("%w: ElectionTicks %d must exceed HeartbeatTicks %d",
			ErrBadConfig, c.ElectionTicks, c.HeartbeatTicks)
	case c.MaxInflightMessages < 1:
		return fmt.Errorf("%w: MaxInflightMessages is %d, but must be positive", ErrBadConfig, c.MaxInflightMessages)
	case c.ReadMode == ReadLease && c.DisableCheckQuorum:
		return fmt.Errorf("%w: ReadLease requires the quorum check", ErrBadConfig)
	case c.LeaseTicks < 0 || c.LeaseTicks >= c.ElectionTicks:
		return fmt.Errorf("%w: LeaseTicks %d must be less than ElectionTicks %d",
			ErrBadConfig, c.LeaseTicks, c.ElectionTicks)
	}
	return nil
}
