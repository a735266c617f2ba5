// Obstacles: why a replica can't move. The health report promises a move only if there is none.

package balance

import (
	"slices"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// obstacle is the reason a replica can't leave its store. Obstacles with higher values must be
// cleared first.
type obstacle int

const (
	noObstacle obstacle = iota
	noRoom              // no store can take the replacement
	noLeader            // no leader would execute the membership change
	noMajority          // the region can't commit the membership change
)

// String describes the obstacle as part of a remedy.
func (o obstacle) String() string {
	return [...]string{
		noRoom:     "a replica can't move until another store can take it",
		noLeader:   "a replica can't move until its region has a leader",
		noMajority: "a region without a majority can't change its replicas",
	}[o]
}

// or returns promise if there is no obstacle, and a description of the obstacle otherwise.
func (o obstacle) or(promise string) string {
	if o == noObstacle {
		return promise
	}
	return o.String()
}

// obstacleTo returns what prevents r's replica p from leaving its store.
func (v *healthView) obstacleTo(r *cluster.RegionInfo, p region.Peer) obstacle {
	needsReplacement := isVoter(r, p) && len(r.Region.Peers) <= v.opts.Replicas
	switch {
	case v.lacksMajority(r):
		return noMajority
	case !v.IsLed(v.c, r, v.now):
		return noLeader
	case needsReplacement && !v.all.hasRoomFor(r):
		return noRoom
	}
	return noObstacle
}

// obstacleOnStore returns the greatest obstacle for any replica on a store.
func (v *healthView) obstacleOnStore(storeID uint64) obstacle {
	greatest := noObstacle
	for i := range v.regions {
		r := &v.regions[i]
		if p, has := r.Region.PeerOn(storeID); has {
			greatest = max(greatest, v.obstacleTo(r, p))
		}
	}
	return greatest
}

// lacksMajority reports whether at least half of r's voters are on failing stores, or at least half
// aren't responding to the leader. A leader may report the latter shortly before it steps down,
// long before the scheduler notices that their stores' heartbeats have stopped.
func (v *healthView) lacksMajority(r *cluster.RegionInfo) bool {
	voters := len(r.Region.Peers) - len(r.Learners)
	down := 0
	for _, p := range r.Region.Peers {
		if isVoter(r, p) && slices.Contains(r.Down, p.ID) {
			down++
		}
	}
	return 2*max(down, len(v.failingVoters(r))) >= voters
}
