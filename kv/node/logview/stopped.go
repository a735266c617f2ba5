// Reading the logs of a stopped store.

package logview

import (
	"errors"
	"fmt"
	"log/slog"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/engine/pebble"
	"tinykv/kv/node/datadir"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
)

// stoppedRole is shown as the role of a stopped store's replicas. Their applied indexes are in the
// data engine, which isn't opened.
const stoppedRole = "stopped"

// Stopped holds the logs of a stopped store. The caller must close it.
type Stopped struct {
	raftlog.Log
	store uint64
}

// OpenStopped reads the logs in a data directory. Opening a log repairs and extends its files, so
// OpenStopped opens a copy in memory. Error: datadir.ErrInUse if the store is running.
func OpenStopped(path string) (_ *Stopped, err error) {
	dir, err := datadir.Existing(vfs.Default, path)
	if err != nil {
		return nil, err
	}
	id := dir.Identity()
	if !id.Replicated {
		return nil, fmt.Errorf("%s belongs to a standalone store, which has no Raft log", path)
	}
	unlock, err := datadir.Lock(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()

	const copyDir = "raft"
	memory := vfs.NewMem()
	switch found, err := vfs.Clone(vfs.Default, memory, dir.Raft(), copyDir); {
	case err != nil:
		return nil, fmt.Errorf("read the raft log: %w", err)
	case !found:
		return nil, fmt.Errorf("the raft log is missing: %s doesn't exist", dir.Raft())
	}
	s := &Stopped{store: id.StoreID}
	if id.LogInEngine {
		s.Log, err = openInEngine(memory, copyDir)
	} else {
		s.Log, err = segment.Open(copyDir, segment.Options{FS: memory})
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func openInEngine(files vfs.FS, dir string) (raftlog.Log, error) {
	e, err := pebble.Open(dir, pebble.Options{FS: files, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	log, err := raftlog.Open(e, raftlog.Options{})
	if err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return log, nil
}

// Table returns the entries of a region's log within a span.
func (s *Stopped) Table(region uint64, span Span) (Table, error) {
	bounds, err := readExcerpt(s.Log, region, nil, 0)
	if err != nil {
		return Table{}, err
	}
	log := bounds.describe()
	log.Role = stoppedRole
	table := Table{Region: region, Span: span, Replicas: []Replica{{Store: s.store, Log: log}}}
	indexes, _ := span.Indexes(table.Replicas, math.MaxInt)
	for _, index := range indexes { // one at a time, so that only the descriptions add up
		one, err := readExcerpt(s.Log, region, []uint64{index}, maxReadBytes)
		if err != nil {
			return Table{}, err
		}
		log.Entries = append(log.Entries, one.describe().Entries...)
	}
	return table, nil
}
