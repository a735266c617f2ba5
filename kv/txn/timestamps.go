// What a store decides about the timestamps of a command, before and after the command itself.
//
//	          safe point                        highest read
//	──────────────┼──────────────────────────────────┼──────────────────────► timestamps
//	  refused: the records may be collected             fast commits land here
//
// A fast commit is an async commit or a one-phase commit: see fast_commit.go. The store chooses its
// commit timestamp, which must be above every read that the store has served.
//
// The server and the simulators call the same methods, in this order:
//
//	Timestamps.Admit ──► latches ──► snapshot ──► Timestamps.Run ──► the command ──► write
//
// Before the write of a fast commit, the store also waits: see Timestamps.CommitWait.

package txn

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
)

// Access says how a command depends on timestamps. The zero value is for a command that belongs to
// no transaction.
type Access struct {
	// StartTS is the transaction that the command is about, or the timestamp of a read. Fast
	// commits must land above it: a command may leave a rollback record there.
	StartTS uint64
	// Fast says that the command may be a fast commit: reads of its keys must wait for its write.
	Fast bool

	// readTS is a second timestamp at which the command or its caller reads, or 0. Fast commits
	// must land above it, too.
	readTS uint64
	needs  history // what garbage collection must have left
}

// history is the part of a key's history that a command can't do without.
type history uint8

const (
	noHistory history = iota
	// The versions that a read at StartTS sees. The safe point may be StartTS.
	versions
	// All records from StartTS on, including the transaction's own rollback. The safe point must be
	// below StartTS.
	records
)

// Reading is the access of Get, BatchGet and Scan at ts.
func Reading(ts uint64) Access { return Access{StartTS: ts, needs: versions} }

// ScanningLocks is the access of ScanLocks. The caller concludes that no other transaction will
// commit at or below maxTS, as a reader does.
func ScanningLocks(maxTS uint64) Access { return Access{StartTS: maxTS} }

// Ending is the access of the commands that commit, roll back, unlock or prolong a transaction.
// They work below the safe point, too, because locks must be resolved at any age.
func Ending(startTS uint64) Access { return Access{StartTS: startTS} }

// Access returns the access of Prewrite.
func (req *PrewriteRequest) Access() Access {
	return Access{StartTS: req.StartTS, Fast: req.AsyncCommit || req.OnePC, needs: records}
}

// Access returns the access of LockKeys, which reads at ForUpdateTS.
func (req *LockRequest) Access() Access {
	return Access{StartTS: req.StartTS, readTS: req.ForUpdateTS, needs: records}
}

// Access returns the access of CheckStatus, whose caller may read past the transaction's locks.
func (req StatusRequest) Access() Access {
	return Access{StartTS: req.StartTS, readTS: req.CallerStartTS}
}

// Timestamps is what a store remembers of timestamps until it stops. The zero value is ready. It is
// safe for concurrent use.
type Timestamps struct {
	maxReadTS atomic.Uint64 // see FastCommit.MaxReadTS
	safePoint atomic.Uint64 // see SetSafePoint
	allocated atomic.Uint64 // the highest timestamp that this store has got from the scheduler
	covered   sync.Map      // region id -> the Leadership in which maxReadTS covers the reads of earlier leaders
}

// Leadership identifies a period in which a region keeps the same leader and the same range.
type Leadership struct{ RegionID, Term, Version uint64 }

// raise sets a timestamp to ts, unless it is higher already.
func raise(v *atomic.Uint64, ts uint64) {
	for {
		before := v.Load()
		if ts <= before || v.CompareAndSwap(before, ts) {
			return
		}
	}
}

// maxFutureMillis is how far a command's timestamps may be ahead of the scheduler. One wrong client
// can turn the fast commits of a store off for at most this time.
const maxFutureMillis = 60_000

// Admit calls Observe, unless the command's timestamp is far in the future. After observing such a
// timestamp, the store could make no fast commit until that time.
//
// expected is an estimate of the scheduler's current timestamp, or 0. If the command is far beyond
// the estimate, Admit calls allocate to learn the scheduler's real timestamp.
//
// Errors: ErrBadTimestamp; any error of allocate.
func (t *Timestamps) Admit(a Access, expected uint64, allocate func() (uint64, error)) error {
	const margin = maxFutureMillis << 18 // a timestamp has its milliseconds above the lowest 18 bits
	ts := a.Highest()
	present := max(expected, t.allocated.Load())
	if ts > present+margin {
		now, err := allocate()
		if err != nil {
			return fmt.Errorf("ask the scheduler whether timestamp %d is in the future: %w", ts, err)
		}
		if ts > now+margin {
			return fmt.Errorf("%w: %d is in the future; the scheduler is at %d", ErrBadTimestamp, ts, now)
		}
		raise(&t.allocated, now)
	}
	t.Observe(a)
	return nil
}

// Observe keeps later fast commits above a command. Call it before the command takes its snapshot.
// A read at Latest has no effect.
func (t *Timestamps) Observe(a Access) { raise(&t.maxReadTS, a.Highest()) }

// Highest returns the highest timestamp of a command. Latest doesn't count.
func (a Access) Highest() (highest uint64) {
	for _, ts := range [...]uint64{a.StartTS, a.readTS} {
		if ts <= MaxTimestamp {
			highest = max(highest, ts)
		}
	}
	return highest
}

// SetSafePoint tells the store the scheduler's safe point, so that old transactions fail whether or
// not their keys had garbage. Safety doesn't depend on this call. Each batch of CollectGarbage
// stores its safe point with the data, and Run reads it from the snapshot.
func (t *Timestamps) SetSafePoint(at uint64) { raise(&t.safePoint, at) }

// Run runs a command on snap and returns its batch, unless garbage collection may have removed
// records that the command needs.
// Errors: TooOldError; errors from the command and from the snapshot.
func (t *Timestamps) Run(
	snap engine.Snapshot, a Access, command func(engine.Snapshot) (*engine.Batch, error),
) (*engine.Batch, error) {
	if err := t.CheckSafePoint(snap, a); err != nil {
		return nil, err
	}
	batch, err := command(snap)
	if err != nil && errors.As(err, new(*TxnLockNotFoundError)) {
		// The client takes this error as the proof of a rollback. It is no proof if the commit
		// record may have been collected.
		if tooOld := t.CheckSafePoint(snap, Access{StartTS: a.StartTS, needs: records}); tooOld != nil {
			return nil, tooOld
		}
	}
	return batch, err
}

// CheckSafePoint returns TooOldError if garbage collection may have removed records from snap that
// a command needs. Run calls it for a command that writes.
func (t *Timestamps) CheckSafePoint(snap engine.Snapshot, a Access) error {
	if a.needs == noHistory {
		return nil
	}
	collected, err := engine.SafePoint(snap)
	if err != nil {
		return err
	}
	safePoint := max(collected, t.safePoint.Load())
	atSafePoint := a.StartTS == safePoint && safePoint > 0
	if a.StartTS < safePoint || (a.needs == records && atSafePoint) {
		return &TooOldError{StartTS: a.StartTS, SafePoint: safePoint}
	}
	return nil
}

// uncheckedMillis is how far above its request's own timestamps a fast commit may land before the
// store checks the commit timestamp with the scheduler: see inFuture. If it were 0, most fast
// commits of a busy store would depend on the scheduler's answer. The price is that a client that
// reads at a future timestamp can push a commit this far ahead: see Timestamps.CommitWait.
const uncheckedMillis = 10

// twoPhases is a MaxCommitTS below every commit timestamp. So it rules out a fast commit.
const twoPhases = 1

// Allocator gets timestamps from the scheduler.
type Allocator struct {
	Allocate    func() (uint64, error)
	TryAllocate func() (uint64, error) // may fail early; for callers that can do without the timestamp
}

// Prewrite sets req.MaxReadTS and calls its argument prewrite. Except in tests, that argument is
// this package's function Prewrite. The snapshot was taken in leadership l.
//
// A fast commit falls back to two phases in two cases. Either the store needs a timestamp from the
// scheduler and gets none, or the commit would land in the future. The second case shows only in
// the result of prewrite, so prewrite is then called again. In both cases a repeated request that
// adds no lock still gets the timestamp of the first request.
//
// After an error the batch must not be written. Errors come from prewrite, rarely from Allocate.
func (t *Timestamps) Prewrite(
	snap engine.Snapshot, req PrewriteRequest, l Leadership, scheduler Allocator,
	prewrite func(engine.Snapshot, PrewriteRequest) (Prewritten, *engine.Batch, error),
) (Prewritten, *engine.Batch, error) {
	if req.AsyncCommit || req.OnePC {
		if !t.coverEarlierLeaders(l, scheduler.TryAllocate) {
			req.MaxCommitTS = twoPhases
		}
		req.MaxReadTS = t.maxReadTS.Load()
	}
	result, batch, err := prewrite(snap, req)
	if err == nil && t.inFuture(&req, result.FastCommitTS(), scheduler.TryAllocate) {
		req.MaxCommitTS = twoPhases
		result, batch, err = prewrite(snap, req)
	}
	if err == nil && result.aboveUnseen {
		// A key has a record above the timestamps of the request. A fast commit may have written
		// it, at the very timestamp that the scheduler allocates next. Use that timestamp up, or
		// this transaction could commit there, too.
		if _, err := scheduler.Allocate(); err != nil {
			return Prewritten{}, nil, fmt.Errorf("allocate a timestamp for transaction %d: %w", req.StartTS, err)
		}
	}
	return result, batch, err
}

// inFuture reports whether a fast commit at ts may be above the next timestamp that the scheduler
// allocates. A transaction that begins after the commit would then not see it. That happens after a
// client has read at a timestamp that the scheduler has not allocated.
func (t *Timestamps) inFuture(req *PrewriteRequest, ts uint64, allocate func() (uint64, error)) bool {
	const margin = uncheckedMillis << 18 // a timestamp has its milliseconds above the lowest 18 bits
	allocated := max(req.StartTS, req.ForUpdateTS, req.MinCommitTS, t.allocated.Load())
	if ts <= allocated+margin {
		return false
	}
	// If the scheduler has reached ts-1, its next timestamp is at least ts.
	return t.CheckAllocated(ts-1, allocate) != nil
}

// CommitWait returns how long the scheduler may still need to reach the timestamp of a fast commit.
// The time counts from the return of Prewrite. It is at most 14 ms, and 0 for two phases. The
// argument age is how long the store has had the request.
//
// The store must keep the latches and hold back the write until that time has passed, or until
// it knows that the scheduler has reached the timestamp (Corbett et al., "Spanner", §4.1.2).
// Otherwise the next transaction could miss the commit. And a client that falls back to two phases
// could commit the primary below the minimum of this request's locks.
func (t *Timestamps) CommitWait(req *PrewriteRequest, result Prewritten, age time.Duration) time.Duration {
	ts := result.FastCommitTS()

	// The scheduler's next timestamp was at least atArrival when the request arrived, and is at
	// least atPresent now.
	atArrival := max(req.StartTS+1, req.ForUpdateTS+1, req.MinCommitTS)
	atPresent := max(atArrival, t.allocated.Load()+1)
	if ts <= atPresent {
		return 0
	}
	const millisShift = 18 // a timestamp has its milliseconds above the lowest 18 bits
	millisAbove := func(base uint64) uint64 { return ts>>millisShift - base>>millisShift }

	// Prewrite lets no commit land more than uncheckedMillis ahead of the scheduler.
	wait := timeToPass(min(millisAbove(atPresent), uncheckedMillis))
	if millis := millisAbove(atArrival); millis <= maxFutureMillis { // the limit prevents an overflow
		wait = min(wait, timeToPass(millis)-age)
	}
	return max(wait, 0)
}

// timeToPass returns how long the scheduler needs at most to get past a millisecond that is millis
// ahead of its current one. Its clock may run 10 % slower than the store's. It also pauses for a
// millisecond now and then, while it is ahead of its wall clock.
func timeToPass(millis uint64) time.Duration {
	toItsEnd := time.Duration(millis+1) * time.Millisecond
	return toItsEnd + toItsEnd/10 + time.Millisecond
}

// FastCommitTS returns the timestamp that the store has chosen for a fast commit, or 0 if the
// transaction needs two phases.
func (p Prewritten) FastCommitTS() uint64 { return max(p.MinCommitTS, p.OnePCCommitTS) }

// CheckAllocated returns ErrBadTimestamp if the scheduler has not reached ts. It calls allocate
// only if the store has not yet got a timestamp >= ts. It also returns the error of allocate.
func (t *Timestamps) CheckAllocated(ts uint64, allocate func() (uint64, error)) error {
	if ts <= t.allocated.Load() {
		return nil
	}
	now, err := allocate()
	if err != nil {
		return err
	}
	raise(&t.allocated, now)
	if ts > now {
		return fmt.Errorf("%w: %d is in the future; the scheduler is at %d", ErrBadTimestamp, ts, now)
	}
	return nil
}

// coverEarlierLeaders raises maxReadTS above the reads that earlier leaders of a region have
// served, and reports whether it has succeeded. The scheduler allocated the timestamps of those
// reads before this peer was elected, so one new timestamp is above them all. That is needed only
// once in each Leadership.
func (t *Timestamps) coverEarlierLeaders(l Leadership, allocate func() (uint64, error)) bool {
	if covered, _ := t.covered.Load(l.RegionID); covered == l {
		return true
	}
	ts, err := allocate()
	if err != nil {
		return false
	}
	raise(&t.maxReadTS, ts)
	raise(&t.allocated, ts)
	t.covered.Store(l.RegionID, l)
	return true
}
