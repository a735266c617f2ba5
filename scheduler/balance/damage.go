// Damage: the single ranking that decides which replica a region gives up first (B7).

package balance

import (
	"cmp"
	"slices"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// damage describes how broken a replica is. There are two observers: the scheduler hears from the
// replica's store, and the region's leader hears from the replica. If only one of them loses
// contact, the fault may be in the network between that observer and the store.
type damage int

const (
	intact  damage = iota
	lagging        // its leader reports it as Pending
	down           // its leader reports it as Down
	failing        // its store is silent, stuck or removed
	dead           // it is both down and failing, or its store reports that it will never work again
)

// damageOf returns how broken r's peer p is.
func (b *Balancer) damageOf(c *cluster.Cluster, r *cluster.RegionInfo, p region.Peer, now int64) damage {
	isDown := slices.Contains(r.Down, p.ID)
	isFailing := b.isFailing(c, p.StoreID, now)

	// A new balancer measures silence from its own start time. Until it has heard from a store, it
	// can only rely on the leader's report.
	info, _ := c.Store(p.StoreID)
	isUnheard := info.LastMillis < b.started
	switch {
	case (isDown && (isFailing || isUnheard)) || isRetired(c, p):
		return dead
	case isFailing:
		return failing
	case isDown:
		return down
	case slices.Contains(r.Pending, p.ID):
		return lagging
	}
	return intact
}

// rankedPeer is a peer with its damage.
type rankedPeer struct {
	region.Peer
	damage damage
}

// rank returns r's peers, most broken first. Equally broken peers keep their order.
func (b *Balancer) rank(c *cluster.Cluster, r *cluster.RegionInfo, now int64) []rankedPeer {
	ranked := make([]rankedPeer, len(r.Region.Peers))
	for i, p := range r.Region.Peers {
		ranked[i] = rankedPeer{p, b.damageOf(c, r, p, now)}
	}
	slices.SortStableFunc(ranked, func(x, y rankedPeer) int { return cmp.Compare(y.damage, x.damage) })
	return ranked
}

// replaceMostBroken corrects a move that would replace one of r's voters when a more broken voter
// needs the target. The target may be the only store left, in which case the region would keep the
// broken voter permanently. Other operators are returned unchanged.
//
//   - If the move's source must leave, the target goes to the most broken voter that must also
//     leave or is dead.
//   - Otherwise the move only improves placement. As long as another voter is dead, the move waits
//     and the result is nil.
func (b *Balancer) replaceMostBroken(
	c *cluster.Cluster, all *stores, r *cluster.RegionInfo, o *Operator, now int64,
) *Operator {
	source, target, isMove := o.move(r)
	if !isMove {
		return o
	}
	mustLeave := func(p region.Peer) bool { return all.get(p.StoreID).lost || b.whyLeave(c, all, r, p, now) != "" }
	for _, p := range b.rank(c, r, now) {
		switch {
		case p.damage <= b.damageOf(c, r, source, now):
			return o
		case mustLeave(source) && (mustLeave(p.Peer) || p.damage == dead):
			return all.operator(r, "replace the most broken replica first", all.get(p.StoreID), all.get(target))
		case p.damage == dead:
			return nil
		}
	}
	return o
}

// move returns the peer that a new operator removes from r and the id of the store where it adds
// one. It returns false unless the operator does both.
func (o *Operator) move(r *cluster.RegionInfo) (source region.Peer, target uint64, ok bool) {
	for _, step := range o.Steps {
		switch step.Kind {
		case AddLearner:
			target = step.Store
		case Remove:
			source, ok = r.Region.PeerOn(step.Store)
		}
	}
	return source, target, ok && target != 0
}
