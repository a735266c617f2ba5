// Commands to a store of a cluster, on its status address. Package admin sends them.
//
//	POST /leader?store=2         transfer the leadership to store 2
//	POST /peers/add?store=4      add a replica on store 4
//	POST /peers/remove?store=3   remove the replica on store 3
//	POST /peers/move?from=3&store=4   make the next step of a move from store 3 to store 4
//	POST /check?region=7         start a consistency check of region 7; /status has the checksums
//	POST /merge?region=7&into=1  merge region 7 into its neighbour, region 1
//	POST /faults/cut?store=2     with Config.Faults: cut the connection to store 2
//	POST /faults/heal?store=2    with Config.Faults: restore it
//
// The first four concern all regions that this store leads, or a single one with &region=7. The status 503 means that the store
// can't do it at present: it does not lead the region, or another change is in progress.
//
// A new replica gets a vote when it has the data. So it can't replace a dead replica at once: to replace a dead store, remove the
// dead replica first.

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
	"tinykv/raft"
	"tinykv/scheduler/client"
)

func (s *replicatedStore) registerAdmin(page *http.ServeMux) {
	page.HandleFunc("POST /leader", s.forEachLed(s.transferLeader))
	page.HandleFunc("POST /peers/add", s.forEachLed(s.addPeer))
	page.HandleFunc("POST /peers/remove", s.forEachLed(s.removePeer))
	page.HandleFunc("POST /peers/move", s.move)
	page.HandleFunc("POST /check", s.check)
	page.HandleFunc("POST /merge", s.merge)
	if s.faults {
		page.HandleFunc("POST /faults/cut", withStore(func(_ *http.Request, id uint64) error { s.transport.Cut(id); return nil }))
		page.HandleFunc("POST /faults/heal", withStore(func(_ *http.Request, id uint64) error { s.transport.Heal(id); return nil }))
	}
}

// withStore handles a command that names a store.
func withStore(command func(r *http.Request, storeID uint64) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.ParseUint(r.FormValue("store"), 10, 64)
		if err != nil {
			http.Error(w, "name a store: ?store=ID", http.StatusBadRequest)
			return
		}
		respond(w, command(r, id))
	}
}

func respond(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), httpStatus(err))
		return
	}
	fmt.Fprintln(w, "ok")
}

func (s *replicatedStore) merge(w http.ResponseWriter, r *http.Request) {
	source, err := strconv.ParseUint(r.FormValue("region"), 10, 64)
	if err == nil {
		var target uint64
		if target, err = strconv.ParseUint(r.FormValue("into"), 10, 64); err == nil {
			respond(w, s.MergeRegion(r.Context(), source, target))
			return
		}
	}
	http.Error(w, "name two regions: ?region=ID&into=ID", http.StatusBadRequest)
}

func (s *replicatedStore) check(w http.ResponseWriter, r *http.Request) {
	id, err := strconv.ParseUint(r.FormValue("region"), 10, 64)
	if err != nil {
		http.Error(w, "name a region: ?region=ID", http.StatusBadRequest)
		return
	}
	respond(w, s.CheckConsistency(r.Context(), id))
}

// checksum returns the result of a region's last consistency check; the zero value if there is none.
func (s *replicatedStore) checksum(regionID uint64) admin.Checksum {
	switch c := s.Checksum(regionID); {
	case c == nil:
		return admin.Checksum{}
	case c.Err != nil:
		return admin.Checksum{Index: c.Index, Error: c.Err.Error()}
	default:
		return admin.Checksum{Index: c.Index, Sum: fmt.Sprintf("%016x", c.Sum)}
	}
}

var errNotLeader = errors.New("this store leads no such region: ask the leader, which /status names")

// httpStatus returns the HTTP status for the error of a command: 503 if a retry can succeed, and 409 otherwise.
func httpStatus(err error) int {
	var (
		notLeader *region.NotLeaderError
		busy      *region.BusyError
		changed   *region.EpochNotMatchError
	)
	if errors.Is(err, errNotLeader) || errors.Is(err, raft.ErrConfChangePending) || errors.Is(err, errMoving) ||
		errors.Is(err, replica.ErrNoQuorum) ||
		errors.Is(err, raft.ErrBadTransfer) || // to a learner, which may get a vote soon
		errors.As(err, &notLeader) || errors.As(err, &busy) || errors.As(err, &changed) {
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// forEachLed handles a command about a store for each region that this store leads, or for the one that the request names.
// Commands have no effect where their goal is reached already.
func (s *replicatedStore) forEachLed(
	command func(ctx context.Context, v *replica.View, storeID uint64) error,
) http.HandlerFunc {
	return withStore(func(r *http.Request, id uint64) error {
		regionID, err := strconv.ParseUint(cmp.Or(r.FormValue("region"), "0"), 10, 64)
		if err != nil {
			return fmt.Errorf("region %q: use the id of a region", r.FormValue("region"))
		}
		leads := false
		for _, v := range s.Views() {
			if !v.Leads() || regionID != 0 && v.Region.ID != regionID {
				continue
			}
			leads = true
			if err := command(r.Context(), &v, id); err != nil {
				return fmt.Errorf("region %d: %w", v.Region.ID, err)
			}
		}
		if !leads {
			return errNotLeader
		}
		return nil
	})
}

func (s *replicatedStore) transferLeader(ctx context.Context, v *replica.View, storeID uint64) error {
	peer, has := v.Region.PeerOn(storeID)
	if !has {
		return fmt.Errorf("it has no replica on store %d", storeID)
	}
	if peer == v.Peer {
		return nil
	}
	return s.TransferLeader(ctx, v.Region.ID, peer.ID)
}

func (s *replicatedStore) addPeer(ctx context.Context, v *replica.View, storeID uint64) error {
	if _, has := v.Region.PeerOn(storeID); has {
		return nil
	}
	info, err := s.membership.scheduler.Store(ctx, storeID)
	if errors.Is(err, client.ErrUnknownStore) || info.Store.State == client.Tombstone {
		return fmt.Errorf("there is no store %d: start it first", storeID)
	} else if err != nil {
		return err
	}
	return s.addLearner(ctx, v, storeID)
}

func (s *replicatedStore) removePeer(ctx context.Context, v *replica.View, storeID uint64) error {
	peer, has := v.Region.PeerOn(storeID)
	if !has {
		return nil
	}
	if peer == v.Peer {
		return errors.New("this store leads it: transfer the leadership first (POST /leader?store=ID)")
	}
	return s.ChangePeer(ctx, s.Context(v), raft.ConfChangeRemoveNode, peer)
}
