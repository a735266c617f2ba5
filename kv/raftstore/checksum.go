// The part of a consistency check that needs goroutines: RaftStore computes checksums in the
// background and keeps each region's latest checksum. replica/checksum.go describes the whole
// check.

package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// Checksum is the result of a consistency check on one replica.
type Checksum struct {
	Index uint64 // the log index at which the checksum was computed
	Sum   uint64
	Err   error // the data could not be read
}

// checksumJob computes a checksum.
type checksumJob struct {
	cancel context.CancelFunc
	result atomic.Pointer[Checksum] // nil while the job is running
}

// CheckConsistency makes all replicas of a region led by this store compute a checksum at the same
// index. It returns nil once the local replica has started computing. Errors: any error from
// package region, or ctx's error.
func (s *RaftStore) CheckConsistency(ctx context.Context, regionID uint64) error {
	return s.propose(ctx, store.CheckConsistency{
		ID:             s.nextID.Add(1),
		RequestContext: store.RequestContext{RegionID: regionID},
	}, noData)
}

// Checksum returns the result of a region's last consistency check, or nil if there has been none
// since startup or it is still running.
func (s *RaftStore) Checksum(regionID uint64) *Checksum {
	if job, ok := s.checksums.Load(regionID); ok {
		return job.(*checksumJob).result.Load()
	}
	return nil
}

// startChecksum takes an engine snapshot and computes its checksum in the background. It cancels
// the region's previous job.
func (l *loop) startChecksum(e store.Checksum) error {
	data, err := l.opts.Data.Snapshot()
	if err != nil {
		return fmt.Errorf("read the data: %w", err)
	}
	ctx, cancel := context.WithCancel(l.background.ctx)
	job := &checksumJob{cancel: cancel}
	if previous, ok := l.checksums.Swap(e.RegionID, job); ok {
		previous.(*checksumJob).cancel()
	}
	l.background.start(func() {
		defer cancel()
		defer data.Close()
		sum, err := replica.ChecksumOf(ctx, data, e.Range)
		if ctx.Err() == nil { // a cancelled job has no result
			job.result.Store(&Checksum{Index: e.Index, Sum: sum, Err: err})
		}
	})
	return nil
}
