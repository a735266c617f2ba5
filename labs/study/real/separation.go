// The key-value separation experiment: the engine stores large values in separate files so that
// compactions don't have to rewrite them. This affects only the engine, so the experiment uses
// pebble directly.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/labs/study"
)

const (
	written study.Metric = "written/user byte" // by flushes and compactions
	stored  study.Metric = "stored/live byte"  // at the end

	valueBytes = 4 << 10
	totalBytes = 128 << 20                   // the total size of all values written
	keyCount   = totalBytes / valueBytes / 2 // so each key is written twice on average
)

var separation = study.Experiment{
	Name: "key-value-separation",
	What: fmt.Sprintf("%d MiB of puts to %d random keys, %d KiB values; pebble alone",
		totalBytes>>20, keyCount, valueBytes>>10),
	Off:    switchedByMeasure,
	Better: []study.Metric{written}, Worse: []study.Metric{stored},
}

// quiet is a logger that logs only errors.
type quiet struct{ pebble.Logger }

// Infof implements pebble.Logger.
func (quiet) Infof(string, ...any) {}

// measureEngine puts random values into a new engine in dir and returns two metrics, named by the
// constants written and stored. If separate is true, key-value separation is on.
func measureEngine(ctx context.Context, dir string, separate bool) (_ study.Figures, err error) {
	disk := &countingDisk{FS: vfs.Default}
	// Small sizes produce a multi-level tree from little data. Writes wait for compactions, so few
	// compactions are pending at the end.
	o := &pebble.Options{
		FS:                    disk,
		DisableWAL:            true,
		FormatMajorVersion:    pebble.FormatNewest,
		Logger:                quiet{pebble.DefaultLogger},
		MemTableSize:          2 << 20,
		LBaseMaxBytes:         8 << 20,
		L0CompactionThreshold: 2,
		L0StopWritesThreshold: 4,
	}
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled:               separate,
			MinimumSize:           1 << 10,
			MaxBlobReferenceDepth: 100,
			TargetGarbageRatio:    0.3,
		}
	}
	db, err := pebble.Open(dir, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, valueBytes)
	live := map[uint64]bool{} // the key numbers that have a value
	for range totalBytes / valueBytes {
		n := random.Uint64() % keyCount
		live[n] = true
		_, _ = random.Read(value) // never fails
		cancelErr := ctx.Err()
		setErr := db.Set(key(0, n), value, pebble.NoSync)
		if err := errors.Join(cancelErr, setErr); err != nil {
			return nil, err
		}
	}
	if err := db.Flush(); err != nil {
		return nil, err
	}

	m := db.Metrics()
	storedBytes := uint64(m.Total().TablesSize) + m.BlobFiles.LiveSize
	liveBytes := len(live) * valueBytes
	return study.Figures{
		written: float64(disk.written.Load()) / totalBytes,
		stored:  float64(storedBytes) / float64(liveBytes),
	}, nil
}

// countingDisk counts the bytes written to new files.
type countingDisk struct {
	vfs.FS
	written atomic.Int64
}

// Create implements vfs.FS.
func (d *countingDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return countingFile{f, d}, nil
}

type countingFile struct {
	vfs.File
	disk *countingDisk
}

// Write implements vfs.File.
func (f countingFile) Write(p []byte) (int, error) {
	f.disk.written.Add(int64(len(p)))
	return f.File.Write(p)
}
