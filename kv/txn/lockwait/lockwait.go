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

// New returns an empty queue. The queue has no requests, and knows no key and no holder.
func New() *Queue {
	return &Queue{requests: map[uint64]Wait{}, keys: map[string]*line{}, transactions: map[uint64][]Wait{}}
}

// Add puts the request w into the queue. The request stays there until Remove.
//
// You may assume that no request in the queue has w.ID, and that w.LockedBy != w.StartTS.
//
// The holder of a key is the transaction for which the key's requests wait. Add makes w.LockedBy
// the holder of w.Key, even if Add returns an error.
//
// w.Key can be reserved: Released has chosen a transaction that should lock the key next.
//   - If the key is reserved for w.LockedBy, the reservation stays. In this case you may assume
//     that w.StartTS > w.LockedBy.
//   - If the key is reserved, but not for w.LockedBy, the reservation ends.
//
// A deadlock arises if the holder itself waits for w's transaction, directly or through other
// transactions. Then Add doesn't add w, and returns a DeadlockError with one such cycle of waits.
//
// Example: transaction 10 waits for 20, and 20 waits for 30. A request with StartTS 30 and LockedBy
// 10 gets a DeadlockError. The cycle has the waits of 10, 20 and 30, in this order.
//
// The search for the cycle must not visit a transaction twice. When the holder of a key changes, a
// cycle can form without a call of Add. The search must end even if the queue has such a cycle.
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

// Locked tells the queue that the transaction that began at startTS has locked key. That
// transaction is the key's holder now, even if the key was reserved for another transaction. The
// key is no longer reserved. If no request waits for key, nothing changes.
func (q *Queue) Locked(key []byte, startTS uint64) {
	if l := q.keys[string(key)]; l != nil {
		l.holder, l.free = startTS, false
	}
}

// Released tells the queue that the lock of key is free. It returns the ID of the request to wake,
// or false if no request waits for key.
//
// Released chooses the request with the lowest StartTS, so that no transaction waits forever. Among
// requests with the same StartTS, Released chooses the lowest ID.
//
// Example: the requests (ID 1, StartTS 20), (ID 2, StartTS 10) and (ID 3, StartTS 10) wait for key.
// Released returns 2.
//
// The chosen request stays in the queue. The key is now reserved for the transaction of that
// request, and that transaction is the key's holder.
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

// Remove removes the request with this id from the queue. An unknown id changes nothing.
//
// Remove must wake another request if both conditions hold:
//   - The removed request was chosen to be woken, by Released or by an earlier call of Remove.
//   - The key is still reserved for the removed request. A reservation ends when Locked or Add
//     tells the queue that a transaction has locked the key.
//
// Then choose the next request for the key as Released does, and return what Released would return.
// Without this step, nothing would wake the remaining requests.
//
// In all other cases ok is false.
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

// Waits returns the requests in the queue, in the order of their IDs.
//   - In each returned request, LockedBy is the present holder of the key. That can differ from the
//     value that was passed to Add.
//   - A request is left out if its own transaction is the holder, because that request waits for no
//     other transaction.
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
