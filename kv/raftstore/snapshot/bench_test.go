// Reading, receiving and installing a region on pebble.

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

// benchBytes is the usual size of a region.
const benchBytes = 96 << 20

// benchStore returns pebble with a region of 1 KiB values.
func benchStore(b *testing.B) engine.Engine {
	e, err := pebble.Open(filepath.Join(b.TempDir(), "pebble"), pebble.Options{Unlogged: true})
	require.NoError(b, err)
	b.Cleanup(func() { e.Close() })
	rng := random(1)
	var batch engine.Batch
	for written := 0; written < benchBytes; written += 1 << 10 {
		batch.Put(snapshotCFs[rng.IntN(3)], randomBytes(rng, 20), randomBytes(rng, 1<<10))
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
			if _, err := source.Next(); err == io.EOF {
				break
			} else if err != nil {
				b.Fatal(err)
			}
		}
	}
}

func BenchmarkReceiver(b *testing.B) {
	chunks := readChunks(b, NewSource(snapshotOf(b, benchStore(b)), testHeader(keyRange("", "")), 0))
	d, err := OpenDirectory(vfs.Default, filepath.Join(b.TempDir(), "snapshots"))
	require.NoError(b, err)
	b.SetBytes(benchBytes)
	for b.Loop() {
		name, _, err := receive(d, expected(), chunks...)
		require.NoError(b, err)
		require.NoError(b, d.Remove(name))
	}
}

// BenchmarkInstaller replaces an older state of the region, durably.
func BenchmarkInstaller(b *testing.B) {
	e := benchStore(b)
	h := testHeader(keyRange("", ""))
	d, err := OpenDirectory(vfs.Default, filepath.Join(b.TempDir(), "snapshots"))
	require.NoError(b, err)
	name, _, err := receive(d, expected(), readChunks(b, NewSource(snapshotOf(b, e), h, 0))...)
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
