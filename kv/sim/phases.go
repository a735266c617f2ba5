// The phases after the faults: first a quorum must make progress, then all replicas must converge.

package sim

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

// decideLiveness ends the faults and chooses a minority of the stores to stay down.
//
// With BiasOneStore, a third of the runs first remove a peer, stay idle for a while, and then have
// a power failure. Clients pause during the idle period, because their writes would sync what the
// removal left unsynced. In such a run, decideLiveness is called again after the idle period.
func (c *Cluster) decideLiveness() {
	if c.idle {
		c.idle = false
		c.powerFailure()
	} else if c.opts.Bias == BiasOneStore && c.oneIn(3) {
		c.removeAndIdle()
		return
	}

	down := []int{} // store ids
	largestMinority := (len(c.processes) - 1) / 2
	for _, i := range c.rnd.Perm(len(c.processes)) {
		if len(down) < largestMinority && !c.oneIn(3) {
			down = append(down, i+1)
		}
	}
	c.do(Decision{Verb: VerbLiveness, Keys: down})
}

// removeAndIdle removes a peer and delays the end of the faults while nothing else happens.
func (c *Cluster) removeAndIdle() {
	c.idle = true
	c.do(Decision{Verb: VerbHeal})
	if leader := c.leader(c.randomRegion()); leader != nil {
		c.changePeer(leader, "remove", choose(c, leader.view.Region.Peers...))
	}
	c.at(c.now+60*tick, event{kind: evLiveness})
}

// restoreMajorities starts stores that were meant to stay down, until each region has a majority.
func (c *Cluster) restoreMajorities() {
	lacksMajority := func(h *regionmodel.History) bool { return !c.hasMajority(h.Last()) }
	for _, p := range c.processes {
		if p.keptDown && slices.ContainsFunc(c.model.Live, lacksMajority) {
			p.keptDown = false
			c.restore(p)
		}
	}
}

// hasMajority reports whether a majority of the region's voters are running. Until a running voter
// has applied the last membership change, a majority of the voters from before that change must
// also be running.
func (c *Cluster) hasMajority(state *regionmodel.State) bool {
	runs := func(peer region.Peer) bool {
		p := c.process(peer.StoreID)
		if p.keptDown || p.corrupted {
			return false
		}
		return peer.ID > p.replica(state.ID).lastRemoved() // the peer still has its log
	}
	knowsChange := func(peer region.Peer) bool {
		applied := c.process(peer.StoreID).replica(state.ID).everApplied
		return runs(peer) && slices.Contains(state.Conf.Voters, peer.ID) && applied > state.BeforeChange.Entry.Index
	}
	if state.BeforeChange == nil || slices.ContainsFunc(state.Peers, knowsChange) {
		return state.Quorum(runs)
	}
	return state.Quorum(runs) && state.BeforeChange.Quorum(runs)
}

// beginLiveness ends all faults, except that some stores stay down.
func (c *Cluster) beginLiveness(d *Decision) {
	c.faults = false
	c.livenessPhase = true
	c.atLiveness = c.counts
	c.network.heal()
	c.holds = nil
	c.annotate("faults end")
	for _, p := range c.processes {
		p.crashPoint = crashPoint{}
		p.log.setState("healthy")
		p.data.setState("healthy")
	}
	for _, id := range d.Keys { // the ids of the stores that stay down
		if p := c.process(uint64(id)); p.Running() {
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
	if !p.Running() {
		p.start()
		return
	}
	p.pausedUntil = 0
	p.stalledUntil = 0
	p.stallBefore = ""
	p.turn()
}

// unavailable returns why the cluster has not recovered since the faults ended, or "".
func (c *Cluster) unavailable() string {
	writes := c.counts.Writes - c.atLiveness.Writes
	reads := c.counts.Reads - c.atLiveness.Reads
	const enough = 5 // successful calls of each kind needed to show progress
	if writes < enough || reads < enough {
		return fmt.Sprintf("only %d writes and %d reads", writes, reads)
	}
	for _, h := range c.model.Live {
		if !c.serves(h.Last()) {
			return fmt.Sprintf("region %d is not serving", h.ID)
		}
	}
	return ""
}

// serves reports whether the region has a leader that has applied an entry from its own term and is
// followed by a majority.
func (c *Cluster) serves(state *regionmodel.State) bool {
	leader := c.leader(state.ID)
	appliedOwnEntry := leader != nil && leader.view.Applied.Term == leader.view.Term
	if !appliedOwnEntry || state.Merging != nil {
		return false
	}
	return state.Quorum(func(peer region.Peer) bool {
		p := c.process(peer.StoreID)
		return p.Running() && p.replica(state.ID).view.Term == leader.view.Term
	})
}

// checkLiveness runs until clients have made progress and every region is serving. If a replayed
// trace has no calls left, clients make new ones, with a new time limit.
func (c *Cluster) checkLiveness() {
	limit := tick * time.Duration(c.opts.LivenessTicks)
	end := c.now + limit
	for c.unavailable() != "" {
		c.restoreMajorities()
		if c.replaying && c.now > c.replayEnd {
			c.replaying = false
			c.startClients()
			end = c.now + limit
		}
		if c.now > end {
			c.fail("liveness", "%s in %d ticks after the faults", c.unavailable(), c.opts.LivenessTicks)
		}
		c.step()
	}
}

// converge starts all stores and stops the clients. All replicas must reach the same state, and all
// requests must be answered. Then each key is read once more, and the histories are checked.
func (c *Cluster) converge() {
	c.finishing = true
	for _, p := range c.processes {
		p.keptDown = false
		c.restore(p)
	}
	c.endTransactions()
	c.await("converge", c.unconverged)
	for key := range c.keyspace.size() + 1 { // pairKey is 0, and the single keys are 1 to size
		c.finalRead(key)
	}
	c.checkEnd()
}

// await runs until missing returns "", or fails with the returned text after a time limit.
func (c *Cluster) await(invariant string, missing func() string) {
	end := c.now + tick*time.Duration(c.opts.LivenessTicks)
	for missing() != "" {
		if c.now > end {
			c.fail(invariant, "after %d ticks: %s", c.opts.LivenessTicks, missing())
		}
		c.step()
	}
}

// unconverged returns why the cluster has not converged yet, or "".
func (c *Cluster) unconverged() string {
	if len(c.openCalls) > 0 {
		lowest := uint64(math.MaxUint64)
		for call := range c.openCalls {
			lowest = min(lowest, call.id)
		}
		return fmt.Sprintf("call %d has not completed", lowest)
	}
	for _, p := range c.processes {
		if missing := p.unconverged(); missing != "" {
			return fmt.Sprintf("store %d %s", p.id, missing)
		}
	}
	for _, h := range c.model.Live {
		if m := h.Last().Merging; m != nil {
			return fmt.Sprintf("region %d is neither merged into region %d nor serving again", h.ID, m.Target)
		}
		if h.Last().IsJoint() {
			return fmt.Sprintf("region %d has not left its joint configuration", h.ID)
		}
		leader := c.leader(h.ID)
		if leader == nil {
			return fmt.Sprintf("region %d has no leader", h.ID)
		}
		for _, p := range c.processes {
			if missing := p.replica(h.ID).unconverged(leader); missing != "" {
				return fmt.Sprintf("region %d on store %d %s", h.ID, p.id, missing)
			}
		}
	}
	return ""
}

// unconverged returns what the store still has to do, or "".
func (p *process) unconverged() string {
	switch {
	case p.lost:
		return ""
	case !p.Running():
		return "is down"
	case len(p.waiting) > 0:
		oldest := slices.Min(slices.Collect(maps.Keys(p.waiting)))
		return "has not answered " + p.c.describeCall(p.waiting[oldest])
	case len(p.streams) > 0:
		return "is transferring a snapshot"
	case p.InTurn() || len(p.Inbox) > 0 || p.openJobs > 0:
		return "is busy"
	}
	for _, r := range p.replicas {
		h := r.history()
		if h == nil || !h.IsMerged() {
			continue
		}
		// A merged region must leave nothing behind: no data, no view, and no non-empty log.
		if r.exists || r.published() != nil || r.logState().last != (raftlog.Position{}) {
			return fmt.Sprintf("still has region %d, which was merged into region %d", r.id, h.MergedBy.ID)
		}
	}
	return ""
}

// unconverged returns what the store still has to do for this region, or "". A member must catch up
// with the leader. Any other store must remove whatever it holds for the region.
func (r *replicaState) unconverged(leader *replicaState) string {
	if r.p.lost {
		return ""
	}
	log := r.logState()
	switch _, member := leader.view.Region.PeerOn(r.p.id); {
	case log.installing:
		return "has not finished installing a snapshot"
	case !member && r.exists:
		return "still has a removed peer's data"
	case !member && log.last != (raftlog.Position{}): // an empty log only keeps the vote of a peer that never had data
		return "still has a removed peer's log"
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

// compactSlack is the number of entries by which an idle leader's log may exceed its limit, since
// each compaction is itself an entry.
const compactSlack = 5

// maxLogLength returns the maximum length of an idle leader's log. If a store is lost, the leader
// may keep up to MaxLagEntries entries for that store.
func (r *replicaState) maxLogLength() uint64 {
	limits := &r.p.c.limits
	if slices.ContainsFunc(r.p.c.processes, func(p *process) bool { return p.lost }) {
		return max(limits.CompactEntries, limits.MaxLagEntries) + compactSlack
	}
	return limits.CompactEntries + compactSlack
}

// caughtUp reports whether the leader has applied its whole log and this replica has applied the
// same entries.
func (r *replicaState) caughtUp(leader *replicaState) bool {
	sameState := r.applied == leader.applied && r.view.Region.Epoch == leader.view.Region.Epoch
	leaderIsDone := leader.view.Last == leader.applied
	return r.exists && !r.view.Installing && sameState && leaderIsDone
}

// finalRead reads a key through the leader when the cluster is idle. It must see every acknowledged
// write.
func (c *Cluster) finalRead(key int) {
	call := c.startCall(&Decision{
		Verb:  VerbCall,
		What:  "get",
		Value: c.lastCall + 1,
		Keys:  []int{key},
		Store: 1,
		For:   100 * tick,
	})
	c.await("converge", func() string {
		if call.done {
			return ""
		}
		return "the final read of a key has not completed"
	})
	if call.err != nil {
		c.fail("converge", "the final read of key %d failed: %v", key, call.err)
	}
}

// checkEnd compares all data with the model and checks the histories.
func (c *Cluster) checkEnd() {
	for _, p := range c.processes {
		if !p.Running() {
			continue
		}
		p.loadData()
		p.checkLogEngine()
		if names, _ := p.Snapshots.List(); c.finishing && len(names) > 0 {
			c.fail("bounded", "store %d has unneeded snapshot files %v", p.id, names)
		}
		if !p.InTurn() {
			p.checkSnapshotsClosed()
		}
	}
	c.checkLinearizable()
}

func (c *Cluster) checkLinearizable() {
	key, result := c.history.check()
	if result == porcupine.Ok {
		return
	}
	if c.opts.Record {
		c.historyPage = c.history.page(key)
	}
	if result == porcupine.Unknown {
		c.fail("history-undecided", "the checker could not decide within %v whether the history of %s is linearizable",
			checkTimeout, c.keyName(key))
	}
	c.fail("linearizable",
		"no order of the calls on %s explains their results; the history page shows the longest prefix",
		c.keyName(key))
}

func (c *Cluster) keyName(key int) string {
	if key == pairKey {
		return "the pair"
	}
	return string(c.keyspace.name(key))
}
