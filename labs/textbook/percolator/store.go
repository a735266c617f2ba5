// The store: its commands and its data layout in the engine.

package percolator

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"tinykv/kv/engine"
)

// Execute runs one request on a store. You choose the format of requests and replies.
//   - "snapshot" is a view of the data in the store's engine.
//   - "request" holds the bytes that the transaction passed to Cluster.Send.
//   - The "reply" result holds the bytes that Cluster.Send returns to the transaction.
//   - The "writes" result is a batch that the store writes to its engine. It may be nil.
//
// You may assume:
//   - The store writes the batch atomically and durably. Only then does it send the reply or
//     execute the next request.
//   - The engine starts out empty, and all of its column families are available.
//
// The engine is the store's only memory: Execute must not keep state anywhere else.
//
// If a read from the snapshot or from one of its iterators fails, Execute must return that error.
// The store then writes nothing and doesn't reply.
func Execute(snapshot engine.Snapshot, request []byte) (reply []byte, writes *engine.Batch, err error) {
	r := row{snapshot: snapshot, writes: &engine.Batch{}}
	if err := json.Unmarshal(request, &r.command); err != nil {
		return nil, nil, err
	}
	if err := r.load(); err != nil {
		return nil, nil, err
	}
	var res result
	switch r.Op {
	case opGet:
		res, err = r.get()
	case opPrewrite:
		res = r.prewrite()
	case opCommit:
		res = r.commit()
	case opRollback:
		res = r.rollback()
	default:
		err = fmt.Errorf("unknown command %q", r.Op)
	}
	return encode(res), r.writes, err
}

// command is a request. StartTS identifies the transaction.
type command struct {
	Op       string
	Key      string
	StartTS  uint64
	Primary  string  `json:",omitzero"` // only in a prewrite
	Value    *string `json:",omitzero"` // only in a prewrite; nil means a delete
	CommitTS uint64  `json:",omitzero"` // only in a commit
}

const (
	opGet      = "get"
	opPrewrite = "prewrite"
	opCommit   = "commit"
	opRollback = "rollback"
)

// result is a reply. At most one field is set.
type result struct {
	Lock     *lock   `json:",omitzero"` // another transaction's lock, which blocks a get or a prewrite
	Value    *string `json:",omitzero"` // the value found by a get
	Aborted  bool    `json:",omitzero"` // a prewrite or commit was permanently rejected
	CommitTS uint64  `json:",omitzero"` // a rollback was rejected because the transaction has committed
}

// The layout follows the paper's three columns (figure 5):
//
//	engine.Default  (key, start timestamp)  → the value; nothing for a delete
//	engine.Lock     key                     → lock
//	engine.Write    (key, commit timestamp) → record; a rollback has one at the start timestamp
type (
	lock struct {
		StartTS uint64
		Primary string // the key whose record decides the outcome
	}
	record struct {
		TS       uint64 // the timestamp in the record's key
		StartTS  uint64
		Rollback bool `json:",omitzero"`
	}
)

// versionKey encodes a key and a timestamp so that a key's versions sort together. The timestamp is
// inverted (^ts) so that the newest version comes first. The encoding begins with the key's length,
// which keeps the versions of a longer key from falling in between.
func versionKey(key string, ts uint64) []byte {
	encoded := binary.AppendUvarint(nil, uint64(len(key)))
	encoded = append(encoded, key...)
	return binary.BigEndian.AppendUint64(encoded, ^ts)
}

// row is a command, together with what the store knows about its key.
type row struct {
	command
	snapshot engine.Snapshot
	writes   *engine.Batch
	lock     *lock    // nil if there is none
	records  []record // newest first
}

// get returns the newest value committed at or before r.StartTS. A commit record without a value in
// engine.Default is a delete. If an older transaction has locked the key, get returns that lock,
// because its owner may still commit below r.StartTS.
func (r *row) get() (result, error) {
	if r.lock != nil && r.lock.StartTS <= r.StartTS {
		return result{Lock: r.lock}, nil
	}
	for _, w := range r.records {
		if w.TS <= r.StartTS && !w.Rollback {
			data, err := r.snapshot.Get(engine.Default, versionKey(r.Key, w.StartTS))
			if errors.Is(err, engine.ErrNotFound) {
				return result{}, nil
			}
			return result{Value: new(string(data))}, err
		}
	}
	return result{}, nil
}

// prewrite locks the key and stores the value. The first committer wins: if another transaction has
// committed the key after r.StartTS, this transaction is aborted.
func (r *row) prewrite() result {
	if r.outcome() != nil { // the request is late and must not recreate the lock
		return result{Aborted: true}
	}
	for _, w := range r.records {
		if w.TS > r.StartTS && !w.Rollback {
			return result{Aborted: true}
		}
	}
	if r.lock != nil && !r.ownsLock() {
		return result{Lock: r.lock}
	}
	r.writes.Put(engine.Lock, []byte(r.Key), encode(lock{r.StartTS, r.Primary}))
	if r.Value != nil {
		r.writes.Put(engine.Default, versionKey(r.Key, r.StartTS), []byte(*r.Value))
	}
	return result{}
}

// commit replaces the lock with a record. On the primary, this is the instant at which the
// transaction commits.
func (r *row) commit() result {
	if !r.ownsLock() {
		w := r.outcome() // the command may be a duplicate
		return result{Aborted: w == nil || w.Rollback}
	}
	r.writes.Delete(engine.Lock, []byte(r.Key))
	r.write(record{TS: r.CommitTS, StartTS: r.StartTS})
	return result{}
}

// rollback rolls back the transaction on this key. If the transaction has committed there, rollback
// changes nothing and returns the commit timestamp. On the primary, rollback races with commit, and
// only one of them can win.
func (r *row) rollback() result {
	if w := r.outcome(); w != nil && !w.Rollback {
		return result{CommitTS: w.TS}
	}
	if r.ownsLock() {
		r.writes.Delete(engine.Lock, []byte(r.Key))
		r.writes.Delete(engine.Default, versionKey(r.Key, r.StartTS))
	}
	// The record is needed even without a lock, because the prewrite may be in flight.
	r.write(record{TS: r.StartTS, StartTS: r.StartTS, Rollback: true})
	return result{}
}

func (r *row) ownsLock() bool { return r.lock != nil && r.lock.StartTS == r.StartTS }

// outcome returns the record that ended the transaction on this key, or nil.
func (r *row) outcome() *record {
	for _, w := range r.records {
		if w.StartTS == r.StartTS {
			return &w
		}
	}
	return nil
}

func (r *row) write(w record) { r.writes.Put(engine.Write, versionKey(r.Key, w.TS), encode(w)) }

// load reads the lock and all records for the key.
func (r *row) load() error {
	data, err := r.snapshot.Get(engine.Lock, []byte(r.Key))
	if err == nil {
		err = json.Unmarshal(data, &r.lock)
	}
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return err
	}
	it, err := r.snapshot.Iterator(engine.Write,
		engine.IterOptions{Lower: versionKey(r.Key, math.MaxUint64), Upper: versionKey(r.Key, 0)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var w record
		err = json.Unmarshal(it.Value(), &w)
		r.records = append(r.records, w)
	}
	return errors.Join(err, it.Close())
}

// encode uses JSON so that requests and engine contents are human-readable.
func encode(v any) []byte {
	data, _ := json.Marshal(v) // can't fail for numbers and strings
	return data
}
