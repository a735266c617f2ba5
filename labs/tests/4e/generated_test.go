// Generated commands and queue calls, each checked against a model of its contract.
//
// A few of the generated cases are "large". explain.Grows and Case.Scale enlarge only those cases.
// When a lock is released, the queue wakes one request and reserves the key for it. See
// harness_test.go for the queue command notation.

package stage4e_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/txn/lockwait"
	"tinykv/labs/tests/txnmodel"
)

// Package txnmodel runs random commands and compares each result with a model of the contracts.
func TestGeneratedCommands(t *testing.T) {
	explain.Generate(t, "4e", 400, func(c *explain.Case) {
		txnmodel.Run(c, txnmodel.Rules{Lock: newest, Unlock: released, Reported: reported,
			Others: []explain.Rule{exclusive, ended}})
	})
}

// model is a simple version of lockwait.Queue that keeps all requests in one list.
type model struct {
	requests []lockwait.Wait   // in ID order
	holder   map[string]uint64 // by key: the transaction holding its lock or reservation
	woken    map[string]uint64 // by key: the ID of the request it is reserved for, or 0
}

// waits returns the requests waiting for another transaction.
func (m *model) waits() (waits []lockwait.Wait) {
	for _, w := range m.requests {
		w.LockedBy = m.holder[string(w.Key)]
		if w.LockedBy != w.StartTS {
			waits = append(waits, w)
		}
	}
	return waits
}

// cycles returns all deadlocks that a new request would create. path is a chain of waits: path[0]
// is the new request, and path[i].LockedBy equals path[i+1].StartTS. cycles extends the path in
// every possible way. Each cycle ends with the new request, as in a DeadlockError.
func (m *model) cycles(path ...lockwait.Wait) (all [][]lockwait.Wait) {
	next := path[len(path)-1].LockedBy
	if next == path[0].StartTS {
		return [][]lockwait.Wait{slices.Concat(path[1:], path[:1])}
	}
	if slices.ContainsFunc(path, func(w lockwait.Wait) bool { return w.StartTS == next }) {
		return nil // the path has reached a cycle among other transactions
	}
	for _, w := range m.waits() {
		if w.StartTS == next {
			all = append(all, m.cycles(append(slices.Clone(path), w)...)...)
		}
	}
	return all
}

// add adds request w unless it closes a cycle. It returns the command's valid results: if w closes
// several cycles, the queue may report any of them. format renders a cycle as text.
func (m *model) add(w lockwait.Wait, format func([]lockwait.Wait) string) (results []string) {
	if key := string(w.Key); w.LockedBy != m.holder[key] { // the key has a new holder
		m.holder[key], m.woken[key] = w.LockedBy, 0
	}
	for _, cycle := range m.cycles(w) {
		results = append(results, "Deadlock("+format(cycle)+")")
	}
	if results != nil {
		return results
	}
	m.requests = append(m.requests, w)
	return []string{"ok"}
}

// release reserves a key for its lowest-ranked request and returns the result of Released.
func (m *model) release(key string) string {
	m.woken[key] = 0
	lowest := uint64(math.MaxUint64)
	for _, w := range m.requests {
		if string(w.Key) == key && w.Rank() < lowest {
			lowest = w.Rank()
			m.woken[key], m.holder[key] = w.ID, w.StartTS
		}
	}
	return wakeText(m.woken[key], m.woken[key] > 0)
}

// remove removes the request for key with the given id and returns the result of Remove.
func (m *model) remove(id uint64, key string) string {
	m.requests = slices.DeleteFunc(m.requests, func(w lockwait.Wait) bool { return w.ID == id })
	if id > 0 && m.woken[key] == id { // a woken request passes its key on
		return m.release(key)
	}
	return wakeText(0, false)
}

// addLargeQueue adds many initial requests to a large case. It adds nothing to a small case.
// add(ts, key, holder) makes transaction ts wait for holder on key.
func addLargeQueue(c *explain.Case, add func(ts uint64, key string, holder uint64)) {
	shape := explain.Grows(c, "a chain", "one key", "one transaction", "a chain")
	n := uint64(c.Scale(0, 270))
	for i := range n {
		key := fmt.Sprint("k", i)
		switch {
		case shape == "one key": // the oldest transaction comes last
			add(1000-i, "a", 10)
		case shape == "one transaction" && i < n-1: // transaction 10 waits for many others
			add(10, key, 100+i)
		case shape == "one transaction": // its last request waits for transaction 20
			add(10, key, 20)
		case i == 0: // the chain leads from transaction 10 to transaction 20
			add(10, key, 101)
		case i < n-1:
			add(100+i, key, 101+i)
		default:
			add(100+i, key, 20)
		}
	}
	// Random commands would rarely close the long cycle before creating a shorter one.
	if n > 0 {
		add(20, "last", 10)
	}
}

// The test sends random commands to a queue and to the model. After each command, it compares their
// results, waits and reservations.
func TestGeneratedQueues(t *testing.T) {
	explain.Generate(t, "4e", 1000, func(c *explain.Case) {
		h := newHarness(c, cycles)
		m := &model{holder: map[string]uint64{}, woken: map[string]uint64{}}
		keys := []string{"a", "b", "c", "d"}
		keys = keys[:2+c.IntN(3)]
		transactions := []uint64{10, 20, 30, 40, 50}
		transactions = transactions[:3+c.IntN(3)]
		withoutLocks := explain.Pick[uint64](c, 0, 10, 20) // this transaction is requesting its first lock
		var lastID uint64

		// add makes transaction ts wait for holder on key, in both the model and the queue.
		add := func(ts uint64, key string, holder uint64) {
			lastID++
			w := lockwait.Wait{
				ID:       lastID,
				StartTS:  ts,
				Key:      []byte(key),
				LockedBy: holder,
				Tag:      fmt.Append(nil, lastID),
				First:    ts == withoutLocks,
			}
			reserved := m.woken[key] > 0 && holder == m.holder[key]
			if reserved && w.Rank() < h.added[m.woken[key]].Rank() {
				return // this request would take the key instead of waiting
			}
			command := fmt.Sprintf("add %d %d %s %d", w.ID, ts, key, holder)
			if w.First {
				command += " first"
			}
			h.Rule = cycles
			h.added[w.ID] = w
			wants := m.add(w, h.waitsText)
			h.expect(command, wants...)
		}
		addLargeQueue(c, add)

		for range c.Steps(30) {
			key := explain.Pick(c, keys...)
			ts := explain.Pick(c, transactions...)
			switch explain.Pick(c, "add", "add", "add", "released", "remove", "remove", "locked") {
			case "add":
				// The request usually names the key's current holder, and sometimes a new one.
				holder := explain.Pick(c, m.holder[key], m.holder[key], 0)
				anyTransaction := explain.Pick(c, transactions...)
				if holder == 0 {
					holder = anyTransaction
				}
				if ts != holder {
					add(ts, key, holder)
				}
			case "released":
				h.Rule = byRank
				h.expect("released "+key, m.release(key))
			case "remove":
				anyID := uint64(c.IntN(int(lastID) + 1))
				id := explain.Pick(c, m.woken[key], anyID)
				h.expect(fmt.Sprint("remove ", id), m.remove(id, string(h.added[id].Key)))
			default: // "locked"
				m.holder[key], m.woken[key] = ts, 0
				h.Rule = explain.NoRule
				h.expect(fmt.Sprint("locked ", key, " ", ts), "ok")
			}
			h.compareState(m, keys)
		}
	})
}

// compareState compares the queue's waits and each key's reservation with the model. The report
// includes these checks only if one of them fails.
func (h *harness) compareState(m *model, keys []string) {
	steps := h.Steps()
	h.Rule = follows
	h.expect("waits", h.waitsText(m.waits()))
	h.Rule = explain.NoRule // any command may have left a wrong reservation
	for _, key := range keys {
		h.ForgetSteps(steps)
		woken := h.added[m.woken[key]] // the zero Wait if the key is not reserved
		h.expect("reserved "+key, fmt.Sprint(woken.StartTS))
	}
	h.ForgetSteps(steps)
}
