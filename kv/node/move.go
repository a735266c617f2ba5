// Moves of replicas that a person has asked for. The scheduler's own moves have the same steps (kv/raftstore/replica/joint.go).

package node

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// moveTimeout is the time without a request after which a move counts as abandoned. Then the scheduler may promote its learner.
const moveTimeout = 5 * time.Second

var errMoving = errors.New("the replica is still moving: repeat the command")

// move makes the next step of a move. The caller repeats the request until it succeeds, so a move survives a change of the leader.
func (s *replicatedStore) move(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseUint(r.FormValue("from"), 10, 64)
	if err != nil || r.FormValue("from") == r.FormValue("store") {
		http.Error(w, "name two different stores: ?from=ID&store=ID", http.StatusBadRequest)
		return
	}
	s.forEachLed(func(ctx context.Context, v *replica.View, to uint64) error {
		old, has := v.Region.PeerOn(from)
		if !has {
			s.moves.Delete(v.Region.ID)
			return nil
		}
		s.moves.Store(v.Region.ID, time.Now())
		return cmp.Or(s.advanceMove(ctx, v, old, to), errMoving)
	})(w, r)
}

func (s *replicatedStore) advanceMove(ctx context.Context, v *replica.View, old region.Peer, to uint64) error {
	others := slices.DeleteFunc(slices.Clone(v.Region.Peers), func(p region.Peer) bool { return p == old || v.Role(p.ID) != replica.Voter })
	switch added, has := v.Region.PeerOn(to); {
	case v.Joint != nil:
		return nil
	case old == v.Peer && len(others) > 0: // if that voter doesn't respond, the next request chooses again
		return s.TransferLeader(ctx, v.Region.ID, others[rand.IntN(len(others))].ID)
	case !has:
		return s.addPeer(ctx, v, to)
	case slices.Contains(s.membership.pendingLearners(v), added.ID):
		return nil
	case v.Role(added.ID) == replica.Learner && v.Role(old.ID) == replica.Voter:
		return s.ReplaceVoter(ctx, s.Context(v), old, added)
	}
	return s.removePeer(ctx, v, old.StoreID)
}

// isMoving reports whether a manual move of one of the region's replicas is in progress.
func (s *replicatedStore) isMoving(regionID uint64) bool {
	last, ok := s.moves.Load(regionID)
	return ok && time.Since(last.(time.Time)) < moveTimeout
}
