// Tests with generated clusters. The model in model_test.go checks each new operator against the
// contracts. It also checks that a region without an operator doesn't need one. An operator is a
// list of steps that changes one region, and a patrol is a round in which the balancer starts
// operators.
//
// A few of the generated cases are "large". explain.Grows and Case.Scale increase a count in a
// large case and add 0 otherwise. Passing an alternative to explain.Pick several times makes it
// more likely.

package stage3cb_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// Values for the thorough argument to model.patrol.
const (
	checkAllRegions    = true
	checkOnlyOperators = false
)

// Values for the odd argument to model.addRegions.
const (
	withFlaws    = true
	withoutFlaws = false
)

// The test builds a cluster in a random state and checks the operators from a single patrol.
func TestGeneratedPatrols(t *testing.T) {
	explain.Generate(t, "3cb", 1000, func(c *explain.Case) {
		m := newModel(c)

		fates := map[string][]uint64{} // store ids, by what happens to the store; "" means nothing
		stores := 2 + c.IntN(7) + explain.Grows(c, 10, 18, 10, 70)
		for range c.Steps(stores) {
			fate := explain.Pick(c, "", "", "", "", "", "", "lost", "silent", "drained", "busy")
			fates[fate] = append(fates[fate], m.join(c))
		}
		m.killAndWait(fates["lost"], m.opts.DownAfter.Milliseconds())
		m.killAndWait(fates["silent"], silentMillis)
		for _, id := range fates["drained"] {
			m.Drain(id)
		}
		for _, id := range fates["busy"] {
			info, _ := m.View.Store(id)
			info.Stats.Busy = true
			m.Must("StoreHeartbeat", m.View.StoreHeartbeat(info.Stats, m.Now))
		}

		m.paused = c.OneIn(5)
		if m.paused {
			m.Logf("no region is settled")
			m.Balancer.PauseUntil(m.Now + 1)
		}
		for range c.Steps(1 + c.IntN(4)) {
			m.addRegions(c, withFlaws)
		}
		m.patrol(checkAllRegions)
	})
}

// killAndWait kills stores and advances time by at least millis. If stores is empty, no time
// passes.
func (m *model) killAndWait(stores []uint64, millis int64) {
	if len(stores) == 0 {
		return
	}
	for _, id := range stores {
		m.Kill(id)
	}
	end := m.Now + millis
	for m.Now < end {
		m.Now += 15_000
		m.ReportStores()
		m.Balancer.Patrol(m.View, m.Now)
	}
}

// Stores join, die and are drained, even while replicas are moving. At the end, there must be no
// region that needs an operator.
func TestGeneratedClustersComeToRest(t *testing.T) {
	explain.Generate(t, "3cb", 60, func(c *explain.Case) {
		m := newModel(c)
		// step advances time by five seconds and runs one patrol.
		step := func() {
			c.Spend(1 + len(m.Regions()))
			m.Now += 5_000
			m.ReportStores()
			m.patrol(checkOnlyOperators)
			m.CarryOut()
		}
		for range c.Steps(1 + c.IntN(6) + explain.Grows(c, 10, 18)) {
			m.join(c)
		}

		// Random events change the cluster, with a few steps after each. At most one store dies,
		// and only if all regions keep a majority without it.
		for range c.Steps(8) {
			victim := uint64(1 + c.IntN(6)) // the store to drain or kill; if it doesn't exist, one joins
			event := c.IntN(7)
			switch {
			case event < 3:
				m.addRegions(c, withoutFlaws)
			case event < 5 || m.stores[victim] == nil:
				m.join(c)
			case event == 5:
				m.Drain(victim)
			case len(m.Dead) == 0 && m.opts.Replicas > 1 && m.survives(victim):
				m.Kill(victim)
			}
			for range explain.Pick(c, 0, 1, 3, 10) {
				step()
			}
		}

		// The cluster is at rest when no operator has run for more than a minute.
		const patrolsAtRest, maxPatrols = 14, 2000
		quiet := 0 // consecutive patrols without an operator
		for patrols := 0; quiet < patrolsAtRest; patrols++ {
			running := m.Balancer.Operators()
			if patrols == maxPatrols {
				m.require(rests, false, "the cluster settles",
					"operators still running after %d patrols: %v", patrols, running)
			}
			quiet++
			if len(running) > 0 {
				quiet = 0
			}
			step()
		}
		m.patrol(checkAllRegions)
	})
}

// join adds a store with a random zone, rack and capacity, and returns its id.
func (m *model) join(c *explain.Case) uint64 {
	rack := cluster.Label{Key: "rack", Value: explain.Pick(c, "1", "2")}
	zone := explain.Pick(c, "a", "b", "c", "a", "d")
	capacity := explain.Pick[uint64](c, tebibyte, tebibyte, tebibyte, 2*tebibyte, tebibyte/4)
	id := m.Join(zone, capacity, rack)
	m.survey()
	return id
}

// flaw says why a peer isn't a healthy voter.
type flaw int

const (
	healthy flaw = iota
	pending      // the peer lags; on the leader, this gives the region term 0 (no leader has reported)
	down
	learner
	pendingLearner
)

// drawStores draws the stores for a region. It may return too few or too many.
func (m *model) drawStores(c *explain.Case, mayBeDead bool) (stores []uint64) {
	var free []uint64
	for _, s := range m.View.Stores() {
		if mayBeDead || !m.Dead[s.Store.ID] {
			free = append(free, s.Store.ID)
		}
	}
	wanted := max(1, m.opts.Replicas+explain.Pick(c, 0, 0, 0, -1, -2, 1, 2))
	for len(stores) < wanted && len(free) > 0 {
		i := c.IntN(len(free))
		stores = append(stores, free[i])
		free = slices.Delete(free, i, i+1)
	}
	return stores
}

// addRegions adds regions that are all alike. If odd is true, they may be on dead stores and have
// peers that aren't healthy voters.
func (m *model) addRegions(c *explain.Case, odd bool) {
	stores := m.drawStores(c, odd)
	if len(stores) == 0 {
		return
	}
	flaws := make([]flaw, len(stores))
	for i := range flaws {
		flaws[i] = healthy
		if odd && c.OneIn(6) {
			flaws[i] = explain.Pick(c, pending, down, learner, pendingLearner)
		}
	}
	count := explain.Pick(c, 1, 1, 2, 5, 12)
	size := explain.Pick[uint64](c, 96<<20, 96<<20, 0, 1<<20, 500<<20)
	if odd && len(m.stores) < 30 {
		count = c.Scale(count, 70)
	}
	for i := range count {
		r := m.newRegion(stores, flaws, size)
		m.Report(r)
		if i == 0 {
			m.Logf("%d × %s", count, describe(r))
		}
	}
}

// newRegion returns a region with a peer on each of the given stores and its leader on the first.
// flaws[i] is the flaw of the peer on stores[i].
func (m *model) newRegion(stores []uint64, flaws []flaw, size uint64) cluster.RegionInfo {
	id := m.NewID()
	r := cluster.RegionInfo{Term: 1, ApproximateSize: size}
	r.Region = region.Region{
		ID:    id,
		Epoch: region.Epoch{ConfVer: 1, Version: 1},
		Range: region.Range{Start: fmt.Appendf(nil, "%06d", id), End: fmt.Appendf(nil, "%06d", id+1)},
	}
	for i, store := range stores {
		p := region.Peer{ID: m.NewID(), StoreID: store}
		position := int(store) % (i + 1) // so that the leader isn't always the first peer
		r.Region.Peers = slices.Insert(r.Region.Peers, position, p)
		if i == 0 {
			r.Leader = p
			if flaws[i] == pending {
				r.Term = 0
			}
			continue
		}
		switch flaws[i] {
		case pending:
			r.Pending = append(r.Pending, p.ID)
		case down:
			r.Down = append(r.Down, p.ID)
		case learner:
			r.Learners = append(r.Learners, p.ID)
		case pendingLearner:
			r.Learners = append(r.Learners, p.ID)
			r.Pending = append(r.Pending, p.ID)
		}
	}
	return r
}

// survives reports whether every region keeps a majority without the given store.
func (m *model) survives(store uint64) bool {
	return !slices.ContainsFunc(m.Regions(), func(r cluster.RegionInfo) bool {
		_, has := r.Region.PeerOn(store)
		voters := len(r.Region.Peers) - len(r.Learners)
		return has && voters < 3
	})
}

// newModel returns a cluster with no stores and random balancer options.
func newModel(c *explain.Case) *model {
	labels := []string{"zone", "rack"}
	opts := balance.Options{
		Replicas:       explain.Pick(c, 3, 3, 3, 5, 1),
		AddLimit:       explain.Pick(c, 100, 2, 1),
		DownAfter:      time.Minute,
		LocationLabels: labels[:c.IntN(3)],
	}
	if c.Large() {
		opts.Replicas = explain.Pick(c, 3, 5, 7, 11)
	}
	m := &model{harness: newHarness(c, testSeed, opts), opts: opts}
	m.Logf("Replicas %d, AddLimit %d, LocationLabels %v", opts.Replicas, opts.AddLimit, opts.LocationLabels)
	return m
}
