// Gets from a data set ten times the size of the block cache. The operating system still caches the
// files, so the gets cost CPU time but no disk reads.

package bench

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
)

const (
	smallCacheMiB = 16
	largeKeys     = 10 * (smallCacheMiB << 20) / valueSize
)

func largeKey(i int) []byte { return fmt.Appendf(nil, "large%011d", i) }

// measureLarge loads incompressible values and measures gets of keys that are far apart.
func (t *table) measureLarge(b *testing.B, round int, name string, s *system) {
	b.Run("large", func(b *testing.B) {
		const batch = 128
		random := rand.NewChaCha8([32]byte{})
		for first := 0; first < largeKeys; first += batch {
			pairs := make([]client.Pair, batch)
			for i := range pairs {
				pairs[i] = client.Pair{Key: largeKey(first + i), Value: make([]byte, valueSize)}
				_, _ = random.Read(pairs[i].Value)
			}
			require.NoError(b, s.putAll(pairs))
		}
		time.Sleep(3 * time.Second) // wait for flushes and splits

		const stride = 405_011 // coprime with largeKeys
		t.measure(b, round, name, "large", s, func(c, n int) error { return s.get(c, largeKey(n*stride%largeKeys)) })
	})
}
