// Work: what a store must do for its replicas in one turn, grouped by kind.

package replica

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Work is what one turn does for all replicas on a store. The fields must be carried out in order.
// A crash may happen between any two of them, or partway through any list.
//
// Log, Data, Immediate, Deferred and Views are reused by the next turn and must not be retained.
// The code that carries out the work may retain the other slices.
type Work struct {
	// Revoked holds the views of peers that have given up a lease or are about to lose keys
	// (withdrawView). They are published before anything is sent, because a message may let another
	// peer become leader before the lease would have expired (leadership transfer).
	Revoked []View

	// Immediate holds messages that promise nothing about this store's disk, so they may be sent
	// before Log is written.
	Immediate []Message

	// Log is a single raft log write for all replicas. It is synced if Durability says so, which is
	// the case if a promise (see Deferred) depends on any part of the write. An empty Log is not
	// written. The write is atomic unless it is very large, in which case a crash can leave a
	// prefix of it.
	Log        raftlog.Batch
	Durability engine.Durability
	// CommitsChange means that Log may record the commit of a membership change. All later effects
	// rely on its sync, so that sync must not run in the background.
	CommitsChange bool

	// Deferred holds promises: votes and acknowledgements. They are sent once Log has been written
	// with its Durability.
	Deferred []Message

	// Data holds the batches for the data engine, written in order and not synced. Each includes
	// the applied position of every region it changes.
	Data dataBatches

	// Checksums are the consistency checks that were applied. Package store starts each one between
	// two batches of Data.
	Checksums []Checksum

	// Created lists the regions that splits create on this store. Their records are in Data.
	// Package store adds their logs to Log and runs their peers after this turn.
	Created []NewRegion

	// Released lists the ranges that Data deletes because this store is giving them up.
	Released []region.Range

	// Answers holds the answers to requests. They come after Data because a client's next read must
	// see the data.
	Answers []Answer

	// Views holds the peers' new states. They come after Data because a view must not be ahead of
	// the data.
	Views []View

	// The rest runs in the background.
	Streams  []Stream
	Installs []Install
	Discards []string // received snapshot files that are no longer needed
}

// Answer is the answer to a request. Each request gets one.
type Answer struct {
	ID   uint64
	Read bool // the request is a read
	Err  error
	// Term is the term in which this peer, as leader, proposed the write or confirmed the read. It
	// is 0 for an error, a merge or a follower read. A client whose write depends on what it has
	// read can require the same term (Write.Term).
	Term uint64
	// RegionID is the region that served a successful read. Package store sets it.
	RegionID uint64
}

// View is a peer's state, for readers and reporters that don't go through the loop. It is a value;
// its slices are immutable.
//
// A reader may use an engine snapshot without asking the peer if View.Serves and View.Unchanged
// allow it. Even if the lease expires between the two checks, the engine snapshot still holds every
// write acknowledged before the read began.
type View struct {
	Region region.Region
	Peer   region.Peer
	Leader region.Peer // zero if unknown
	Term   uint64
	State  raft.StateType // the peer's role in its term

	// Learners holds the ids of the region's non-voting peers.
	Learners []uint64
	// Down holds the ids of peers that aren't responding to this leader. Pending holds the ids of
	// peers that need a snapshot or are lagging, including learners that haven't caught up.
	Down, Pending []uint64
	// Joint is the configuration while it is joint, and nil otherwise. See Role.
	Joint *raft.ConfState
	// SplitOff holds the ids of the regions from the last split. This region can't change until
	// each of them has committed an entry: see NewRegionError.
	SplitOff []uint64

	// LeaseUntil is the time, on store.Store.Handle's clock, until which no other peer can become
	// leader. 0 means no lease.
	LeaseUntil time.Duration

	Applied   raftlog.Position // the data engine's applied position
	Truncated raftlog.Position // the entry before the first one in the log
	Last      uint64           // the index of the last entry in the log
	Committed uint64           // the commit index
	Installs  uint64           // increases before a snapshot replaces the peer's keys and before the peer gives up keys

	// Installing means that a snapshot is replacing the data. The peer serves nothing.
	Installing bool
	// Leaderless means that the peer has had no leader for a long time. It may have been removed:
	// ask the scheduler and report the region's latest state (the CurrentRegion event in package
	// store).
	Leaderless bool
	// Retired is the reason the peer has stopped working and must be replaced, or nil.
	Retired error
	// Removed means that the peer has been removed from the region and will be destroyed.
	Removed bool
}

// Leads reports whether the peer was the leader when the view was created.
func (v *View) Leads() bool { return v.Leader != region.Peer{} && v.Leader == v.Peer }

// ShouldReport reports whether the peer should tell the scheduler about its region. Only a leader
// reports, and not while the configuration is joint or after it has become a learner. In those
// states it couldn't execute any orders from the scheduler, and both states end without the
// scheduler's help.
func (v *View) ShouldReport() bool {
	return v.Leads() && v.Joint == nil && v.Role(v.Peer.ID) != Learner
}

// Stream is a request to send a snapshot: read Source through a snapshot.Source, send it to
// Header.To's store, close Source, and report the result to SnapshotSent, even on failure.
type Stream struct {
	ID     uint64
	Header snapshot.Header
	Source engine.Snapshot
}

// Install is a request to install a received snapshot: a snapshot.Installer turns the file and
// Records into batches for the data engine. The last batch must be durable before Installed is
// called.
type Install struct {
	RegionID uint64
	File     string
	Header   snapshot.Header
	Records  *engine.Batch // the peer's records, for the last batch
}

// dataBatches is a list of batches, each within the engines' size limit.
type dataBatches struct {
	batches []*engine.Batch
	used    int // batches[:used] belong to this turn; the rest are kept for reuse
	ended   int // batches[:ended] accept no more operations

	fullBytes int // Limits.FullBatchBytes
}

// recordReserveBytes is the space reserved in each batch for records: a position, and a region with
// two keys and its peers.
const recordReserveBytes = 64 << 10

// batchFor returns the current batch, or a new one if another size bytes plus the records might not
// fit. A full batch still accepts records, for which size is 0.
func (d *dataBatches) batchFor(size int) *engine.Batch {
	if d.used > d.ended {
		current := d.batches[d.used-1]
		full := size > 0 && d.fullBytes > 0 && current.Size() >= d.fullBytes
		if !full && current.Size()+size+recordReserveBytes <= engine.MaxBatchSize {
			return current
		}
	}
	if d.used == len(d.batches) {
		d.batches = append(d.batches, new(engine.Batch))
	}
	d.used++
	return d.batches[d.used-1]
}

// endBatch makes later operations go to a new batch.
func (d *dataBatches) endBatch() { d.ended = d.used }

// Batches returns this turn's batches.
func (d *dataBatches) Batches() []*engine.Batch { return d.batches[:d.used] }

func (d *dataBatches) reset() {
	for _, b := range d.batches[:d.used] {
		b.Reset()
	}
	d.used, d.ended = 0, 0
}

// answer adds the answer to a proposal. The answer carries term only if err is nil.
func (w *Work) answer(id uint64, err error, term uint64) {
	if err != nil {
		term = 0
	}
	w.Answers = append(w.Answers, Answer{ID: id, Err: err, Term: term})
}

// answerRead adds the answer to a read.
func (w *Work) answerRead(id uint64, err error, term uint64) {
	w.Answers = append(w.Answers, Answer{ID: id, Read: true, Err: err, Term: term})
}

// Reset clears the work for the next turn. Fields that grow with the number of busy regions keep
// their memory.
func (w *Work) Reset() {
	log, data := w.Log, w.Data
	log.Reset()
	data.reset()
	*w = Work{
		Log:       log,
		Data:      data,
		Immediate: emptied(w.Immediate),
		Deferred:  emptied(w.Deferred),
		Views:     emptied(w.Views),
	}
}

// emptied zeroes the elements of list so that it holds no references, and returns it with length 0
// for reuse.
func emptied[E any](list []E) []E {
	clear(list)
	return list[:0]
}
