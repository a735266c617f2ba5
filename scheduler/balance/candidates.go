// Candidates: of a thousand stores, only a few dozen can be the best target for any replica. A
// patrol compares only those.
//
// The best target is the emptiest of the stores that share the least of their location with the
// region's replicas. Rank the zones by their emptiest store, and likewise the racks of each zone
// and the stores of each rack. A store can only be the best if the region has a replica in each
// zone, rack and store that ranks before its own. So the sum of its ranks is at most the number of
// replicas.

package balance

import (
	"cmp"
	"slices"
	"sort"

	"tinykv/scheduler/cluster"
)

// fewStores is the largest number of stores for which a patrol compares all of them.
const fewStores = 16

// domain is the cluster, a zone, a rack or the like.
type domain struct {
	rank   int // includes the ranks of the enclosing domains
	ranked int // how many of its parts or stores have a rank so far
	parts  map[string]*domain
}

// rankNext ranks the next store, in order of rising load, and returns the sum of its ranks. It
// stops counting above limit.
func (d *domain) rankNext(location []string, limit int) int {
	if len(location) > 0 && d.parts[location[0]] != nil {
		return d.parts[location[0]].rankNext(location[1:], limit)
	}
	rank := d.rank + d.ranked
	d.ranked++
	if len(location) == 0 || rank > limit {
		return rank
	}
	d.parts[location[0]] = &domain{rank: rank, parts: map[string]*domain{}}
	return d.rankNext(location, limit)
}

// checkCandidates calls check, but offers as targets only the stores that can be the best.
func (all *stores) checkCandidates(r *cluster.RegionInfo, settled bool) *Operator {
	if len(all.accepting) <= fewStores || len(r.Region.Peers) != all.replicas {
		return all.check(r, settled)
	}
	if all.candidates == nil {
		all.findCandidates()
	}
	few := *all
	few.accepting = all.candidates
	peers := all.peersOf(r)
	isMisplaced := func(s *store) bool { return s.lost || shared(s, s, peers) > 0 }
	if !slices.ContainsFunc(peers, isMisplaced) {
		few.accepting = emptierThanAny(all.candidates, peers) // only an emptier store is better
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
	root := domain{parts: map[string]*domain{}}
	all.candidates = []*store{}
	for _, s := range all.byLoad {
		if s.adding < all.addLimit && root.rankNext(s.location, all.replicas) <= all.replicas {
			all.candidates = append(all.candidates, s)
		}
	}
}
