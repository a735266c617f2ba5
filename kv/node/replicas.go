// Replicas: the scheduler decides which stores have them, and the leader of a region changes them. Other stores notice that their
// replica was removed.
//
// A new replica is a learner, without a vote, until it has the data. So it doesn't count towards the quorum meanwhile.

package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
	"tinykv/raft"
	"tinykv/scheduler/client"
)

const (
	learnerInterval = 100 * time.Millisecond // between two checks whether a learner has the data
	silentInterval  = 3 * time.Second        // between two requests to the scheduler about peers without a leader
)

// execute implements storage. A leader that has hibernated doesn't know at once which voters respond, so execute retries on
// replica.ErrNoQuorum.
func (s *replicatedStore) execute(ctx context.Context, o client.Order) error {
	for {
		err := s.executeOnce(ctx, o)
		if !errors.Is(err, replica.ErrNoQuorum) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(learnerInterval):
		}
	}
}

func (s *replicatedStore) executeOnce(ctx context.Context, o client.Order) error {
	v := findView(s.Views(), o.RegionID)
	if v == nil || !v.Leads() || v.Region.Epoch != o.Epoch {
		return nil // the scheduler learns of the change from a heartbeat
	}
	rc := s.Context(v)
	switch o.Kind {
	case client.AddLearner:
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddLearner, o.Peer)
	case client.Promote:
		if s.isMoving(o.RegionID) {
			return errMoving
		}
		if o.Demote != (region.Peer{}) {
			return s.ReplaceVoter(ctx, rc, o.Demote, o.Peer)
		}
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddNode, o.Peer)
	case client.Remove:
		return s.ChangePeer(ctx, rc, raft.ConfChangeRemoveNode, o.Peer)
	case client.TransferLeader:
		return s.TransferLeader(ctx, o.RegionID, o.Peer.ID)
	case client.Merge:
		return s.MergeRegion(ctx, o.RegionID, o.Target)
	default:
		return fmt.Errorf("unknown order %v", o)
	}
}

// watchLearners polls the learners of the regions that this store leads, until ctx ends. A learner has caught up when it reaches
// the leader's applied index. The next heartbeat reports that, and the scheduler promotes the learner.
func (s *replicatedStore) watchLearners(ctx context.Context) {
	for {
		changed := s.Changed()
		old, caughtUp := *s.membership.caughtUp.Load(), map[uint64]bool{}
		asked, pause := map[uint64]admin.Status{}, time.Minute
		for _, v := range s.Views() {
			for _, p := range v.Region.Peers {
				if !v.Leads() || !slices.Contains(v.Learners, p.ID) {
					continue
				}
				pause = learnerInterval
				status, known := asked[p.StoreID]
				if !known && !old[p.ID] {
					status = s.membership.storeStatus(ctx, p.StoreID)
					asked[p.StoreID] = status
				}
				if old[p.ID] || status.HasApplied(v.Region.ID, v.Applied.Index) {
					caughtUp[p.ID] = true
				}
			}
		}
		if !maps.Equal(old, caughtUp) {
			s.membership.caughtUp.Store(&caughtUp)
			select {
			case s.membership.learnersChanged <- struct{}{}:
			default: // a heartbeat is due already
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(pause):
		}
	}
}

// pendingLearners returns the learners of a region that don't have the data yet.
func (m *membership) pendingLearners(v *replica.View) (ids []uint64) {
	for _, id := range v.Learners {
		if !(*m.caughtUp.Load())[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// storeStatus returns the status of a store; the zero value if it does not respond.
func (m *membership) storeStatus(ctx context.Context, storeID uint64) (status admin.Status) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	if info, err := m.scheduler.Store(ctx, storeID); err == nil {
		status, _ = admin.StoreStatus(ctx, m.tls, info.Store.StatusAddress)
	}
	return status
}

// addLearner gives a region a learner on a store.
func (s *replicatedStore) addLearner(ctx context.Context, v *replica.View, storeID uint64) error {
	id, err := s.membership.scheduler.AllocID(ctx)
	if err != nil {
		return err
	}
	return s.ChangePeer(ctx, s.Context(v), raft.ConfChangeAddLearner, region.Peer{ID: id, StoreID: storeID})
}

// removeForgottenPeers asks the scheduler about regions whose peers on this store have long had no leader, until ctx ends. Such
// peers may have been removed, or their region merged, while the store was offline; then the store destroys them. Not every
// removed peer notices that it has no leader: it may hibernate, or lead without checking its quorum. So each round also asks
// about one other region, in rotation.
func (s *replicatedStore) removeForgottenPeers(ctx context.Context) {
	ticker := time.NewTicker(silentInterval)
	defer ticker.Stop()
	var last uint64 // the last region checked by the rotation
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		views := s.Views()
		next := slices.IndexFunc(views, func(v replica.View) bool { return v.Region.ID > last })
		last = 0
		if next >= 0 {
			last = views[next].Region.ID
		}
		for i, v := range views {
			if !v.Leaderless && i != next {
				continue
			}
			info, known, err := s.membership.scheduler.RegionByID(ctx, v.Region.ID)
			if err != nil {
				break // until the scheduler responds again
			}
			if known {
				s.ReportRegion(info.Region)
				continue
			}
			infos, err := s.membership.scheduler.ScanRegions(ctx, v.Region.Range, 0)
			if err != nil {
				break
			}
			var holders []region.Region
			for _, info := range infos {
				holders = append(holders, info.Region)
			}
			s.ReportUnknownRegion(v.Region.ID, holders)
		}
	}
}
