// Fail points: places where a store can be told to crash, pause or fail. They are named after the
// effects in kv/raftstore/store.

package raftstore

import (
	"tinykv/internal/sys/failpoint"
	"tinykv/kv/engine"
)

const (
	beforeWriteLog, afterWriteLog   = "before-write-log", "after-write-log"
	beforeSyncLog, afterSyncLog     = "before-sync-log", "after-sync-log" // only with Options.SyncLog
	beforeWriteData, afterWriteData = "before-write-data", "after-write-data"
	beforeSyncData, afterSyncData   = "before-sync-data", "after-sync-data"
	beforeStream, afterStream       = "before-stream", "after-stream"
	beforeInstall, afterInstall     = "before-install", "after-install"
	duringInstall                   = "during-install" // after each batch

	// A reader has checked its lease or read index but hasn't taken an engine snapshot yet.
	beforeEngineSnapshot = "before-engine-snapshot"
)

// FailPoints lists the names that Options.FailPoints must recognize.
var FailPoints = []string{
	beforeWriteLog, afterWriteLog, beforeSyncLog, afterSyncLog, beforeWriteData, afterWriteData, beforeSyncData,
	afterSyncData, beforeStream, afterStream, beforeInstall, duringInstall, afterInstall, beforeEngineSnapshot,
}

// between runs do() between two fail points and returns the first error.
func (s *RaftStore) between(before string, do func() error, after string) error {
	if err := s.opts.FailPoints.Hit(before); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return s.opts.FailPoints.Hit(after)
}

// dataWithFailPoint puts a fail point before every engine snapshot, whichever goroutine takes it.
type dataWithFailPoint struct {
	engine.Engine
	points *failpoint.Set
}

// Snapshot implements engine.Engine.
func (d dataWithFailPoint) Snapshot() (engine.Snapshot, error) {
	if err := d.points.Hit(beforeEngineSnapshot); err != nil {
		return nil, err
	}
	return d.Engine.Snapshot()
}
