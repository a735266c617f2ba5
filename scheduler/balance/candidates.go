// Candidates: out of a thousand stores, only a few dozen can be the best target for any replica. To
// save time, a patrol compares only these candidates.
//
// The best target is the emptiest of the stores whose location overlaps least with the region's
// replicas. Rank the zones by their emptiest store, starting from 0. Rank the racks within each
// zone and the stores within each rack in the same way. Each store now has three ranks.
//
// Consider a store whose zone has rank 2, so two other zones have an emptier store. If either of
// them had no replica of the region, its emptiest store would be a better target. So our store can
// be the best only if the region has a replica in both zones. Likewise, the region needs a replica
// in each rack with a smaller rank in our store's zone, and on each store with a smaller rank in
// our store's rack. These replicas are all distinct, and their number is the sum of the three
// ranks. A store is therefore a candidate only if that sum is at most the number of replicas.
//
// This argument holds only among stores with the same capacity: a replica may overfill a small
// store yet still fit on a large store that is fuller. So stores are ranked separately for each
// capacity.

package balance

import (
	"cmp"
	"slices"
	"sort"

	"tinykv/scheduler/cluster"
)

// fewStores is the maximum number of stores for which a patrol compares them all.
const fewStores = 16

// domain is a failure domain, such as the whole cluster, a zone or a rack. Domains form a tree.
type domain struct {
	rank   int                // its own rank plus the ranks of the enclosing domains
	ranked int                // how many of its parts or stores are ranked so far
	parts  map[string]*domain // its direct subdomains, by label value
}

// rankNext ranks one more store and returns the sum of its ranks. The caller must pass stores in
// order of increasing load. location is the store's path below d, such as [zone, rack]. As soon as
// the sum exceeds limit, rankNext returns the sum so far.
func (d *domain) rankNext(location []string, limit int) int {
	// If an emptier store is in the same part of d, that part already has a rank.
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

// checkCandidates calls stores.check (placement.go) but offers only the stores that could be the
// best target.
func (all *stores) checkCandidates(r *cluster.RegionInfo, settled bool) *Operator {
	if len(all.accepting) <= fewStores || len(r.Region.Peers) != all.replicas {
		return all.check(r, settled)
	}
	if all.candidates == nil {
		all.findCandidates()
	}

	// few is a copy of all in which only the candidates accept replicas.
	few := *all
	few.accepting = all.candidates
	peers := all.peersOf(r)
	isMisplaced := func(s *store) bool { return s.lost || shared(s, s, peers) > 0 }
	if !slices.ContainsFunc(peers, isMisplaced) {
		// No replica is on a lost store or shares a location with another, so only an emptier store
		// can be a better target.
		few.accepting = emptierThanAny(all.candidates, peers)
	}
	return few.check(r, settled)
}

// emptierThanAny returns the candidates that are clearly emptier than at least one of the peers.
// The candidates must be sorted by increasing load.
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
