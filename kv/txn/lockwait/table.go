// Table: all requests waiting for locks on a store. It connects Queue to the commands in package
// txn. Requests for pessimistic locks wait in the queue (Enqueue). Reads and prewrites only watch a
// key until its lock is released (Watch).

package lockwait

import (
	"bytes"
	"errors"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Request is a request that may wait several times. Each time it is woken, the table's caller
// reruns the request's command.
type Request struct {
	StartTS uint64
	Tag     []byte // see Wait
	First   bool   // see txn.LockRequest
	Wake    func() // must not call the table; may be called again before the request has run

	// HandedOver may be nil. It is called when the request is still queued and its key passes to a
	// new holder, which may be its own transaction. It must not call the table.
	HandedOver func()

	wait    Wait   // see Request.Wait
	queued  bool   // whether it is in a queue
	watches string // the key passed to Watch, or ""
}

// Wait returns the request's most recent wait in a queue. LockedBy is the key's current holder.
func (r *Request) Wait() Wait { return r.wait }

// waitFor returns the request's wait for keys[at], without an ID.
func (r *Request) waitFor(keys []txn.LockKey, at int, holder uint64) Wait {
	// An earlier attempt at this request may have locked the preceding keys.
	first := r.First && at == 0
	return Wait{StartTS: r.StartTS, Key: keys[at].Key, LockedBy: holder, Tag: r.Tag, First: first}
}

// Table holds a store's waiting requests. Create one with NewTable. It is not safe for concurrent
// use.
type Table struct {
	queue    *Queue
	lastID   uint64                // the ID of the newest Wait
	queued   map[string][]*Request // requests added by Enqueue, by key
	watchers map[string][]*Request // requests added by Watch, by key
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{queue: New(), queued: map[string][]*Request{}, watchers: map[string][]*Request{}}
}

// Enqueue decides whether a request for pessimistic locks must wait. result is the error returned
// by txn.LockKeys. The keys must still be latched.
//
// The request waits for the first of its keys that is locked or is reserved for a request ahead of
// it. Enqueue returns that wait, and the caller must not write the batch from txn.LockKeys. If
// there is no such key, or result is an error other than txn.KeyIsLockedError, Enqueue returns nil.
// Error: DeadlockError.
func (t *Table) Enqueue(r *Request, keys []txn.LockKey, result error) (*Wait, error) {
	at, holder := t.firstBlocked(r, keys, result)
	if at == len(keys) {
		// Don't call Leave yet: a woken request keeps its reservation until its locks are written.
		return nil, nil
	}
	t.Leave(r)
	t.lastID++
	w := r.waitFor(keys, at, holder)
	w.ID = t.lastID
	if err := t.add(w); err != nil {
		return nil, err
	}
	r.wait = w
	r.queued = true
	t.queued[string(w.Key)] = append(t.queued[string(w.Key)], r)
	return &w, nil
}

// add adds a wait to the queue. If the wait closes a cycle whose victim is another request, add
// removes the victim from the queue and wakes it. When the victim retries, it closes the cycle
// itself and gets the DeadlockError.
func (t *Table) add(w Wait) error {
	for {
		err := t.queue.Add(w)
		// Add made w.LockedBy the key's holder, even if it failed.
		t.handOver(w.Key, w.LockedBy)
		deadlock, found := errors.AsType[*DeadlockError](err)
		if !found {
			return err
		}
		victim := deadlock.Cycle[Victim(deadlock.Cycle)]
		if victim.ID == w.ID {
			return err
		}
		requests := t.queued[string(victim.Key)]
		at := slices.IndexFunc(requests, func(r *Request) bool { return r.wait.ID == victim.ID })
		r := requests[at]
		t.Leave(r)
		r.Wake()
	}
}

// Victim returns the index of the wait to reject in order to break a cycle. This is the wait for
// the lowest key, or the last such wait if there are several. Another transaction in the cycle is
// waiting for a higher key that the victim holds, so a transaction that locks its keys in ascending
// order is never the victim.
func Victim(cycle []Wait) (at int) {
	for i, w := range cycle {
		if bytes.Compare(w.Key, cycle[at].Key) <= 0 {
			at = i
		}
	}
	return at
}

// Free returns the index of the first key the request must wait for, or len(keys) if there is none.
// It takes the same arguments as Enqueue but has no side effects.
func (t *Table) Free(r *Request, keys []txn.LockKey, result error) int {
	at, _ := t.firstBlocked(r, keys, result)
	return at
}

// firstBlocked returns the index of the first key the request must wait for, and that key's holder.
// The index is len(keys) if there is no such key.
func (t *Table) firstBlocked(r *Request, keys []txn.LockKey, result error) (at int, holder uint64) {
	locked, isLocked := errors.AsType[*txn.KeyIsLockedError](result)
	if result != nil && !isLocked {
		return len(keys), 0 // the request failed for another reason, so it doesn't wait
	}
	for i, k := range keys {
		if isLocked && bytes.Equal(k.Key, locked.Key) {
			return i, locked.Lock.StartTS
		}
		if reservedFor := t.queue.Reserved(k.Key); reservedFor > 0 && t.yields(r.waitFor(keys, i, reservedFor)) {
			return i, reservedFor
		}
	}
	return len(keys), 0
}

// yields reports whether w must yield its key to w.LockedBy, for which the key is reserved.
func (t *Table) yields(w Wait) bool {
	comesBefore := func(r *Request) bool { return r.StartTS == w.LockedBy && r.wait.Rank() <= w.Rank() }
	return w.LockedBy != w.StartTS && slices.ContainsFunc(t.queued[string(w.Key)], comesBefore)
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

// PrewriteAwaits returns the lock that a prewrite with this result waits for, or nil. The prewrite
// waits only if txn.PrewriteMayWait allows it for every lock it encountered.
func PrewriteAwaits(startTS uint64, result txn.Prewritten) *txn.KeyIsLockedError {
	forbidden := func(l *txn.KeyIsLockedError) bool { return !txn.PrewriteMayWait(startTS, l.Lock) }
	if len(result.Locked) == 0 || slices.ContainsFunc(result.Locked, forbidden) {
		return nil
	}
	return result.Locked[0]
}

// Watch makes a read or prewrite wait until a key's lock is released. A caller that hasn't latched
// the key must recheck the lock afterwards, because it may already be gone.
func (t *Table) Watch(r *Request, key []byte) {
	t.Leave(r)
	r.watches = string(key)
	t.watchers[r.watches] = append(t.watchers[r.watches], r)
}

// Leave ends a request's wait, if any. Call it when the request finishes, whatever the outcome.
func (t *Table) Leave(r *Request) {
	remove(t.watchers, r.watches, r)
	r.watches = ""
	if !r.queued {
		return
	}
	r.queued = false
	remove(t.queued, string(r.wait.Key), r)
	if id, ok := t.queue.Remove(r.wait.ID); ok {
		t.wake(r.wait.Key, id)
	}
}

// remove removes a request from a key's list.
func remove(lists map[string][]*Request, key string, r *Request) {
	rest := slices.DeleteFunc(lists[key], func(other *Request) bool { return other == r })
	if len(rest) > 0 {
		lists[key] = rest
	} else {
		delete(lists, key)
	}
}

// Written tells the table about a batch that transaction startTS has written. For each lock the
// batch puts, the transaction becomes the key's holder. For each lock the batch removes, Written
// wakes the next queued request and all watchers. Call it after the write, while the keys are still
// latched.
func (t *Table) Written(batch *engine.Batch, startTS uint64) {
	if len(t.queued)+len(t.watchers) == 0 {
		return
	}
	for op := range batch.Ops() {
		if op.CF != engine.Lock {
			continue
		}
		key, _ := mvcc.Key(op.Key).User() // can't fail: a command has just encoded the key
		if op.Kind == engine.OpPut {
			t.queue.Locked(key, startTS)
			t.handOver(key, startTS)
			continue
		}
		if id, ok := t.queue.Released(key); ok {
			t.wake(key, id)
		}
		for _, r := range t.watchers[string(key)] {
			r.Wake()
		}
		delete(t.watchers, string(key))
	}
}

// Waits returns the waits for pessimistic locks (see Queue.Waits).
func (t *Table) Waits() []Wait { return t.queue.Waits() }

// wake wakes the request for which the queue has reserved a key.
func (t *Table) wake(key []byte, id uint64) {
	for _, r := range t.queued[string(key)] {
		if r.wait.ID == id {
			r.Wake()
			t.handOver(key, r.StartTS)
		}
	}
}

// handOver tells the requests queued on a key which transaction they are waiting for.
func (t *Table) handOver(key []byte, holder uint64) {
	for _, r := range t.queued[string(key)] {
		if r.wait.LockedBy == holder {
			continue
		}
		r.wait.LockedBy = holder
		if r.HandedOver != nil {
			r.HandedOver()
		}
	}
}
