// Health: the problems that this scheduler finds in itself and, while it is the leader, in the
// cluster.

package server

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"tinykv/scheduler/cluster"
)

const (
	// healthInterval is the time between rounds of watchHealth.
	healthInterval = 2 * time.Second
	// checkTimeout is the time limit for a Check.
	checkTimeout = 5 * time.Second
)

// Check returns problems that don't show in the cluster state, such as an expiring certificate. It
// should set each problem's Scheduler field.
type Check func(ctx context.Context) cluster.Health

// watchHealth periodically runs Options.Checks and computes Health until the server closes. It
// stores the results in s.checked and s.health, and logs each problem that has appeared or cleared.
func (s *Server) watchHealth() {
	var logged cluster.Health
	for sleep(s.ctx, healthInterval) {
		var found cluster.Health
		for _, check := range s.opts.Checks {
			ctx, cancel := context.WithTimeout(s.ctx, checkTimeout)
			found = append(found, check(ctx)...)
			cancel()
		}
		if s.ctx.Err() != nil {
			return
		}
		s.checked.Store(&found)
		health, _ := s.Health()
		s.health.Store(&health)
		health.LogChanges(s.log, logged)
		logged = health
	}
}

// Health returns the health report, with critical problems first. If this server isn't the leader,
// the report contains only the results of Options.Checks, and the error is ErrNotLeader.
func (s *Server) Health() (cluster.Health, error) {
	health := slices.Clone(*s.checked.Load())
	if l, err := s.leading(); err == nil {
		health = append(health, l.timestamps.health()...)
		if l.recovering.Load() {
			health = append(health, recoveryProblem)
		}
		if _, restoring := l.safePoints.get().Services[cluster.RestoreService]; restoring {
			health = append(health, restoreProblem)
		}
	}
	err := s.Inspect(func(state State) error {
		health = append(health, state.Balancer.Health(state.Cluster, state.Now)...)
		return nil
	})
	return health.Sorted(), err
}

// restoreProblem appears in the health report from a restore's first write until the restore
// completes.
var restoreProblem = cluster.Problem{
	Kind: cluster.UnfinishedRestore, Critical: true,
	What:   "a restore has not finished, so the cluster has only part of the backup",
	Remedy: "keep clients away; if tinykv restore has exited, do what its last line says, or run it again",
}

// Name returns Options.Name.
func (s *Server) Name() string { return s.opts.Name }

// storeReport returns the report in the gRPC metadata of a store heartbeat. A TiKV store doesn't
// send a report, in which case the result is empty.
func storeReport(ctx context.Context) (report cluster.StoreReport) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, cluster.HealthKey) {
		_ = json.Unmarshal([]byte(value), &report) // the rest of the heartbeat is still usable
	}
	return report
}

// sendHealth attaches a list of problems to a store heartbeat response as a gRPC trailer. previous
// describes the store before the heartbeat, and stores lists all stores in the cluster. The trailer
// contains:
//
//   - the store's own problems, from the last round of watchHealth
//   - for every other store, OutOfSpace if it is out of space, LowSpace if it is nearly full, or
//     UnknownSpace if it hasn't reported to this scheduler leader
//   - if mustReport is set, recoveryProblem, which makes the store report its highest timestamp
func (s *Server) sendHealth(
	ctx context.Context, stores []cluster.StoreInfo, previous *cluster.StoreInfo, mustReport bool,
) {
	health := s.problemsOf(previous)
	for _, other := range stores {
		if other.Store.ID == previous.Store.ID || other.Store.State == cluster.Tombstone {
			continue
		}
		switch {
		case other.Stats.IsOutOfSpace():
			health = append(health, cluster.Problem{Kind: cluster.OutOfSpace, Store: other.Store.ID})
		case other.LastMillis == 0:
			health = append(health, cluster.Problem{Kind: cluster.UnknownSpace, Store: other.Store.ID})
		case other.Stats.IsNearlyFull():
			health = append(health, cluster.Problem{Kind: cluster.LowSpace, Store: other.Store.ID})
		}
	}
	if mustReport {
		health = append(health, recoveryProblem)
	}
	data, _ := json.Marshal(health)
	// SetTrailer fails if ctx doesn't belong to a gRPC call.
	_ = grpc.SetTrailer(ctx, metadata.Pairs(cluster.HealthKey, string(data)))
}

// problemsOf returns a store's own problems from the last round of watchHealth. The argument
// describes the store before its current heartbeat. The result omits problems that this heartbeat
// may have cleared: the store's silence and the problems in its previous report.
func (s *Server) problemsOf(previous *cluster.StoreInfo) []cluster.Problem {
	health := slices.DeleteFunc(slices.Clone(*s.health.Load()), func(p cluster.Problem) bool {
		isSilence := p.Kind == cluster.Disconnected || p.Kind == cluster.Down
		return p.Store != previous.Store.ID || isSilence || previous.Stats.Problems.Has(p.Kind)
	})
	for i, p := range health {
		if len(p.Regions) > 0 { // the region list may be too long for metadata
			health[i].What = p.Subject() + ": " + p.What
			health[i].Regions = nil
		}
	}
	return health
}
