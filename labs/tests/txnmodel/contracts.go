// The model: what the contracts in package txn require of each command. Each outcome method named
// after a command computes the expected result and the expected state of a key. It uses the records
// from before the command (o.before), and looks at the actual records afterwards (o.after) only
// where a contract allows a choice. An argument named start is a transaction's start timestamp,
// which identifies the transaction.

package txnmodel

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// at returns the record at ts, or a zero record.
func (k keyState) at(ts uint64) mvcc.Write {
	return k.newest(func(v mvcc.Version) bool { return v.CommitTS == ts }).Write
}

// newest returns the newest matching record, or a zero record.
func (k keyState) newest(matches func(mvcc.Version) bool) mvcc.Version {
	if i := slices.IndexFunc(k.Records, matches); i >= 0 {
		return k.Records[i]
	}
	return mvcc.Version{}
}

func anyVersion(mvcc.Version) bool { return true }

// withoutValue returns the state with a transaction's long value removed.
func (k keyState) withoutValue(start uint64) keyState {
	k.Values = slices.DeleteFunc(slices.Clone(k.Values), func(v longValue) bool { return v.StartTS == start })
	return k
}

// with returns a copy of the state with record w at ts, replacing any record already there.
func (k keyState) with(ts uint64, w mvcc.Write) keyState {
	k.Records = slices.DeleteFunc(slices.Clone(k.Records), func(v mvcc.Version) bool { return v.CommitTS == ts })
	k.Records = append(k.Records, mvcc.Version{CommitTS: ts, Write: w})
	slices.SortFunc(k.Records, func(a, b mvcc.Version) int { return cmp.Compare(b.CommitTS, a.CommitTS) })
	return k
}

func (k keyState) lockedBy(start uint64) bool { return k.Lock != nil && k.Lock.StartTS == start }

// rolledBack reports whether the key records a transaction's rollback, either as a rollback record
// at its start timestamp or as a flag in another transaction's commit record at that timestamp.
func (k keyState) rolledBack(start uint64) bool {
	return k.at(start).Kind == mvcc.KindRollback || k.at(start).OverlappedRollback
}

// committedAt returns the commit timestamp of a transaction, or 0.
func (k keyState) committedAt(start uint64) uint64 {
	if k.rolledBack(start) {
		return 0
	}
	return k.newest(func(v mvcc.Version) bool { return v.StartTS == start }).CommitTS
}

// read returns a key's value (nil if there is none) or a KeyIsLockedError.
func (o outcome) read(key string, read txn.Read) (value []byte, locked error) {
	l := o.before[key].Lock
	switch {
	case !matters(l, key, read):
		value, _, _ = o.reader.Get(mvcc.NewKey([]byte(key)), read.TS)
	case !slices.Contains(read.Committed, l.StartTS):
		locked = &txn.KeyIsLockedError{Key: []byte(key), Lock: *l}
	// In the remaining cases, the client knows that the lock is committed and reads its value.
	case l.Kind == mvcc.KindPut && l.ShortValue == nil:
		value, _ = o.reader.LongValue(mvcc.NewKey([]byte(key)), l.StartTS)
	default:
		value = l.ShortValue
	}
	return value, locked
}

// matters reports whether a read must consider a key's lock. l may be nil.
func matters(l *mvcc.Lock, key string, read txn.Read) bool {
	switch {
	case l == nil || read.IgnoreLocks || slices.Contains(read.Resolved, l.StartTS):
		return false
	case l.Kind != mvcc.KindPut && l.Kind != mvcc.KindDelete:
		return false
	case max(l.StartTS, l.MinCommitTS) > read.TS:
		return false
	}
	// While the primary key of a two-phase commit is locked, the transaction is not committed, so a
	// read of the latest value may ignore that lock.
	surelyUncommitted := !l.AsyncCommit && string(l.Primary) == key
	return read.TS != txn.Latest || !surelyUncommitted
}

// scan returns the pairs that a scan must return. A locked key appears as a pair with an error.
func (o outcome) scan(options txn.ScanOptions, read txn.Read) (pairs []txn.Pair) {
	order := slices.Sorted(maps.Keys(o.before))
	lower := string(options.Start)
	upper := string(options.End)
	if options.Reverse {
		slices.Reverse(order)
		lower, upper = upper, lower
	}
	for _, key := range order {
		value, locked := o.read(key, read)
		inRange := lower <= key && (upper == "" || key < upper)
		found := value != nil || locked != nil
		if !inRange || !found || uint32(len(pairs)) == options.Limit {
			continue
		}
		if options.KeyOnly {
			value = nil
		}
		pairs = append(pairs, txn.Pair{Key: []byte(key), Value: value, Err: locked})
	}
	return pairs
}

// obstacle returns the error that prevents a prewrite from locking m's key, or nil. It assumes that
// the prewrite's transaction has not committed on that key.
func (o outcome) obstacle(req txn.PrewriteRequest, m txn.Mutation) error {
	k := o.before[string(m.Key)]
	pessimistic := req.ForUpdateTS > 0
	newest := k.newest(func(v mvcc.Version) bool { return v.CommitTS > req.StartTS }) // or a zero record
	conflict := &txn.WriteConflictError{StartTS: req.StartTS, Key: m.Key, Primary: req.Primary, Reason: txn.Optimistic,
		ConflictStartTS: newest.StartTS, ConflictCommitTS: newest.CommitTS}
	value, _ := o.read(string(m.Key), txn.Read{TS: txn.Latest, IgnoreLocks: true})
	switch {
	case k.lockedBy(req.StartTS):
		return nil // the transaction already holds the key
	case k.rolledBack(req.StartTS):
		conflict.Reason = txn.SelfRolledBack
		conflict.ConflictStartTS = req.StartTS
		conflict.ConflictCommitTS = req.StartTS
		return conflict
	case m.Check == txn.CheckLock && (k.Lock != nil || newest.CommitTS > 0):
		return &txn.PessimisticLockNotFoundError{StartTS: req.StartTS, Key: m.Key}
	case k.Lock != nil:
		locked := &txn.KeyIsLockedError{Key: m.Key, Lock: *k.Lock}
		if pessimistic && m.Check == txn.CheckNothing {
			locked.Lock.TTL = 0
		}
		return locked
	case pessimistic && m.Check != txn.CheckConflict:
		return nil // a pessimistic transaction checks for conflicts only on request
	case newest.CommitTS > 0:
		if pessimistic {
			conflict.Reason = txn.LazyUniquenessCheck
		}
		return conflict
	case value != nil && (m.Op == txn.OpInsert || m.Op == txn.OpCheckNotExists):
		return &txn.AlreadyExistError{Key: m.Key}
	}
	return nil
}

// obstacles is what a prewrite finds on its keys.
type obstacles struct {
	commits []uint64 // the timestamps at which its own transaction committed
	locked  []*txn.KeyIsLockedError
	failure error // the first obstacle that isn't a lock
}

func (o outcome) obstacles(req txn.PrewriteRequest) (found obstacles) {
	for _, m := range req.Mutations {
		k := o.before[string(m.Key)]
		if ts := k.committedAt(req.StartTS); ts > 0 && !k.lockedBy(req.StartTS) {
			found.commits = append(found.commits, ts)
			continue
		}
		err := o.obstacle(req, m)
		if locked, ok := errors.AsType[*txn.KeyIsLockedError](err); ok {
			found.locked = append(found.locked, locked)
		} else {
			found.failure = cmp.Or(found.failure, err)
		}
	}
	return found
}

// latePrewrite returns the expected result of a prewrite whose transaction has already committed.
// commits holds the commit timestamps on the request's keys. They differ only if a buggy client
// committed at several timestamps, in which case the actual result, got, may contain any of them.
func latePrewrite(req txn.PrewriteRequest, commits []uint64, got txn.Prewritten) txn.Prewritten {
	ts := got.OnePCCommitTS + got.MinCommitTS // a correct result sets at most one of them
	if !slices.Contains(commits, ts) {
		ts = commits[0]
	}
	switch {
	case req.OnePC:
		return txn.Prewritten{OnePCCommitTS: ts}
	case req.AsyncCommit:
		return txn.Prewritten{MinCommitTS: ts}
	}
	return txn.Prewritten{}
}

// checkPrewrite checks the outcome of a prewrite against its contract.
func (s *store) checkPrewrite(got outcome, req txn.PrewriteRequest) {
	result := got.result.(txn.Prewritten)
	got.repeats = slices.ContainsFunc(req.Mutations, func(m txn.Mutation) bool {
		k := got.before[string(m.Key)]
		return k.lockedBy(req.StartTS) && k.Lock.Kind != mvcc.KindPessimistic
	})
	found := got.obstacles(req)
	want := txn.Prewritten{Locked: found.locked}
	failure := found.failure
	committed := len(found.commits) > 0
	// A failed disk read may have prevented the command from seeing the commit.
	commitIsHidden := got.diskFailed && got.err != nil && failure != nil
	if committed && !commitIsHidden {
		want = latePrewrite(req, found.commits, result)
		failure = nil
	}

	writesNothing := committed || failure != nil || want.Locked != nil
	if writesNothing {
		byKey := func(a, b *txn.KeyIsLockedError) int { return bytes.Compare(a.Key, b.Key) }
		slices.SortFunc(want.Locked, byKey)
		slices.SortFunc(result.Locked, byKey)
		s.expect(got, []error{failure}, want, got.before)
		return
	}

	// The prewrite succeeds. The student doesn't write the code that chooses timestamps for async
	// commit and one-phase commit, so the model takes them from the actual result.
	want = txn.Prewritten{MinCommitTS: result.MinCommitTS, OnePCCommitTS: result.OnePCCommitTS}
	after := maps.Clone(got.before)
	for _, m := range req.Mutations {
		after[string(m.Key)] = got.prewrite(req, m, want)
	}
	s.expect(got, nil, want, after)
}

// prewrite returns a key's state after a prewrite that succeeded with the given result.
func (o outcome) prewrite(req txn.PrewriteRequest, m txn.Mutation, result txn.Prewritten) keyState {
	k := o.before[string(m.Key)]
	prewritten := k.Lock != nil && k.Lock.Kind != mvcc.KindPessimistic
	if m.Op == txn.OpCheckNotExists || prewritten {
		return k
	}

	l := mvcc.Lock{
		Kind:        mvcc.KindPut,
		Primary:     req.Primary,
		StartTS:     req.StartTS,
		TTL:         req.TTL,
		TxnSize:     req.TxnSize,
		ForUpdateTS: req.ForUpdateTS,
		MinCommitTS: req.MinCommitTS,
	}
	switch {
	case m.Op == txn.OpDelete:
		l.Kind = mvcc.KindDelete
	case m.Op == txn.OpLock:
		l.Kind = mvcc.KindLock
		l.LastChange, _ = o.reader.LastChange(mvcc.NewKey(m.Key), txn.Latest)
	case len(m.Value) <= mvcc.MaxShortValue:
		l.ShortValue = append([]byte{}, m.Value...)
	default: // a long value is stored outside the lock
		k = k.withoutValue(req.StartTS)
		k.Values = append(k.Values, longValue{req.StartTS, m.Value})
		slices.SortFunc(k.Values, func(a, b longValue) int { return cmp.Compare(b.StartTS, a.StartTS) })
	}
	if k.Lock != nil { // the new lock replaces the transaction's pessimistic lock
		l.TTL = max(l.TTL, k.Lock.TTL)
		l.MinCommitTS = max(l.MinCommitTS, k.Lock.MinCommitTS)
	}
	if result.MinCommitTS > 0 { // the store has accepted an async commit
		l.AsyncCommit = true
		l.MinCommitTS = result.MinCommitTS
		if bytes.Equal(m.Key, req.Primary) {
			l.Secondaries = req.Secondaries
		}
	}
	if result.OnePCCommitTS == 0 {
		k.Lock = &l
		return k
	}

	// A one-phase commit leaves a commit record and no lock.
	k.Lock = nil
	w := mvcc.Write{Kind: l.Kind, StartTS: l.StartTS, ShortValue: l.ShortValue, LastChange: l.LastChange}
	return k.with(result.OnePCCommitTS, w)
}

// commit returns a key's state after a commit, or the error that the commit must return.
func (o outcome) commit(key string, start, commitTS uint64) (keyState, error) {
	k := o.before[key]
	l := k.Lock
	switch {
	case commitTS <= start || commitTS > txn.MaxTimestamp:
		return k, txn.ErrBadTimestamp
	case !k.lockedBy(start) && k.committedAt(start) > 0:
		return k, nil // a duplicate request
	case !k.lockedBy(start):
		return k, &txn.TxnLockNotFoundError{StartTS: start, Key: []byte(key)}
	case commitTS < l.MinCommitTS:
		return k, &txn.CommitTSExpiredError{
			StartTS:     start,
			CommitTS:    commitTS,
			MinCommitTS: l.MinCommitTS,
			Key:         []byte(key),
		}
	case k.at(commitTS).StartTS != 0 && k.at(commitTS).Kind != mvcc.KindRollback:
		return k, txn.ErrBadTimestamp // another transaction has committed there
	}
	w := mvcc.Write{Kind: mvcc.KindLock, StartTS: start, LastChange: l.LastChange}
	if l.Kind == mvcc.KindPut || l.Kind == mvcc.KindDelete {
		w = mvcc.Write{Kind: l.Kind, StartTS: start, ShortValue: l.ShortValue}
	}
	w.OverlappedRollback = k.at(commitTS).Kind == mvcc.KindRollback
	k.Lock = nil
	return k.with(commitTS, w), nil
}

// rollback returns a key's state after a rollback, or the error that the rollback must return.
func (o outcome) rollback(key string, start uint64) (keyState, error) {
	k := o.before[key]
	own := k.lockedBy(start)
	if ts := k.committedAt(start); ts > 0 && !own {
		return k, &txn.CommittedError{StartTS: start, CommitTS: ts, Key: []byte(key)}
	}
	if own {
		if k.Lock.Kind == mvcc.KindPut && k.Lock.ShortValue == nil {
			k = k.withoutValue(start)
		}
		k.Lock = nil
	}

	// Record the rollback at the start timestamp. If the transaction held the lock, the contract
	// allows a record without a LastChange, so the model follows the actual record.
	omitsLastChange := own && o.after[key].at(start).LastChange.Records == 0
	w := k.at(start)
	switch {
	case k.rolledBack(start):
		// The record is left unchanged.
	case w.Kind != 0: // another transaction has committed at this timestamp
		w.OverlappedRollback = true
	case k.Lock != nil || omitsLastChange:
		w = mvcc.Write{Kind: mvcc.KindRollback, StartTS: start}
	default:
		last, _ := o.reader.LastChange(mvcc.NewKey([]byte(key)), start)
		w = mvcc.Write{Kind: mvcc.KindRollback, StartTS: start, LastChange: last}
	}
	return k.with(start, w), nil
}

// resolve returns a key's state after Resolve. ended maps a start timestamp to a commit timestamp,
// or to 0 for a rollback.
func (o outcome) resolve(key string, ended map[uint64]uint64) (keyState, error) {
	k := o.before[key]
	for start, commitTS := range ended {
		switch {
		case !k.lockedBy(start):
			continue
		case commitTS == 0:
			return o.rollback(key, start)
		case k.Lock.Kind == mvcc.KindPessimistic && start < commitTS && commitTS <= txn.MaxTimestamp:
			k.Lock = nil // the transaction committed without prewriting this key
		default:
			return o.commit(key, start, commitTS)
		}
	}
	return k, nil
}

// unlock returns a key's state after UnlockKeys.
func (o outcome) unlock(key string, start, forUpdateTS uint64) keyState {
	k := o.before[key]
	if k.lockedBy(start) && k.Lock.Kind == mvcc.KindPessimistic && k.Lock.ForUpdateTS <= forUpdateTS {
		k.Lock = nil
	}
	return k
}

// status returns the expected result of CheckStatus and the primary key's state afterwards.
func (o outcome) status(req txn.StatusRequest) (txn.Status, keyState, error) {
	key := string(req.Primary)
	k := o.before[key]
	if !k.lockedBy(req.StartTS) {
		return o.statusWithoutLock(req)
	}
	l := k.Lock
	pessimistic := l.Kind == mvcc.KindPessimistic
	mismatch := req.VerifyIsPrimary && string(l.Primary) != key
	expired := req.CurrentTS/millisecond > l.StartTS/millisecond+l.TTL
	caller := req.CallerStartTS
	mayPush := caller == txn.Latest || (caller > 0 && l.MinCommitTS > 0)
	switch {
	case mismatch && pessimistic && !req.ResolvingPessimisticLock:
		return o.statusWithoutLock(req)
	case mismatch:
		return txn.Status{}, k, &txn.PrimaryMismatchError{Key: req.Primary, Lock: *l}
	case l.AsyncCommit && !req.ForceSyncCommit:
		return txn.Status{Lock: l}, k, nil
	case expired && pessimistic && req.ResolvingPessimisticLock:
		k.Lock = nil
		return txn.Status{Action: txn.TTLExpirePessimisticRollback}, k, nil
	case expired:
		k, err := o.rollback(key, req.StartTS)
		return txn.Status{Action: txn.TTLExpireRollback}, k, err
	case !mayPush:
		return txn.Status{Lock: l}, k, nil
	case caller != txn.Latest && l.MinCommitTS <= caller:
		k.Lock = o.pushed(*l, req)
	}
	return txn.Status{Action: txn.MinCommitTSPushed, Lock: k.Lock}, k, nil
}

// statusWithoutLock implements status for a transaction that has no lock on the key, or whose
// pessimistic lock on it names a different primary.
func (o outcome) statusWithoutLock(req txn.StatusRequest) (txn.Status, keyState, error) {
	key := string(req.Primary)
	k := o.before[key]
	switch {
	case k.rolledBack(req.StartTS) || k.committedAt(req.StartTS) > 0:
		return txn.Status{CommitTS: k.committedAt(req.StartTS)}, k, nil
	case !req.RollbackIfNotExist:
		return txn.Status{}, k, &txn.TxnNotFoundError{StartTS: req.StartTS, Primary: req.Primary}
	case req.ResolvingPessimisticLock:
		return txn.Status{Action: txn.LockNotExistDoNothing}, k, nil
	}
	k, err := o.rollback(key, req.StartTS)
	return txn.Status{Action: txn.LockNotExistRollback}, k, err
}

// pushed returns l with a MinCommitTS above req.CallerStartTS. The contract allows a range of
// values, so the model uses the actual value if it is in that range. A value above the range would
// keep the transaction waiting for its commit timestamp.
func (o outcome) pushed(l mvcc.Lock, req txn.StatusRequest) *mvcc.Lock {
	lowest := req.CallerStartTS + 1
	highest := max(req.CallerStartTS, req.CurrentTS) + 1
	l.MinCommitTS = lowest
	got := o.after[string(req.Primary)].Lock
	if got != nil && lowest <= got.MinCommitTS && got.MinCommitTS <= highest {
		l.MinCommitTS = got.MinCommitTS
	}
	return &l
}

// checkLock checks the outcome of LockKeys against its contract.
func (s *store) checkLock(got outcome, req txn.LockRequest) {
	var results []txn.LockedKey
	var errs []error
	after := maps.Clone(got.before)
	for _, key := range req.Keys {
		result, k, err := got.lock(req, key)
		results = append(results, result)
		after[string(key.Key)] = k
		errs = append(errs, err)
	}
	s.expect(got, errs, results, after)
}

// lock returns the expected result of LockKeys for one key, and that key's state afterwards.
func (o outcome) lock(req txn.LockRequest, key txn.LockKey) (result txn.LockedKey, k keyState, err error) {
	k = o.before[string(key.Key)]
	held := k.Lock
	newest := k.newest(anyVersion)
	asOf := req.ForUpdateTS // the timestamp for the lock and its read; req.Force may raise it
	conflict := &txn.WriteConflictError{
		StartTS:          req.StartTS,
		Key:              key.Key,
		Primary:          req.Primary,
		Reason:           txn.PessimisticRetry,
		ConflictStartTS:  newest.StartTS,
		ConflictCommitTS: newest.CommitTS,
	}

	// Check for other locks and for conflicts.
	switch {
	case held != nil && held.StartTS != req.StartTS:
		return result, k, &txn.KeyIsLockedError{Key: key.Key, Lock: *held}
	case held != nil && held.Kind != mvcc.KindPessimistic:
		return result, k, txn.ErrBadMutation
	case held == nil && k.rolledBack(req.StartTS):
		return result, k, &txn.PessimisticLockRolledBackError{StartTS: req.StartTS, Key: key.Key}
	case held == nil && k.committedAt(req.StartTS) > 0:
		return result, k, conflict
	case held == nil && newest.CommitTS > asOf && !req.Force:
		return result, k, conflict
	case held == nil && newest.CommitTS > asOf:
		result.ConflictTS = newest.CommitTS
		asOf = newest.CommitTS
	case held != nil && held.ForUpdateTS > asOf && req.Force:
		result.ConflictTS = held.ForUpdateTS
		asOf = held.ForUpdateTS
	}

	// Read the value and check it against the request's conditions.
	value, _ := o.read(string(key.Key), txn.Read{TS: asOf, IgnoreLocks: true})
	result.Found = value != nil
	if req.ReturnValues || result.ConflictTS > 0 {
		result.Value = value
	}
	wronglyExists := result.Found && key.NotExists
	missing := !result.Found && req.OnlyIfExists
	forcedPastConflict := held == nil && result.ConflictTS > 0
	alreadyLocked := held != nil && held.ForUpdateTS >= asOf
	switch {
	case forcedPastConflict && (wronglyExists || missing):
		return result, k, conflict
	case wronglyExists:
		return result, k, &txn.AlreadyExistError{Key: key.Key}
	case missing, alreadyLocked:
		return result, k, nil
	}

	k.Lock = &mvcc.Lock{
		Kind:        mvcc.KindPessimistic,
		Primary:     req.Primary,
		StartTS:     req.StartTS,
		TTL:         req.TTL,
		ForUpdateTS: asOf,
		MinCommitTS: req.MinCommitTS,
	}
	if held != nil {
		k.Lock.TTL = max(req.TTL, held.TTL)
		k.Lock.MinCommitTS = max(req.MinCommitTS, held.MinCommitTS)
	}
	return result, k, nil
}
