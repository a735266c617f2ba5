// A store's part in the recovery from the loss of a majority (package recovery). Package admin sends these requests.
//
//	                  running                       stopped
//	GET  /recovery    a preview of its replicas     its replicas, or the plan that it has saved
//	POST /recovery/stop     saves the file RECOVERY, and restarts as a stopped store
//	POST /recovery/plan                             saves the plan in that file
//	POST /recovery/resume                           applies the plan, removes the file, and restarts
//
// So a stopped store stays stopped after a crash, and keeps its plan.

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/sys/atomicfile"
)

// ErrRestart is the error of Start, or of Node.Err, when a recovery needs the node to start again. Close it, and call Start.
var ErrRestart = errors.New("the store must start again, for the removal of failed stores")

const stoppedAdvice = "the store is stopped until the removal of failed stores ends: if that was interrupted, run " +
	"kv remove-failed-stores again"

// registerRecovery adds the requests that a running store answers.
func (n *Node) registerRecovery(page *http.ServeMux, s storage) {
	page.HandleFunc("GET /recovery", func(w http.ResponseWriter, _ *http.Request) {
		state := statusapi.RecoveryState{ClusterID: n.ClusterID(), StoreID: n.StoreID()}
		for _, v := range s.Views() {
			r := recovery.Replica{Peer: v.Peer, Region: v.Region, Last: raftlog.Position{Index: v.Last, Term: v.Applied.Term}}
			r.Changing = v.Joint != nil
			for _, p := range v.Region.Peers {
				if !slices.Contains(v.Learners, p.ID) {
					r.Conf.Voters = append(r.Conf.Voters, p.ID)
				}
			}
			if len(v.Region.Peers) > 0 {
				state.Replicas = append(state.Replicas, r)
			}
		}
		writeJSON(w, state)
	})
	var once sync.Mutex // stays locked: a second request must not replace the file
	page.HandleFunc("POST /recovery/stop", n.recoveryRequest(func(req statusapi.RecoveryState) error {
		if !once.TryLock() {
			return nil
		}
		err := n.saveRecovery(statusapi.RecoveryState{ClusterID: req.ClusterID, StoreID: req.StoreID, Stop: req.Stop})
		if err == nil {
			n.fail(ErrRestart)
		} else {
			once.Unlock()
		}
		return err
	}))
}

// recoveryRequest returns a handler for requests that name this store.
func (n *Node) recoveryRequest(handle func(statusapi.RecoveryState) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req statusapi.RecoveryState
		err := json.NewDecoder(r.Body).Decode(&req)
		if err == nil && (req.ClusterID != n.ClusterID() || req.StoreID != n.StoreID() || req.Stop == 0) {
			err = fmt.Errorf("this is store %d of cluster %d: use kv remove-failed-stores", n.StoreID(), n.ClusterID())
		}
		if err == nil {
			err = handle(req)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
}

func (n *Node) saveRecovery(state statusapi.RecoveryState) error {
	state.Replicas = nil
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return atomicfile.Write(n.cfg.system.fs, n.dir.Recovery(), data)
}

// awaitRecovery returns nil at once, unless the store is stopped. Then it answers requests until the store has resumed, and returns
// ErrRestart.
func (n *Node) awaitRecovery(ctx context.Context, disks raftstore.Options, p ports) error {
	f, err := n.cfg.system.fs.Open(n.dir.Recovery())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s := &stoppedStore{n: n, disks: disks}
	data, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close(), json.Unmarshal(data, &s.state)); err != nil {
		return fmt.Errorf("%s is damaged (%w): add this store to those of kv remove-failed-stores", n.dir.Recovery(), err)
	}
	p.store.Close() // clients try other stores at once
	if s.state.Plan == nil {
		if s.state.Replicas, err = raftstore.Inspect(disks); err != nil {
			return fmt.Errorf("cannot read the replicas: %w; add this store to those of kv remove-failed-stores", err)
		}
	}
	page := http.NewServeMux()
	page.HandleFunc("GET /recovery", s.show)
	page.HandleFunc("POST /recovery/stop", n.recoveryRequest(func(statusapi.RecoveryState) error { return nil }))
	page.HandleFunc("POST /recovery/plan", n.recoveryRequest(s.savePlan))
	page.HandleFunc("POST /recovery/resume", n.recoveryRequest(s.resume))
	page.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, stoppedAdvice, http.StatusServiceUnavailable)
	})
	n.serveStatus(p.status, page)
	defer s.end()
	for {
		n.cfg.Logger.Warn(stoppedAdvice)
		select {
		case err := <-n.err:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(waitingInterval):
		}
	}
}

// stoppedStore is a store whose disks are open, and whose replicas don't run.
type stoppedStore struct {
	n     *Node
	disks raftstore.Options

	mu    sync.Mutex // guards the disks and all below
	state statusapi.RecoveryState
	ended bool // the disks must no longer be used
}

func (s *stoppedStore) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}

func (s *stoppedStore) show(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	state := s.state
	s.mu.Unlock()
	writeJSON(w, state)
}

// savePlan accepts one plan, which must have been made for this stop.
func (s *stoppedStore) savePlan(req statusapi.RecoveryState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || req.Plan == nil || req.Plan.Stops[s.state.StoreID] != s.state.Stop ||
		s.state.Plan != nil && !reflect.DeepEqual(s.state.Plan, req.Plan) {
		return errors.New("another removal of failed stores is running: wait for its end")
	}
	next := s.state
	next.Plan = req.Plan
	err := s.n.saveRecovery(next)
	if err == nil {
		s.state = next
	}
	return err
}

// resume applies the plan. After an error of the disk the node fails, and its next start is stopped again.
func (s *stoppedStore) resume(req statusapi.RecoveryState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || req.Stop != s.state.Stop {
		return nil // the caller looks at the state afterwards
	}
	if s.state.Plan == nil {
		return errors.New("the store has no plan")
	}
	s.ended = true
	files, path := s.n.cfg.system.fs, s.n.dir.Recovery()
	err := raftstore.Rebuild(s.disks, s.state.Plan.Plan)
	if err == nil {
		err = errors.Join(files.Remove(path), atomicfile.SyncDir(files, filepath.Dir(path)))
	}
	if err != nil {
		s.n.fail(fmt.Errorf("cannot rebuild the regions: %w", err))
		return err
	}
	s.n.fail(ErrRestart)
	return nil
}
