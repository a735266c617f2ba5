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

	// Log is the raft log for all regions, and Data is the engine that holds their data. The store
	// only reads them, on the calling goroutine. Effects write to them.
	Log  raftlog.Log
	Data engine.Engine

	// Rand is the only source of randomness: the same seed and the same calls produce the same
	// effects. Use a different seed for each store and each start.
	Rand *rand.Rand

	// TickInterval is the time between ticks of the raft groups. Default: 100 ms.
	TickInterval time.Duration

	// Raft configures all raft groups: timeouts in ticks, how reads are confirmed, limits, options.
	// The store sets ID, Storage, Rand, Applied and AsyncStorage.
	Raft raft.Config

	// Limits bounds the store's resource use. Zero fields use the defaults.
	Limits replica.Limits

	// HibernateTicks is the number of ticks without a request after which a region hibernates; 0
	// means never. It should span several election timeouts, because the first request to a
	// hibernating region has to wait for a quorum.
	HibernateTicks int

	// AsyncApply applies client writes in the background (the Apply effect), and AsyncLogWrites
	// syncs the log in the background (the SyncLog effect). Meanwhile, the loop keeps running.
	AsyncApply, AsyncLogWrites bool
}

// Store errors.
var (
	// ErrCorrupt means that the on-disk state is corrupt or inconsistent. The message says what is
	// wrong and where.
	ErrCorrupt = errors.New("store: corrupt")
	// ErrCancelled means that the request was cancelled and had no effect.
	ErrCancelled = replica.ErrCancelled
	// ErrNoQuorum means that the responsive voters would not form a majority after the membership
	// change. Try again later.
	ErrNoQuorum = replica.ErrNoQuorum
	// ErrBadMerge means that the regions can't be merged as requested. The message says why.
	ErrBadMerge = replica.ErrBadMerge
	// ErrBadSplit means that the region can't be split this way, now or later. The message says
	// why.
	ErrBadSplit = replica.ErrBadSplit
)

// ClusterError is the answer to a request meant for another cluster. The client has the address of
// the wrong store.
type ClusterError struct {
	Requested, Actual uint64
}

func (e *ClusterError) Error() string {
	return fmt.Sprintf("the request is for cluster %d, but this store belongs to cluster %d", e.Requested, e.Actual)
}

// Store holds all the peers in one process. Its methods must be called from a single goroutine, in
// the loop shown in doc.go.
type Store struct {
	cfg    Config
	shared replica.Config // the configuration shared by all replicas on this store

	slots      slots             // the state of each region
	peers      []*peer           // the running peers, in ascending region order
	index      peerIndex         // the running peers, by key range
	replaying  []*peer           // the peers that may still reapply entries: see replayingPeers
	unsynced   []rangeChange     // range changes that a crash may still undo, oldest first
	earlyVotes []replica.Message // vote requests for regions whose split is pending, oldest first

	newestSplits map[uint64]*snapshot.Origin // keyed by the id of the region that was split: see origin.go
	splitNotices []replica.Message           // sent in the next turn

	nextTick time.Duration // when the next tick is due
	written  uint64        // bytes proposed since limitLogs last added up the logs
	hasRoom  bool          // from the last DiskSpace

	awake            []*peer        // peers receiving ticks
	remotes          []*remoteStore // the stores that share regions with this one, in ascending id order
	remotesAt        time.Duration  // the value of nextTick when tickRemotes last counted a tick
	followersAt      time.Duration  // the value of nextTick when checkFollowerStores last counted a tick
	followerChecks   int            // ticks counted by checkFollowerStores
	heartbeatTicks   int            // ticks between heartbeats to remote stores
	heartbeatElapsed int            // ticks since the last heartbeats to remote stores
	incarnation      uint64         // random, so others notice a restart; 0 until it is needed

	backlog list.List     // the region ids of peers waiting to wake up, oldest first: see pace.go
	pacedAt time.Duration // the value of nextTick when pace last acted

	queue   []*peer          // peers whose Ready the next turn takes, oldest first
	answers []replica.Answer // answers that don't need a Ready, such as refusals; sent in the next turn

	turn     turn
	syncing  dataSync
	applying asyncApply
	logSync  logSync
	err      error // why the store failed
	stopping bool  // Stop was received
	stopped  bool  // Stopped was returned
	stats    Stats
}

// peer is a replica plus the state the loop keeps for it.
type peer struct {
	*replica.Replica
	regionID    uint64
	queued      bool   // in Store.queue
	syncWanted  bool   // in dataSync.waiting or dataSync.covered
	applyWanted bool   // in asyncApply.waiting
	unknown     bool   // the scheduler doesn't know its region
	replaced    bool   // the scheduler knows of newer regions covering all its keys
	staysHere   bool   // if replaced: the region that now holds its first key has a member on this store
	mergedSeen  uint64 // its region's Version when removeMerged last checked

	activity    activity      // see activity.go
	position    int           // its index in Store.awake, while it is awake
	place       *list.Element // its place in Store.backlog, while it is waiting
	leaderStore uint64        // the id of its leader's store while it is hibernating; otherwise 0
	ticked      bool          // it has been ticked since its last Ready

	lastAppend *replica.Message // its leader's last append, until it hibernates or gets other work; or nil

	entry *indexEntry // its entry in peerIndex.disjoint, or nil
}

// enqueue adds a peer to the queue so that the next turn takes its Ready.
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

// enqueueAll enqueues all peers receiving ticks.
func (s *Store) enqueueAll() {
	for _, p := range s.awake {
		s.enqueue(p)
	}
}

// tickAwake gives each awake peer one tick, which was due at the given time.
func (s *Store) tickAwake(at time.Duration) {
	for _, p := range s.awake {
		if p.ticked && s.isOverloaded() {
			p.MissTick(at) // pace.go explains the limit of one tick per turn
			continue
		}
		if s.isAboutToHibernate(p) {
			p.MissTick(at) // its leader is hibernating, so missing heartbeats are no reason to campaign
			continue
		}
		p.ticked = true
		s.stats.PeerTicks++
		p.Tick(at)
	}
}

// add makes a replica a running peer on this store and enqueues it. The region's state becomes
// normal or uninitialized. A store has only one peer per region at a time, so add also records that
// all of the region's peers with lower ids have been removed.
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

// positionOf returns a peer's current or future index in s.peers.
func (s *Store) positionOf(p *peer) int {
	i, _ := slices.BinarySearchFunc(s.peers, p.regionID, func(other *peer, id uint64) int {
		return cmp.Compare(other.regionID, id)
	})
	return i
}

// replayingPeers returns the peers that are reapplying entries after a restart.
func (s *Store) replayingPeers() []*peer {
	s.replaying = slices.DeleteFunc(s.replaying, func(p *peer) bool { return !p.Replaying() })
	return s.replaying
}

// Handle processes an event. Its results appear as effects of the next Turn. Handle may be called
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

// Fail reports that one of the current turn's effects failed: a write to the log or the data
// engine. The driver must skip the remaining effects and call Fail instead of Done. The next Turn
// answers all pending requests and ends with Stopped. If background work fails, the driver calls
// Fail between turns.
func (s *Store) Fail(err error) {
	s.fail(err)
	if s.turn.running {
		s.abortTurn()
	}
}

// fail records the first error that stops the store. The current turn's effects are still carried
// out.
func (s *Store) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// ended reports whether the store has failed or been asked to stop. From then on, it only answers
// requests.
func (s *Store) ended() bool { return s.err != nil || s.stopping }

// Stats returns the counters since Open.
func (s *Store) Stats() Stats {
	s.stats.Peers = len(s.peers)
	s.stats.AwakePeers = len(s.awake)
	s.stats.BacklogPeers = s.backlog.Len()
	return s.stats
}
