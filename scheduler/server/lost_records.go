// Recovering a scheduler that has lost its records.
//
// The new scheduler must resume above every timestamp and id that the lost one issued. The current
// time is not a safe starting point: the lost scheduler may have been ahead of it after its own
// recovery or a clock jump. So the new scheduler asks each store for its highest timestamp and id,
// and resumes above them. It grants timestamps once a majority of each region's voters have
// responded, because every committed write is on at least one voter in such a majority.

package server

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// recoveryMargin covers timestamps and ids that the lost scheduler allocated but no store has seen.
// Timestamps skip ahead by this duration, and ids by one per millisecond of it.
const recoveryMargin = time.Minute

// Recovery resumes a cluster whose scheduler has lost its records. The administrator supplies only
// the cluster id. The stores report everything else.
type Recovery struct {
	ClusterID uint64
}

// Check returns an error if the recovery would overwrite another cluster. The argument is the
// cluster record currently in the scheduler's data directory.
func (r *Recovery) Check(found cluster.Meta) error {
	if found.ClusterID != r.ClusterID && len(found.Stores) > 0 {
		return fmt.Errorf("cannot recover cluster %d in the directory of cluster %d, which has stores: "+
			"correct the id, or use an empty directory",
			r.ClusterID, found.ClusterID)
	}
	return nil
}

// apply updates the loaded records to resume the lost cluster. Before the call, they may be empty,
// an old copy of the lost records, or the records of a new cluster with no stores.
//
// Timestamps and ids both resume at or above the current time in milliseconds since 1970. New ids
// are therefore also above the ids on stores that never report, unless the lost scheduler allocated
// more ids than that number of milliseconds.
func (r *Recovery) apply(found *records, now time.Time) error {
	if err := r.Check(found.meta); err != nil {
		return invalidRecords{err}
	}
	if found.meta.ClusterID != r.ClusterID {
		*found = records{meta: cluster.Meta{ClusterID: r.ClusterID}}
	}
	found.meta.Bootstrapped = true
	found.recovering = true
	least := uint64(now.Add(recoveryMargin).UnixMilli())
	found.timestamp.Bound = max(least, found.timestamp.Bound)
	found.ids.Bound = max(least, found.ids.Bound)
	return nil
}

// skipReported advances the next id and the next timestamp past the highest ones in a store's
// heartbeat. It returns true if the store has yet to report its highest timestamp. Outside a
// recovery, only the id advances, in case the records are an old copy.
func (l *leader) skipReported(ctx context.Context, stats *cluster.StoreStats) (missing bool, err error) {
	if !l.recovering.Load() {
		return false, l.skipIDs(stats.HighestID)
	}
	margin := recoveryMargin.Milliseconds()
	if err := l.skipIDs(stats.HighestID + uint64(margin)); err != nil {
		return false, err
	}
	l.idsKnown.Store(true)
	if stats.HighestMillis != 0 {
		if err := l.timestamps.skip(ctx, stats.HighestMillis+margin); err != nil {
			return false, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if stats.HighestMillis != 0 {
		l.reported[stats.StoreID] = true
	}
	return !l.reported[stats.StoreID], nil
}

// maybeEndRecovery ends the recovery if enough stores have reported. Only leader.patrol calls it.
func (l *leader) maybeEndRecovery() {
	if !l.recovering.Load() || !l.majoritiesHaveReported() {
		return
	}
	if err := save(l, map[string]any{recordRecovering: false}); err != nil {
		l.log.Error("could not record that recovery is complete", "err", err)
		return
	}
	l.recovering.Store(false)
	l.log.Info("the stores have reported; recovery is complete")
}

// majoritiesHaveReported reports whether the known regions cover all keys and a majority of each
// region's voters have reported their highest timestamp.
func (l *leader) majoritiesHaveReported() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.cluster.CoversAllKeys() {
		return false
	}
	for _, r := range l.cluster.ScanRegions(region.Range{}, math.MaxInt) {
		voters, reported := 0, 0
		for _, p := range r.Region.Peers {
			if slices.Contains(r.Learners, p.ID) {
				continue
			}
			voters++
			if l.reported[p.StoreID] {
				reported++
			}
		}
		// A region without a term is known only from an old record, not from a heartbeat.
		if r.Term == 0 || reported <= voters/2 {
			return false
		}
	}
	return true
}

// recoveryProblem appears in the health report during a recovery.
var recoveryProblem = cluster.Problem{
	Kind: cluster.Recovering, Critical: true,
	What: "the scheduler has lost its records and won't grant timestamps until the stores have reported their " +
		"highest ones",
	Remedy: "start a majority of each region's stores; they will read all their versions once, which may take minutes",
}
