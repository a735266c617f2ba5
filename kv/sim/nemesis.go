// The nemesis decides about faults and membership changes.

package sim

import (
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// nemesisState is what the nemesis remembers between its actions.
type nemesisState struct {
	delayed *process // receives messages late, and will be isolated next
	swarm   swarm
}

// drawLimits chooses the limits of all stores. They are usually small, so compactions and snapshots
// are frequent.
func (c *Cluster) drawLimits() replica.Limits {
	l := c.opts.Limits
	if c.opts.NoFaults || l.CompactEntries != 0 {
		return l
	}
	l.CompactEntries = []uint64{10, 50, 200}[c.rnd.IntN(3)]
	if c.opts.Bias == BiasSnapshots || c.opts.Bias == BiasRegions || c.opts.Bias == BiasAll {
		l.CompactEntries = 3 + c.rnd.Uint64N(10)
	}
	l.MaxLagEntries = l.CompactEntries * (1 + c.rnd.Uint64N(3))
	return l
}

// maxDrift returns how fast or slow a clock may run, in millionths. Leases of 8 out of 10 ticks,
// with a granularity of one tick, tolerate 5 %.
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

// initialDrift returns the drift of a process's clock at its start.
func (c *Cluster) initialDrift(p *process) int64 {
	most := c.maxDrift()
	return int64(c.draw(drawDrift, p.id, uint64(p.incarnation))%uint64(2*most+1)) - most
}

// cacheBytes returns the size of a store's entry cache. It is often so small that entries are read
// from the disk.
func (c *Cluster) cacheBytes(p *process) uint64 {
	if c.opts.NoFaults {
		return 0
	}
	return []uint64{0, 1, 500, 5000}[c.draw(drawCore, p.id)%4]
}

// nemesis causes one fault and schedules the next one.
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
	if bias == BiasAll {
		bias = mixedBiases[c.rnd.IntN(len(mixedBiases))]
		c.operate()
	}
	least, pause := time.Duration(0), 30*tick
	if bias == BiasClocks {
		pause = 20 * tick
	}
	p, regionID := c.randomStore(), c.randomRegion()
	switch biased := c.rnd.IntN(3) > 0; {
	case c.delayed != nil:
		c.isolateDelayed()
	case !biased:
		c.anyFault(p, regionID)
	case bias == BiasLeaderFaults:
		c.disruptLeader(regionID)
	case bias == BiasSnapshots:
		least = c.snapshotFault(p, regionID)
	case bias == BiasSlowDisks:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: c.either("slow", "slow", "healthy")})
	case bias == BiasClocks:
		least = c.clockFault(p, regionID)
	case bias == BiasRegions:
		switch c.rnd.IntN(6) {
		case 0, 1:
			c.changeRegions(regionID)
		case 2:
			least = c.snapshotFault(p, regionID) // a store misses splits
		default:
			c.changeMembers(p, regionID)
		}
		pause = 15 * tick
	case bias == BiasDiskFailures:
		c.diskFault(p)
	default:
		c.anyFault(p, regionID)
	}
	if c.delayed != nil {
		pause = 8 * tick
	}
	c.at(c.now+least+c.randomTime(pause), event{kind: evNemesis})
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

func (c *Cluster) either(choices ...string) string { return choose(c, choices...) }

func (c *Cluster) eitherDisk() string { return c.either("log", "data") }

func (c *Cluster) randomTime(most time.Duration) time.Duration {
	return time.Duration(c.rnd.Int64N(int64(most)))
}

func (c *Cluster) randomStore() *process { return c.processes[c.rnd.IntN(len(c.processes))] }

func (c *Cluster) randomRegion() uint64 { return c.model.Live[c.rnd.IntN(len(c.model.Live))].ID }

func (c *Cluster) anyFault(p *process, regionID uint64) {
	switch c.rnd.IntN(27) {
	case 0, 1:
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	case 2:
		if c.rnd.IntN(4) == 0 {
			c.powerFailure()
			return
		}
		fallthrough
	case 3, 4:
		c.crashAt(p, c.either("", "WriteLog", "WriteData", "Send", "Answer", "Publish"))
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
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: c.either("slow", "healthy")})
	case 18:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: c.either("failing", "full", "healthy")})
		c.do(Decision{Verb: VerbDisk, Store: c.randomStore().id, What: c.eitherDisk(), Where: "healthy"})
	case 19, 20:
		c.transferLeader(regionID)
	case 21:
		c.do(Decision{Verb: VerbForge, Store: p.id,
			What: c.either("region", "store", "peer", "term", "index", "addressee")})
		c.forgeSnapshotFor(p)
	case 22:
		c.crashAt(p, c.either("Install", "Chunk", "InstallStep", "SyncEnd", "Discard", "Stream"))
	case 23, 24:
		c.changeMembers(p, regionID)
	case 25, 26:
		c.changeRegions(regionID)
	}
}

func (c *Cluster) forgeSnapshotFor(p *process) {
	c.do(Decision{Verb: VerbForge, Store: p.id, What: "snapshot-" +
		c.either("cluster", "store", "region", "epoch", "members", "peers", "range")})
}

// powerFailure crashes all stores at once.
func (c *Cluster) powerFailure() {
	c.cover("power failure")
	for _, p := range c.processes {
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	}
}

// crashAt crashes a store at one of the next effects with a name.
func (c *Cluster) crashAt(p *process, name string) {
	c.do(Decision{
		Verb:  VerbCrash,
		Store: p.id,
		What:  name,
		Where: c.either("before", "within"),
		Count: 1 + c.rnd.IntN(4),
	})
}

func (c *Cluster) changeNetworkFaults() {
	c.do(Decision{
		Verb: VerbNetwork,
		Keys: []int{[]int{0, 10, 100, 300}[c.rnd.IntN(4)], []int{0, 20, 100}[c.rnd.IntN(3)],
			[]int{0, 10, 100}[c.rnd.IntN(3)]},
	})
}

// partition divides the stores into two groups that can't communicate.
func (c *Cluster) partition() {
	c.cover("partition")
	side := c.rnd.Uint64()
	for _, from := range c.processes {
		for _, to := range c.processes {
			if side>>from.id&1 != side>>to.id&1 {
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

// leader returns the leader of a region with the greatest term, or nil.
func (c *Cluster) leader(regionID uint64) *replicaState {
	var leader *replicaState
	for _, p := range c.processes {
		r := p.replica(regionID)
		if p.Running() && r.view.Leads() && (leader == nil || r.view.Term > leader.view.Term) {
			leader = r
		}
	}
	return leader
}

// disruptLeader crashes, pauses, delays or isolates the leader, which often has entries that few
// others have.
func (c *Cluster) disruptLeader(regionID uint64) {
	c.do(Decision{Verb: VerbHeal})
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	p := leader.p
	switch c.rnd.IntN(5) {
	case 0:
		c.crashAt(p, c.either("WriteLog", "Send", "WriteData", "Answer"))
		return
	case 1:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: 10*tick + c.randomTime(30*tick)})
		return
	case 4:
		c.delayMessagesTo(p)
		return
	}
	c.cover("leader isolated")
	for _, q := range c.processes {
		if c.rnd.IntN(5) > 0 {
			c.cut(p, q)
		}
		if c.rnd.IntN(5) > 0 {
			c.cut(q, p)
		}
	}
}

// delayMessagesTo delays all messages to a leader, and soon afterwards isolateDelayed cuts its
// outgoing links. While the other stores elect a new leader, the old leader still receives
// responses to what it sent before.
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

func (c *Cluster) isolateDelayed() {
	for _, q := range c.processes {
		c.cut(c.delayed, q)
	}
	c.delayed = nil
}

// snapshotFault makes stores lag, and interrupts the snapshots that they need. It returns how long
// the fault must last.
func (c *Cluster) snapshotFault(p *process, regionID uint64) (least time.Duration) {
	c.do(Decision{Verb: VerbHeal})
	if q := c.installing(regionID); q != nil && c.rnd.IntN(2) == 0 {
		c.transferToInstalling(regionID, q)
		return 0
	}
	kind := c.rnd.IntN(6)
	if leader := c.leader(regionID); kind < 2 && leader != nil && c.rnd.IntN(2) == 0 {
		p = leader.p // it has a lease, and proposals whose outcome it will not learn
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
		c.crashAt(p, c.either("Install", "InstallStep", "InstallStep", "Chunk"))
	case 4:
		c.do(Decision{Verb: VerbCrash, Store: p.id})
	case 5:
		c.forgeSnapshotFor(p)
	}
	return 0
}

// installing returns a store that installs a snapshot of a region, or nil.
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

// clockFault pauses processes, and lets clocks jump if there are no leases. It returns how long the
// fault must last.
func (c *Cluster) clockFault(p *process, regionID uint64) (least time.Duration) {
	switch leader := c.leader(regionID); {
	case leader != nil && c.rnd.IntN(4) == 0:
		c.transferAndIsolate(leader)
	case leader != nil && c.rnd.IntN(2) == 0:
		c.isolateLeader(leader.p)
		return 15 * tick
	case c.opts.Raft.ReadMode != raft.ReadLease && c.rnd.IntN(2) == 0:
		c.do(Decision{Verb: VerbJump, Store: p.id, For: c.randomTime(50 * tick)})
	case leader != nil && c.rnd.IntN(2) == 0:
		c.disruptLeader(regionID)
	default:
		c.do(Decision{Verb: VerbPause, Store: p.id, For: c.randomTime(25 * tick)})
	}
	return 0
}

// isolateLeader isolates a leader whose clock is slow from stores whose clocks are fast, so a new
// leader is elected as early as possible. The old leader's loop may stall, so it can't revoke its
// lease.
func (c *Cluster) isolateLeader(leader *process) {
	c.cover("leader isolated")
	c.do(Decision{Verb: VerbHeal})
	if c.rnd.IntN(3) > 0 {
		c.do(Decision{Verb: VerbStall, Store: leader.id, For: 5*tick + c.randomTime(10*tick)})
	}
	for _, q := range c.processes {
		c.do(Decision{Verb: VerbDrift, Store: q.id, What: map[bool]string{true: "slow", false: "fast"}[q == leader]})
		c.cut(leader, q)
		c.cut(q, leader)
	}
}

// transferAndIsolate transfers leadership, and cuts all links to the old leader. The old leader
// must revoke its lease by itself.
func (c *Cluster) transferAndIsolate(leader *replicaState) {
	c.cover("transfer and isolate")
	p := leader.p
	c.do(Decision{Verb: VerbHeal})
	if c.rnd.IntN(3) > 0 {
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: c.either("slow", "slow", "healthy")})
	}
	if c.rnd.IntN(2) == 0 {
		c.do(Decision{
			Verb:  VerbStall,
			Store: p.id,
			What:  c.either("Publish", "Send", "WriteLog"),
			For:   c.randomTime(6 * tick),
		})
	}
	to := c.randomStore()
	if c.do(Decision{Verb: VerbTransferLeader, Region: leader.id, Store: p.id, To: to.id}); to == p {
		return
	}
	for _, q := range c.processes {
		c.cut(q, p)
	}
}

func (c *Cluster) transferLeader(regionID uint64) { c.transferTo(regionID, c.randomStore()) }

func (c *Cluster) transferTo(regionID uint64, to *process) {
	if leader := c.leader(regionID); leader != nil {
		c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: to.id})
	}
}

// changeMembers moves a peer, or makes one change of the peer on a store: add, remove, promote or
// demote it. Without spare stores the members stay.
func (c *Cluster) changeMembers(p *process, regionID uint64) {
	if c.opts.SpareStores == 0 {
		return
	}
	if c.rnd.IntN(2) == 0 {
		c.orderMove(regionID)
		return
	}
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	if q := c.installing(regionID); q != nil && c.rnd.IntN(2) == 0 {
		p = q
	}
	peer, member := leader.view.Region.PeerOn(p.id)
	switch {
	case member && p != leader.p:
		c.changePeer(leader, c.either("remove", "remove", "learner", "add"), peer)
	case member:
		c.transferLeader(regionID)
	default:
		c.changePeer(leader, c.either("add", "learner"), c.newPeer(p.id))
	}
}

// newPeer returns a peer with a new id.
func (c *Cluster) newPeer(storeID uint64) region.Peer {
	return region.Peer{ID: c.scheduler.newIDs(1), StoreID: storeID}
}

// changeRegions splits a region, or merges two if there are many.
func (c *Cluster) changeRegions(regionID uint64) {
	switch n := len(c.model.Live); {
	case c.opts.MaxRegions == c.opts.Regions:
	case n > 1 && c.rnd.IntN(c.opts.MaxRegions) < n:
		c.mergeRegions()
	default:
		c.splitRegion(regionID)
	}
}

// splitRegion splits a region at up to four keys, as long as there are fewer than
// Options.MaxRegions. A store may crash meanwhile.
func (c *Cluster) splitRegion(regionID uint64) {
	leader := c.leader(regionID)
	if leader == nil || len(c.model.Live) >= c.opts.MaxRegions {
		return
	}
	keys := c.keyspace.in(leader.view.Region.Range)
	if len(keys) < 2 {
		return
	}
	first := 1 + c.rnd.IntN(len(keys)-1)
	keys = keys[first:min(first+1+c.rnd.IntN(4), len(keys))]
	if c.rnd.IntN(2) == 0 {
		c.crashDuringChange()
	}
	c.do(Decision{
		Verb:   VerbSplit,
		Region: regionID,
		Store:  leader.p.id,
		Keys:   keys,
		Value:  c.scheduler.newIDs(len(keys) * idsPerRegion),
	})
}

// mergeRegions merges a region into a neighbour with peers on the same stores. Often the target
// changes at the same time, so the merge may have to be rolled back, or a store crashes.
func (c *Cluster) mergeRegions() {
	type merge struct{ source, target uint64 }
	var possible []merge
	for i, right := range c.model.Live[1:] {
		left := c.model.Live[i]
		if regionmodel.CanMerge(&left.Last().Region, &right.Last().Region) {
			possible = append(possible, merge{left.ID, right.ID}, merge{right.ID, left.ID})
		}
	}
	if len(possible) == 0 {
		return
	}
	chosen := choose(c, possible...)
	source, target := chosen.source, chosen.target
	leader := c.leader(source)
	if leader == nil {
		return
	}
	disturbance := c.rnd.IntN(4)
	if disturbance == 0 {
		c.crashDuringChange()
	}
	c.do(Decision{Verb: VerbMerge, Region: source, Store: leader.p.id, Value: target})
	switch disturbance {
	case 1:
		c.splitRegion(target)
	case 2:
		c.changeMembers(c.randomStore(), target)
	}
}

// crashDuringChange lets a store crash soon.
func (c *Cluster) crashDuringChange() {
	c.crashAt(c.randomStore(), c.either("WriteLog", "WriteData", "Send", "Answer", "Publish"))
}

func (c *Cluster) changePeer(leader *replicaState, what string, peer region.Peer) {
	c.do(Decision{
		Verb:   VerbChangePeer,
		Region: leader.id,
		Store:  leader.p.id,
		What:   what,
		Value:  peer.ID,
		To:     peer.StoreID,
	})
}

// diskFault damages or heals disks. Only a minority of the stores may lose a disk permanently.
func (c *Cluster) diskFault(p *process) {
	corrupted := 0
	for _, q := range c.processes {
		if q.corrupted {
			corrupted++
		}
	}
	switch n := c.rnd.IntN(6); {
	case n == 0 && !p.corrupted && 2*(corrupted+1) < c.opts.Stores:
		c.do(Decision{Verb: VerbFlip, Store: p.id, What: c.eitherDisk()})
	case n < 3:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: "failing"})
	case n < 4:
		c.do(Decision{Verb: VerbDisk, Store: p.id, What: c.eitherDisk(), Where: "full"})
	default:
		for _, q := range c.processes {
			c.do(Decision{Verb: VerbDisk, Store: q.id, What: "log", Where: "healthy"})
			c.do(Decision{Verb: VerbDisk, Store: q.id, What: "data", Where: "healthy"})
		}
	}
}
