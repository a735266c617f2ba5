// The stores: their regions, their faults, and how a request reaches one and is executed.

package txntest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// region is a range of the keys, with its leader.
type region struct {
	txn.Leadership
	keys  [][]byte
	store int
}

// Errors beyond those of package txn.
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
		s.stores[i] = &txn.Timestamps{}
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

// splitOrMerge begins a region at a random key, or merges the region that begins there into its left neighbour.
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
		s.regions = slices.Insert(s.regions, at+1, &region{Leadership: txn.Leadership{RegionID: id}, keys: r.keys[n:], store: r.store})
		r.keys = r.keys[:n]
		return
	}
	s.event("the region that begins at %s is merged", start)
	s.cover("merge")
	left := s.regions[at-1]
	left.keys, left.Version = slices.Concat(left.keys, r.keys), left.Version+1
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
	s.stores[store] = &txn.Timestamps{}
	for _, r := range s.regions {
		if r.store == store {
			r.Term++
		}
	}
}

// readAhead reads a key at a timestamp that the scheduler has not allocated yet.
func (s *simulation) readAhead() {
	ahead := []uint64{10, slowMillis}[s.random.IntN(2)] // stores notice only the second kind
	r, ts := s.regions[s.random.IntN(len(s.regions))], s.lastTS+s.random.Uint64N(ahead*millisecond)
	s.event("a client reads %s at %d", r.keys, ts)
	s.stores[r.store].Observe(txn.Reading(ts))
}

// command is a command of package txn on keys of one region.
type command struct {
	text   string
	access txn.Access
	run    func(engine.Snapshot, *region) (result any, _ *engine.Batch, _ error)
	once   bool // the network doesn't repeat it: the client relies on knowing of all copies
}

// request is a command on its way to a region.
type request struct {
	command
	to      *region
	version uint64                      // of the region, as the client knew it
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
		result, err := s.execute(m)
		if s.chance(s.lostResponse) {
			s.event("%s -> %s; the response is lost", m.text, orOK(result, err))
			return
		}
		s.event("%s -> %s", m.text, orOK(result, err))
		m.respond(result, err)
	})
}

// execute runs a command on the leader of its region and writes its batch, as one step.
func (s *simulation) execute(m *request) (result any, err error) {
	switch {
	case m.version != m.to.Version:
		return nil, errStale
	case s.chance(s.failed):
		return nil, errFailed
	}
	store := s.stores[m.to.store]
	store.Observe(m.access)
	snap, err := s.engine.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	batch, err := store.Run(snap, m.access, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		result, batch, err = m.run(snap, m.to)
		return batch, err
	})
	if err == nil && batch != nil {
		if err = s.engine.Write(batch, engine.Buffered); err == nil {
			err = s.recordCommits(batch)
		}
	}
	if errors.As(err, new(*txn.TooOldError)) {
		s.cover("too old")
	}
	s.history.checkError(m.text, err)
	return result, err
}
