// The stores: their regions, their faults, and how a request reaches one and is executed.

package txntest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
)

// region is a range of the keys, with its leader.
type region struct {
	txn.Leadership
	keys  [][]byte
	store int
}

// store is what a store has in its memory.
type store struct {
	txn.Timestamps
	waits *lockwait.Table
}

func newStore() *store { return &store{waits: lockwait.NewTable()} }

// Errors beyond the errors of package txn.
var (
	errLost   = fmt.Errorf("no response: %w", context.DeadlineExceeded)
	errStale  = errors.New("the region has changed")
	errFailed = errors.New("an unrelated failure")
)

// key returns the name of a key.
func key(i int) []byte { return []byte{'a' + byte(i)} }

func (s *simulation) allKeys() (keys [][]byte) {
	for i := range s.Keys {
		keys = append(keys, key(i))
	}
	return keys
}

func (s *simulation) createRegions() {
	for i := range s.stores {
		s.stores[i] = newStore()
	}
	s.regions = []*region{{keys: s.allKeys()}}
	for range s.random.IntN(4) {
		s.splitOrMerge()
		s.changeLeader()
	}
}

// regionOf returns the region of a key.
func (s *simulation) regionOf(key []byte) *region {
	return s.regions[slices.IndexFunc(s.regions, func(r *region) bool { return key[0] <= r.keys[len(r.keys)-1][0] })]
}

// splitOrMerge begins a region at a random key, or merges the region that begins there into its
// left neighbour.
func (s *simulation) splitOrMerge() {
	if s.Keys == 1 {
		return
	}
	start := key(1 + s.random.IntN(s.Keys-1))
	r := s.regionOf(start)
	at := slices.Index(s.regions, r)
	r.Version++
	if n := int(start[0] - r.keys[0][0]); n > 0 {
		s.event("a region begins at %s", start)
		s.cover("split")
		id := uint64(s.coverage["split"])
		s.regions = slices.Insert(s.regions,
			at+1, &region{Leadership: txn.Leadership{RegionID: id}, keys: r.keys[n:], store: r.store})
		r.keys = r.keys[:n]
		return
	}
	s.event("the region that begins at %s is merged", start)
	s.cover("merge")
	left := s.regions[at-1]
	left.keys = slices.Concat(left.keys, r.keys)
	left.Version++
	s.regions = slices.Delete(s.regions, at, at+1)
}

func (s *simulation) changeLeader() {
	r := s.regions[s.random.IntN(len(s.regions))]
	r.store, r.Term = s.random.IntN(len(s.stores)), r.Term+1
	s.event("store %d leads %s", r.store, r.keys)
}

// restartStore lets a store forget everything but its data.
func (s *simulation) restartStore() {
	store := s.random.IntN(len(s.stores))
	s.event("store %d restarts", store)
	s.stores[store] = newStore()
	for _, r := range s.regions {
		if r.store == store {
			r.Term++
		}
	}
}

// readAhead reads a key at a timestamp that the scheduler has not allocated yet.
func (s *simulation) readAhead() {
	ahead := []uint64{10, slowMillis}[s.random.IntN(2)] // stores notice only the second kind
	r := s.regions[s.random.IntN(len(s.regions))]
	ts := s.lastTS + s.random.Uint64N(ahead*millisecond)
	s.event("a client reads %s at %d", r.keys, ts)
	s.stores[r.store].Observe(txn.Reading(ts))
}

// command is a command of package txn on keys of one region.
type command struct {
	text   string
	access txn.Access
	run    func(engine.Snapshot, *region) (result any, _ *engine.Batch, _ error)
	once   bool // the network doesn't repeat it: the client relies on knowing of all copies

	lockKeys []txn.LockKey // only in a request for pessimistic locks
}

// request is a command on its way to a region.
type request struct {
	command
	to      *region
	version uint64                      // the version of the region, as the client knew it
	respond func(result any, err error) // is called for each response that reaches the client
}

// post puts a request into the network.
func (s *simulation) post(m *request) {
	s.after(s.delay(), func() {
		if s.chance(s.lostRequest) {
			s.event("lost: %s", m.text)
			return
		}
		if !m.once && s.chance(s.repeated) {
			s.post(m)
		}
		s.serve(m)
	})
}

// serve executes a copy of a request, again whenever it is woken, and responds. A request waits for
// a random time, and sometimes not at all: no limit of the real stores may matter for safety.
func (s *simulation) serve(m *request) {
	store, patient, waiting := s.stores[m.to.store], !s.chance(s.impatient), false
	r := &lockwait.Request{StartTS: m.access.StartTS}
	attempt := func() {
		var result any
		err := errStale // it has waited in a store that has restarted, or that no longer leads
		if store == s.stores[m.to.store] {
			result, waiting, err = s.execute(m, r, patient)
		}
		if waiting = waiting && err != errStale; waiting {
			s.event("%s waits", m.text)
			return
		}
		store.waits.Leave(r)
		if s.chance(s.lostResponse) {
			s.event("%s -> %s; the response is lost", m.text, orOK(result, err))
			return
		}
		s.event("%s -> %s", m.text, orOK(result, err))
		m.respond(result, err)
	}
	r.Wake = func() {
		s.after(s.delay()/10, func() {
			if waiting {
				s.cover("woken " + strings.Fields(m.text)[2])
				attempt()
			}
		})
	}
	if attempt(); waiting {
		s.after(2*s.delay(), func() {
			if patient = false; waiting {
				attempt()
			}
		})
	}
}

// execute runs a command on the leader of its region and writes its batch, as one step. If the
// request is patient, it may wait in the store's table instead.
func (s *simulation) execute(m *request, r *lockwait.Request, patient bool) (result any, waits bool, err error) {
	switch {
	case m.version != m.to.Version:
		return nil, false, errStale
	case s.chance(s.failed):
		return nil, false, errFailed
	}
	store := s.stores[m.to.store]
	store.Observe(m.access)
	snap, err := s.engine.Snapshot()
	if err != nil {
		return nil, false, err
	}
	defer snap.Close()
	batch, err := store.Run(snap, m.access, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		result, batch, err = m.run(snap, m.to)
		return batch, err
	})
	if errors.As(err, new(*txn.TooOldError)) {
		s.cover("too old")
	}
	if s.history.checkError(m.text, err); patient {
		waits, deadlock := m.wait(store.waits, r, result, err)
		if deadlock != nil {
			s.cover("deadlock")
		}
		if waits || deadlock != nil {
			return nil, waits, deadlock
		}
	}
	if err == nil && batch != nil {
		if err = s.engine.Write(batch, engine.Buffered); err == nil {
			store.waits.Written(batch, m.access.StartTS)
			err = s.recordCommits(batch)
		}
		s.history.checkError(m.text, err)
	}
	return result, false, err
}

// wait puts a command with this result into the table, if it must wait. Error:
// lockwait.DeadlockError.
func (c command) wait(table *lockwait.Table, r *lockwait.Request, result any, err error) (waits bool, _ error) {
	var locked *txn.KeyIsLockedError
	switch result := result.(type) {
	case []txn.Pair:
		locked = lockwait.ReadAwaits(result)
	case txn.Prewritten:
		locked = lockwait.PrewriteAwaits(r.StartTS, result)
	case []txn.LockedKey:
		wait, deadlock := table.Enqueue(r, c.lockKeys, err)
		return wait != nil, deadlock
	}
	if locked != nil {
		table.Watch(r, locked.Key)
	}
	return locked != nil, nil
}
