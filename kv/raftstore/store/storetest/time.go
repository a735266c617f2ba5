// Time and elections.

package storetest

import (
	"fmt"
	"slices"
	"time"

	"tinykv/internal/wording"
)

// Run runs all stores and delivers their messages until every store is idle. No time passes.
func (c *Cluster) Run() {
	c.T.Helper()
	for range maxRounds {
		busy := false
		for _, s := range c.Stores {
			if s.work() {
				busy = true
			}
		}
		if !busy {
			return
		}
	}
	c.interrupt("The stores are never idle", "no more work without further input",
		fmt.Sprintf("they still have work after %d turns each; the last steps repeat", maxRounds))
}

// Tick advances time on the given stores, or on all of them, and calls Run after each tick.
func (c *Cluster) Tick(ticks int, stores ...*Store) {
	c.T.Helper()
	for range ticks {
		c.logTick(stores)
		steps := c.Steps()
		for _, s := range c.Stores {
			if len(stores) == 0 || slices.Contains(stores, s) {
				s.Tick()
			}
		}
		c.Run()
		isNews := func(step string) bool { return !isHeartbeat(step) }
		if !slices.ContainsFunc(c.steps[steps:], isNews) {
			c.ForgetSteps(steps) // only heartbeats and their responses: nothing new happened in this tick
		}
	}
}

// logTick records a tick. Consecutive ticks on the same stores become one step, such as "3 ticks on
// store 1 and 2".
func (c *Cluster) logTick(stores []*Store) {
	where := ""
	for i, s := range stores {
		if i == 0 {
			where = fmt.Sprint(" on store ", s.ID)
		} else {
			where += fmt.Sprint(" and ", s.ID)
		}
	}

	// If the last step counts ticks on the same stores, increment its count.
	if n := len(c.steps); n > 0 {
		var count int
		_, err := fmt.Sscanf(c.steps[n-1], "%d tick", &count)
		if err == nil && c.steps[n-1] == wording.Plural(count, "tick")+where {
			c.steps[n-1] = wording.Plural(count+1, "tick") + where
			return
		}
	}
	c.Logf("1 tick%s", where)
}

// Tick advances the store's clock by one tick, which its next turn handles.
func (s *Store) Tick() { s.clock += TickInterval }

// Clock returns the time since the store started.
func (s *Store) Clock() time.Duration { return s.clock }

// Pause advances time while the store's loop is stalled. Its next turn catches up on the ticks.
func (s *Store) Pause(d time.Duration) {
	s.clock += d
	s.Cluster.Logf("store %d pauses for %v", s.ID, d)
}

// Elect advances time until a store leads all its regions and has applied an entry from its term in
// each. It does not depose a leader that the others can reach: isolate that leader first.
func (c *Cluster) Elect(id uint64) *Store {
	c.T.Helper()
	return c.elect(id, (*Store).leadsAll)
}

// Campaign is like Elect, but returns as soon as the store leads one region (region 1 by default).
// The store might not have committed anything in its term yet.
func (c *Cluster) Campaign(id uint64, regionID ...uint64) *Store {
	c.T.Helper()
	return c.elect(id, func(s *Store) bool { return s.Leads(regionID...) })
}

// elect advances time until elected returns true for the store with the given id. For the first two
// election timeouts, only that store is ticked, so that it campaigns first. This fails if the other
// stores are still following an old leader. Then all stores are ticked, and the chosen store wins
// because it draws the shortest election timeout. The election's recorded steps are replaced with a
// summary.
func (c *Cluster) elect(id uint64, elected func(s *Store) bool) *Store {
	c.T.Helper()
	s := c.Store(id)
	steps := c.Steps()
	s.drawShortTimeouts()
	for n := 2 * s.electionTicks(); n > 0 && !elected(s); n-- {
		c.Tick(1, s)
	}
	for n := 20 * s.electionTicks(); n > 0 && !elected(s); n-- {
		c.Tick(1)
	}
	s.drawLongestTimeouts()
	c.mustBeElected(s, elected)
	c.ForgetSteps(steps)
	s.logElection()
	return s
}

// mustBeElected ends the test unless the store has been elected. An election is only test setup, so
// the failure doesn't cite the test's rule.
func (c *Cluster) mustBeElected(s *Store, elected func(s *Store) bool) {
	c.T.Helper()
	if elected(s) {
		return
	}
	want := fmt.Sprintf("store %d, which campaigns first, is elected", s.ID)
	if s.Leads() {
		want = fmt.Sprintf("store %d leads each of its regions and applies the empty entry from its term", s.ID)
	}
	c.diagnose(want, c.String())
	c.interrupt("The test can't elect a leader", want, c.String())
}

func (s *Store) logElection() {
	s.Cluster.Logf("store %d is elected in term %d and has applied %s",
		s.ID, s.View().Term, FormatPosition(s.Applied()))
}

// ElectBehind elects next as the new leader without the knowledge of the previous leader, old. The
// old leader is isolated and isn't ticked, so it still believes it is the leader. On return, the
// new leader has applied an entry from its term in all its regions.
func (c *Cluster) ElectBehind(old, next *Store) *Store {
	c.T.Helper()
	c.electBehind(old, next, (*Store).leadsAll)
	return next
}

// CampaignBehind is like ElectBehind, but returns as early as Campaign does.
func (c *Cluster) CampaignBehind(old, next *Store, regionID ...uint64) *Store {
	c.T.Helper()
	c.electBehind(old, next, func(s *Store) bool { return s.Leads(regionID...) })
	return next
}

func (c *Cluster) electBehind(old, next *Store, elected func(s *Store) bool) {
	c.T.Helper()
	c.Isolate(old)
	followers := slices.DeleteFunc(c.Others(old), func(s *Store) bool { return s == next })
	steps := c.Steps()
	if len(followers) > 0 {
		c.Tick(next.electionTicks()+1, followers...) // until they stop waiting for the old leader
	}
	for n := 4 * next.electionTicks(); n > 0 && !elected(next); n-- {
		c.Tick(1, next)
	}
	c.mustBeElected(next, elected)
	c.ForgetSteps(steps)
	c.Logf("no time passes on store %d", old.ID)
	next.logElection()
}

// WaitForLeader advances time until a non-isolated store leads all its regions and has applied an
// entry from its term in each.
func (c *Cluster) WaitForLeader() *Store {
	c.T.Helper()
	for range 20 * c.Stores[0].electionTicks() {
		var newest *Store // the leader with the highest term
		for _, s := range c.Stores {
			if !s.leadsAll() || slices.Contains(c.isolated, s.ID) {
				continue
			}
			if newest == nil || s.View().Term > newest.View().Term {
				newest = s
			}
		}
		if newest != nil {
			return newest
		}
		c.Tick(1)
	}
	c.interrupt("The test can't elect a leader", "a connected majority elects a leader", c.String())
	return nil
}

// leadsAll reports whether the store leads all its regions and has applied an entry from its term
// in each.
func (s *Store) leadsAll() bool {
	if !s.Running() || len(s.Views) == 0 {
		return false
	}
	for _, v := range s.Views {
		if !v.Removed && (!v.Leads() || v.Applied.Term != v.Term) {
			return false
		}
	}
	return true
}
