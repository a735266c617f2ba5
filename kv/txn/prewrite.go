// Prewrite: the first phase of a commit (Percolator §2.2).

package txn

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Op is what a mutation does.
type Op uint8

// The operations.
const (
	OpPut            Op = iota + 1 // sets the key to Value
	OpDelete                       // removes the key
	OpLock                         // changes nothing, but conflicts with transactions that write the key
	OpInsert                       // as OpPut, if the key has no value
	OpCheckNotExists               // demands that the key has no value, and writes nothing
)

// Assertion is a client's claim that a key exists or doesn't exist. The protocol has the same
// numbers.
type Assertion uint8

// The assertions.
const (
	AssertNothing Assertion = iota
	AssertExists
	AssertNotExists
)

// Mutation is what a transaction does to one key.
type Mutation struct {
	Op         Op
	Key, Value []byte
	Assertion  Assertion // see AssertionFailedError

	// These fields are for a pessimistic transaction.
	Check       Check
	ForUpdateTS uint64 // 0, or the ForUpdateTS of the transaction's pessimistic lock on the key
}

// PrewriteRequest is a part of a transaction: the mutations of one region.
type PrewriteRequest struct {
	Mutations []Mutation // no two have the same key
	Primary   []byte     // a key of the transaction, the same in all its requests
	StartTS   uint64
	TTL       uint64 // milliseconds: see mvcc.Lock
	TxnSize   uint64 // see mvcc.Lock

	MinCommitTS uint64 // 0, or the lowest timestamp at which the transaction may commit
	ForUpdateTS uint64 // the for-update timestamp of a pessimistic transaction; 0 for an optimistic one
	Retry       bool   // the client has sent the request before

	FastAssertions bool // skip the assertions that would cost a read

	FastCommit // for transactions that save a round trip; the zero value is the usual commit in two phases
}

// Prewritten is the result of Prewrite.
type Prewritten struct {
	// Locked are the keys that other transactions have locked. If there are any, nothing is
	// written: wait for the others or resolve their locks, and prewrite again. Locks beyond the
	// first MiB are left out.
	Locked []*KeyIsLockedError

	// With AsyncCommit: the lowest possible commit timestamp, or 0 if the transaction needs two
	// phases.
	MinCommitTS   uint64
	OnePCCommitTS uint64 // with OnePC: the transaction is committed at this timestamp, or 0 if it needs two phases

	aboveUnseen bool // a key has a record above the timestamps of the request: see Timestamps.Prewrite
}

// lockList collects Prewritten.Locked.
type lockList struct {
	locks []*KeyIsLockedError
	bytes int
}

// add appends a lock unless the list is full, and returns the list.
func (l *lockList) add(locked *KeyIsLockedError) []*KeyIsLockedError {
	if l.bytes < maxLockedBytes {
		l.locks = append(l.locks, locked)
		l.bytes += locked.size()
	}
	return l.locks
}

// Prewrite is the first phase of a commit (Percolator, figure 6). It returns a batch that locks the
// keys of req.Mutations, and stores their new values. If one key is refused, no key is locked. Once
// all keys of a transaction are prewritten, only a rollback can prevent the commit.
//
// Prewrite has four steps: it checks the request, gives each key a verdict, decides from all
// verdicts whether to go on, and locks the keys.
//
// # Step 1: check the request
//
// If [PrewriteRequest.check] fails, return its error. Whenever Prewrite returns an error, its other
// results are an empty Prewritten and a nil batch.
//
// # Step 2: give each key a verdict
//
// A verdict is a value of the type error that says why one key is refused, or nil if nothing is
// wrong with the key. It is not yet the result of Prewrite.
//
// For each mutation, read the key's present lock and its write records. If the snapshot fails,
// return its error. "This transaction" is the one that began at req.StartTS. The first case that
// fits gives a provisional verdict:
//  1. The key has a lock of this transaction: nil. A request can arrive twice.
//  2. This transaction is committed on the key: CommittedError. The request is late.
//  3. This transaction is rolled back on the key: WriteConflictError with the Reason
//     SelfRolledBack. Set ConflictStartTS and ConflictCommitTS to req.StartTS.
//  4. The key has a lock of another transaction: KeyIsLockedError. The kind and the age of that
//     lock don't matter.
//  5. The key has a write record of any kind, even a rollback, with CommitTS > req.StartTS:
//     WriteConflictError with the Reason Optimistic. Set ConflictStartTS and ConflictCommitTS to
//     the StartTS and the CommitTS of the key's newest record.
//  6. The mutation is OpInsert or OpCheckNotExists, and the key has a value: AlreadyExistError. A
//     key has a value if its newest put or delete is a put.
//  7. Otherwise: nil.
//
// Then get the key's final verdict, even if the provisional verdict is nil:
//  1. Make a new value of the type target, which step 4 will use to lock the key. Set its field
//     Mutation to the mutation, and its field key to the encoded key.
//  2. Call the given method [PrewriteRequest.review] with this target, the key's present lock and
//     the provisional verdict. review returns the final verdict, and sets more fields of the
//     target.
//
// # Step 3: decide whether to go on
//
// Look at the final verdicts of all keys together. The first case that fits applies:
//  1. At least one verdict is a CommittedError: the whole request has succeeded before. Return the
//     Prewritten that [PrewriteRequest.repeated] builds, a nil or empty batch, and no error.
//  2. At least one verdict is neither nil nor a KeyIsLockedError. Return the first such verdict, in
//     the order of req.Mutations, as the error of Prewrite.
//  3. At least one verdict is a KeyIsLockedError. Collect all these verdicts with [lockList.add].
//     Return the list in Prewritten.Locked, a nil or empty batch, and no error.
//  4. All verdicts are nil. Go on to step 4.
//
// # Step 4: lock the keys
//
// A target needs a new lock, except in two cases. In these cases, leave the field target.lock zero:
//   - The mutation is OpCheckNotExists.
//   - review has set target.existing, because this transaction has prewritten the key before.
//
// If a target needs a new lock, set these fields of target.lock:
//   - Copy Primary, StartTS, TTL, TxnSize and MinCommitTS from req.
//   - Set Kind to KindPut for OpPut and OpInsert, KindDelete for OpDelete, and KindLock for OpLock.
//   - With KindPut and a value of at most mvcc.MaxShortValue bytes, set ShortValue to the value. An
//     empty value needs a ShortValue that is empty but not nil.
//   - With KindPut and a longer value, leave ShortValue nil. Add the value to the batch with
//     mvcc.PutValue.
//
// Last, pass the batch and all targets, with or without a new lock, to the given method putLocks,
// which adds the locks to the batch. Return its results.
func Prewrite(snap engine.Snapshot, req PrewriteRequest) (Prewritten, *engine.Batch, error) {
	if err := req.check(); err != nil {
		return Prewritten{}, nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	var result Prewritten
	var locks lockList
	var targets []target
	var failure error
	for _, m := range req.Mutations {
		t, err := prewriteKey(reader, batch, &req, m)
		var locked *KeyIsLockedError
		var committed *CommittedError
		switch {
		case errors.As(err, &committed):
			return req.repeated(committed.CommitTS), nil, nil
		case errors.As(err, &locked):
			result.Locked = locks.add(locked)
		case failure == nil:
			failure = err
		}
		targets = append(targets, t)
	}
	if failure != nil {
		return Prewritten{}, nil, failure
	}
	if len(result.Locked) > 0 {
		return result, nil, nil
	}
	return req.putLocks(batch, targets)
}

// prewriteKey returns the target of a mutation with its new lock, or the verdict that refuses the
// key. It adds a long value to the batch.
func prewriteKey(reader *mvcc.Reader, batch *engine.Batch, req *PrewriteRequest, m Mutation) (target, error) {
	t := target{Mutation: m, key: mvcc.NewKey(m.Key)}
	held, err := reader.Lock(t.key)
	if err != nil {
		return t, err
	}

	var verdict error // stays nil if this transaction has locked the key
	switch {
	case held == nil:
		verdict = checkHistory(reader, req, t)
	case held.StartTS != req.StartTS:
		verdict = req.unlessEnded(reader, t, &KeyIsLockedError{Key: m.Key, Lock: *held})
	}
	if err := req.review(reader, &t, held, verdict); err != nil {
		return t, err
	}
	if t.existing != nil || m.Op == OpCheckNotExists {
		return t, nil // the key gets no new lock
	}
	t.lock = mvcc.Lock{
		Kind:        mvcc.KindPut,
		Primary:     req.Primary,
		StartTS:     req.StartTS,
		TTL:         req.TTL,
		TxnSize:     req.TxnSize,
		MinCommitTS: req.MinCommitTS,
	}
	switch {
	case m.Op == OpDelete:
		t.lock.Kind = mvcc.KindDelete
	case m.Op == OpLock:
		t.lock.Kind = mvcc.KindLock
	case len(m.Value) <= mvcc.MaxShortValue:
		t.lock.ShortValue = append([]byte{}, m.Value...) // nil would mean a long value
	default:
		mvcc.PutValue(batch, t.key, req.StartTS, m.Value)
	}
	return t, nil
}

// checkHistory returns the verdict on a key that has no lock, from its write records.
func checkHistory(reader *mvcc.Reader, req *PrewriteRequest, t target) error {
	newest, found, err := reader.Newest(t.key, Latest)
	if err != nil {
		return err
	}
	if found && newest.CommitTS >= req.StartTS { // without such a record, the transaction can't have ended either
		var conflict error
		if newest.CommitTS > req.StartTS {
			conflict = &WriteConflictError{StartTS: req.StartTS, Key: t.Key, Primary: req.Primary, Reason: Optimistic,
				ConflictStartTS: newest.StartTS, ConflictCommitTS: newest.CommitTS}
		}
		if err := req.unlessEnded(reader, t, conflict); err != nil {
			return err
		}
	}
	if t.Op != OpInsert && t.Op != OpCheckNotExists {
		return nil
	}
	change, found, err := reader.Change(t.key, Latest)
	if err == nil && found && change.Kind == mvcc.KindPut {
		return &AlreadyExistError{Key: t.Key}
	}
	return err
}

// unlessEnded checks whether the transaction has already ended on the key. If so, the request is
// late, and the result says how the transaction has ended. Otherwise the result is the argument
// err, which may be nil.
func (req *PrewriteRequest) unlessEnded(reader *mvcc.Reader, t target, err error) error {
	outcome, commitTS, readErr := reader.Outcome(t.key, req.StartTS)
	switch {
	case readErr != nil:
		return readErr
	case outcome == mvcc.Committed:
		return &CommittedError{StartTS: req.StartTS, CommitTS: commitTS, Key: t.Key}
	case outcome == mvcc.RolledBack:
		return &WriteConflictError{StartTS: req.StartTS, Key: t.Key, Primary: req.Primary, Reason: SelfRolledBack,
			ConflictStartTS: req.StartTS, ConflictCommitTS: req.StartTS}
	}
	return err
}

// check returns an error for a request that no transaction can send.
func (req *PrewriteRequest) check() error {
	if err := checkStart(req.StartTS); err != nil {
		return err
	}
	if req.MinCommitTS > MaxTimestamp || req.ForUpdateTS > MaxTimestamp {
		return fmt.Errorf("%w: transaction %d has %d or %d",
			ErrBadTimestamp, req.StartTS, req.MinCommitTS, req.ForUpdateTS)
	}
	if err := checkKey(req.Primary); err != nil {
		return fmt.Errorf("the primary: %w", err)
	}
	for _, m := range req.Mutations {
		if err := checkKey(m.Key); err != nil {
			return err
		}
		if len(m.Value) > MaxValueSize {
			return fmt.Errorf("%w: %d bytes, at most %d, of key %s",
				ErrValueTooLarge, len(m.Value), MaxValueSize, quote(m.Key))
		}
		if m.Assertion > AssertNotExists {
			return fmt.Errorf("%w: assertion %d on key %s", ErrBadMutation, m.Assertion, quote(m.Key))
		}
		if m.Op < OpPut || m.Op > OpCheckNotExists {
			return fmt.Errorf("%w: operation %d on key %s", ErrBadMutation, m.Op, quote(m.Key))
		}
	}
	return nil
}
