// The requests that the nemesis makes when acting as a human operator: leadership transfers,
// membership changes, splits and merges.

package sim

import (
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

func (c *Cluster) transferLeader(regionID uint64) { c.transferTo(regionID, c.randomStore()) }

func (c *Cluster) transferTo(regionID uint64, to *process) {
	if leader := c.leader(regionID); leader != nil {
		c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: to.id})
	}
}

// changeMembers either moves one of the region's peers, or adds, removes, promotes or demotes the
// region's peer on store p. Without extra stores it does nothing.
func (c *Cluster) changeMembers(p *process, regionID uint64) {
	if c.opts.ExtraStores == 0 {
		return
	}
	if c.oneIn(2) {
		c.orderMove(regionID)
		return
	}
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	if q := c.installing(regionID); q != nil && c.oneIn(2) {
		p = q // change a peer in the middle of an installation
	}
	peer, member := leader.view.Region.PeerOn(p.id)
	switch {
	case member && p != leader.p:
		c.changePeer(leader, choose(c, "remove", "remove", "learner", "add"), peer)
	case member: // the peer is the leader
		c.transferLeader(regionID)
	default:
		c.changePeer(leader, choose(c, "add", "learner"), c.newPeer(p.id))
	}
}

// newPeer returns a peer with a new id.
func (c *Cluster) newPeer(storeID uint64) region.Peer {
	return region.Peer{ID: c.scheduler.newIDs(1), StoreID: storeID}
}

// changeRegions splits a region, or merges two if there are many.
func (c *Cluster) changeRegions(regionID uint64) {
	if c.opts.MaxRegions == c.opts.Regions {
		return
	}
	// With n regions, the probability of a merge is n/MaxRegions.
	if n := len(c.model.Live); n > 1 && c.rnd.IntN(c.opts.MaxRegions) < n {
		c.mergeRegions()
		return
	}
	c.splitRegion(regionID)
}

// splitRegion splits a region at up to four keys, as long as there are fewer than
// Options.MaxRegions regions. A store may crash during the split.
func (c *Cluster) splitRegion(regionID uint64) {
	leader := c.leader(regionID)
	if leader == nil || len(c.model.Live) >= c.opts.MaxRegions {
		return
	}
	keys := c.keyspace.in(leader.view.Region.Range)
	if len(keys) < 2 {
		return
	}
	first := 1 + c.rnd.IntN(len(keys)-1) // not keys[0], so that the left part keeps a key
	count := 1 + c.rnd.IntN(4)
	keys = keys[first:min(first+count, len(keys))]
	if c.oneIn(2) {
		c.crashDuringChange()
	}
	c.splitAt(leader, keys)
}

// splitAt asks the leader to split its region and returns the id of the first new region.
func (c *Cluster) splitAt(leader *replicaState, keys []int) (firstID uint64) {
	firstID = c.scheduler.newIDs(len(keys) * idsPerRegion)
	c.do(Decision{Verb: VerbSplit, Region: leader.id, Store: leader.p.id, Keys: keys, Value: firstID})
	return firstID
}

// mergeRegions merges a region into a left neighbour with peers on the same stores. Often a store
// crashes, or the target changes concurrently so that the merge may have to be rolled back.
func (c *Cluster) mergeRegions() {
	type merge struct{ source, target uint64 }
	var possible []merge
	for i, right := range c.model.Live[1:] {
		left := c.model.Live[i] // right is Live[i+1]; Live is in key order
		if regionmodel.CanMerge(&right.Last().Region, &left.Last().Region) {
			possible = append(possible, merge{right.ID, left.ID})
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

// crashDuringChange makes a store crash soon.
func (c *Cluster) crashDuringChange() {
	c.crashAt(c.randomStore(), choose(c, "WriteLog", "WriteData", "Send", "Answer", "Publish"))
}

// changePeer asks the leader to change one peer. what is "add" (as a voter), "learner" or "remove".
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
