// A scan that returns little must cost little, whatever the range or the transaction holds.

package client_test

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
)

// countingLink returns a link that adds the pairs in each scan response to pairs.
func countingLink(pairs *int) *link {
	return &link{answer: func(reply any) error {
		switch scan := reply.(type) {
		case *kvrpcpb.ScanResponse:
			*pairs += len(scan.GetPairs())
		case *kvrpcpb.RawScanResponse:
			*pairs += len(scan.GetKvs())
		}
		return nil
	}}
}

// numbered returns n pairs for put or set. Their keys are prefix000, prefix001 and so on.
func numbered(prefix string, n int) (words []string) {
	for i := range n {
		words = append(words, fmt.Sprintf("%s%03d", prefix, i), "v")
	}
	return words
}

// take returns the first n keys of a scan.
func take(t *testing.T, scan iter.Seq2[client.Pair, error], n int) (keys []string) {
	for pair, err := range scan {
		require.NoError(t, err)
		if keys = append(keys, string(pair.Key)); len(keys) == n {
			break
		}
	}
	return keys
}

// firstKeys returns the first n keys in a range.
type firstKeys func(txn *client.Txn, opts client.ScanOptions, n int) []string

// eachScan runs a test with Txn.Scan and with Txn.All, in both directions.
func eachScan(t *testing.T, test func(t *testing.T, cluster *txnCluster, first firstKeys)) {
	for _, name := range []string{"Scan", "All"} {
		for _, reverse := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/reverse=%t", name, reverse), func(t *testing.T) {
				inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
					test(t, cluster, func(txn *client.Txn, opts client.ScanOptions, n int) (keys []string) {
						if reverse {
							opts = client.ScanOptions{Start: opts.End, End: opts.Start, Reverse: true}
						}
						if name == "All" {
							opts.FirstPage = n
							return take(t, txn.All(t.Context(), opts), n)
						}
						pairs, err := txn.Scan(t.Context(), opts, n)
						require.NoError(t, err)
						for _, pair := range pairs {
							keys = append(keys, string(pair.Key))
						}
						return keys
					})
				})
			})
		}
	}
}

func between(start, end string) client.ScanOptions {
	return client.ScanOptions{Start: []byte(start), End: []byte(end)}
}

func TestStoppedScanFetchesFewPairs(t *testing.T) {
	const count = 200
	fetched := 0
	check := func(t *testing.T, all scanFunc) {
		for _, test := range []struct {
			opts          client.ScanOptions
			read, fetched int
		}{
			{client.ScanOptions{}, 1, 8},
			{client.ScanOptions{}, 9, 40},
			{client.ScanOptions{Reverse: true}, 1, 8},
			{client.ScanOptions{KeyOnly: true}, 1, 8},
			{client.ScanOptions{FirstPage: 2}, 2, 2},
			{client.ScanOptions{FirstPage: 21}, 21, 21},
			{client.ScanOptions{FirstPage: 1000}, 1, 8},
			{client.ScanOptions{FirstPage: 1}, count, count},
		} {
			fetched = 0
			assert.Len(t, take(t, all(test.opts), test.read), test.read, "%+v", test)
			assert.Equal(t, test.fetched, fetched, "%+v", test)
		}
	}
	t.Run("raw", func(t *testing.T) {
		virtualtime.Test(t, func(t *testing.T) {
			kv := newTestCluster(t).client(t, client.Options{Interceptor: countingLink(&fetched).intercept}).Raw()
			for pair := range slices.Chunk(numbered("k", count), 2) {
				require.NoError(t, kv.Put(t.Context(), []byte(pair[0]), []byte(pair[1])))
			}
			check(t, func(opts client.ScanOptions) iter.Seq2[client.Pair, error] { return kv.All(t.Context(), opts) })
		})
	})
	t.Run("transaction", func(t *testing.T) {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			c := cluster.connect(countingLink(&fetched))
			put(t, c, numbered("k", count)...)
			txn := begin(t, c)
			check(t, func(opts client.ScanOptions) iter.Seq2[client.Pair, error] { return txn.All(t.Context(), opts) })
		})
	})
}

func TestShortScanCopiesNoOtherChanges(t *testing.T) {
	eachScan(t, func(t *testing.T, cluster *txnCluster, first firstKeys) {
		txn := begin(t, cluster.connect(&link{}))
		defer txn.Rollback()
		bytesPerRound := func(changes int) uint64 {
			const rounds = 20
			require.NoError(t, set(txn, numbered("k", changes)...))
			first(txn, client.ScanOptions{}, 1)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for i := range rounds {
				require.NoError(t, set(txn, fmt.Sprint("k", changes, "-", i), "v"))
				first(txn, client.ScanOptions{}, 1)
			}
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / rounds
		}
		few, many := bytesPerRound(1000), bytesPerRound(10_000)
		t.Logf("%d and %d bytes", few, many)
		assert.Less(t, many, 2*few)
	})
}

func TestDrainingQueuesFetchesEachKeyOnce(t *testing.T) {
	const count = 50
	eachScan(t, func(t *testing.T, cluster *txnCluster, first firstKeys) {
		fetched := 0
		c := cluster.connect(countingLink(&fetched))
		put(t, c, slices.Concat(numbered("a", count), numbered("b", count))...)
		txn := begin(t, c)
		defer txn.Rollback()
		for range count {
			for _, queue := range []client.ScanOptions{between("a", "b"), between("b", "c")} {
				require.NoError(t, txn.Delete([]byte(first(txn, queue, 1)[0])))
			}
		}
		assert.Empty(t, first(txn, between("a", "b"), 1))
		assert.Equal(t, 2*count, fetched)
	})
}

func TestUrgentKeyDoesNotMakeAQueueFetchItsDeletedKeys(t *testing.T) {
	const count = 50
	eachScan(t, func(t *testing.T, cluster *txnCluster, first firstKeys) {
		fetched := 0
		c := cluster.connect(countingLink(&fetched))
		put(t, c, numbered("k", count)...)
		txn := begin(t, c)
		defer txn.Rollback()
		for range count {
			require.NoError(t, set(txn, "a", "v", "z", "v"))
			for range 2 {
				require.NoError(t, txn.Delete([]byte(first(txn, client.ScanOptions{}, 1)[0])))
			}
		}
		assert.LessOrEqual(t, fetched, 2*count)
	})
}

func TestDeletesBeyondTheResultCostAScanLittle(t *testing.T) {
	eachScan(t, func(t *testing.T, cluster *txnCluster, first firstKeys) {
		fetched := 0
		c := cluster.connect(countingLink(&fetched))
		words := numbered("k", 100)
		put(t, c, append(words, "a", "v", "z", "v")...)
		txn := begin(t, c)
		defer txn.Rollback()
		for word := range slices.Chunk(words, 2) {
			require.NoError(t, txn.Delete([]byte(word[0])))
		}
		assert.Len(t, first(txn, client.ScanOptions{}, 1), 1)
		assert.LessOrEqual(t, fetched, 2)
	})
}

// The scans skip the gaps that earlier ones have found. The model is a set of keys.
func TestRepeatedScansMatchASetOfKeys(t *testing.T) {
	eachScan(t, func(t *testing.T, cluster *txnCluster, first firstKeys) {
		c := cluster.connect(&link{})
		random := rand.New(rand.NewPCG(1, 0))
		keys := []string{"\x00", "a", "a\x00", "a\x00\x00", "b", "c", "c\x00", "d"}
		anyKey := func() string { return keys[random.IntN(len(keys))] }
		anyBound := func() string { return []string{"", anyKey()}[random.IntN(2)] }
		present := map[string]bool{}
		for range 10 {
			txn := begin(t, c)
			for range 60 {
				switch key := anyKey(); random.IntN(4) {
				case 0:
					require.NoError(t, set(txn, key, "v"))
					present[key] = true
				case 1, 2:
					require.NoError(t, txn.Delete([]byte(key)))
					delete(present, key)
				}
				lower, upper := anyBound(), anyBound()
				if upper != "" && upper < lower {
					lower, upper = upper, lower
				}
				outside := func(key string) bool { return key < lower || (upper != "" && key >= upper) }
				want := slices.DeleteFunc(slices.Collect(maps.Keys(present)), outside)
				require.ElementsMatch(t, want, first(txn, between(lower, upper), len(keys)), "%q to %q", lower, upper)
			}
			require.NoError(t, txn.Commit(t.Context()))
		}
	})
}

func TestOlderIterationDoesNotHideALaterWrite(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		txn := begin(t, cluster.connect(&link{}))
		defer txn.Rollback()
		older := txn.All(t.Context(), client.ScanOptions{})
		require.NoError(t, set(txn, "a", "v"))
		assert.Empty(t, take(t, older, 1))
		assert.Equal(t, []string{"a"}, take(t, txn.All(t.Context(), client.ScanOptions{}), 1))
	})
}
