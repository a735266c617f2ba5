// Checks that run before a restore writes anything: the backup's files and the cluster's free
// space.

package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"sync/atomic"

	"github.com/golang/snappy"

	"tinykv/internal/sys/atomicfile"
	backupfile "tinykv/kv/backup"
	"tinykv/scheduler/cluster"
)

// Verify reads all files in the backup and returns an error unless it is complete and intact. It
// doesn't need a Client.
func (j Job) Verify(ctx context.Context) (*Manifest, error) {
	m, err := j.loadComplete()
	if err != nil {
		return nil, err
	}
	_, err = j.checkFiles(ctx, m)
	return m, err
}

// loadComplete returns the manifest, or an error if the directory doesn't hold a complete backup.
func (j Job) loadComplete() (*Manifest, error) {
	if err := atomicfile.CheckLocal(j.Dir); err != nil {
		return nil, err
	}
	m, err := loadManifest(j.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s holds no backup: it has no %s", j.Dir, manifestName)
	case err != nil:
		return nil, err
	case !m.Complete:
		return nil, fmt.Errorf("the backup in %s is incomplete: finish it with tinykv backup, or use another one",
			j.Dir)
	}
	return m, nil
}

// byteCounter is a writer that only counts bytes.
type byteCounter struct{ atomic.Uint64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(uint64(len(p)))
	return len(p), nil
}

// checkFiles reads all files and compares them with the manifest. It returns how many bytes the
// pairs take up in a store, whose engine compresses them with snappy. This is an estimate:
// checkFiles compresses the pairs itself and measures the output.
func (j Job) checkFiles(ctx context.Context, m *Manifest) (stored uint64, err error) {
	var compressed byteCounter
	err = j.parallel(ctx, "checked files", len(m.Files), func(ctx context.Context, i int, bytes *atomic.Uint64) error {
		bytes.Add(m.Files[i].Bytes)
		w := snappy.NewBufferedWriter(&compressed)
		defer w.Close()
		return j.readExactly(m.Files[i], func(p backupfile.Pair) error {
			_, _ = w.Write(p.Key) // a byteCounter never fails
			_, _ = w.Write(p.Value)
			return ctx.Err()
		})
	})
	return compressed.Load(), err
}

// Tables aren't all that fills a store's disk; see kv/node/disk_space.go.
const (
	// logBytes bounds the size of the raft log files: entries from three leaders, plus garbage.
	logBytes = 256 << 20
	// memtableBytes is the size of the memtables while one of them is being flushed.
	memtableBytes = 64 << 20
	// compactedBytes bounds the size of the tables a compaction copies.
	compactedBytes = 256 << 20
)

// roomForTables returns how many more bytes of tables a store can accept before it refuses puts.
// written is the uncompressed size of the writes.
func roomForTables(disk *cluster.StoreStats, written uint64) uint64 {
	recent := min(written, logBytes) + min(written, memtableBytes) // the latest writes are in both
	free := disk.Available - min(disk.Available, disk.Reserve()+recent)
	return free - min(free/2, compactedBytes)
}

// checkRoom returns an error unless the stores have room for all replicas of a backup whose pairs
// take up the given number of bytes in a store.
func (j Job) checkRoom(ctx context.Context, m *Manifest, bytes uint64) error {
	var written uint64
	for _, f := range m.Files {
		written += f.Bytes
	}
	pd := j.Client.Scheduler()
	// The first region's voters show how many replicas the cluster keeps.
	first, _, err := pd.Region(ctx, nil)
	if err != nil {
		return err
	}
	stores, err := pd.Stores(ctx)
	if err != nil {
		return err
	}
	replicas := uint64(len(first.Region.Peers) - len(first.Learners))
	room := uint64(0)
	for _, listed := range stores {
		info, err := pd.Store(ctx, listed.Store.ID) // Stores doesn't return statistics
		if err != nil {
			return err
		}
		free := bytes // assume enough room if the store doesn't report its capacity
		if disk := &info.Stats; disk.Capacity > 0 {
			free = roomForTables(disk, written)
		}
		room += min(free, bytes) // a store holds at most one replica of each pair
	}
	if room < bytes*replicas {
		return fmt.Errorf(
			"%d replicas of the backup need %d MiB, but the stores have room for %d after allowing for reserves, "+
				"logs and compactions: free up space or add stores",
			replicas, bytes*replicas>>20, room>>20)
	}
	return nil
}

// readExactly calls visit for each pair in a file. It returns an error if the file doesn't match
// its description in the manifest.
func (j Job) readExactly(f File, visit func(backupfile.Pair) error) error {
	found, err := f.read(j.Dir, visit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %s is missing", backupfile.ErrDamaged, f.Name)
	case err == nil && !reflect.DeepEqual(found, f):
		return fmt.Errorf("%w: %s is not the file that %s describes", backupfile.ErrDamaged, f.Name, manifestName)
	}
	return err
}
