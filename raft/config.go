package raft

import (
	"fmt"
	"math/rand/v2"
)

// Config configures a node. With all switches false it behaves as production systems do. Each
// switch turns one technique off, so that its benefit can be measured, or turns on an option that
// has a cost.
type Config struct {
	// ID is this node's id: not None, unique in the cluster, and never reused with another log.
	ID uint64

	// Storage provides the durable state.
	Storage Storage

	// Rand is the only source of randomness: for election timeouts and for the numbers of forwarded
	// reads. Equal seeds and equal inputs give equal outputs. Seed it differently for every node
	// and every start. Groups that run in one thread may share it.
	Rand *rand.Rand

	// Applied is the last index that the application has applied, for a restart. Ready doesn't
	// return the entries up to this index again. If Applied is below Storage.FirstIndex()-1, that
	// index counts instead. A log may keep entries that the application's snapshot already covers.
	// So an application that restores a snapshot must pass the snapshot's index here, or it gets
	// those entries a second time.
	Applied uint64

	// ElectionTicks is the minimal election timeout. A follower that hears from no leader campaigns
	// after a random number of ticks, from ElectionTicks to 2*ElectionTicks-1 (§5.2). ElectionTicks
	// must exceed HeartbeatTicks, usually by a factor of ten, so that the loss of a heartbeat or
	// two doesn't depose a leader. Default 10.
	ElectionTicks int

	// HeartbeatTicks is the interval between a leader's heartbeats. It should be at least a round
	// trip. Default 1.
	HeartbeatTicks int

	// MaxMessageBytes limits the entries of one append; a single entry may exceed it. Small appends
	// keep heartbeats from waiting behind bulk data on a slow link. Default 1 MiB.
	MaxMessageBytes uint64

	// MaxInflightMessages and MaxInflightBytes limit the appends that are sent to a follower and
	// not yet acknowledged (pipelining, dissertation §10.2.2). The pipeline hides the round trip;
	// the limit keeps a slow follower from filling the memory of the leader's transport. A limit of
	// one message turns pipelining off. Defaults 256 and 64 MiB.
	MaxInflightMessages int
	MaxInflightBytes    uint64

	// MaxUncommittedBytes limits the uncommitted entries of a leader, whose log would otherwise
	// grow without bound while it reaches no quorum. Further proposals fail with
	// ErrProposalDropped. A leader without uncommitted entries accepts a proposal of any size.
	// Default 64 MiB.
	MaxUncommittedBytes uint64

	// MaxApplyBytes limits the committed entries of one Ready; a single entry may exceed it. So a
	// node that has many entries to apply still ticks and responds between two Readies. Default 16
	// MiB.
	MaxApplyBytes uint64

	// ReadMode chooses how ReadIndex confirms that this node is still the leader. Default
	// ReadQuorum.
	//
	// A lease rests on a promise of the other voters: after a message from the leader they grant no
	// vote for ElectionTicks, even if they restart. Only a node with ReadLease keeps that promise,
	// and the length of its ticks decides for how long. The library can't check other nodes. So if
	// any node uses ReadLease, the caller must follow two rules:
	//   - Give all nodes the same ReadMode, ElectionTicks and tick length. Or call
	//     [RawNode.SkipLeaseRenewal] for each message whose sender promises less than its receiver.
	//   - Before a node restarts with a shorter promise or with none, wait for its old promise.
	ReadMode ReadMode

	// LeaseTicks is how long a leader's lease lasts, counted from the start of the round of
	// heartbeats that a quorum answered. It must be less than ElectionTicks by a margin. The margin
	// needs one tick, because a follower's clock may tick just after the round has started. It must
	// also cover the drift of the clocks during the lease. Default 8/10 of ElectionTicks.
	LeaseTicks int

	// DisablePreVote lets a node campaign without a pre-vote. After a partition the node then
	// returns with a high term and deposes a healthy leader (dissertation §9.6).
	DisablePreVote bool

	// DisableCheckQuorum lets a leader stay in office without hearing from a quorum, and lets
	// followers vote while they hear from a leader (dissertation §6.2, §4.2.3). Lease reads need
	// the check.
	DisableCheckQuorum bool

	// EagerCommit sends each advance of the commit index to all followers at once, in an empty
	// append if necessary. Without EagerCommit the followers learn the commit index from the next
	// append or heartbeat. That halves the number of messages, but the followers apply entries
	// later.
	EagerCommit bool

	// EagerAppend sends an append to every follower for each call of Propose, instead of one append
	// for all proposals since the last Ready.
	EagerAppend bool

	// SequentialAppend makes Ready.Immediate empty: the leader sends its appends after its own log
	// is durable, and not in parallel with the write (dissertation §10.2.1).
	SequentialAppend bool

	// LinearBacktrack makes a leader step back one entry for each rejection, as in figure 2,
	// instead of skipping whole terms (end of §5.3). The leader replaces the hint of each rejection
	// by its own entry before the rejected one, and then handles the rejection as usual.
	LinearBacktrack bool

	// AsyncStorage lets the caller take the next Ready before the last one is durable or applied.
	// Advance then only accepts the Ready, and the caller reports with Persisted and Applied. See
	// the package documentation.
	AsyncStorage bool
}

// ReadMode is how a leader confirms that it is still the leader before it serves a read.
type ReadMode uint8

const (
	// ReadQuorum asks a quorum in a heartbeat round (dissertation §6.4). It is safe whatever
	// the clocks do.
	ReadQuorum ReadMode = iota
	// ReadLease relies on a lease: no other leader can be elected within LeaseTicks of a round that
	// a quorum answered (dissertation §6.4.1). It needs no message, and is safe only while the
	// voters' clocks drift less than the margin that Config.LeaseTicks describes.
	ReadLease
)

// The defaults of Config. Its fields document the reasons.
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

// withDefaults returns the config with the default for each number that is zero, or an error that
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
