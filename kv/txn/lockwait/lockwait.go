// Queue: the requests that wait for pessimistic locks, by key and age.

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
	waiting []Wait // the oldest transaction first
	holder  uint64 // the transaction that has the lock; if the key is free, the first request's transaction
	free    bool   // the lock is released, and the first request was woken
}

// New returns an empty Queue, in which no request waits. You choose the fields of Queue, and New
// initializes them.
func New() *Queue {
	return &Queue{requests: map[uint64]Wait{}, keys: map[string]*line{}, transactions: map[uint64][]Wait{}}
}

// Add puts the request w into the queue, unless its wait would cause a deadlock. In w, the
// transaction w.StartTS wants to lock w.Key, and must wait for the transaction w.LockedBy. The
// queue identifies each transaction by its start timestamp. You may assume that
// w.LockedBy != w.StartTS, and that no request in the queue has w.ID.
//
// A key is "reserved" for a transaction if [Queue.Released] or [Queue.Remove] has chosen that
// transaction to lock the key next. The "holder" of a key is the transaction that has the key's
// lock or its reservation. The requests of all other transactions for the key wait for the holder.
// A reservation stops only younger transactions, but the caller has checked that already.
//
// Add has three steps.
//
// Step 1: w.LockedBy becomes the holder of w.Key. So the earlier requests of other transactions for
// w.Key now wait for w.LockedBy, too. If w.Key is reserved for w.LockedBy, the reservation stays.
// If w.Key is reserved for any other transaction, the reservation ends.
//
// Step 2: search for a chain of waits from the transaction w.LockedBy to the transaction w.StartTS.
// The chain can be one wait, or can lead through other transactions. From a transaction, follow
// each of its requests to the present holder of the request's key. Don't use the request's old
// LockedBy, because the holder can have changed. The search must not visit a transaction twice, and
// must end even if the queue already has a cycle. Such a cycle can form without a call of Add, when
// the holder of a key changes.
//
// Step 3: if there is no chain from w.LockedBy to w.StartTS, add w, and return nil. w stays in the
// queue until Remove. Otherwise don't add w, but keep the new holder of w.Key and any other change
// of step 1. Return a DeadlockError whose Cycle has the waits of one chain, and then w. In each of
// these waits, set LockedBy to the present holder of its key.
//
// Example: transaction 10 waits for 20, and 20 waits for 30. A request with StartTS 30 and LockedBy
// 10 gets a DeadlockError. The cycle has the waits of 10, 20 and 30, in this order.
func (q *Queue) Add(w Wait) error {
	l := q.keys[string(w.Key)]
	if l != nil && l.holder != w.LockedBy {
		q.Locked(w.Key, w.LockedBy)
	}
	if path := q.path(w.LockedBy, w.StartTS, map[uint64]bool{}); path != nil {
		return &DeadlockError{Cycle: append(path, w)}
	}
	if l == nil {
		l = &line{holder: w.LockedBy}
		q.keys[string(w.Key)] = l
	}
	at, _ := slices.BinarySearchFunc(l.waiting, w, func(a, b Wait) int {
		return cmp.Or(cmp.Compare(a.StartTS, b.StartTS), cmp.Compare(a.ID, b.ID))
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

// Locked tells the queue that a transaction has locked key. startTS is the start timestamp of that
// transaction. If the queue has no request for key, not even a woken one, nothing changes.
// Otherwise:
//   - That transaction becomes the key's holder, even if key was reserved for another transaction.
//   - key is no longer reserved.
func (q *Queue) Locked(key []byte, startTS uint64) {
	if l := q.keys[string(key)]; l != nil {
		l.holder, l.free = startTS, false
	}
}

// Released tells the queue that key is no longer locked. Released chooses one of the queue's
// requests for key, and returns the ID of that request. The caller then wakes the request. A
// request that was woken before can be chosen again. If the queue has no request for key, ok is
// false.
//
// Choose the request with the lowest StartTS, so that no transaction waits forever. Among requests
// with the same StartTS, choose the lowest ID.
//
// Example: the requests (ID 1, StartTS 20), (ID 2, StartTS 10) and (ID 3, StartTS 10) wait for key.
// Released returns 2.
//
// Afterwards:
//   - The chosen request is still in the queue.
//   - key is reserved for the transaction of the chosen request.
//   - That transaction is the key's holder, so the requests of other transactions for key now wait
//     for it.
func (q *Queue) Released(key []byte) (wake uint64, ok bool) {
	l := q.keys[string(key)]
	if l == nil {
		return 0, false
	}
	l.holder, l.free = l.waiting[0].StartTS, true
	return l.waiting[0].ID, true
}

// Reserved returns the start timestamp of the transaction for which key is reserved, or 0 if key is
// not reserved. The caller uses the result to prevent younger transactions from locking the key.
func (q *Queue) Reserved(key []byte) (startTS uint64) {
	if l := q.keys[string(key)]; l != nil && l.free {
		return l.holder
	}
	return 0
}

// Remove removes the request with this id from the queue. If a woken request leaves without locking
// its key, Remove also chooses the next request to wake. Without this, the other requests would
// wait for a key that no transaction has locked.
//
// If no request has this id, change nothing, and return ok = false. Otherwise remove the request.
// Then the first case that fits applies to the request's key:
//  1. The queue has no other request for the key. End the key's reservation, if it has one, and
//     return ok = false.
//  2. The key is reserved, and the removed request is the one that was chosen for this reservation.
//     Choose the key's request with the lowest StartTS, and among equals the lowest ID. Reserve the
//     key for the transaction of the new choice, as [Queue.Released] does. Leave the new choice in
//     the queue, and return its ID and true.
//  3. Otherwise change nothing else. Return ok = false.
//
// Example: the requests 1 and 2 wait for a key, and Released has chosen request 1. Remove(1)
// returns 2 and true. But if Locked ends the reservation before Remove(1), ok is false.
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
		return q.Released(w.Key)
	}
	return 0, false
}

// Waits returns the requests that wait for another transaction, in ascending order of ID.
//
// The holder of a key is the transaction that has the key's lock or its reservation now. For each
// request in the queue, one of two cases applies:
//   - The request's own transaction is the holder of its key: leave the request out.
//   - Otherwise return it with LockedBy set to the holder. The holder can differ from the LockedBy
//     that was passed to Add.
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
