// The nemesis is the part of the simulator that chooses faults at random. The region changes it
// requests are in operator.go. BiasOneStore and BiasAftermath each have their own nemesis, in
// swarm.go and aftermath.go.
//
// choose picks one of its arguments at random, so an argument listed twice is twice as likely.
// Names such as "WriteLog" refer to the effects and background steps at which a store can crash.

package sim

import (
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// nemesisState is what the nemesis remembers between actions.
type nemesisState struct {
	delayed *process // the target of delayMessagesTo, which the next action isolates; may be nil
	swarm   swarm
	episode episode
}

// drawLimits chooses the limits for all stores. They are usually small, so compactions and
// snapshots are frequent.
func (c *Cluster) drawLimits() replica.Limits {
	l := c.opts.Limits
	if l.MaxAwake == 0 && c.opts.Overloaded.isOn(c.seed&4 != 0) { // the two low bits are used by the other switches
		l.MaxAwake = 1 + int(c.seed/8%4)
	}
	if c.opts.NoFaults || l.CompactEntries != 0 {
		return l
	}
	l.CompactEntries = choose[uint64](c, 10, 50, 200)
	switch c.opts.Bias {
	case BiasSnapshots, BiasRegions, BiasAll, BiasAftermath: // very short logs
		l.CompactEntries = 3 + c.rnd.Uint64N(10)
	}
	l.MaxLagEntries = l.CompactEntries * (1 + c.rnd.Uint64N(3))
	return l
}

// maxDrift returns how fast or slow a clock may run, in parts per million: 20_000 is 2%. With
// leases the limit is 5%. A lease of 8 ticks then lasts 8.4 ticks on a slow clock. An election
// timeout of 10 ticks is counted in whole ticks, so it may be as short as 9, or 8.6 on a fast
// clock. The lease therefore still expires first.
func (c *Cluster) maxDrift() int64 {
	switch {
	case c.meter != nil:
		return 0
	case c.opts.Bias != BiasClocks:
		return 20_000
	case c.opts.Raft.ReadMode == raft.ReadLease:
		return 50_000
	}
	return 300_000
}

// initialDrift returns a process's clock drift at startup.
func (c *Cluster) initialDrift(p *process) int64 {
	most := c.maxDrift()
	chance := c.draw(drawDrift, p.id, uint64(p.incarnation))
	return int64(chance.below(int(2*most+1))) - most // from -most to most
}

// cacheBytes returns the size of a store's entry cache, or 0 for the default size. The cache is
// often so small that entries are read from disk.
func (c *Cluster) cacheBytes(p *process) uint64 {
	if c.opts.NoFaults {
		return 0
	}
	return pick[uint64](c.draw(drawCore, p.id), 0, 1, 500, 5000)
}

// nemesis injects one fault and schedules the next.
func (c *Cluster) nemesis() {
	if !c.faults || c.idle {
		return
	}
	bias := c.opts.Bias
	if bias == BiasOneStore {
		c.aimedFault()
		c.at(c.now+c.randomTime(c.swarm.pause), event{kind: evNemesis})
		return
	}
	if bias == BiasAftermath {
		c.at(c.now+c.aftermathFault(), event{kind: evNemesis})
		return
	}
	if bias == BiasAll {
		bias = choose(c, mixedBiases...)
		c.operate()
	}
	least, pause := c.causeFault(bias)
	if c.delayed != nil {
		pause = 8 * tick
	}
	c.at(c.now+least+c.randomTime(pause), event{kind: evNemesis})
}

// causeFault injects a fault, usually one that matches the bias. It returns how long the fault must
// last and the maximum pause after that.
func (c *Cluster) causeFault(bias Bias) (least, pause time.Duration) {
	pause = 30 * tick
	if bias == BiasClocks {
		pause = 20 * tick
	}
	p := c.randomStore()
	regionID := c.randomRegion()
	unbiased := c.oneIn(3)
	switch {
	case c.delayed != nil:
		c.isolateDelayed()
	case unbiased:
		c.anyFault(p, regionID)
	case bias == BiasLeaderFaults:
		c.disruptLeader(regionID)
	case bias == BiasSnapshots:
		least = c.snapshotFault(p, regionID)
	case bias == BiasSlowDisks:
		c.changeDisk(p, "slow", "slow", "healthy")
	case bias == BiasClocks:
		least = c.clockFault(p, regionID)
	case bias == BiasRegions:
		least = c.regionFault(p, regionID)
		pause = 15 * tick
	case bias == BiasDiskFailures:
		c.diskFault(p)
	default:
		c.anyFault(p, regionID)
	}
	return least, pause
}

// regionFault changes a region or its members, or makes a store miss such changes. It returns how
// long the fault must last.
func (c *Cluster) regionFault(p *process, regionID uint64) (least time.Duration) {
	switch c.rnd.IntN(6) {
	case 0, 1:
		c.changeRegions(regionID)
	case 2:
		return c.snapshotFault(p, regionID)
	default:
		c.changeMembers(p, regionID)
	}
	return 0
}

// changeDisk puts one of a store's disks into one of the given states.
func (c *Cluster) changeDisk(p *process, states ...string) {
	c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.randomDisk(), Where: choose(c, states...)})
}

// mixedBiases are the biases that BiasAll chooses from.
var mixedBiases = []Bias{
	BiasNone, BiasLeaderFaults, BiasSnapshots, BiasSlowDisks, BiasClocks, BiasRegions, BiasRegions, BiasRegions,
}

// operate does what a busy scheduler does between two faults: a move, a split or merge, and a
// consistency check.
func (c *Cluster) operate() {
	c.orderMove(c.randomRegion())
	c.changeRegions(c.randomRegion())
	if leader := c.leader(c.randomRegion()); leader != nil {
		c.do(Decision{Verb: VerbCheck, Region: leader.id, Store: leader.p.id})
	}
}

// anyFault injects one fault of any kind. The more cases a fault has, the more likely it is.
func (c *Cluster) anyFault(p *process, regionID uint64) {
	switch c.rnd.IntN(27) {
	case 0, 1:
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	case 2:
		if c.oneIn(4) {
			c.powerFailure()
			return
		}
		fallthrough // otherwise crash one store
	case 3, 4:
		c.crashAt(p, choose(c, "", "WriteLog", "WriteData", "Send", "Answer", "Publish"))
	case 5:
		c.do(Decision{Verb: VerbStop, Store: p.id})
	case 6, 7:
		c.partition()
	case 8:
		c.cut(p, c.randomStore())
	case 9, 10, 11, 12:
		c.do(Decision{Verb: VerbHeal})
	case 13, 14:
		c.changeNetworkFaults()
	case 15, 16:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: c.randomTime(40 * tick)})
	case 17:
		c.do(Decision{Verb: VerbStall, Store: p.id, For: c.randomTime(20 * tick)})
		c.changeDisk(p, "slow", "healthy")
	case 18:
		c.changeDisk(p, "failing", "full", "healthy")
		c.do(Decision{Verb: VerbDisk, Store: c.randomStore().id, What: c.randomDisk(), Where: "healthy"})
	case 19, 20:
		c.transferLeader(regionID)
	case 21:
		wrong := choose(c, "region", "store", "peer", "term", "index", "addressee")
		c.do(Decision{Verb: VerbForge, Store: p.id, What: wrong})
		c.forgeSnapshotFor(p)
	case 22:
		c.crashAt(p, choose(c, "Install", "Chunk", "InstallStep", "SyncEnd", "Discard", "Stream"))
	case 23, 24:
		c.changeMembers(p, regionID)
	case 25, 26:
		c.changeRegions(regionID)
	}
}

// forgeSnapshotFor sends a store a snapshot in which one part is wrong (forge.go).
func (c *Cluster) forgeSnapshotFor(p *process) {
	wrong := choose(c, "cluster", "store", "region", "epoch", "members", "peers", "range")
	c.do(Decision{Verb: VerbForge, Store: p.id, What: "snapshot-" + wrong})
}

// powerFailure crashes all stores at once.
func (c *Cluster) powerFailure() {
	c.cover("power failure")
	for _, p := range c.processes {
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	}
}

// crashAt schedules a store to crash at one of its next four effects with the given name. An empty
// name matches any effect.
func (c *Cluster) crashAt(p *process, name string) {
	c.do(Decision{
		Verb:  VerbCrash,
		Store: p.id,
		What:  name,
		Where: choose(c, "before", "within"),
		Count: 1 + c.rnd.IntN(4),
	})
}

// changeNetworkFaults chooses the rate of each fault per 1000 messages.
func (c *Cluster) changeNetworkFaults() {
	lost := choose(c, 0, 10, 100, 300)
	duplicated := choose(c, 0, 20, 100)
	delayed := choose(c, 0, 10, 100)
	c.do(Decision{Verb: VerbNetwork, Keys: []int{lost, duplicated, delayed}})
}

// partition divides the stores into two groups that can't communicate.
func (c *Cluster) partition() {
	c.cover("partition")
	bits := randomBits(c.rnd.Uint64())
	// One bit of that random number determines each store's side.
	side := func(p *process) bool { return bits.skip(int(p.id)).oneIn(2) }
	for _, from := range c.processes {
		for _, to := range c.processes {
			if side(from) != side(to) {
				c.cut(from, to)
			}
		}
	}
}

func (c *Cluster) cut(from, to *process) {
	if from != to {
		c.do(Decision{Verb: VerbCut, Store: from.id, To: to.id})
	}
}

// leader returns the region's leader with the highest term, or nil.
func (c *Cluster) leader(regionID uint64) *replicaState {
	var leader *replicaState
	for _, r := range c.replicas[regionID] {
		if !r.p.Running() || !r.view.Leads() {
			continue
		}
		if leader == nil || r.view.Term > leader.view.Term {
			leader = r
		}
	}
	return leader
}

// disruptLeader crashes, pauses, delays or isolates a region's leader. A leader is a good target
// because it often has entries that few other peers have.
func (c *Cluster) disruptLeader(regionID uint64) {
	c.do(Decision{Verb: VerbHeal})
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	p := leader.p
	switch c.rnd.IntN(5) {
	case 0:
		c.crashAt(p, choose(c, "WriteLog", "Send", "WriteData", "Answer"))
		return
	case 1:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: 10*tick + c.randomTime(30*tick)})
		return
	case 4:
		c.delayMessagesTo(p)
		return
	}

	// In the other two cases, cut most links to and from the leader.
	c.cover("leader isolated")
	for _, q := range c.processes {
		if !c.oneIn(5) {
			c.cut(p, q)
		}
		if !c.oneIn(5) {
			c.cut(q, p)
		}
	}
}

// delayMessagesTo delays all messages to a leader; soon afterwards, isolateDelayed cuts its
// outgoing links. While the other stores elect a new leader, the old one keeps receiving responses
// to messages it sent earlier.
func (c *Cluster) delayMessagesTo(leader *process) {
	c.cover("messages to leader delayed")
	c.delayed = leader
	d := 10*tick + c.randomTime(40*tick)
	for _, q := range c.processes {
		if q != leader {
			c.do(Decision{Verb: VerbDelay, Store: q.id, To: leader.id, For: d})
		}
	}
}

// isolateDelayed is the second half of delayMessagesTo: it cuts the links from the delayed store.
func (c *Cluster) isolateDelayed() {
	for _, q := range c.processes {
		c.cut(c.delayed, q)
	}
	c.delayed = nil
}

// snapshotFault makes stores lag and interrupts the snapshots they need. It returns how long the
// fault must last.
func (c *Cluster) snapshotFault(p *process, regionID uint64) (least time.Duration) {
	c.do(Decision{Verb: VerbHeal})
	if q := c.installing(regionID); q != nil && c.oneIn(2) {
		c.transferToInstalling(regionID, q)
		return 0
	}
	kind := c.rnd.IntN(6)
	pausesOrCuts := kind < 2
	if leader := c.leader(regionID); pausesOrCuts && leader != nil && c.oneIn(2) {
		// Make the leader lag. It has a lease, and proposals whose outcome it will not learn.
		p = leader.p
	}
	switch kind {
	case 0:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: 20*tick + c.randomTime(30*tick)})
	case 1:
		for _, q := range c.processes {
			c.cut(q, p)
		}
		return 40 * tick
	case 2, 3:
		c.crashAt(p, choose(c, "Install", "InstallStep", "InstallStep", "Chunk"))
	case 4:
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	case 5:
		c.forgeSnapshotFor(p)
	}
	return 0
}

// installing returns a store that is installing a snapshot of the region, or nil.
func (c *Cluster) installing(regionID uint64) *process {
	for _, p := range c.processes {
		if p.Running() && p.replica(regionID).view.Installing {
			return p
		}
	}
	return nil
}

// transferToInstalling transfers leadership to a store whose data is incomplete.
func (c *Cluster) transferToInstalling(regionID uint64, p *process) {
	if leader := c.leader(regionID); leader != nil && leader.p != p {
		c.cover("transfer to installing store")
		c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: p.id})
	}
}

// clockFault pauses processes and, if there are no leases, makes clocks jump. It returns how long
// the fault must last.
func (c *Cluster) clockFault(p *process, regionID uint64) (least time.Duration) {
	switch leader := c.leader(regionID); {
	case leader != nil && c.oneIn(4):
		c.transferAndIsolate(leader)
	case leader != nil && c.oneIn(2):
		c.isolateLeader(leader.p)
		return 15 * tick
	case c.opts.Raft.ReadMode != raft.ReadLease && c.oneIn(2):
		c.do(Decision{Verb: VerbJump, Store: p.id, For: c.randomTime(50 * tick)})
	case leader != nil && c.oneIn(2):
		c.disruptLeader(regionID)
	default:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: c.randomTime(25 * tick)})
	}
	return 0
}

// isolateLeader isolates a leader with a slow clock from stores with fast clocks, so that a new
// leader is elected as early as possible. The old leader's loop may stall, which keeps it from
// revoking its lease.
func (c *Cluster) isolateLeader(leader *process) {
	c.cover("leader isolated")
	c.do(Decision{Verb: VerbHeal})
	if !c.oneIn(3) {
		c.do(Decision{Verb: VerbStall, Store: leader.id, For: 5*tick + c.randomTime(10*tick)})
	}
	for _, q := range c.processes {
		speed := "fast"
		if q == leader {
			speed = "slow"
		}
		c.do(Decision{Verb: VerbDrift, Store: q.id, What: speed})
		c.cut(leader, q)
		c.cut(q, leader)
	}
}

// transferAndIsolate transfers leadership and cuts all links to the old leader, which must revoke
// its lease on its own.
func (c *Cluster) transferAndIsolate(leader *replicaState) {
	c.cover("transfer and isolate")
	p := leader.p
	c.do(Decision{Verb: VerbHeal})
	if !c.oneIn(3) {
		c.changeDisk(p, "slow", "slow", "healthy")
	}
	if c.oneIn(2) {
		c.do(Decision{
			Verb:  VerbStall,
			Store: p.id,
			What:  choose(c, "Publish", "Send", "WriteLog"),
			For:   c.randomTime(6 * tick),
		})
	}
	to := c.randomStore()
	c.do(Decision{Verb: VerbTransferLeader, Region: leader.id, Store: p.id, To: to.id})
	if to == p {
		return
	}
	for _, q := range c.processes {
		c.cut(q, p)
	}
}

// diskFault damages or heals disks. Only a minority of the stores may lose a disk permanently.
func (c *Cluster) diskFault(p *process) {
	corrupted := 0
	for _, q := range c.processes {
		if q.corrupted {
			corrupted++
		}
	}
	staysMinority := 2*(corrupted+1) < c.opts.Stores // even with one more corrupted store
	mayFlip := !p.corrupted && staysMinority
	switch n := c.rnd.IntN(6); {
	case n == 0 && mayFlip:
		c.do(Decision{Verb: VerbFlip, Store: p.id, What: c.randomDisk()})
	case n < 3:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.randomDisk(), Where: "failing"})
	case n < 4:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.randomDisk(), Where: "full"})
	default:
		for _, q := range c.processes {
			c.do(Decision{Verb: VerbDisk, Store: q.id, What: "log", Where: "healthy"})
			c.do(Decision{Verb: VerbDisk, Store: q.id, What: "data", Where: "healthy"})
		}
	}
}
