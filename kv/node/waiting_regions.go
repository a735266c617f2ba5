// The health check for regions that can't change because a region split from them hasn't committed
// any entries (replica.NewRegionError).

package node

import (
	"fmt"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// longWait is how long a region may wait for a new region before it counts as a problem. It spans
// several election timeouts.
const longWait = 10 * time.Second

// checkWaitingRegions returns a check that finds regions led by this store that have been waiting
// longWait or more for a new region.
func checkWaitingRegions(s storage) check {
	var since map[uint64]time.Time // keyed by the new region's id
	return func() (problem *client.Problem) {
		earlier := since
		since = map[uint64]time.Time{}
		for v := range s.EachView {
			created := awaitedRegion(s, v)
			if created == 0 {
				continue
			}
			begun, known := earlier[created]
			if !known {
				begun = time.Now()
			}
			since[created] = begun
			if problem == nil && time.Since(begun) >= longWait {
				problem = &client.Problem{
					Kind: cluster.WaitingRegion,
					What: fmt.Sprintf("region %d can't split, merge or change its members until this store has a "+
						"committed entry for region %d, which was split from it", v.Region.ID, created),
					Remedy: "start the new region's stores, free up space on their disks, and wait for its snapshot",
				}
			}
		}
		return problem
	}
}

// awaitedRegion returns the id of a new region that the leader v is waiting for, or 0. A new region
// without a peer on this store doesn't count, because v then hands over leadership.
func awaitedRegion(s storage, v *replica.View) uint64 {
	if !v.Leads() {
		return 0
	}
	for _, id := range v.SplitOff {
		if created := s.View(id); created != nil && created.Committed <= replica.InitialPosition.Index {
			return id
		}
	}
	return 0
}
