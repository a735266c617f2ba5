// Prewrite: the first phase of a commit (Percolator §2.2).

package txn

import (
	"errors"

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

// Prewrite is the first phase of a commit (Percolator, figure 6). It returns a batch that locks all
// keys of req.Mutations and stores their new values, or it locks none. Once all keys of a
// transaction are prewritten, only a rollback can prevent its commit.
//
// The request may arrive twice, or after the transaction has ended. A key that has the
// transaction's own lock is refused for none of the reasons below. If the transaction is committed
// on any key, Prewrite succeeds and writes nothing, whatever the other keys show. In that case it
// may succeed even if the read of another key fails.
//
// A key is refused for these reasons, in their order of precedence:
//   - [WriteConflictError] with SelfRolledBack.
//   - [KeyIsLockedError], whatever the kind and the age of the other lock.
//   - [WriteConflictError] with Optimistic, which names the key's newest record. As in TiKV, a
//     record of any kind above req.StartTS conflicts.
//   - [AlreadyExistError]: see [Op].
//
// Keys that other transactions have locked cause no error: Prewritten.Locked lists them. Any other
// refusal fails the request, with the error of the first such key. For a pessimistic transaction,
// see [Check].
//
// Invalid requests and errors from the snapshot fail it, too. An error leaves no result and no
// batch.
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
		// The loop goes on after a failure: a later key may show that the transaction is committed.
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
