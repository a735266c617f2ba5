// The phases after the faults: first a quorum must make progress, then all replicas must converge.

package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"tinykv/kv/raftstore/raftlog"
)

// decideLiveness ends the faults and chooses a minority of the stores that stays down. If members change, all stores come back,
// because the set of stores that form a quorum changes with the members.
func (c *Cluster) decideLiveness() {
	down := []int{}
	if c.opts.SpareStores == 0 {
		left := (len(c.processes) - 1) / 2
		for _, p := range c.processes {
			if p.corrupted {
				left-- // it may not start again
			}
		}
		for _, i := range c.rnd.Perm(len(c.processes)) {
			if left > 0 && !c.processes[i].corrupted && c.rnd.IntN(3) > 0 {
				down = append(down, i+1)
				left--
			}
		}
	}
	c.do(Decision{Verb: VerbLiveness, Keys: down})
}

// beginLiveness ends all faults, except that some stores stay down.
func (c *Cluster) beginLiveness(d *Decision) {
	c.faults, c.livenessPhase, c.atLiveness = false, true, c.counts
	c.network.heal()
	c.holds = nil
	c.annotate("faults end")
	for _, p := range c.processes {
		p.crashPoint = crashPoint{}
		p.log.setState("healthy")
		p.data.setState("healthy")
	}
	for _, id := range d.Keys {
		if p := c.process(uint64(id)); p.core != nil {
			p.crash()
		}
	}
	for _, p := range c.processes {
		p.keptDown = slices.Contains(d.Keys, int(p.id))
		c.restore(p)
	}
}

// restore starts or resumes a store, unless it must stay down.
func (c *Cluster) restore(p *process) {
	if p.keptDown || p.lost {
		return
	}
	if p.core == nil {
		p.start()
		return
	}
	p.pausedUntil, p.stalledUntil, p.stallBefore = 0, 0, ""
	p.turn()
}

// progressed reports whether clients have made progress since the faults ended.
func (c *Cluster) progressed() bool {
	return c.counts.Writes >= c.atLiveness.Writes+5 && c.counts.Reads >= c.atLiveness.Reads+5
}

// checkLiveness runs until clients have made progress. If a replayed trace has no calls left, clients make new ones, with a new
// time limit.
func (c *Cluster) checkLiveness() {
	limit := tick * time.Duration(c.opts.LivenessTicks)
	for end := c.now + limit; !c.progressed(); c.step() {
		if c.replaying && c.now > c.replayEnd {
			c.replaying = false
			c.startClients()
			end = c.now + limit
		}
		if c.now > end {
			c.fail("liveness", "only %d writes and %d reads in %d ticks after the faults",
				c.counts.Writes-c.atLiveness.Writes, c.counts.Reads-c.atLiveness.Reads, c.opts.LivenessTicks)
		}
	}
}

// converge starts all stores and stops the clients. All replicas must reach the same state, and all requests must be answered.
// Then each key is read once more, and the histories are checked.
func (c *Cluster) converge() {
	c.finishing = true
	for _, p := range c.processes {
		p.keptDown = false
		c.restore(p)
	}
	c.endTransactions()
	c.await("converge", c.unconverged)
	for key := range c.keyspace.size() + 1 {
		c.finalRead(key)
	}
	c.checkEnd()
}

// await runs until missing returns "", or fails with its text after a time limit.
func (c *Cluster) await(invariant string, missing func() string) {
	for end := c.now + tick*time.Duration(c.opts.LivenessTicks); missing() != ""; c.step() {
		if c.now > end {
			c.fail(invariant, "after %d ticks: %s", c.opts.LivenessTicks, missing())
		}
	}
}

// unconverged returns why the cluster has not converged yet, or "".
func (c *Cluster) unconverged() string {
	if len(c.openCalls) > 0 {
		return fmt.Sprintf("call %d has not ended", c.openCalls[0].id)
	}
	for _, p := range c.processes {
		if missing := p.unconverged(); missing != "" {
			return fmt.Sprintf("store %d %s", p.id, missing)
		}
	}
	for _, g := range c.model.ordered {
		if m := g.state().merging; m != nil {
			return fmt.Sprintf("region %d is neither merged into region %d nor serves again", g.id, m.Target)
		}
		if g.state().isJoint() {
			return fmt.Sprintf("region %d has not left its joint configuration", g.id)
		}
		leader := c.leader(g.id)
		if leader == nil {
			return fmt.Sprintf("region %d has no leader", g.id)
		}
		for _, p := range c.processes {
			if missing := p.replica(g.id).unconverged(leader); missing != "" {
				return fmt.Sprintf("region %d on store %d %s", g.id, p.id, missing)
			}
		}
	}
	return ""
}

func (p *process) unconverged() string {
	switch {
	case p.lost:
		return ""
	case p.core == nil:
		return "is down"
	case len(p.waiting) > 0:
		return "has not answered " + p.c.describeCall(p.waiting[slices.Min(slices.Collect(maps.Keys(p.waiting)))])
	case len(p.streams) > 0:
		return "transfers a snapshot"
	case p.busy || len(p.inbox) > 0 || p.discarding > 0 || p.writeJobs > 0:
		return "is busy"
	}
	for _, r := range p.replicas {
		if r.model() != nil && r.model().isMerged() && (r.exists || r.published() != nil || r.logState().last != (raftlog.Position{})) {
			return fmt.Sprintf("still has region %d, which was merged into region %d", r.id, r.model().merged.region)
		}
	}
	return ""
}

func (r *replicaState) unconverged(leader *replicaState) string {
	if r.p.lost {
		return ""
	}
	log := r.logState()
	switch _, member := leader.view.Region.PeerOn(r.p.id); {
	case log.installing:
		return "has not finished the installation of a snapshot"
	case !member && r.exists:
		return "still has the data of a removed peer"
	case !member && log.last != (raftlog.Position{}): // an empty log only keeps the vote of a peer that never had data
		return "still has the log of a removed peer"
	case !member:
		return ""
	case !r.caughtUp(leader):
		return fmt.Sprintf("has not caught up with store %d", leader.p.id)
	case r == leader && r.logLength() > r.maxLogLength():
		return fmt.Sprintf("has not compacted its log of %d entries", r.logLength())
	case r.truncated < r.compactable:
		return fmt.Sprintf("has compacted its log up to %d instead of %d", r.truncated, r.compactable)
	}
	return ""
}

// compactSlack is the number of entries by which an idle leader's log may exceed its limit: each compaction is an entry itself.
const compactSlack = 5

// maxLogLength returns the maximum length of a leader's log. A lost store delays compactions up to a limit.
func (r *replicaState) maxLogLength() uint64 {
	limits := &r.p.c.limits
	if slices.ContainsFunc(r.p.c.processes, func(p *process) bool { return p.lost }) {
		return max(limits.CompactEntries, limits.MaxLagEntries) + compactSlack
	}
	return limits.CompactEntries + compactSlack
}

func (r *replicaState) caughtUp(leader *replicaState) bool {
	return r.exists && !r.view.Installing && r.applied == leader.applied && r.view.Region.Epoch == leader.view.Region.Epoch &&
		leader.view.Last == leader.applied
}

// finalRead reads a key through the leader when the cluster is idle. It must see every acknowledged write.
func (c *Cluster) finalRead(key int) {
	call := c.startCall(&Decision{Verb: VerbCall, What: "get", Value: c.lastCall + 1, Keys: []int{key}, Store: 1, For: 100 * tick})
	c.await("converge", func() string {
		if call.done {
			return ""
		}
		return "the final read of a key has not ended"
	})
	if call.err != nil {
		c.fail("converge", "the final read of key %d has failed: %v", key, call.err)
	}
}

// checkEnd compares all data with the model and checks the histories.
func (c *Cluster) checkEnd() {
	for _, p := range c.processes {
		if p.core == nil {
			continue
		}
		p.loadData()
		p.checkLogEngine()
		if names, _ := p.snapshotFiles.List(); c.finishing && len(names) > 0 {
			c.fail("bounded", "store %d has the unneeded snapshot files %v", p.id, names)
		}
		if !p.busy {
			p.checkSnapshotsClosed()
		}
	}
	key, result := c.history.check()
	if result == porcupine.Ok {
		return
	}
	if c.opts.Record {
		c.historyPage = c.history.page(key)
	}
	if result == porcupine.Unknown {
		c.fail("history-undecided", "the checker could not decide in %v whether the history of %s is linearizable", checkLimit,
			c.keyName(key))
	}
	c.fail("linearizable", "no order of the calls on %s explains their results; the history page shows the longest prefix",
		c.keyName(key))
}

func (c *Cluster) keyName(key int) string {
	if key == pairKey {
		return "the pair"
	}
	return string(c.keyspace.name(key))
}
