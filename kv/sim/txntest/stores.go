// The stores: their regions and their faults.

package txntest

import (
	"slices"

	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
)

// region is a key range and its leader.
type region struct {
	txn.Leadership          // Term increases with each new leader, Version with each split or merge
	keys           [][]byte // the region's single-letter keys, in order
	store          int      // the index of the leader's store in simulation.stores
}

// store is a store's in-memory state.
type store struct {
	txn.Timestamps
	waits *lockwait.Table
}

func newStore() *store { return &store{waits: lockwait.NewTable()} }

// key returns the i-th key, which is a single letter: a, b, c and so on.
func key(i int) []byte { return []byte{'a' + byte(i)} }

// letters returns the single-letter keys, in order.
func (s *simulation) letters() (keys [][]byte) {
	for i := range s.Keys {
		keys = append(keys, key(i))
	}
	return keys
}

// createRegions creates the stores and one region, then performs up to three random splits or
// merges, each with a leader change.
func (s *simulation) createRegions() {
	for i := range s.stores {
		s.stores[i] = newStore()
	}
	s.regions = []*region{{keys: s.letters()}}
	for range s.random.IntN(4) {
		s.splitOrMerge()
		s.changeLeader()
	}
}

// regionOf returns a key's region, which depends only on the key's first letter.
func (s *simulation) regionOf(key []byte) *region {
	// The regions are sorted, so the key is in the first region whose last key is not below it.
	endsAtOrAfterKey := func(r *region) bool { return key[0] <= r.keys[len(r.keys)-1][0] }
	return s.regions[slices.IndexFunc(s.regions, endsAtOrAfterKey)]
}

// splitOrMerge picks a random key other than the first. If a region starts at that key, it is
// merged into its left neighbour. Otherwise the region containing the key is split there.
func (s *simulation) splitOrMerge() {
	if s.Keys == 1 {
		return
	}
	start := key(1 + s.random.IntN(s.Keys-1))
	r := s.regionOf(start)
	r.Version++
	keysBefore := int(start[0] - r.keys[0][0]) // keys are consecutive letters
	if keysBefore > 0 {
		s.split(r, keysBefore)
	} else {
		s.mergeIntoLeft(r)
	}
}

// split keeps a region's first n keys and moves the rest to a new region.
func (s *simulation) split(r *region, n int) {
	s.event("a region begins at %s", r.keys[n])
	s.cover("split")
	s.lastRegionID++
	right := &region{Leadership: txn.Leadership{RegionID: s.lastRegionID}, keys: r.keys[n:], store: r.store}
	r.keys = r.keys[:n]
	s.regions = slices.Insert(s.regions, slices.Index(s.regions, r)+1, right)
}

func (s *simulation) mergeIntoLeft(r *region) {
	s.event("the region that begins at %s is merged", r.keys[0])
	s.cover("merge")
	at := slices.Index(s.regions, r)
	left := s.regions[at-1]
	left.keys = slices.Concat(left.keys, r.keys)
	left.Version++
	s.regions = slices.Delete(s.regions, at, at+1)
}

func (s *simulation) changeLeader() {
	r := s.regions[s.random.IntN(len(s.regions))]
	r.store = s.random.IntN(len(s.stores))
	r.Term++
	s.event("store %d leads %s", r.store, r.keys)
}

// restartStore makes a store forget everything except its data.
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
	// After a read at most 10 ms ahead, a fast commit waits. After a read further ahead, it falls
	// back to two-phase commit. The two limits cover both cases.
	limitsMillis := []uint64{10, slowMillis}
	maxAheadMillis := limitsMillis[s.random.IntN(len(limitsMillis))]
	r := s.regions[s.random.IntN(len(s.regions))]
	ts := s.lastTS + s.random.Uint64N(maxAheadMillis*millisecond)
	s.event("a client reads %s at %d", r.keys, ts)
	s.stores[r.store].Observe(txn.Reading(ts))
}
