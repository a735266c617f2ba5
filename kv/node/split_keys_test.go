// Choosing split keys.

package node

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/region"
	"tinykv/kv/txn/mvcc"
	"tinykv/scheduler/client"
)

// pairsOf yields pairs from words such as "a5" (key a, 5 bytes).
func pairsOf(text string) iter.Seq2[[]byte, int] {
	return func(yield func([]byte, int) bool) {
		for word := range strings.FieldsSeq(text) {
			if !yield([]byte(word[:1]), int(word[1]-'0')) {
				return
			}
		}
	}
}

func TestRegionIsDividedIntoPartsWithinLimits(t *testing.T) {
	limits := newSplitLimits(15, 6, 10) // parts have 10 bytes and 4 keys
	// Each part is written as BYTES/KEYS. All but the first are prefixed with their first key.
	for pairs, want := range map[string]string{
		"":                           "0/0",
		"a9 b6":                      "15/2", // at the limit
		"a9 b7":                      "16/2", // above the limit, but no pair follows the first full part
		"a5 b5 c6":                   "10/2 c:6/1",
		"a5 b5 c5 d5 e5 f5":          "10/2 c:10/2 e:10/2",
		"a5 b5 c5 d5 e4":             "10/2 c:14/3", // the remainder is small
		"a5 b5 c5 d5 e5":             "10/2 c:15/3",
		"a9 b9 c5 d1":                "18/2 c:6/2", // large pairs
		"a1 b1 c1 d1 e1 f1":          "6/6",
		"a1 b1 c1 d1 e1 f1 g1":       "4/4 e:3/3", // by key count
		"a1 b1 c1 d1 e1 f1 g1 h1 i1": "4/4 e:5/5",
		"a5 b5 b5 c5 d5":             "15/3 c:10/2", // the same key in two column families
		"a9 a9 a9":                   "27/3",        // nowhere to split
	} {
		var got []string
		for _, p := range divide(pairsOf(pairs), limits) {
			text := fmt.Sprintf("%d/%d", p.size.bytes, p.size.keys)
			if p.start != nil {
				text = string(p.start) + ":" + text
			}
			got = append(got, text)
		}
		assert.Equal(t, want, strings.Join(got, " "), "%q", pairs)
	}
}

// This test checks the start key that withStartKeys assigns to each pair. Clients of a
// transactional cluster decode region boundaries, so the boundaries must be encoded keys.
func TestRegionsBeginWhereTheirClientsCanDecodeIt(t *testing.T) {
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	defer e.Close()
	// startKeys returns the start key of every pair in the engine except the first.
	startKeys := func(api client.API) []string {
		snap, err := e.Snapshot()
		require.NoError(t, err)
		defer snap.Close()
		var keys []string
		for key := range withStartKeys(api, allPairs(t.Context(), snap, region.Range{}, &err)) {
			keys = append(keys, string(key))
		}
		require.NoError(t, err)
		return keys[1:] // no region can begin at the first pair
	}

	// Raw pairs only. With the raw API, a region can begin at any pair.
	var raw, versions engine.Batch
	for _, key := range []string{"a", "d", "usertable:1", "usertable:2", "v"} {
		raw.Put(engine.Raw, []byte(key), nil)
	}
	require.NoError(t, e.Write(&raw, engine.Buffered))
	assert.Equal(t, []string{"d", "usertable:1", "usertable:2", "v"}, startKeys(client.RawAPI))

	// With transactions, a pair's start key is the first encoded key after the previous pair. For
	// pair d, that is encoded("a"). No encoded key lies between the two usertable keys, so they
	// share a start key.
	encoded := func(key string) string { return string(mvcc.NewKey([]byte(key))) }
	assert.Equal(t, []string{encoded("a"), encoded("d"), encoded("d"), encoded("usertabl")}, startKeys(client.TxnAPI))

	// The lock and both versions of b share a start key.
	b := mvcc.NewKey([]byte("b"))
	c := mvcc.NewKey([]byte("c"))
	mvcc.PutLock(&versions, b, mvcc.Lock{Kind: mvcc.KindPut})
	mvcc.PutWrite(&versions, b, 20, mvcc.Write{Kind: mvcc.KindPut, StartTS: 15})
	mvcc.PutWrite(&versions, b, 10, mvcc.Write{Kind: mvcc.KindPut, StartTS: 5})
	mvcc.PutValue(&versions, c, 30, nil)
	require.NoError(t, e.Write(&versions, engine.Buffered))
	assert.Equal(t, []string{encoded("b"), encoded("b"), encoded("b"), encoded("c")}, startKeys(client.TxnAPI)[:4])
}
