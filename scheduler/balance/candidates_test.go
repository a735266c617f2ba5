package balance

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

func TestBestTargetIsAmongTheCandidates(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		all := &stores{replicas: 3, addLimit: 4, byID: map[uint64]*store{}}
		domains := 1 + random.IntN(5)
		for id := range uint64(60) {
			s := all.get(id)
			s.bytes = 1<<39 + random.Int64N(1<<35)
			s.adding = random.IntN(5)
			s.responds = true
			s.lost = id < 3
			for range seed % 3 {
				s.location = append(s.location, fmt.Sprint(random.IntN(domains)))
			}
			if !s.lost {
				all.accepting = append(all.accepting, s)
			}
		}
		for range 30 {
			r := &cluster.RegionInfo{Term: 1}
			for _, id := range random.Perm(60)[:3] {
				r.Region.Peers = append(r.Region.Peers, region.Peer{StoreID: uint64(id)})
			}
			r.Leader = r.Region.Peers[0]
			require.Equal(t, all.check(r, true), all.checkCandidates(r, true), "seed %d", seed)
			require.LessOrEqual(t, len(all.candidates), 20, "seed %d", seed)
		}
	}
}
