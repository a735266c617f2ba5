// Table: all requests that wait for locks in a store, in the terms of the commands of package txn.

package lockwait

import (
	"errors"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Request is a request that may wait several times. Whenever it is woken, its driver runs its command again.
type Request struct {
	StartTS uint64
	Tag     []byte // see Wait
	Wake    func() // must not call the table; may be called again before the request has run

	id      uint64 // in the queue, or 0
	watches string // the key of Watch, or ""
}

// Table holds the waiting requests of a store. Make it with NewTable. It must not be used by several goroutines at once.
type Table struct {
	queue    *Queue
	lastID   uint64
	queued   map[uint64]*Request
	watchers map[string][]*Request
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{queue: New(), queued: map[uint64]*Request{}, watchers: map[string][]*Request{}}
}

// Enqueue decides whether a request for pessimistic locks waits. result is the error of txn.LockKeys, and the keys are still
// latched. The request waits if it has met a lock, or if a key is reserved for an older transaction; then its batch must not be
// written. Otherwise the Wait is nil. Error: DeadlockError.
func (t *Table) Enqueue(r *Request, keys []txn.LockKey, result error) (*Wait, error) {
	w := Wait{StartTS: r.StartTS, Tag: r.Tag}
	if locked, ok := errors.AsType[*txn.KeyIsLockedError](result); ok {
		w.Key, w.LockedBy = locked.Key, locked.Lock.StartTS
	}
	for _, k := range keys {
		if other := t.queue.Reserved(k.Key); result == nil && other > 0 && other < r.StartTS {
			w.Key, w.LockedBy = k.Key, other
		}
	}
	if w.Key == nil {
		return nil, nil // it keeps its reservation until its locks are written
	}
	t.Leave(r)
	t.lastID++
	w.ID = t.lastID
	if err := t.queue.Add(w); err != nil {
		return nil, err
	}
	r.id, t.queued[w.ID] = w.ID, r
	return &w, nil
}

// ReadAwaits returns the lock that a read with this result waits for, or nil.
func ReadAwaits(pairs []txn.Pair) *txn.KeyIsLockedError {
	for _, pair := range pairs {
		if locked, ok := errors.AsType[*txn.KeyIsLockedError](pair.Err); ok {
			return locked
		}
	}
	return nil
}

// PrewriteAwaits returns the lock that a prewrite with this result waits for, or nil. It waits only for older transactions, so
// prewrites never wait in a cycle (like "wait-die" of Rosenkrantz et al. 1978, with the ages reversed).
// Little is lost: if a younger one commits, the prewrite conflicts with it anyway.
func PrewriteAwaits(startTS uint64, result txn.Prewritten) *txn.KeyIsLockedError {
	younger := func(l *txn.KeyIsLockedError) bool { return l.Lock.StartTS > startTS }
	if len(result.Locked) == 0 || slices.ContainsFunc(result.Locked, younger) {
		return nil
	}
	return result.Locked[0]
}

// Watch lets a read or a prewrite wait until the lock of a key is released. A caller that has not latched the key must look at the
// lock again afterwards: it may be gone already.
func (t *Table) Watch(r *Request, key []byte) {
	t.Leave(r)
	r.watches = string(key)
	t.watchers[r.watches] = append(t.watchers[r.watches], r)
}

// Leave ends the wait of a request, if there is one. Call it when the request has ended, however it has ended.
func (t *Table) Leave(r *Request) {
	if rest := slices.DeleteFunc(t.watchers[r.watches], func(other *Request) bool { return other == r }); len(rest) > 0 {
		t.watchers[r.watches] = rest
	} else {
		delete(t.watchers, r.watches)
	}
	delete(t.queued, r.id)
	t.wake(t.queue.Remove(r.id))
	r.id, r.watches = 0, ""
}

// Written wakes the requests for the locks that a batch of the transaction startTS has removed. Call it after the write, while the
// keys are latched.
func (t *Table) Written(batch *engine.Batch, startTS uint64) {
	if len(t.queued)+len(t.watchers) == 0 {
		return
	}
	for op := range batch.Ops() {
		if op.CF != engine.Lock {
			continue
		}
		key, _ := mvcc.Key(op.Key).User() // a command has just encoded it
		if op.Kind == engine.OpPut {
			t.queue.Locked(key, startTS)
			continue
		}
		t.wake(t.queue.Released(key))
		for _, r := range t.watchers[string(key)] {
			r.Wake()
		}
		delete(t.watchers, string(key))
	}
}

// Waits returns the waits for pessimistic locks: see Queue.Waits.
func (t *Table) Waits() []Wait { return t.queue.Waits() }

func (t *Table) wake(id uint64, ok bool) {
	if ok {
		t.queued[id].Wake()
	}
}
