// Candidates: of a thousand stores, only a few dozen can be the best target for any replica. To
// save time, a patrol compares only these candidates.
//
// The best target is the emptiest of the stores that share the least of their location with the
// region's replicas. Rank the zones by their emptiest store, beginning with 0. In the same way,
// rank the racks within each zone, and the stores within each rack. Each store now has three ranks.
//
// Take a store whose zone has rank 2. Two other zones have an emptier store. If the region had no
// replica in one of these zones, that zone's emptiest store would be a better target. So our store
// can only be the best if the region has a replica in both zones. Likewise, the region needs a
// replica in each rack of our store's zone that has a lower rank, and on each store of its rack
// that has a lower rank. These are all different replicas, and their number is the sum of the three
// ranks. So a store is a candidate only if that sum is at most the number of replicas.
//
// This argument holds only among stores of the same capacity: a replica may overfill a small store,
// and still fit on a large store that is fuller. So the stores of each capacity are ranked apart.

package balance

import (
	"cmp"
	"slices"
	"sort"

	"tinykv/scheduler/cluster"
)

// fewStores is the largest number of stores for which a patrol compares all of them.
const fewStores = 16

// domain is a failure domain: the whole cluster, a zone, a rack or the like. The domains form a
// tree.
type domain struct {
	rank   int                // the sum of its own rank and the ranks of the enclosing domains
	ranked int                // how many of its parts or stores have a rank so far
	parts  map[string]*domain // the next smaller domains, by label value
}

// rankNext ranks one more store, and returns the sum of its ranks. The caller must pass the stores
// in order of rising load. location is the store's path below d, such as [zone, rack]. As soon as
// the sum exceeds limit, rankNext returns the sum so far.
func (d *domain) rankNext(location []string, limit int) int {
	// If an emptier store is in the same part of d, that part has its rank already.
	if len(location) > 0 && d.parts[location[0]] != nil {
		return d.parts[location[0]].rankNext(location[1:], limit)
	}

	// Otherwise the next rank in d goes to the new part, or to the store itself at the end of its
	// path.
	rank := d.rank + d.ranked
	d.ranked++
	if len(location) == 0 || rank > limit {
		return rank
	}
	d.parts[location[0]] = &domain{rank: rank, parts: map[string]*domain{}}
	return d.rankNext(location, limit)
}

// checkCandidates calls stores.check (placement.go), but offers as targets only the stores that can
// be the best.
func (all *stores) checkCandidates(r *cluster.RegionInfo, settled bool) *Operator {
	if len(all.accepting) <= fewStores || len(r.Region.Peers) != all.replicas {
		return all.check(r, settled)
	}
	if all.candidates == nil {
		all.findCandidates()
	}

	// few is a copy of all, in which only the candidates accept replicas.
	few := *all
	few.accepting = all.candidates
	peers := all.peersOf(r)
	isMisplaced := func(s *store) bool { return s.lost || shared(s, s, peers) > 0 }
	if !slices.ContainsFunc(peers, isMisplaced) {
		// No replica is on a lost store or shares a location with another replica. So only an
		// emptier store can be a better place.
		few.accepting = emptierThanAny(all.candidates, peers)
	}
	return few.check(r, settled)
}

// emptierThanAny returns the candidates that are clearly emptier than at least one of the peers.
// The candidates must be sorted by rising load.
func emptierThanAny(candidates, peers []*store) []*store {
	fullest := slices.MaxFunc(peers, func(a, b *store) int { return cmp.Compare(a.load(), b.load()) })
	end := sort.Search(len(candidates), func(i int) bool {
		return candidates[i].load()*(1+tolerance) >= fullest.load()
	})
	return candidates[:end]
}

// findCandidates sets all.candidates to the stores that can be the best target for some replica.
func (all *stores) findCandidates() {
	if all.byLoad == nil {
		all.byLoad = slices.Clone(all.accepting)
	}
	slices.SortFunc(all.byLoad, func(a, b *store) int {
		return cmp.Or(cmp.Compare(a.load(), b.load()), cmp.Compare(a.id, b.id))
	})
	roots := map[int64]*domain{} // by capacity
	all.candidates = []*store{}
	for _, s := range all.byLoad {
		if s.adding >= all.addLimit {
			continue
		}
		if roots[s.capacity] == nil {
			roots[s.capacity] = &domain{parts: map[string]*domain{}}
		}
		sumOfRanks := roots[s.capacity].rankNext(s.location, all.replicas)
		if sumOfRanks <= all.replicas {
			all.candidates = append(all.candidates, s)
		}
	}
}
