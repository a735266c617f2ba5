// Replica changes. The scheduler decides which stores hold a region's replicas and sends orders,
// which the region's leader executes. A store may miss the removal of its own replica, so it asks
// the scheduler about peers that have no leader.
//
// A new replica is a non-voting learner until it has the data, so it doesn't count towards the
// quorum in the meantime.

package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
	"tinykv/scheduler/client"
)

const (
	// silentInterval is the time between requests to the scheduler about peers without a leader.
	silentInterval = 3 * time.Second
	// An order that fails because there is no quorum or the target is silent is tried wakeAttempts
	// times, wakeInterval apart.
	wakeAttempts = 10
	wakeInterval = 100 * time.Millisecond
	// respondTicks is how recently a store must have responded for leadership to be transferred to
	// it. Even if all regions are hibernating, a store responds to a heartbeat every four ticks.
	respondTicks = 6
)

var errSilentTarget = errors.New("the store isn't responding")

// execute implements storage. Nothing else in this package changes members or leaders, or merges
// regions. The scheduler repeats an order until it sees the result.
func (s *replicatedStore) execute(ctx context.Context, o client.Order) error {
	// An order may wake a hibernating leader, which returns ErrNoQuorum until it has heard from its
	// followers. Retry here, because the leader may hibernate again before the scheduler repeats
	// the order. On a slow link, the transfer target's next response may be about to arrive.
	for attempts := 1; ; attempts++ {
		err := s.executeOnce(ctx, o)
		awaitsResponse := errors.Is(err, replica.ErrNoQuorum) || errors.Is(err, errSilentTarget)
		if !awaitsResponse || attempts == wakeAttempts {
			return err
		}
		if !every(ctx, wakeInterval) {
			return err
		}
	}
}

// executeOnce executes an order. It ignores the order if it is stale, meaning that this store no
// longer leads the region or the region's epoch has changed.
func (s *replicatedStore) executeOnce(ctx context.Context, o client.Order) error {
	v := s.View(o.RegionID)
	if v == nil || !v.Leads() || v.Region.Epoch != o.Epoch {
		return nil // the scheduler learns of the change from a heartbeat
	}
	rc := s.Context(v)
	switch o.Kind {
	case client.AddLearner:
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddLearner, o.Peer)
	case client.Promote:
		if o.Demote != (region.Peer{}) {
			return s.ReplaceVoter(ctx, rc, o.Demote, o.Peer)
		}
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddNode, o.Peer)
	case client.Remove:
		return s.ChangePeer(ctx, rc, raft.ConfChangeRemoveNode, o.Peer)
	case client.TransferLeader:
		return s.transferLeader(ctx, v, o.Peer)
	case client.Merge:
		return s.MergeRegion(ctx, o.RegionID, o.Target)
	default:
		return fmt.Errorf("unknown order %v", o)
	}
}

// transferLeader starts a leadership transfer, unless the target's store is silent.
//
// A store that has stopped doesn't lead any regions, so the balancer sends it leaders until the
// scheduler notices it is down. Each such transfer would block writes to the region for an election
// timeout and cost the leader its lease for the rest of the term.
func (s *replicatedStore) transferLeader(ctx context.Context, v *replica.View, to region.Peer) error {
	if !s.transport.Responds(to.StoreID, respondTicks*s.tickInterval) {
		return fmt.Errorf("transfer leadership to store %d: %w", to.StoreID, errSilentTarget)
	}
	s.registration.log.Info("transferring leadership",
		"region", v.Region.ID, "term", v.Term, "to_store", to.StoreID)
	return s.TransferLeader(ctx, v.Region.ID, to.ID)
}

// removeForgottenPeers asks the scheduler about peers without a leader, until ctx is done. The
// store destroys such a peer if it has been removed from its region or its region has been merged
// away.
func (s *replicatedStore) removeForgottenPeers(ctx context.Context) {
	ticker := time.NewTicker(silentInterval)
	defer ticker.Stop()
	var check store.StaleCheck
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			lookup := regionLookup{ctx: ctx, scheduler: s.registration.scheduler}
			_ = check.Round(s.Views(), lookup, s) // on error, a later round asks again
		}
	}
}

// regionLookup implements store.Scheduler.
type regionLookup struct {
	ctx       context.Context
	scheduler *client.Client
}

func (l regionLookup) Region(id uint64) (region.Region, bool, error) {
	info, known, err := l.scheduler.RegionByID(l.ctx, id)
	return info.Region, known, err
}

func (l regionLookup) Regions(keys region.Range) (regions []region.Region, err error) {
	// The holders prove a merge only if they cover the whole range, so ask for as many as possible.
	infos, err := l.scheduler.ScanRegions(l.ctx, keys, math.MaxInt)
	for _, info := range infos {
		regions = append(regions, info.Region)
	}
	return regions, err
}
