// The Replica type: how a peer is created and opened, and how it ticks. ready.go covers what a peer
// does in one turn of the store's loop.

package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Replica errors.
var (
	// ErrCorrupt means that the on-disk state is corrupt or inconsistent. The message says what is
	// wrong.
	ErrCorrupt = errors.New("replica: corrupt")
	// ErrCancelled means that the request was cancelled and had no effect.
	ErrCancelled = errors.New("replica: cancelled")
)

// Replica is one peer of one region: a member of a Raft group, together with the state it has
// applied. It reads the log and the data engine and returns its writes and messages in a Work. Its
// methods must be called from a single goroutine.
type Replica struct {
	appliedState

	cfg   *Config
	node  *raft.RawNode
	peers peerCache

	logged   bool          // the store's raft log knows about this region
	owner    uint64        // the peer id the log records as its owner; used only while this peer has no data
	leadTerm uint64        // the term in which this peer was leader in the last turn; 0 if it wasn't
	tickedAt time.Duration // when the last tick was due
	replayTo uint64        // the commit index when the peer was opened
	commit   uint64        // the commit index last written to the log

	proposals  proposalQueue // proposals whose callers await the outcome
	queue      applyQueue    // committed entries waiting to be applied; empty without Config.AsyncApply
	reads      pendingReads
	compact    compaction
	install    installation     // received snapshots
	removed    *removal         // nil unless the peer knows that it was removed
	retired    error            // why the peer has retired, or nil: see retire.go
	spareUntil uint64           // nonzero for a spare copy: see Record.SpareUntil
	silence    silence          // how long this peer has been without a leader: see leaderless.go
	followers  followers        // on a leader, which members are down or lagging: see followers.go
	idle       idleness         // how long the region has been idle: see hibernate.go
	split      raftlog.Position // the last split or PrepareMerge that this peer proposed
	early      *earlyAppend     // the append waiting for a later Version, or nil: see early_append.go
	merge      mergeProgress
	contacts   []contact // when each member last sent a message: see joint.go
	usedIDs    []uint64  // the ids of all current and former members this peer has seen since it started

	followerReads followerReads

	inProgress struct { // what Done reports to raft
		number  uint64 // the number of the Ready that this turn persists; 0 if there is none
		applied uint64 // the index of the last entry that this turn applies; 0 if there is none
	}
	published View // the view that readers have
	next      View // the view after this turn
}

// New creates a peer that has no data and waits for its first snapshot. The log may still hold a
// hard state for the region from an earlier peer on this store. The new peer inherits it, because
// keeping an old vote is safe.
func New(cfg *Config, regionID uint64, peer region.Peer) (*Replica, error) {
	r := &Replica{appliedState: emptyState(regionID, peer), cfg: cfg}
	state, logged, err := cfg.Log.State(regionID)
	if err != nil {
		return nil, err
	}
	r.logged = logged
	r.owner = state.Owner
	return r, r.start(state)
}

// Open opens a peer that exists on disk. rec must come from data, an engine snapshot. If the log
// records a snapshot to install, the installation restarts. Errors: ErrCorrupt, errors from the log
// and the engine.
func Open(cfg *Config, data engine.Snapshot, rec Record) (*Replica, error) {
	applied, found, err := ReadApplied(data, rec.Region.ID)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("%w: region %d has no applied position", ErrCorrupt, rec.Region.ID)
	}
	lastSplit, err := readLastSplit(data, rec.Region.ID)
	if err != nil {
		return nil, err
	}
	return open(cfg, &rec, applied, lastSplit)
}

// OpenCreated opens the peer of a region just created by a split. Its record and log must already
// have been written. Errors: ErrCorrupt, errors from the log.
func OpenCreated(cfg *Config, rec Record) (*Replica, error) {
	return open(cfg, &rec, InitialPosition, nil)
}

func open(cfg *Config, rec *Record, applied raftlog.Position, lastSplit *snapshot.Split) (*Replica, error) {
	state, _, err := cfg.Log.State(rec.Region.ID)
	if err != nil {
		return nil, err
	}
	r := &Replica{appliedState: recordedState(rec, applied), cfg: cfg, logged: true}
	r.lastSplit = lastSplit
	if rec.SpareUntil != 0 {
		r.spareUntil = rec.SpareUntil
		r.retired = ErrSpare
	}
	return r, r.start(state)
}

// OpenInstalling opens a peer that has no record yet because its first snapshot was accepted but
// not installed.
func OpenInstalling(cfg *Config, regionID uint64, state raftlog.State) (*Replica, error) {
	header, err := snapshot.DecodeHeader(state.Install.Header)
	if err != nil {
		return nil, fmt.Errorf("region %d: recorded snapshot: %w", regionID, err)
	}
	r := &Replica{appliedState: emptyState(regionID, header.To), cfg: cfg, logged: true}
	return r, r.start(state)
}

// start creates the raft node from r's fields and the log's state.
func (r *Replica) start(state raftlog.State) error {
	r.peers.region = &r.region
	r.compact = compactedTo(state.Truncated)
	if err := r.resumeInstall(state.Install); err != nil {
		return err
	}
	r.compact.bytes = r.cfg.Log.Bytes(r.id)
	r.replayTo = state.Hard.Commit
	r.commit = state.Hard.Commit
	if err := r.checkOpened(&state); err != nil {
		return err
	}
	cfg := r.cfg.Raft
	cfg.ID = r.peer.ID
	cfg.Storage = &storage{region: r.id, log: r.cfg.Log, conf: r.conf, replica: r}
	cfg.Rand = r.cfg.Rand
	cfg.Applied = r.appliedOrInstalling()
	cfg.AsyncStorage = true
	node, err := raft.NewRawNode(cfg)
	if err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	r.node = node
	r.detectRemoval()
	node.PauseApply(r.installing())
	return nil
}

// checkOpened returns ErrCorrupt unless the log and the data are consistent: the log has every
// entry the data engine has yet to apply, and every applied entry was in the log.
func (r *Replica) checkOpened(state *raftlog.State) error {
	applied := r.appliedOrInstalling()
	var older string // the directory that is behind the other one
	switch {
	case applied < state.Truncated.Index:
		older = "data"
	case applied > state.Last.Index:
		older = "log"
	default:
		return nil
	}
	return fmt.Errorf("%w: region %d: the log has entries after %d up to %d, but the data is applied up to %d: the "+
		"%s directory is older than the other",
		ErrCorrupt, r.id, state.Truncated.Index, state.Last.Index, applied, older)
}

// IsFromLeader reports whether the raft message m comes from this peer's leader, in the current
// term.
func (r *Replica) IsFromLeader(m *Message) bool {
	return m.From.ID == r.node.Lead() && r.node.Term() == m.Raft.Term
}

// IsOnlyVoter reports whether this peer is the only voter in its region and has not retired.
func (r *Replica) IsOnlyVoter() bool {
	return r.retired == nil && len(r.conf.VotersOutgoing) == 0 && slices.Equal(r.conf.Voters, []uint64{r.peer.ID})
}

// Tick advances time by one tick, which was due at the given time.
func (r *Replica) Tick(at time.Duration) {
	r.tickedAt = at
	if r.retired == nil {
		r.node.Tick()
	}
	if r.merging == nil { // a frozen region sends no snapshots, so a peer missing PrepareMerge needs the log
		r.tickCompaction()
	}
	r.tickRemoval()
	r.tickSilence()
	r.tickFollowers()
	r.tickIdleness()
}

// Unreachable reports that messages to a store were lost.
func (r *Replica) Unreachable(storeID uint64) {
	if p, ok := r.region.PeerOn(storeID); ok {
		r.node.ReportUnreachable(p.ID)
	}
}
