// A store's fail points: those in its replicas, plus two on the request path.
// doc/reference/fail-points.md describes them.

package node

import (
	"context"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

const (
	beforeRead     = "before-read"     // a request is about to read its region
	beforeResponse = "before-response" // a write is committed and applied, but its client doesn't know yet
)

// FailPoints lists the names of the fail points in a store with Config.Faults set.
var FailPoints = slices.Concat(raftstore.FailPoints, []string{beforeRead, beforeResponse})

// Snapshot implements server.Storage. It adds the beforeRead fail point to RaftStore.Snapshot. In a
// simulation, it also reports the read to the storageWatcher.
func (s *replicatedStore) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	if err := s.failPoints.Hit(beforeRead); err != nil {
		return nil, err
	}
	watcher := s.registration.system.watcher
	if watcher == nil {
		return s.RaftStore.Snapshot(ctx, rc)
	}
	taken := watcher.reads(rc)
	snap, err := s.RaftStore.Snapshot(ctx, rc)
	if err == nil {
		taken(snap)
	}
	return snap, err
}

// LocalSnapshot does the same for gets that share a snapshot.
func (s *replicatedStore) LocalSnapshot(requests []*kvrpcpb.Context) (engine.Snapshot, func() error) {
	var reads []func(engine.Snapshot)
	if watcher := s.registration.system.watcher; watcher != nil {
		for _, rc := range requests {
			reads = append(reads, watcher.reads(rc))
		}
	}
	snap, admit := s.RaftStore.LocalSnapshot(requests)
	if snap == nil {
		return nil, nil
	}
	for _, taken := range reads {
		taken(snap)
	}
	return snap, func() error {
		if err := s.failPoints.Hit(beforeRead); err != nil {
			return err
		}
		return admit()
	}
}

// Write implements server.Storage. It adds the beforeResponse fail point to RaftStore.Write. In a
// simulation, it also reports the write to the storageWatcher.
func (s *replicatedStore) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) (err error) {
	if watcher := s.registration.system.watcher; watcher != nil {
		ended := watcher.writes(rc, batch)
		defer func() { ended(err) }()
	}
	err = s.RaftStore.Write(ctx, rc, batch)
	if err != nil {
		return err
	}
	if injected := s.failPoints.Hit(beforeResponse); injected != nil {
		return &region.UndeterminedError{} // any other error would imply that nothing was written
	}
	return nil
}
