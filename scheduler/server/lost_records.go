// The recovery of a scheduler that has lost its records.
//
// The new scheduler must continue above all timestamps and ids of the lost one. The current time is
// no safe starting point: the lost scheduler may have been ahead of it, after a recovery of its own
// or a jump of its clock. So the new scheduler asks each store for the highest timestamp and id
// that the store has, and continues above them. It grants timestamps once a majority of the
// voters of each region has answered, because every committed write is on at least one voter of
// such a majority.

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

// recoveryMargin covers the timestamps and ids that the lost scheduler has allocated but no store
// has seen. Timestamps skip this much time. Ids skip one id for each millisecond of it.
const recoveryMargin = time.Minute

// Recovery continues a cluster whose scheduler has lost its records. The administrator gives only
// the cluster id. The stores report everything else.
type Recovery struct {
	ClusterID uint64
}

// Check returns an error if the recovery would overwrite another cluster. The argument is the
// cluster's record that the scheduler's data directory has now.
func (r *Recovery) Check(found cluster.Meta) error {
	if found.ClusterID != r.ClusterID && len(found.Stores) > 0 {
		return fmt.Errorf("cannot recover cluster %d in the directory of cluster %d, which has stores: "+
			"correct the id, or use an empty directory",
			r.ClusterID, found.ClusterID)
	}
	return nil
}

// apply changes the loaded records so that they continue the lost cluster. Before that, they may be
// empty, an old copy of the lost records, or the records of a new cluster without stores.
//
// Timestamps and ids both continue no lower than the current time in milliseconds since 1970. So
// new ids are also above the ids on stores that never report, unless the lost scheduler had
// allocated more ids than there have been milliseconds.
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

// skipReported moves the next id and the next timestamp above the highest ones in a store's
// heartbeat. It returns true if the store has yet to report its highest timestamp. Outside a
// recovery, only the id moves: the records may be an old copy.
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

// majoritiesHaveReported reports whether the known regions cover all keys, and a majority of the
// voters of each region has reported its highest timestamp.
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
		// Without a term, the region is known only from an old record, not from a heartbeat.
		if r.Term == 0 || reported <= voters/2 {
			return false
		}
	}
	return true
}

// recoveryProblem is what the health report shows during a recovery.
var recoveryProblem = cluster.Problem{
	Kind: cluster.Recovering, Critical: true,
	What:   "the scheduler has lost its records and won't grant timestamps until the stores have reported theirs",
	Remedy: "start a majority of each region's stores; they will read all their versions once, which may take minutes",
}
