// How clients choose keys in a measurement. Costs don't depend on the key, so only its region
// matters, and a few keys can represent all the keys in a region.

package sim

import "math/rand/v2"

const (
	ownKeys       = 64 // total across all regions, with OwnKeys
	keysPerRegion = 4  // with the other distributions

	skewedBits = 20 // Skewed chooses among 2^20 keys
)

// keyCount returns the size of the workload's keyspace.
func (w *Workload) keyCount() int {
	if w.Keys == OwnKeys {
		return ownKeys
	}
	return keysPerRegion * w.Regions
}

// chooseKey returns a key for client t. With OwnKeys it is the first key in the i-th region,
// counting from 0 and wrapping around after the last region.
func (m *meter) chooseKey(t *transactor, i int) int {
	n := m.keyCount()
	switch m.Keys {
	case Uniform:
		return 1 + t.rnd.IntN(n)
	case Skewed:
		// Each group of ranks is twice the size of the previous one, and equally likely. Unlike the
		// exact distribution, this needs no floats, which differ between machines.
		group := uint64(1) << t.rnd.IntN(skewedBits)
		rank := group + t.rnd.Uint64N(group)
		return 1 + rand.New(rand.NewPCG(m.c.seed, rank)).IntN(n) // a rank always maps to the same key
	case Ascending:
		return n - t.rnd.IntN(keysPerRegion)
	}
	return (i%m.Regions)*(n+1)/m.Regions + 1 // the same formula as in keyspace.boundary
}
