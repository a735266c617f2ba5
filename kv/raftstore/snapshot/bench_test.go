// Benchmarks for the three steps of a snapshot on pebble: reading a region, receiving it and
// installing it.

package snapshot

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
)

// benchBytes is the typical region size.
const benchBytes = 96 << 20

// benchStore returns a pebble engine holding a region of 1 KiB values.
func benchStore(b *testing.B) engine.Engine {
	e, err := pebble.Open(filepath.Join(b.TempDir(), "pebble"), pebble.Options{Unlogged: true})
	require.NoError(b, err)
	b.Cleanup(func() { e.Close() })

	const (
		keyBytes   = 20
		valueBytes = 1 << 10
		families   = 3 // default, lock and write
	)
	rng := random(1)
	var batch engine.Batch
	for written := 0; written < benchBytes; written += valueBytes {
		cf := snapshotCFs[rng.IntN(families)]
		batch.Put(cf, randomBytes(rng, keyBytes), randomBytes(rng, valueBytes))
		if batch.Size() > DefaultBatchBytes {
			require.NoError(b, e.Write(&batch, engine.Buffered))
			batch.Reset()
		}
	}
	require.NoError(b, e.Write(&batch, engine.Synced))
	return e
}

func BenchmarkSource(b *testing.B) {
	snap := snapshotOf(b, benchStore(b))
	b.SetBytes(benchBytes)
	for b.Loop() {
		source := NewSource(snap, testHeader(keyRange("", "")), 0)
		for {
			_, err := source.Next()
			if err == io.EOF {
				break
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	}
}

func BenchmarkReceiver(b *testing.B) {
	snap := snapshotOf(b, benchStore(b))
	h := testHeader(keyRange("", ""))
	chunks := readChunks(b, NewSource(snap, h, 0))
	d, err := OpenDirectory(vfs.Default, filepath.Join(b.TempDir(), "snapshots"))
	require.NoError(b, err)
	b.SetBytes(benchBytes)
	for b.Loop() {
		name, _, err := receive(d, expected(), chunks...)
		require.NoError(b, err)
		require.NoError(b, d.Remove(name))
	}
}

// BenchmarkInstaller durably replaces an older state of the region.
func BenchmarkInstaller(b *testing.B) {
	e := benchStore(b)
	h := testHeader(keyRange("", ""))
	d, err := OpenDirectory(vfs.Default, filepath.Join(b.TempDir(), "snapshots"))
	require.NoError(b, err)
	chunks := readChunks(b, NewSource(snapshotOf(b, e), h, 0))
	name, _, err := receive(d, expected(), chunks...)
	require.NoError(b, err)
	b.SetBytes(benchBytes)
	for b.Loop() {
		file, err := d.Open(name)
		require.NoError(b, err)
		require.NoError(b, install(b, file, h, e))
		require.NoError(b, e.Write(&engine.Batch{}, engine.Synced))
		require.NoError(b, file.Close())
	}
}
