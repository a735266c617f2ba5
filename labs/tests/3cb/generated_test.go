// Generated clusters. Each operator that starts is checked against the contracts, and so is each
// region that gets none.

package stage3cb_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"tinykv/kv/region"
	"tinykv/labs/tests/explain"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// One patrol of a cluster in any state.
func TestGeneratedPatrols(t *testing.T) {
	explain.Generate(t, "3cb", 1000, func(c *explain.Case) {
		m := newModel(c)
		fates := map[string][]uint64{}
		for range c.Steps(2 + c.IntN(7) + explain.Grows(c, 10, 18, 10, 70)) {
			fate := explain.Pick(c, "", "", "", "", "", "", "lost", "silent", "drained", "busy")
			fates[fate] = append(fates[fate], m.join(c))
		}
		for i, fate := range []string{"lost", "silent"} {
			for _, id := range fates[fate] {
				m.Kill(id)
			}
			for end := m.Now + []int64{m.opts.DownAfter.Milliseconds(), 20_000}[i]; m.Now < end &&
				len(fates[fate]) > 0; {
				m.Now += 15_000
				m.ReportStores()
				m.Balancer.Patrol(m.View, m.Now)
			}
		}
		for _, id := range fates["drained"] {
			m.Drain(id)
		}
		for _, id := range fates["busy"] {
			info, _ := m.View.Store(id)
			info.Stats.Busy = true
			m.Must("StoreHeartbeat", m.View.StoreHeartbeat(info.Stats, m.Now))
		}
		if m.paused = c.OneIn(5); m.paused {
			m.Logf("no region is settled")
			m.Balancer.PauseUntil(m.Now + 1)
		}
		for range c.Steps(1 + c.IntN(4)) {
			m.addRegions(c, true)
		}
		m.patrol(true)
	})
}

// Stores join, die and are drained, also while replicas are moving. In the end no region may have a
// need.
func TestGeneratedClustersComeToRest(t *testing.T) {
	explain.Generate(t, "3cb", 60, func(c *explain.Case) {
		m := newModel(c)
		step := func() {
			m.Now += 5_000
			m.ReportStores()
			m.patrol(false)
			m.CarryOut()
		}
		for range c.Steps(1 + c.IntN(6) + explain.Grows(c, 10, 18)) {
			m.join(c)
		}
		for range c.Steps(8) {
			switch victim, event := uint64(1+c.IntN(6)), c.IntN(7); {
			case event < 3:
				m.addRegions(c, false)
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
		for quiet, patrols := 0, 0; quiet < 14; patrols++ { // more than a minute
			running := m.Balancer.Operators()
			if patrols == 2000 {
				m.require(rests, false, "the cluster comes to rest",
					"these operators run after %d patrols: %v", patrols, running)
			}
			if quiet++; len(running) > 0 {
				quiet = 0
			}
			step()
		}
		m.patrol(true)
	})
}

func (m *model) join(c *explain.Case) uint64 {
	rack := cluster.Label{Key: "rack", Value: explain.Pick(c, "1", "2")}
	id := m.Join(explain.Pick(c, "a", "b", "c", "a", "d"),
		explain.Pick[uint64](c, 1<<40, 1<<40, 1<<40, 1<<41, 1<<38), rack)
	m.survey()
	return id
}

// addRegions adds regions that are all alike. If odd is set, they may be on dead stores, and have
// peers that aren't healthy voters.
func (m *model) addRegions(c *explain.Case, odd bool) {
	var free, on []uint64
	for _, s := range m.View.Stores() {
		if odd || !m.Dead[s.Store.ID] {
			free = append(free, s.Store.ID)
		}
	}
	for n := max(1, m.opts.Replicas+explain.Pick(c, 0, 0, 0, -1, -2, 1, 2)); n > 0 && len(free) > 0; n-- {
		i := c.IntN(len(free))
		on = append(on, free[i])
		free = slices.Delete(free, i, i+1)
	}
	if len(on) == 0 {
		return
	}
	flaws := make([]int, len(on))
	for i := range flaws {
		if odd && c.OneIn(6) {
			flaws[i] = 1 + c.IntN(4)
		}
	}
	count := explain.Pick(c, 1, 1, 2, 5, 12)
	size := explain.Pick[uint64](c, 96<<20, 96<<20, 0, 1<<20, 500<<20)
	if odd && len(m.stores) < 30 {
		count = c.Scale(count, 70)
	}
	for i := range count {
		id := m.NewID()
		r := cluster.RegionInfo{
			Term:            1,
			ApproximateSize: size,
			Region: region.Region{ID: id, Epoch: region.Epoch{ConfVer: 1, Version: 1},
				Range: region.Range{Start: fmt.Appendf(nil, "%06d", id), End: fmt.Appendf(nil, "%06d", id+1)}},
		}
		for j, store := range on {
			p := region.Peer{ID: m.NewID(), StoreID: store}
			r.Region.Peers = slices.Insert(r.Region.Peers, int(store)%(j+1), p)
			switch flaw := flaws[j]; {
			case j == 0 && flaw == 1:
				r.Leader, r.Term = p, 0
			case j == 0:
				r.Leader = p
			case flaw == 1:
				r.Pending = append(r.Pending, p.ID)
			case flaw == 2:
				r.Down = append(r.Down, p.ID)
			case flaw == 3:
				r.Learners = append(r.Learners, p.ID)
			case flaw == 4:
				r.Learners = append(r.Learners, p.ID)
				r.Pending = append(r.Pending, p.ID)
			}
		}
		if m.Report(r); i == 0 {
			m.Logf("%d × %s", count, describe(r))
		}
	}
}

// survives reports whether each region keeps a majority without a store.
func (m *model) survives(store uint64) bool {
	return !slices.ContainsFunc(m.Regions(), func(r cluster.RegionInfo) bool {
		_, has := r.Region.PeerOn(store)
		return has && len(r.Region.Peers)-len(r.Learners) < 3
	})
}

func newModel(c *explain.Case) *model {
	opts := balance.Options{
		Replicas: explain.Pick(c, 3, 3, 3, 5, 1), AddLimit: explain.Pick(c, 100, 2, 1), DownAfter: time.Minute,
		LocationLabels: []string{"zone", "rack"}[:c.IntN(3)],
	}
	if c.Large() {
		opts.Replicas = explain.Pick(c, 3, 5, 7, 11)
	}
	m := &model{harness: newHarness(c, 1, opts), opts: opts}
	m.Logf("Replicas %d, AddLimit %d, LocationLabels %v", opts.Replicas, opts.AddLimit, opts.LocationLabels)
	return m
}
