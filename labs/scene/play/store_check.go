// The invariants of a cluster of stores. Package regionmodel checks leaders, applied entries and
// data. This file adds what the client can observe:
//
//	acknowledged        a successful put was applied
//	range               it was applied by the region that owned its key
//	linearizable-read   a get never misses a put that was acknowledged before the get began
//	monotonic-read      nor one whose value an earlier get has returned

package main

import (
	"math"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// storeChecker holds the state for the checks.
type storeChecker struct {
	violations
	model   *regionmodel.Model
	writers map[string]region.Region // by KEY=VALUE: the region as it was when it applied the put
	instant int                      // orders the start and end times of requests
}

func newStoreChecker(regions []region.Region) storeChecker {
	return storeChecker{model: regionmodel.New(regions), writers: map[string]region.Region{}}
}

func (c *storeChecker) nextInstant() int {
	c.instant++
	return c.instant
}

func (c *storeChecker) require(s *storetest.Store, v *regionmodel.Violation) {
	if v != nil {
		c.violate(v.Invariant, "on store %d, expected: %s; got: %s", s.ID, v.Want, v.Got)
	}
}

// checkEffect checks a store that has just executed an effect.
func (c *storeChecker) checkEffect(s *storetest.Store, e store.Effect) {
	switch e.(type) {
	case store.WriteData:
		for i := 0; i < len(c.model.All); i++ { // a split extends the list
			c.checkApplied(s, c.model.All[i])
		}
	case store.Publish:
		for _, v := range peersOf(s) {
			if h := c.model.Region(v.Region.ID); h != nil && v.Leads() {
				c.require(s, h.RecordLeader(v.Term, v.Peer))
			}
		}
	}
}

// checkApplied feeds the model the entries a peer has applied since its last view.
func (c *storeChecker) checkApplied(s *storetest.Store, h *regionmodel.History) {
	log := s.LogState(h.ID)
	checked := max(log.Truncated.Index, min(s.View(h.ID).Applied.Index, h.Last().Entry.Index))
	applied := min(s.Applied(h.ID).Index, log.Last.Index)
	if applied <= checked {
		return
	}
	entries, err := s.Log.Entries(h.ID, checked+1, applied+1, math.MaxUint64)
	must(err)
	for _, e := range entries {
		c.require(s, c.model.Apply(h, &e))
		if state := h.At(e.Index); state != nil && e.Type == raft.EntryNormal {
			c.notePuts(e.Data, state.Region)
		}
	}
}

// notePuts records the puts in the data of an entry that region r has applied.
func (c *storeChecker) notePuts(data []byte, r region.Region) {
	decoded, _ := command.Decode(data) // the model has already reported any invalid entry
	if write, ok := decoded.(command.Write); ok {
		for op := range write.Batch.Ops() {
			c.writers[string(op.Key)+"="+string(op.Value)] = r
		}
	}
}

// checkPairs compares the data of all idle stores with the model.
func (p *storePlayer) checkPairs() {
	for _, s := range p.Stores {
		views := peersOf(s)
		if len(views) == 0 || slices.ContainsFunc(views, func(v replica.View) bool { return v.Installing }) {
			continue
		}
		snap, err := s.Data.Uncounted()
		must(err)
		pairs, err := regionmodel.ReadPairs(snap, engine.Default)
		snap.Close()
		must(err)
		for _, v := range views {
			if state := p.model.Region(v.Region.ID).At(v.Applied.Index); state != nil {
				p.require(s, state.CheckPairs(pairs))
			}
		}
	}
}

// checkAnswer checks a request that has just been answered.
func (p *storePlayer) checkAnswer(r *request) {
	if !r.OK() {
		return
	}
	r.ended = p.nextInstant()
	if !r.isPut {
		r.value = r.Values[0]
		p.checkRead(r)
		return
	}
	switch writer, isApplied := p.writers[r.key+"="+r.value]; {
	case !isApplied:
		p.violate("acknowledged", "store %d responded ok to %s, which no store has applied", r.Store.ID, r.text)
	case !writer.Range.Contains([]byte(r.key)):
		p.violate("range", "region %d applied and acknowledged %s, although it no longer owned %s",
			writer.ID, r.text, r.key)
	}
}

// checkRead looks for a request that wrote or read a different value after the get's value was in
// place but before the get began.
func (p *storePlayer) checkRead(get *request) {
	succeeded := slices.DeleteFunc(slices.Clone(p.requests), func(r *request) bool {
		return r.key != get.key || r.ended == 0
	})
	inPlace := get.ended
	if get.value == storetest.NoValue {
		inPlace = 0
	}
	for _, r := range succeeded {
		if r.value == get.value {
			inPlace = min(inPlace, r.ended)
		}
	}
	isStale := false
	for _, r := range succeeded {
		isNewer := r.value != get.value && inPlace < r.began && r.ended < get.began
		isStale = isStale || isNewer
		switch {
		case isNewer && r.isPut:
			p.violate("linearizable-read", "store %d answers %s with %s, although %s=%s was acknowledged earlier",
				get.Store.ID, get.text, get.value, r.key, r.value)
		case isNewer:
			p.violate("monotonic-read", "store %d answers %s with %s, although store %d had already answered with %s",
				get.Store.ID, get.text, get.value, r.Store.ID, r.value)
		}
	}
	if !isStale {
		p.explainOverlap(get, succeeded)
	}
}

// explainOverlap says why a get that violates nothing may look stale: it has missed an acknowledged
// put that was sent or acknowledged after the put whose value it returned.
func (p *storePlayer) explainOverlap(get *request, succeeded []*request) {
	i := slices.IndexFunc(p.requests, func(r *request) bool {
		return r.isPut && r.key == get.key && r.value == get.value
	})
	if i < 0 {
		return
	}
	seen := p.requests[i]
	for _, missed := range succeeded {
		looksLater := missed.began > seen.began || seen.ended != 0 && missed.ended > seen.ended
		if missed.isPut && missed != seen && missed.ended < get.began && looksLater {
			p.tell("client", "can't call that stale: “%s” and “%s” overlapped, so either may count as the later one",
				seen.text, missed.text)
			return
		}
	}
}
