// Stalls: how long the store has been waiting for its raft log and its engine. A hung disk doesn't
// return an error, so only another goroutine can detect it.

package raftstore

import (
	"time"

	"tinykv/kv/engine"
)

// wait is a kind of work that needs the disk. At most one operation of each kind runs at a time, so
// RaftStore.waits holds one start time per kind.
type wait int

const (
	turnEffects wait = iota // the loop carries out a turn's effects
	applyTask               // asynchronous apply
	logWrite                // a write to the raft log, as one of a turn's effects
	logSync                 // a background sync of the raft log
	dataSync                // a data sync
	numWaits
)

// beginWait records when the work begins. It adds 1, because 0 means that no work is running.
func (s *RaftStore) beginWait(w wait) { s.waits[w].Store(int64(s.now()) + 1) }

// endWait records that the work has finished.
func (s *RaftStore) endWait(w wait) { s.waits[w].Store(0) }

// Waits returns how long the oldest unfinished operation has been running, or 0 if there is none.
// The raft log spends its time on the disk, but the other work may also lack CPU time or memory.
// Writes for snapshots don't count.
func (s *RaftStore) Waits() (log, other time.Duration) {
	running := func(w wait) time.Duration {
		if begun := time.Duration(s.waits[w].Load()); begun != 0 {
			return s.now() - begun
		}
		return 0
	}
	return max(running(logWrite), running(logSync)), max(running(turnEffects), running(applyTask), running(dataSync))
}

// wroteLog records the duration of a write to the raft log, if it was synced.
func (s *RaftStore) wroteLog(d engine.Durability, took time.Duration) {
	s.metrics.wroteLog(d, took)
	if d == engine.Synced {
		s.lastSync.Store(int64(took))
	}
}

// TakeSyncTime returns how long the last raft log sync took, or 0 if there hasn't been one since
// the previous call.
func (s *RaftStore) TakeSyncTime() time.Duration { return time.Duration(s.lastSync.Swap(0)) }
