// Health: the problems that this scheduler finds in itself and, while it leads, in the cluster.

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
	// healthInterval is the time between two rounds of watchHealth.
	healthInterval = 2 * time.Second
	// checkTimeout bounds a Check.
	checkTimeout = 5 * time.Second
)

// Check returns problems that the state of the cluster doesn't show, such as a certificate that
// expires. It should set the field Scheduler of each problem.
type Check func(ctx context.Context) cluster.Health

// watchHealth runs Options.Checks and computes Health in rounds, until the server closes. It keeps
// the results in s.checked and s.health, and logs each problem that has begun or ended.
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

// Health returns the health report, with the critical problems first. If this server doesn't lead,
// it has only the results of Options.Checks, and the error is ErrNotLeader.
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

// restoreProblem is what the health report shows from the first write of a restore until its end.
var restoreProblem = cluster.Problem{
	Kind: cluster.UnfinishedRestore, Critical: true,
	What:   "a restore has not finished, so the cluster has only part of the backup",
	Remedy: "keep clients away; if tinykv restore has exited, do what its last line says, or run it again",
}

// Name returns Options.Name.
func (s *Server) Name() string { return s.opts.Name }

// storeReport returns the report in the gRPC metadata of a store's heartbeat. A store of TiKV sends
// no report, and the result is empty then.
func storeReport(ctx context.Context) (report cluster.StoreReport) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, cluster.HealthKey) {
		_ = json.Unmarshal([]byte(value), &report) // the rest of the heartbeat is still good
	}
	return report
}

// sendHealth adds a list of problems to the response to a store's heartbeat, as a gRPC trailer.
// The argument previous describes that store before the heartbeat, and the argument stores has all
// stores of the cluster. The list has:
//
//   - the store's own problems, from the last round of watchHealth
//   - for each other store, OutOfSpace if it is out of space, LowSpace if it is nearly full, or
//     UnknownSpace if it hasn't reported to this leader of the scheduler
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
// describes the store before its current heartbeat. The result leaves out the problems that this
// heartbeat may have ended: the store's silence, and the problems in its previous report.
func (s *Server) problemsOf(previous *cluster.StoreInfo) []cluster.Problem {
	health := slices.DeleteFunc(slices.Clone(*s.health.Load()), func(p cluster.Problem) bool {
		isSilence := p.Kind == cluster.Disconnected || p.Kind == cluster.Down
		return p.Store != previous.Store.ID || isSilence || previous.Stats.Problems.Has(p.Kind)
	})
	for i, p := range health {
		if len(p.Regions) > 0 { // the list of regions may be too long for metadata
			health[i].What = p.Subject() + ": " + p.What
			health[i].Regions = nil
		}
	}
	return health
}
