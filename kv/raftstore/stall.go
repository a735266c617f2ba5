// Stalls: how long the store has waited for its disk. A disk that hangs returns no error, so only
// another goroutine can notice it.

package raftstore

import (
	"time"

	"tinykv/kv/engine"
)

// wait is a kind of work that needs the disk. At most one piece of work of each kind runs at a
// time, so RaftStore.waits has one start time for each kind.
type wait int

const (
	turnEffects wait = iota // the loop carries out the effects of a turn
	applyTask               // asynchronous apply
	logSync                 // a sync of the raft log in the background
	dataSync                // a sync of the data
	numWaits
)

// beginWait records the time at which work begins. It adds 1, because 0 means that no work runs.
func (s *RaftStore) beginWait(w wait) { s.waits[w].Store(int64(s.now()) + 1) }

// endWait records that the work has ended.
func (s *RaftStore) endWait(w wait) { s.waits[w].Store(0) }

// DiskWait returns for how long the oldest write or sync has been running; 0 if none is.
func (s *RaftStore) DiskWait() (longest time.Duration) {
	for i := range s.waits {
		if begun := time.Duration(s.waits[i].Load()); begun != 0 {
			longest = max(longest, s.now()-begun)
		}
	}
	return longest
}

// wroteLog records the duration of a write to the raft log.
func (s *RaftStore) wroteLog(d engine.Durability, took time.Duration) {
	s.metrics.wroteLog(d, took)
	if d == engine.Synced {
		s.lastSync.Store(int64(took))
	}
}

// TakeSyncTime returns how long the last sync of the raft log took; 0 if there was none since the
// previous call.
func (s *RaftStore) TakeSyncTime() time.Duration { return time.Duration(s.lastSync.Swap(0)) }
