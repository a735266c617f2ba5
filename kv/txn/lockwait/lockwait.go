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

// DeadlockError : the transaction waits for a transaction that waits for it. Roll it back and start it again.
type DeadlockError struct {
	// Cycle has the waits, each for the transaction of the next one, which is its LockedBy. The last is the wait that was refused.
	Cycle []Wait
}

func (e *DeadlockError) Error() string {
	var waits []string
	for _, w := range e.Cycle {
		waits = append(waits, fmt.Sprintf("transaction %d waits for %d on key %.32q", w.StartTS, w.LockedBy, w.Key))
	}
	return "deadlock: " + strings.Join(waits, ", ")
}

// Queue holds the waiting requests of a store. Make it with New. It must not be used by several goroutines at once.
//
// All requests for a key wait for one transaction, the key's holder. That is the transaction that has its lock, or for which it is
// reserved. A transaction may have several requests. The queue knows a key only while a request for it is there.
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

// New returns a queue that has no requests, and knows the holder of no key.
func New() *Queue {
	return &Queue{requests: map[uint64]Wait{}, keys: map[string]*line{}, transactions: map[uint64][]Wait{}}
}

// Add puts a request with a new ID into the queue, where it stays until Remove. w.LockedBy is another transaction, and the key's
// holder from now on, even if Add fails. If that is a new holder, a reservation ends. Otherwise it stays, and w belongs to a younger
// transaction: an older one wouldn't wait.
//
// If the holder waits for w's transaction, directly or through others, none of them could ever go on. Then the request is not
// added, and the error is a DeadlockError with one such cycle. The search must visit no transaction twice: new holders can close
// cycles that Add has never seen.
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

// path returns the waits by which transaction "from" waits for transaction "to", or nil if it doesn't.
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

// Locked reports that a transaction has locked a key. It is the holder now, also if it has overtaken the queue, and a reservation
// ends.
func (q *Queue) Locked(key []byte, startTS uint64) {
	if l := q.keys[string(key)]; l != nil {
		l.holder, l.free = startTS, false
	}
}

// Released reports that the lock of a key is free, and returns the request to wake, if there is one for the key. So that no
// transaction starves, it picks the oldest transaction's request; the lowest ID breaks a tie. The request stays in the queue, and the key is
// reserved for its transaction, which is the holder now.
func (q *Queue) Released(key []byte) (wake uint64, ok bool) {
	l := q.keys[string(key)]
	if l == nil {
		return 0, false
	}
	l.holder, l.free = l.waiting[0].StartTS, true
	return l.waiting[0].ID, true
}

// Reserved returns the transaction for which a free key is reserved, or 0. Younger transactions must not take the key meanwhile.
func (q *Queue) Reserved(key []byte) (startTS uint64) {
	if l := q.keys[string(key)]; l != nil && l.free {
		return l.holder
	}
	return 0
}

// Remove takes a request out of the queue; an unknown one is ignored. If the key is still reserved for this very request, no other
// event would wake the rest. So Remove passes the key on, and returns what Released returns.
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
	if l.waiting = slices.DeleteFunc(l.waiting, same); len(l.waiting) == 0 {
		delete(q.keys, string(w.Key))
	}
	if woken {
		return q.Released(w.Key)
	}
	return 0, false
}

// Waits returns the requests that wait for another transaction than their own, in the order of their IDs. LockedBy is the present
// holder of the key.
func (q *Queue) Waits() (waits []Wait) {
	for _, w := range q.requests {
		if w.LockedBy = q.keys[string(w.Key)].holder; w.LockedBy != w.StartTS {
			waits = append(waits, w)
		}
	}
	slices.SortFunc(waits, func(a, b Wait) int { return cmp.Compare(a.ID, b.ID) })
	return waits
}
