// The history of a run and the invariants it must satisfy.

package txntest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// history records what the clients have seen and what the store has committed.
type history struct {
	transactions []*transaction
	reads        []observation
	committed    map[uint64]map[string]uint64 // commit timestamps, indexed by start timestamp and key
	records      map[string]uint64            // start timestamps, indexed by the commit record's stored key
	err          error                        // the first invariant violation
	named        []string                     // the timestamps mentioned in err
}

// transaction records what a client intends to do and what it knows about the outcome.
type transaction struct {
	startTS      uint64
	writes       []write
	acknowledged outcome // what the client was told
	commitTS     uint64  // the timestamp that Commit returned to the client
	checks       []byte  // a key that must not have a value, or nil

	lockedAt       uint64 // the timestamp of its last pessimistic lock
	lockRequests   int    // number of pessimistic lock requests
	skipsTimestamp bool   // the next timestamp doesn't come from the scheduler; see swarm.causal
}

// write is a key that a transaction writes. readTS is the timestamp at which the transaction last
// saw the key. No other transaction may commit the key between readTS and this transaction's
// commit.
type write struct {
	key    []byte
	op     txn.Op
	readTS uint64 // txn.MaxTimestamp means no conflict check
	locked bool   // the transaction has taken a pessimistic lock on the key
}

type outcome uint8

const (
	unknown outcome = iota
	committed
	rolledBack
)

// observation is the result of a read.
type observation struct {
	key   string
	ts    uint64
	value string
	found bool
}

// value returns the value the transaction writes: its start timestamp as text. About half of the
// transactions repeat the text, which makes the value too long to store in the lock.
func (t *transaction) value() []byte {
	value := fmt.Append(nil, t.startTS)
	millis, counter := t.startTS/millisecond, t.startTS%millisecond
	if (millis+counter)%2 == 0 {
		value = bytes.Repeat(value, 30)
	}
	return value
}

func (t *transaction) writeOf(key []byte) write {
	return t.writes[slices.IndexFunc(t.writes, func(w write) bool { return bytes.Equal(w.key, key) })]
}

// recordRead records that reading key at ts returned values.
func (h *history) recordRead(key []byte, ts uint64, values map[string][]byte) {
	value, found := values[string(key)]
	h.reads = append(h.reads, observation{key: string(key), ts: ts, value: string(value), found: found})
}

// fail records the first invariant violation.
func (h *history) fail(invariant, format string, values ...any) {
	if h.err == nil {
		text := fmt.Sprintf(format, values...)
		h.err = simkit.Failure{Invariant: invariant, Text: readable(text) + legend(text)}
		h.named = timestamps.FindAllString(text, -1)
	}
}

// checkError fails the run if a command returned an undocumented error.
func (h *history) checkError(command string, err error) {
	lateLock := errors.Is(err, txn.ErrBadMutation) // a pessimistic lock arrived after the prewrite
	injected := errors.Is(err, errFailed)
	if err == nil || injected || lateLock {
		return
	}
	for _, documented := range []any{
		new(*txn.KeyIsLockedError),
		new(*txn.WriteConflictError),
		new(*txn.AlreadyExistError),
		new(*txn.TxnLockNotFoundError),
		new(*txn.TxnNotFoundError),
		new(*txn.CommitTSExpiredError),
		new(*txn.CommittedError),
		new(*txn.PessimisticLockNotFoundError),
		new(*txn.PessimisticLockRolledBackError),
		new(*txn.PrimaryMismatchError),
		new(*txn.TooOldError),
	} {
		if errors.As(err, documented) {
			return
		}
	}
	h.fail("errors", "%s: %v", command, err)
}

// recordCommits adds a batch's write records to the history once the batch has been written. Any
// error comes from the engine.
func (s *simulation) recordCommits(batch *engine.Batch) error {
	snap, err := s.engine.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	for op := range batch.Ops() {
		if op.CF != engine.Write || op.Kind != engine.OpPut {
			continue
		}
		key, _ := mvcc.KeyOf(op.CF, op.Key)
		user, err := key.User()
		if err != nil {
			return err
		}
		// The stored key is the encoded key followed by the bitwise complement of the commit
		// timestamp.
		commitTS := ^binary.BigEndian.Uint64(op.Key[len(key):])
		v, _, err := reader.At(key, commitTS)
		if err != nil {
			return err
		}
		s.recordCommit(string(user), string(op.Key), v)
	}
	return nil
}

// recordCommit checks and records one write record. stored is its key in the engine.
func (s *simulation) recordCommit(key, stored string, v mvcc.Version) {
	h := &s.history

	// A record must not replace another transaction's commit record. The exception is a rollback at
	// or below the safe point of a GC run, which may have removed the commit record.
	before, known := h.records[stored]
	replacesOther := known && before != v.StartTS
	replacesGarbage := v.Kind == mvcc.KindRollback && v.CommitTS <= s.collected
	if replacesOther && !replacesGarbage {
		h.fail("overwritten", "transaction %d was committed on %s at %d, and transaction %d replaces the record",
			before, key, v.CommitTS, v.StartTS)
	}
	if known || v.Kind == mvcc.KindRollback {
		return
	}

	// The record is a new commit.
	if v.CommitTS <= s.safePoint {
		h.fail("safe point", "transaction %d commits %s at %d, but the safe point is %d",
			v.StartTS, key, v.CommitTS, s.safePoint)
	}
	if h.committed[v.StartTS] == nil {
		h.committed[v.StartTS] = map[string]uint64{}
	}
	if at := h.committed[v.StartTS][key]; at > 0 {
		h.fail("atomic", "transaction %d is committed on %s at %d and at %d", v.StartTS, key, at, v.CommitTS)
	}
	h.records[stored] = v.StartTS
	h.committed[v.StartTS][key] = v.CommitTS
}

// version is a committed change to a key.
type version struct {
	commitTS uint64
	write
	by *transaction
}

// check checks the whole history. The caller must have resolved all locks.
func (h *history) check() {
	versions := map[string][]version{} // by key
	for _, t := range h.transactions {
		h.checkOutcome(t)
		// If the transaction committed, a store found that the key t.checks had no value, which
		// counts as a read.
		if t.checks != nil && len(h.committed[t.startTS]) > 0 {
			h.reads = append(h.reads, observation{key: string(t.checks), ts: t.startTS})
		}
		for _, w := range t.writes {
			commitTS := h.committed[t.startTS][string(w.key)]
			if commitTS == 0 {
				continue
			}
			v := version{commitTS: commitTS, write: w, by: t}
			versions[string(w.key)] = append(versions[string(w.key)], v)
			if w.op == txn.OpInsert { // an insert implies a read that found no value
				h.reads = append(h.reads, observation{key: string(w.key), ts: w.readTS})
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(versions)) {
		h.checkLostUpdates(versions[key]) // also sorts the versions, as checkRead requires
	}
	for _, o := range h.reads {
		h.checkRead(o, versions[o.key])
	}
}

// checkOutcome checks that a transaction committed on all keys or none, and that its client was
// told the truth.
func (h *history) checkOutcome(t *transaction) {
	committedAt := h.committed[t.startTS] // by key
	for _, w := range t.writes {
		commitTS := committedAt[string(w.key)]
		firstKey := string(t.writes[0].key)
		if commitTS != committedAt[firstKey] {
			h.fail("atomic", "transaction %d is committed at %d on %s and at %d on %s (0 means not committed)",
				t.startTS, commitTS, w.key, committedAt[firstKey], firstKey)
		}
		if t.acknowledged == committed && commitTS != t.commitTS {
			h.fail("acknowledged",
				"the client was told that transaction %d committed at %d; on %s it committed at %d (0 means not "+
					"committed)",
				t.startTS, t.commitTS, w.key, commitTS)
		}
		if t.acknowledged == rolledBack && commitTS > 0 {
			h.fail("acknowledged",
				"the client was told that transaction %d was rolled back, but it committed at %d on %s", t.startTS,
				commitTS, w.key)
		}
	}
}

// checkLostUpdates sorts a key's versions by commit timestamp and checks that the writer of each
// version saw the previous one.
func (h *history) checkLostUpdates(versions []version) {
	slices.SortFunc(versions, func(a, b version) int { return cmp.Compare(a.commitTS, b.commitTS) })
	for i := 1; i < len(versions); i++ {
		before, after := versions[i-1], versions[i]
		if after.readTS < before.commitTS {
			h.fail("lost update",
				"transaction %d committed %s at %d; transaction %d read it at %d and committed it at %d",
				before.by.startTS, before.key, before.commitTS, after.by.startTS, after.readTS, after.commitTS)
		}
	}
}

// checkRead checks that a read returned the newest version as of its timestamp. The versions must
// be sorted.
func (h *history) checkRead(o observation, versions []version) {
	want := observation{key: o.key, ts: o.ts}
	wanted := "no value" // describes want in the failure message
	for _, v := range versions {
		if v.commitTS > o.ts || v.op == txn.OpLock {
			continue
		}
		want.found = v.op != txn.OpDelete
		want.value = ""
		wanted = fmt.Sprintf("no value: transaction %d deleted it at %d", v.by.startTS, v.commitTS)
		if want.found {
			want.value = string(v.by.value())
			wanted = fmt.Sprintf("the value of transaction %d, committed at %d", v.by.startTS, v.commitTS)
		}
	}
	if o != want {
		h.fail("snapshot", "a read of %s at %d returned %s, want %s", o.key, o.ts, h.describeValue(o), wanted)
	}
}

// describeValue names the transaction whose value a read returned.
func (h *history) describeValue(o observation) string {
	if !o.found {
		return "no value"
	}
	for _, t := range h.transactions {
		if string(t.value()) == o.value {
			return fmt.Sprint("the value of transaction ", t.startTS)
		}
	}
	return fmt.Sprintf("%d bytes that no transaction wrote", len(o.value))
}
