package mvcc_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/txn/mvcc"
)

// BenchmarkScan reads keys with short values from pebble, with one and ten versions per key. Each
// operation reads one key.
func BenchmarkScan(b *testing.B) {
	const keys = 20_000
	const readTS = 55 // the versions are at 10, 20, ..., so this is in the middle of ten versions
	for _, versions := range []int{1, 10} {
		e, err := pebble.Open(b.TempDir(), pebble.Options{})
		require.NoError(b, err)
		writeVersions(b, e, keys, versions)
		snap, err := e.Snapshot()
		require.NoError(b, err)
		for _, reverse := range []bool{false, true} {
			b.Run(fmt.Sprintf("versions=%d/reverse=%t", versions, reverse), func(b *testing.B) {
				b.ReportAllocs()
				// Start a new scan whenever one ends, until b.N keys have been read.
				for read := 0; read < b.N; {
					scanner, err := mvcc.NewScanner(snap, mvcc.ScanOptions{TS: readTS, Reverse: reverse})
					require.NoError(b, err)
					for read < b.N {
						if _, ok := scanner.Next(); !ok {
							break
						}
						read++
					}
					require.NoError(b, scanner.Close())
				}
			})
		}
		require.NoError(b, snap.Close())
		require.NoError(b, e.Close())
	}
}

// writeVersions writes the given number of keys, each with versions at timestamps 10, 20, ...
func writeVersions(b *testing.B, e engine.Engine, keys, versions int) {
	for i := range keys {
		batch := &engine.Batch{}
		for v := range versions {
			ts := uint64(10 * (v + 1))
			key := mvcc.NewKey(fmt.Appendf(nil, "user%016d", i))
			put := mvcc.Write{Kind: mvcc.KindPut, StartTS: ts - 5, ShortValue: make([]byte, 100)}
			mvcc.PutWrite(batch, key, ts, put)
		}
		require.NoError(b, e.Write(batch, engine.Buffered))
	}
}
