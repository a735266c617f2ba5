// Swarm testing, aimed at one store (BiasOneStore).
//
// If faults are spread evenly, a store rarely lags long enough to miss several changes to its
// regions. This nemesis therefore aims its faults at one store, the victim, while the other stores
// keep the regions available.
//
// Each seed also leaves out about a third of the fault kinds and makes another third more likely,
// because triggering a bug often takes a lot of one fault and none of another (Groce et al., "Swarm
// Testing", ISSTA 2012).

package sim

import (
	"cmp"
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// swarm holds a seed's choices.
type swarm struct {
	victim   uint64                     // a store id
	faults   []func(*Cluster, *process) // more likely faults appear in the list more often
	pause    time.Duration              // the maximum time between faults
	slowAdds int                        // a new peer's first snapshot is delayed with probability slowAdds/4
	longest  time.Duration              // the longest hold
}

// aimedFaults are the faults that a seed chooses from. The process is the victim.
var aimedFaults = []func(*Cluster, *process){
	func(c *Cluster, p *process) { c.holdFor(p, holdMessages, c.randomRegion()) },
	func(c *Cluster, p *process) { c.holdFor(p, holdSync, noRegion) },
	func(c *Cluster, p *process) { c.holdFor(p, holdInstall, noRegion) },
	func(c *Cluster, p *process) { c.holdFor(p, holdStream, c.randomRegion()) },
	func(c *Cluster, p *process) { c.holdFor(p, holdApply, noRegion) },
	func(c *Cluster, p *process) { c.holdFor(p, holdLookup, noRegion) },
	(*Cluster).crashVictim,
	(*Cluster).isolateVictim,
	func(c *Cluster, p *process) { c.transferTo(c.randomRegion(), p) },
	func(c *Cluster, p *process) { c.changeDisk(p, "slow", "healthy") },
	func(c *Cluster, p *process) { c.anyFault(p, c.randomRegion()) },
}

// drawSwarm chooses the victim, the faults, and how small to make the limits that Options leaves
// unset.
func (c *Cluster) drawSwarm() {
	o := &c.opts
	s := swarm{
		// The victim is the last store with initial peers, or the last extra store.
		victim:   choose(c, uint64(o.Stores), uint64(o.Stores+o.ExtraStores)),
		pause:    choose(c, 3*tick, 6*tick, 12*tick),
		longest:  choose(c, 50*tick, 200*tick, 200*tick),
		slowAdds: c.rnd.IntN(4),
	}
	for len(s.faults) == 0 {
		for _, fault := range aimedFaults {
			copies := choose(c, 0, 1, 3)
			for range copies {
				s.faults = append(s.faults, fault)
			}
		}
	}
	c.swarm = s
	c.scheduler.patrols = c.oneIn(6)
	c.drawSwarmLimits(&o.Limits, &o.Raft)
}

// drawSwarmLimits chooses values for the fields that are zero. If it chooses 0, the field gets its
// default.
func (c *Cluster) drawSwarmLimits(l *replica.Limits, r *raft.Config) {
	l.CompactEntries = cmp.Or(l.CompactEntries, choose[uint64](c, 3, 10, 100, 1000))
	l.MaxLagEntries = cmp.Or(l.MaxLagEntries, l.CompactEntries*choose[uint64](c, 1, 2, 20))
	l.MaxSnapshots = cmp.Or(l.MaxSnapshots, choose(c, 0, 0, 1, 16))
	l.MaxUninitialized = cmp.Or(l.MaxUninitialized, choose(c, 0, 0, 0, 2))
	l.MaxApplyQueueBytes = cmp.Or(l.MaxApplyQueueBytes, choose[uint64](c, 0, 100))
	r.MaxApplyBytes = cmp.Or(r.MaxApplyBytes, choose[uint64](c, 0, 1, 300))
	r.MaxMessageBytes = cmp.Or(r.MaxMessageBytes, choose[uint64](c, 0, 0, 100))
	r.ReadMode = cmp.Or(r.ReadMode, choose(c, raft.ReadQuorum, raft.ReadLease, raft.ReadLease))
}

// aimedFault changes a region and occasionally injects one of the seed's faults. Partitions heal
// quickly so that the regions make progress.
func (c *Cluster) aimedFault() {
	p := c.process(c.swarm.victim)
	switch c.rnd.IntN(6) {
	case 0:
		c.splitOnce()
	case 1, 2, 3:
		c.mergeNeighbours()
	case 4:
		c.moveOffOrBack(p)
	case 5:
		c.do(Decision{Verb: VerbHeal})
		if c.scheduler.patrols {
			c.orderMove(c.randomRegion())
		}
	}
	if c.oneIn(3) {
		fault := choose(c, c.swarm.faults...)
		fault(c, p)
	}
}

// laggingRegion returns a random region. It tries up to three times to find one where the victim is
// a member but has no data yet, so that the victim misses the next change.
func (c *Cluster) laggingRegion() (id uint64) {
	for range 3 {
		id = c.randomRegion()
		_, member := c.model.Region(id).Last().PeerOn(c.swarm.victim)
		if member && !c.process(c.swarm.victim).replica(id).exists {
			break
		}
	}
	return id
}

// splitOnce splits a region at one key, provided there are fewer than Options.MaxRegions regions.
func (c *Cluster) splitOnce() {
	leader := c.leader(c.laggingRegion())
	if leader == nil || len(c.model.Live) >= c.opts.MaxRegions {
		return
	}
	if keys := c.keyspace.in(leader.view.Region.Range); len(keys) > 1 {
		c.splitAt(leader, []int{choose(c, keys[1:]...)})
	}
}

// mergeNeighbours merges two neighbours. The more regions there are, the more likely it is to do
// so.
func (c *Cluster) mergeNeighbours() {
	n := len(c.model.Live)
	if n < 2 || c.rnd.IntN(c.opts.MaxRegions) >= n {
		return
	}
	left := c.rnd.IntN(n - 1)
	c.mergeInto(c.model.Live[left+1].ID, c.model.Live[left].ID)
}

// mergeInto merges a region into its left neighbour. A merge requires both to be on the same
// stores. If a store has only one of them, mergeInto adds or removes the source's peer on that
// store instead. If the source has a learner where the target has a voter, mergeInto promotes that
// learner.
func (c *Cluster) mergeInto(from, into uint64) {
	source := c.leader(from)
	target := c.model.Region(into).Last()
	if source == nil {
		return
	}
	for _, p := range c.processes {
		own, has := source.view.Region.PeerOn(p.id)
		other, needs := target.PeerOn(p.id)
		if has != needs {
			c.togglePeer(source, p)
			return
		}
		if source.view.Role(own.ID) == replica.Learner && slices.Contains(target.Conf.Voters, other.ID) {
			c.changePeer(source, "add", own)
			return
		}
	}
	c.do(Decision{Verb: VerbMerge, Region: source.id, Store: source.p.id, Value: target.ID})
}

// holdFor delays one kind of work on a store for a random time (hold.go).
func (c *Cluster) holdFor(p *process, what string, regionID uint64) {
	c.do(Decision{Verb: VerbHold, Store: p.id, What: what, Region: regionID, For: c.randomTime(c.swarm.longest)})
}

func (c *Cluster) crashVictim(p *process) {
	if c.oneIn(2) {
		c.do(Decision{Verb: VerbCrash, Store: p.id})
		return
	}
	c.crashAt(p, choose(c, "WriteLog", "WriteData", "Publish", "Install", "InstallStep", "SyncEnd", "DataSynced"))
}

func (c *Cluster) isolateVictim(p *process) {
	for _, q := range c.processes {
		c.cut(p, q)
		c.cut(q, p)
	}
}

// moveOffOrBack removes a random region's peer from store p, or adds one there.
func (c *Cluster) moveOffOrBack(p *process) {
	if leader := c.leader(c.randomRegion()); leader != nil {
		c.togglePeer(leader, p)
	}
}

// togglePeer adds a peer of the leader's region on store p if there is none, and otherwise removes
// that peer. If the peer is the leader, togglePeer transfers leadership instead, and it sometimes
// promotes a learner. Unlike the scheduler, it doesn't wait for a safe moment.
func (c *Cluster) togglePeer(leader *replicaState, p *process) {
	v := &leader.view
	switch peer, member := v.Region.PeerOn(p.id); {
	case !member:
		if p.id == c.swarm.victim && c.rnd.IntN(4) < c.swarm.slowAdds {
			c.holdFor(p, holdStream, leader.id)
		}
		c.changePeer(leader, choose(c, "learner", "learner", "add"), c.newPeer(p.id))
	case leader.p == p:
		c.transferLeader(leader.id)
	case v.Role(peer.ID) == replica.Learner && c.oneIn(4):
		c.changePeer(leader, "add", peer)
	default:
		c.changePeer(leader, "remove", peer)
	}
}
