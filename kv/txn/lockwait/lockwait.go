// Queue: the requests waiting for pessimistic locks, by key and rank.

package lockwait

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Wait is a request waiting for a lock.
type Wait struct {
	ID       uint64 // identifies the request
	StartTS  uint64 // identifies its transaction
	Key      []byte
	LockedBy uint64 // the transaction that holds the lock or is about to take it
	Tag      []byte // from the client, for reports
	First    bool   // the transaction doesn't hold any locks yet
}

// firstLockHandicap is half a second, expressed as a timestamp difference. Timestamps store
// milliseconds above 18 logical bits.
const firstLockHandicap = 500 << 18

// Rank is the request's position in its key's queue: the lowest rank goes first. An older
// transaction has a lower rank.
//
// A transaction that waits while holding locks also blocks the queues for those locks. A request
// for a first lock therefore yields to such a transaction, unless that transaction started more
// than half a second later. This bound prevents starvation.
func (w Wait) Rank() uint64 {
	if w.First {
		return w.StartTS + firstLockHandicap
	}
	return w.StartTS
}

// DeadlockError means that the transaction is waiting for another that is in turn waiting for it.
// Roll it back and restart it.
type DeadlockError struct {
	// Cycle lists the waits in order: each wait's LockedBy is the next one's StartTS. The last wait
	// is the one that was rejected, and it waits for the first one's transaction.
	Cycle []Wait
}

func (e *DeadlockError) Error() string {
	var waits []string
	for _, w := range e.Cycle {
		waits = append(waits, fmt.Sprintf("transaction %d waits for %d on key %.32q", w.StartTS, w.LockedBy, w.Key))
	}
	return "deadlock: " + strings.Join(waits, ", ")
}

// Queue holds a store's waiting requests. Create one with New. It is not safe for concurrent use.
//
// All requests for a key wait for the same transaction, the key's holder. This is the transaction
// that holds the key's lock, or for which the key is reserved (see Released). A transaction may
// have several requests. The queue tracks a key only while it has a request for that key.
type Queue struct {
	requests     map[uint64]Wait
	keys         map[string]*line
	transactions map[uint64][]Wait // each transaction's requests; usually just one
}

// line holds the requests waiting for one key.
type line struct {
	waiting []Wait // lowest rank first
	holder  uint64 // the transaction holding the lock or, if the key is free, the first request's transaction
	free    bool   // the lock was released and the first request was woken
}

// New returns an empty Queue, with no waiting requests and no reserved keys.
func New() *Queue {
	return &Queue{requests: map[uint64]Wait{}, keys: map[string]*line{}, transactions: map[uint64][]Wait{}}
}

// Add queues w until [Queue.Remove] removes it. If the wait would close a cycle, Add instead
// returns a [DeadlockError] with one such cycle, whose waits name the current holders. Either way,
// w.LockedBy becomes the holder of w.Key, which ends any reservation for another transaction.
//
// w.ID must be new, and w.LockedBy must differ from w.StartTS. If the key is reserved for
// w.LockedBy, the woken request must come before w in the order used by [Queue.Released].
//
// The queue may already contain a cycle, because holders change. Add examines each transaction at
// most once.
func (q *Queue) Add(w Wait) error {
	l := q.keys[string(w.Key)]
	if l != nil && l.holder != w.LockedBy {
		q.Locked(w.Key, w.LockedBy)
	}
	// The new wait closes a cycle if the holder is already waiting for this transaction, directly
	// or indirectly.
	if path := q.path(w.LockedBy, w.StartTS, map[uint64]bool{}); path != nil {
		return &DeadlockError{Cycle: append(path, w)}
	}
	if l == nil {
		l = &line{holder: w.LockedBy}
		q.keys[string(w.Key)] = l
	}
	at, _ := slices.BinarySearchFunc(l.waiting, w, func(a, b Wait) int {
		return cmp.Or(cmp.Compare(a.Rank(), b.Rank()), cmp.Compare(a.ID, b.ID))
	})
	l.waiting = slices.Insert(l.waiting, at, w)
	q.requests[w.ID] = w
	q.transactions[w.StartTS] = append(q.transactions[w.StartTS], w)
	return nil
}

// path returns the chain of waits from transaction "from" to transaction "to", or nil if there is
// none.
func (q *Queue) path(from, to uint64, visited map[uint64]bool) []Wait {
	visited[from] = true
	for _, w := range q.transactions[from] {
		w.LockedBy = q.keys[string(w.Key)].holder
		if w.LockedBy == to {
			return []Wait{w}
		}
		if visited[w.LockedBy] {
			continue
		}
		if rest := q.path(w.LockedBy, to, visited); rest != nil {
			return slices.Insert(rest, 0, w)
		}
	}
	return nil
}

// Locked tells the queue that transaction startTS has locked key. This ends any reservation on the
// key.
func (q *Queue) Locked(key []byte, startTS uint64) {
	if l := q.keys[string(key)]; l != nil {
		l.holder, l.free = startTS, false
	}
}

// Released tells the queue that key is no longer locked and, if the key has any requests, returns
// the ID of the one to wake. It chooses the lowest [Wait.Rank], breaking ties by lowest ID, even if
// that request has been woken before. The request stays in the queue, and the key is reserved for
// its transaction.
func (q *Queue) Released(key []byte) (wake uint64, ok bool) {
	l := q.keys[string(key)]
	if l == nil {
		return 0, false
	}
	l.holder, l.free = l.waiting[0].StartTS, true
	return l.waiting[0].ID, true
}

// Reserved returns the start timestamp of the transaction for which key is reserved, or 0 if it is
// not reserved. The caller uses the result to keep requests with a higher rank from locking the
// key.
func (q *Queue) Reserved(key []byte) (startTS uint64) {
	if l := q.keys[string(key)]; l != nil && l.free {
		return l.holder
	}
	return 0
}

// Remove removes the request with the given id, if any. A reservation never outlives the request
// that was woken for it. If the removal would leave requests waiting for a key that has no holder,
// Remove returns one to wake, as [Queue.Released] does.
func (q *Queue) Remove(id uint64) (wake uint64, ok bool) {
	w, ok := q.requests[id]
	if !ok {
		return 0, false
	}
	same := func(other Wait) bool { return other.ID == id }
	delete(q.requests, id)
	if rest := slices.DeleteFunc(q.transactions[w.StartTS], same); len(rest) > 0 {
		q.transactions[w.StartTS] = rest
	} else {
		delete(q.transactions, w.StartTS)
	}
	l := q.keys[string(w.Key)]
	woken := l.free && same(l.waiting[0])
	l.waiting = slices.DeleteFunc(l.waiting, same)
	if len(l.waiting) == 0 {
		delete(q.keys, string(w.Key))
	}
	if woken {
		// The woken request left without taking the key, so there will be no release to wake the
		// next one.
		return q.Released(w.Key)
	}
	return 0, false
}

// Waits returns the requests currently waiting for another transaction, in ascending ID order.
// LockedBy identifies that transaction.
func (q *Queue) Waits() (waits []Wait) {
	for _, w := range q.requests {
		w.LockedBy = q.keys[string(w.Key)].holder
		if w.LockedBy != w.StartTS {
			waits = append(waits, w)
		}
	}
	slices.SortFunc(waits, func(a, b Wait) int { return cmp.Compare(a.ID, b.ID) })
	return waits
}
