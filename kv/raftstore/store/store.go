// Store: its configuration, its peers, and how events are handled.

package store

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/raft"
)

// Config configures a store.
type Config struct {
	ClusterID uint64
	StoreID   uint64

	// Log is the raft log of all regions, Data the engine of their data. The store only reads them,
	// from the goroutine that calls it. Effects write them.
	Log  raftlog.Log
	Data engine.Engine

	// Rand is the only source of randomness: equal seeds and equal calls give equal effects. Use
	// another seed on every store and at every start.
	Rand *rand.Rand

	// TickInterval is the time between two ticks of the raft groups. Default: 100 ms.
	TickInterval time.Duration

	// Raft configures all raft groups: timeouts in ticks, how reads are confirmed, limits, options.
	// The store sets ID, Storage, Rand, Applied and AsyncStorage.
	Raft raft.Config

	// Limits bound the store's resources. Zero fields mean the defaults.
	Limits replica.Limits

	// HibernateTicks is the number of ticks without a request after which a region hibernates; 0:
	// never. It should be several election timeouts, because the first request afterwards has to
	// wait for a quorum.
	HibernateTicks int

	// AsyncApply applies the writes of clients in the background (effect Apply), and AsyncLogWrites
	// syncs the log in the background (effect SyncLog). The loop continues meanwhile.
	AsyncApply, AsyncLogWrites bool
}

// Errors of a store.
var (
	// ErrCorrupt means that the state on disk is corrupt or inconsistent. The text says what is
	// wrong, and where.
	ErrCorrupt = errors.New("store: corrupt")
	// ErrCancelled means that the request was cancelled and had no effect.
	ErrCancelled = replica.ErrCancelled
	// ErrNoQuorum means that after the membership change, the voters that respond would be no
	// majority. Try again later.
	ErrNoQuorum = replica.ErrNoQuorum
	// ErrBadMerge means that the regions can't be merged like this. The text says why.
	ErrBadMerge = replica.ErrBadMerge
	// ErrBadSplit means that the region can't be split like this, and never will. The text says
	// why.
	ErrBadSplit = replica.ErrBadSplit
)

// ClusterError is the answer to a request for another cluster. The client has the address of a
// wrong store.
type ClusterError struct {
	Requested, Actual uint64
}

func (e *ClusterError) Error() string {
	return fmt.Sprintf("the request is for cluster %d, but this store belongs to cluster %d", e.Requested, e.Actual)
}

// Store is all peers of one process. Its methods must be called from one goroutine, in the loop
// that doc.go shows.
type Store struct {
	cfg    Config
	shared replica.Config // the configuration that all replicas of this store use

	slots      slots             // the state of each region
	peers      []*peer           // the running peers, ascending by region
	index      peerIndex         // the running peers, by their keys
	replaying  []*peer           // the peers that may still apply entries again: see replayingPeers
	unsynced   []rangeChange     // changes of ranges that a crash may still undo, oldest first
	earlyVotes []replica.Message // vote requests for regions whose split is pending, oldest first

	newestSplits map[uint64]*snapshot.Origin // by the id of the region that was split: see origin.go
	splitNotices []replica.Message           // the next turn sends them

	nextTick time.Duration // when the next tick is due
	written  uint64        // bytes proposed since limitLogs last added up the logs
	hasRoom  bool          // from the last DiskSpace

	awake            []*peer        // the peers that get ticks
	remotes          []*remoteStore // the stores that share regions with this one, ascending by id
	remotesAt        time.Duration  // the value of nextTick when tickRemotes last counted a tick
	followersAt      time.Duration  // the value of nextTick when checkFollowerStores last counted a tick
	followerChecks   int            // the ticks that checkFollowerStores has counted
	heartbeatTicks   int            // ticks between two heartbeats to remote stores
	heartbeatElapsed int            // ticks since the last heartbeats to remote stores
	incarnation      uint64         // a random number, not 0, that tells other stores that this one has restarted

	backlog list.List     // the region ids of the peers that wait to wake up, oldest first: see pace.go
	pacedAt time.Duration // the value of nextTick when pace last acted

	queue   []*peer          // peers whose Ready the next turn takes, oldest first
	answers []replica.Answer // answers that need no Ready, such as refusals; the next turn sends them

	turn     turn
	syncing  dataSync
	applying asyncApply
	logSync  logSync
	err      error // why the store failed
	stopping bool  // Stop was received
	stopped  bool  // Stopped was returned
	stats    Stats
}

// peer is a replica with the loop's own state about it.
type peer struct {
	*replica.Replica
	regionID    uint64
	queued      bool   // in Store.queue
	syncWanted  bool   // in dataSync.waiting or dataSync.covered
	applyWanted bool   // in asyncApply.waiting
	unknown     bool   // the scheduler doesn't know its region
	replaced    bool   // the scheduler knows newer regions for all of its keys
	staysHere   bool   // if replaced: the region that has its first key now has a member on this store
	mergedSeen  uint64 // the Version that its region had at the last check by removeMerged

	activity    activity      // see activity.go
	position    int           // its index in Store.awake, while it is awake
	place       *list.Element // its place in Store.backlog, while it waits
	leaderStore uint64        // the id of its leader's store while it hibernates; otherwise 0
	ticked      bool          // it has had a tick since its last Ready

	lastAppend *replica.Message // its leader's last append, until it hibernates or gets other work; or nil

	entry *indexEntry // its entry in peerIndex.disjoint, or nil
}

// enqueue adds a peer to the queue: the next turn takes its Ready.
func (s *Store) enqueue(p *peer) {
	if !p.queued {
		p.queued = true
		s.queue = append(s.queue, p)
	}
}

// enqueueReady adds a peer to the queue if raft has work for it.
func (s *Store) enqueueReady(p *peer) {
	if p.HasReady() {
		s.enqueue(p)
	}
}

// enqueueAll adds all peers that get ticks.
func (s *Store) enqueueAll() {
	for _, p := range s.awake {
		s.enqueue(p)
	}
}

// tickAwake gives each awake peer one tick, which was due at the given time.
func (s *Store) tickAwake(at time.Duration) {
	for _, p := range s.awake {
		if p.ticked && s.isOverloaded() {
			p.MissTick(at) // pace.go says why one tick in a turn must do
			continue
		}
		if s.isAboutToHibernate(p) {
			p.MissTick(at) // its leader hibernates, so missing heartbeats are no reason to campaign
			continue
		}
		p.ticked = true
		s.stats.PeerTicks++
		p.Tick(at)
	}
}

// add makes a replica a running peer of this store, and enqueues it. The region's state becomes
// normal or uninitialized. A store has one peer of a region at a time, so add also records that all
// peers of the region with lower ids were removed.
func (s *Store) add(r *replica.Replica) *peer {
	sl := s.slot(r.RegionID())
	state := uninitialized
	if r.Initialized() {
		state = normal
	}
	s.setState(sl, state)
	p := &peer{Replica: r, regionID: r.RegionID()}
	sl.peer = p
	sl.removed = max(sl.removed, r.Peer().ID-1)
	s.peers = slices.Insert(s.peers, s.positionOf(p), p)
	s.index.update(p)
	if p.Replaying() {
		s.replaying = append(s.replaying, p)
	}
	s.setActivity(p, awake)
	s.enqueue(p)
	return p
}

// remove takes a peer out of the loop, even if its Ready is in the current turn. Only setState
// calls it.
func (s *Store) remove(p *peer) {
	s.setActivity(p, inactive)
	s.index.remove(p)
	i := s.positionOf(p)
	s.peers = slices.Delete(s.peers, i, i+1)
	isRemoved := func(other *peer) bool { return other == p }
	s.replaying = slices.DeleteFunc(s.replayingPeers(), isRemoved)
	s.queue = slices.DeleteFunc(s.queue, isRemoved)
	s.turn.processed = slices.DeleteFunc(s.turn.processed, isRemoved)
}

// positionOf returns the index in s.peers that a peer has, or will have.
func (s *Store) positionOf(p *peer) int {
	i, _ := slices.BinarySearchFunc(s.peers, p.regionID, func(other *peer, id uint64) int {
		return cmp.Compare(other.regionID, id)
	})
	return i
}

// replayingPeers returns the peers that are applying entries again after a restart.
func (s *Store) replayingPeers() []*peer {
	s.replaying = slices.DeleteFunc(s.replaying, func(p *peer) bool { return !p.Replaying() })
	return s.replaying
}

// Handle processes an event. Its consequences are effects of the next Turn. Handle may be called
// between Turn and Done.
//
// now is the time since Open on a monotonic clock. Ticks that are due by now are processed before
// the event.
func (s *Store) Handle(now time.Duration, e Event) {
	s.tick(now)
	s.stats.Events++
	if s.ended() {
		s.rejectEvent(e)
		return
	}
	s.route(e)
}

// Fail reports that an effect of the current turn failed: a write to the log or the data engine.
// The driver must not carry out the remaining effects, and calls Fail instead of Done. The next
// Turn answers all pending requests and ends with Stopped.
func (s *Store) Fail(err error) {
	s.fail(err)
	if s.turn.running {
		s.abortTurn()
	}
}

// fail records the first error that stops the store. The effects of the current turn are still
// carried out.
func (s *Store) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// ended reports whether the store has failed or was asked to stop. It only answers requests then.
func (s *Store) ended() bool { return s.err != nil || s.stopping }

// Stats returns the counters since Open.
func (s *Store) Stats() Stats {
	s.stats.Peers = len(s.peers)
	s.stats.AwakePeers = len(s.awake)
	s.stats.BacklogPeers = s.backlog.Len()
	return s.stats
}
