// Queue: the requests that wait for pessimistic locks, by key and rank.

package lockwait

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Wait is a request that waits for a lock.
type Wait struct {
	ID       uint64 // identifies the request
	StartTS  uint64 // identifies its transaction
	Key      []byte
	LockedBy uint64 // the transaction that has the lock, or that is about to take it
	Tag      []byte // from the client, for reports
	First    bool   // the transaction holds no lock yet
}

// firstLockHandicap is half a second as a difference of timestamps, which have their milliseconds
// above 18 logical bits.
const firstLockHandicap = 500 << 18

// Rank is the request's place in the queue of its key: the lowest rank goes first. An older
// transaction has a lower rank.
//
// A transaction that waits while it holds locks keeps their queues waiting, too. So a request for a
// first lock lets it go ahead, unless it began more than half a second later. That bound prevents
// starvation.
func (w Wait) Rank() uint64 {
	if w.First {
		return w.StartTS + firstLockHandicap
	}
	return w.StartTS
}

// DeadlockError means that the transaction waits for a transaction that waits for it. Roll it back
// and start it again.
type DeadlockError struct {
	// Cycle lists the waits in order: the LockedBy of each wait is the StartTS of the next one. The
	// last wait is the one that was refused, and it waits for the transaction of the first.
	Cycle []Wait
}

func (e *DeadlockError) Error() string {
	var waits []string
	for _, w := range e.Cycle {
		waits = append(waits, fmt.Sprintf("transaction %d waits for %d on key %.32q", w.StartTS, w.LockedBy, w.Key))
	}
	return "deadlock: " + strings.Join(waits, ", ")
}

// Queue holds the waiting requests of a store. Make it with New. It must not be used by several
// goroutines at once.
//
// All requests for a key wait for one transaction, the key's holder. That is the transaction that
// has the key's lock, or for which the key is reserved (see Released). A transaction may have
// several requests. The queue knows a key only while it has a request for that key.
type Queue struct {
	requests     map[uint64]Wait
	keys         map[string]*line
	transactions map[uint64][]Wait // the requests of each transaction; usually one
}

// line is the requests that wait for one key.
type line struct {
	waiting []Wait // the lowest rank first
	holder  uint64 // the transaction that has the lock; if the key is free, the first request's transaction
	free    bool   // the lock is released, and the first request was woken
}

// New returns an empty Queue, in which no request waits and no key is reserved.
func New() *Queue {
	return &Queue{requests: map[uint64]Wait{}, keys: map[string]*line{}, transactions: map[uint64][]Wait{}}
}

// Add queues w until [Queue.Remove]. If the wait would close a cycle, Add returns a [DeadlockError]
// with one such cycle instead, whose waits name the current holders. Either way w.LockedBy is the
// holder of w.Key from now on, which ends a reservation for any other transaction.
//
// w.ID must be new, and w.LockedBy must not be w.StartTS. If the key is reserved for w.LockedBy,
// the woken request must come before w in the order of [Queue.Released].
//
// The queue may already contain a cycle, because holders change. Add examines each transaction at
// most once.
func (q *Queue) Add(w Wait) error {
	l := q.keys[string(w.Key)]
	if l != nil && l.holder != w.LockedBy {
		q.Locked(w.Key, w.LockedBy)
	}
	// The new wait closes a cycle if the holder already waits for this transaction, directly or
	// through others.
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

// path returns the waits by which transaction "from" waits for transaction "to", or nil if it
// doesn't.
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

// Locked tells the queue that the transaction startTS has locked key. That ends any reservation of
// the key.
func (q *Queue) Locked(key []byte, startTS uint64) {
	if l := q.keys[string(key)]; l != nil {
		l.holder, l.free = startTS, false
	}
}

// Released tells the queue that key is no longer locked, and returns the ID of the request to wake,
// if the key has any requests. It chooses the lowest [Wait.Rank], and among equals the lowest ID,
// even if that request was woken before. The request stays in the queue, and the key is reserved
// for its transaction.
func (q *Queue) Released(key []byte) (wake uint64, ok bool) {
	l := q.keys[string(key)]
	if l == nil {
		return 0, false
	}
	l.holder, l.free = l.waiting[0].StartTS, true
	return l.waiting[0].ID, true
}

// Reserved returns the start timestamp of the transaction for which key is reserved, or 0 if key is
// not reserved. The caller uses the result to keep requests of a higher rank from locking the key.
func (q *Queue) Reserved(key []byte) (startTS uint64) {
	if l := q.keys[string(key)]; l != nil && l.free {
		return l.holder
	}
	return 0
}

// Remove removes the request with this id, if there is one. A reservation lasts no longer than the
// request that was woken for it. If the removal would leave requests waiting for a key without a
// holder, Remove returns one to wake, as [Queue.Released] does.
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
		// The woken request has left without taking the key, so no release will wake the next one.
		return q.Released(w.Key)
	}
	return 0, false
}

// Waits returns the requests that wait for another transaction now, in ascending order of ID.
// LockedBy names that transaction.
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
