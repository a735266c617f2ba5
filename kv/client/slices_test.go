// The caller owns every slice it passes to or receives from the client.

package client_test

import (
	"fmt"
	"iter"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
)

// manyPairs is more pairs than fit in a scan's first page.
const manyPairs = 1100

// scanFunc is Raw.All or Txn.All.
type scanFunc func(client.ScanOptions) iter.Seq2[client.Pair, error]

// withManyPairs runs a test on raw pairs and on transactional pairs. The keys start with k.
func withManyPairs(t *testing.T, test func(t *testing.T, all scanFunc)) {
	var pairs []client.Pair
	var words []string
	for i := range manyPairs {
		key := fmt.Sprintf("k%04d", i)
		pairs = append(pairs, client.Pair{Key: []byte(key), Value: []byte("v")})
		words = append(words, key, "v")
	}
	t.Run("raw", func(t *testing.T) {
		kv := newTestCluster(t).client(t, client.Options{}).Raw()
		require.NoError(t, kv.BatchPut(t.Context(), pairs))
		test(t, func(opts client.ScanOptions) iter.Seq2[client.Pair, error] { return kv.All(t.Context(), opts) })
	})
	t.Run("transaction", func(t *testing.T) {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			c := cluster.connect(&link{})
			put(t, c, words...)
			txn := begin(t, c)
			test(t, func(opts client.ScanOptions) iter.Seq2[client.Pair, error] { return txn.All(t.Context(), opts) })
		})
	})
}

// scribble returns a scan's pairs as text. It overwrites each pair after reading it.
func scribble(t *testing.T, scan iter.Seq2[client.Pair, error]) (pairs []string) {
	for pair, err := range scan {
		require.NoError(t, err)
		pairs = append(pairs, fmt.Sprintf("%s=%s", pair.Key, pair.Value))
		clear(pair.Key)
		clear(pair.Value)
	}
	return pairs
}

func TestCallerMayEditThePairsOfAScan(t *testing.T) {
	withManyPairs(t, func(t *testing.T, all scanFunc) {
		for _, reverse := range []bool{false, true} {
			count := len(scribble(t, all(client.ScanOptions{Reverse: reverse})))
			assert.Equal(t, manyPairs, count, "reverse: %t", reverse)
		}
	})
}

func TestCallerMayReuseTheBoundsOfAScan(t *testing.T) {
	withManyPairs(t, func(t *testing.T, all scanFunc) {
		opts := client.ScanOptions{Start: []byte("k0001"), End: []byte("k0003")}
		scan := all(opts)
		copy(opts.Start, "k0000")
		copy(opts.End, "k0002")
		assert.Equal(t, []string{"k0001=v", "k0002=v"}, scribble(t, scan))
	})
}

func TestSecondIterationYieldsTheSameWrites(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		txn := begin(t, cluster.connect(&link{}))
		require.NoError(t, set(txn, "a", "1"))
		scan := txn.All(t.Context(), client.ScanOptions{})
		scribble(t, scan)
		assert.Equal(t, []string{"a=1"}, scribble(t, scan))
	})
}

func TestKeyThatIsListedTwiceGetsTwoValues(t *testing.T) {
	twice := [][]byte{[]byte("a"), []byte("a")}
	assertSeparate := func(t *testing.T, values [][]byte) {
		clear(values[0])
		assert.Equal(t, "v", string(values[1]))
	}
	t.Run("raw", func(t *testing.T) {
		kv := newTestCluster(t).client(t, client.Options{}).Raw()
		require.NoError(t, kv.Put(t.Context(), []byte("a"), []byte("v")))
		values, err := kv.BatchGet(t.Context(), twice)
		require.NoError(t, err)
		assertSeparate(t, values)
	})
	t.Run("transaction", func(t *testing.T) {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			c := cluster.connect(&link{})
			put(t, c, "a", "v")
			values, err := begin(t, c).BatchGet(t.Context(), twice)
			require.NoError(t, err)
			assertSeparate(t, values)
		})
	})
}
