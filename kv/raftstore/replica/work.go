// Work: what a turn of the store must do for its replicas, by kind.

package replica

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Work is what one turn does for all replicas of a store. The fields must be carried out in their
// order. A crash may happen between any two of them, and within each list.
//
// Log, Data, Immediate, Deferred and Views are reused by the next turn and must not be kept. The
// code that carries out the work may keep the other slices.
type Work struct {
	// Revoked are views of peers that gave up a lease, or are about to lose keys (withdrawView).
	// They are published before anything is sent, because a message may let another peer lead
	// before the lease would have ended (leadership transfer).
	Revoked []View

	// Immediate are messages that promise nothing about this store's disk, so they may leave before
	// Log is written.
	Immediate []Message

	// Log is one write to the raft log for all replicas. It is synced if Durability says so. That
	// is the case if a promise (see Deferred) depends on any part of the write. An empty Log is not
	// written. The write is atomic unless it is very large; then a crash can leave a prefix of it.
	Log        raftlog.Batch
	Durability engine.Durability
	// CommitsChange says that Log may have the commit of a membership change. All later effects
	// rely on its sync, so that sync must not run in the background.
	CommitsChange bool

	// Deferred are promises: votes and acknowledgements. They are sent once Log is written with its
	// Durability.
	Deferred []Message

	// Data are the batches for the data engine, written in this order and not synced. Each holds
	// the applied position of every region that it changes.
	Data dataBatches

	// Checksums are the consistency checks that were applied. Package store starts each one between
	// two batches of Data.
	Checksums []Checksum

	// Created are the regions that splits create on this store. Their records are in Data. Package
	// store adds their logs to Log, and runs their peers after this turn.
	Created []NewRegion

	// Released are the ranges that Data deletes because this store gives them up.
	Released []region.Range

	// Answers are answers to requests. They come after Data, because a client's next read must find
	// the data.
	Answers []Answer

	// Views are the new states of the peers. They come after Data, because a view must not be ahead
	// of the data.
	Views []View

	// The rest runs in the background.
	Streams  []Stream
	Installs []Install
	Discards []string // files of received snapshots that are no longer needed
}

// Answer is the answer to a request. Each request gets one.
type Answer struct {
	ID   uint64
	Read bool // the request is a read
	Err  error
	// Term is the term in which this peer led when the write was applied or the read confirmed; 0
	// with an error. A client that writes depending on what it has read can require the same term
	// (Write.Term).
	Term uint64
	// RegionID is the region that has served a successful read. Package store sets it.
	RegionID uint64
}

// View is the state of a peer for readers and reporters that don't go through the loop. It is a
// value; its slices are immutable.
//
// A reader may use an engine snapshot without asking the peer if View.Serves and View.Unchanged
// allow it. The lease may expire between the two checks: the engine snapshot still holds every
// write that was acknowledged before the read began.
type View struct {
	Region region.Region
	Peer   region.Peer
	Leader region.Peer // zero if unknown
	Term   uint64
	State  raft.StateType // the peer's role in its term

	// Learners are the ids of the region's peers without a vote.
	Learners []uint64
	// Down has the ids of the peers that don't respond to this leader. Pending has the ids of the
	// peers that need a snapshot, and of the learners that have not caught up.
	Down, Pending []uint64
	// Joint is the configuration while it is joint, and otherwise nil. See Role.
	Joint *raft.ConfState
	// SplitOff has the ids of the regions from the last split. This region can't change until each
	// of them has committed an entry: see NewRegionError.
	SplitOff []uint64

	// LeaseUntil is the time, on the clock of store.Store.Handle, until which no other peer can
	// lead; 0 if there is no lease.
	LeaseUntil time.Duration

	Applied   raftlog.Position // the applied position of the data engine
	Truncated raftlog.Position // the entry before the first one in the log
	Last      uint64           // the index of the last entry in the log
	Committed uint64           // the commit index
	Installs  uint64           // grows before a snapshot replaces keys of the peer, and before the peer gives up keys

	// Installing means that a snapshot is replacing the data. The peer serves nothing.
	Installing bool
	// Leaderless: the peer has been without a leader for a long time. It may have been removed: ask
	// the scheduler, and report the region's newest state (event CurrentRegion of package store).
	Leaderless bool
	// Retired says why the peer has stopped working and must be replaced, or is nil.
	Retired error
	// Removed says that the peer was removed from the region, and will be destroyed.
	Removed bool
}

// Leads reports whether the peer led when the view was made.
func (v *View) Leads() bool { return v.Leader != region.Peer{} && v.Leader == v.Peer }

// ShouldReport reports whether the peer is to tell the scheduler about its region. Only a leader
// does that. A leader doesn't report while the configuration is joint, or after it has become a
// learner. In these states it could execute no order of the scheduler, and both states end without
// the scheduler's help.
func (v *View) ShouldReport() bool {
	return v.Leads() && v.Joint == nil && v.Role(v.Peer.ID) != Learner
}

// Stream requests to send a snapshot: read Source through a snapshot.Source, send it to the store
// of Header.To, close Source, and report the result to SnapshotSent, also after a failure.
type Stream struct {
	ID     uint64
	Header snapshot.Header
	Source engine.Snapshot
}

// Install requests to install a received snapshot: a snapshot.Installer turns the file and Records
// into batches for the data engine. The last batch must be durable before Installed is called.
type Install struct {
	RegionID uint64
	File     string
	Header   snapshot.Header
	Records  *engine.Batch // the peer's records, for the last batch
}

// dataBatches is a list of batches, none larger than engines accept.
type dataBatches struct {
	batches []*engine.Batch
	used    int // batches[:used] belong to this turn; the others wait for reuse
	ended   int // batches[:ended] get no more operations

	fullBytes int // Limits.FullBatchBytes
}

// recordReserveBytes is kept free in each batch for records: a position, and a region with two keys
// and its peers.
const recordReserveBytes = 64 << 10

// batchFor returns the current batch, or a new one if size more bytes and the records might not
// fit. A full batch still takes records, for which size is 0.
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

// Batches returns the batches of this turn.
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

// Reset empties the work for the next turn. The fields that grow with the number of busy regions
// keep their memory.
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

// emptied zeroes the elements of list, so that it keeps no references, and returns it with length 0
// for reuse.
func emptied[E any](list []E) []E {
	clear(list)
	return list[:0]
}
