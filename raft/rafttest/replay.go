// Replaying a list of decisions.

package rafttest

import "slices"

// replayed is the result of a replay. Its Decisions field omits skipped decisions.
type replayed struct {
	Result
	clockStopped bool     // a running node has missed a tick
	down         []uint64 // the nodes that are down at the end
}

// replay executes a list of decisions in a new cluster. If the code is unchanged, this reproduces
// the run. If it has changed, replay skips decisions that no longer apply because the message is
// not in transit or the node is down. The list may end after the faults are over but before clients
// have made progress. In that case, the run continues with a seeded schedule to find out whether
// they do.
func replay(seed uint64, decisions []Decision, opts Options) (res replayed) {
	opts.Record = false
	c := emptyCluster(seed, opts)
	c.replaying = true
	c.decisions = make([]Decision, 0, len(decisions))
	skipped := 0
	res.Result = c.catch(func() {
		for _, d := range decisions {
			c.now = max(c.now, d.At)
			res.clockStopped = res.clockStopped || c.missesTick()
			if applied := c.replayOne(d); !applied {
				skipped++
			}
		}
		if c.recovering && !c.progressed() {
			c.resume()
		}
	})
	res.Skipped = skipped
	for _, n := range c.nodes {
		if !n.running() {
			res.down = append(res.down, n.id)
		}
	}
	return res
}

// replayOne executes a decision and reports whether it was applicable.
func (c *Cluster) replayOne(d Decision) bool {
	d.msg = nil
	d.Log = nil
	c.events++
	// Record d before executing it. If d violates an invariant, c.do panics, and the result must
	// still contain d.
	c.decisions = append(c.decisions, d)
	if applied := c.do(&d); !applied {
		c.decisions = c.decisions[:len(c.decisions)-1]
		return false
	}
	if d.Verb == VerbTick || d.Verb == VerbStart {
		c.target(&d).tickedAt = c.now
	}
	return true
}

// missesTick reports whether any running node's next tick is overdue by more than clock drift can
// explain.
func (c *Cluster) missesTick() bool {
	const longestPeriod = tickMicros * 11 / 10 // 10% slow; simulated clocks drift by at most 2%
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		return n.running() && c.now-n.tickedAt > longestPeriod
	})
}

// resume continues with a seeded schedule once a list of decisions has ended. The replay hasn't
// scheduled any events, so resume first schedules one for everything that is pending: messages,
// snapshot reports, ticks, writes and batches to apply.
func (c *Cluster) resume() {
	c.replaying = false
	for _, m := range c.inTransit {
		c.deliver(m)
	}
	c.inTransit = nil
	for _, m := range c.unreported {
		c.nodes[m.From-1].scheduleAbout(c.latency(), evSnapReport, m)
	}
	for _, n := range c.nodes {
		if !n.running() {
			continue
		}
		n.schedule(n.period, evTick)
		for range n.writes {
			n.schedule(c.syncDelay(), evSynced)
		}
		for range n.applies {
			n.schedule(c.syncDelay(), evApply)
		}
	}
	c.scheduleClients()
	c.runUntilProgress()
}
