package balance

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// checkCandidates compares only a few stores but must choose the same operator as check, which
// compares all of them. Each seed builds a random cluster and tries random regions in it.
func TestBestTargetIsAmongTheCandidates(t *testing.T) {
	const (
		storeCount = 60
		lostStores = 3
		settled    = true // all kinds of moves are allowed
		// With two labels, a store has three ranks, and there are 20 rank triples that sum to at
		// most 3.
		maxCandidates = 20
	)
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		all := &stores{replicas: 3, addLimit: 4, byID: map[uint64]*store{}}
		valuesPerLabel := 1 + random.IntN(5)
		capacities := 1 + random.IntN(3)
		for id := range uint64(storeCount) {
			s := all.get(id)
			s.capacity = 1 << (36 + 2*random.IntN(capacities))
			s.bytes = s.capacity/2 + random.Int64N(s.capacity/32)
			s.adding = random.IntN(all.addLimit + 1)
			s.responds = true
			s.lost = id < lostStores
			for range seed % 3 { // zero, one or two labels
				s.location = append(s.location, fmt.Sprint(random.IntN(valuesPerLabel)))
			}
			if !s.lost {
				all.accepting = append(all.accepting, s)
			}
		}
		for range 30 {
			r := &cluster.RegionInfo{Term: 1, ApproximateSize: random.Uint64N(1 << 30)}
			for _, id := range random.Perm(storeCount)[:all.replicas] {
				r.Region.Peers = append(r.Region.Peers, region.Peer{StoreID: uint64(id)})
			}
			r.Leader = r.Region.Peers[0]
			require.Equal(t, all.check(r, settled), all.checkCandidates(r, settled), "seed %d", seed)
			require.LessOrEqual(t, len(all.candidates), capacities*maxCandidates, "seed %d", seed)
		}
	}
}
