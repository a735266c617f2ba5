// A store's role in recovering from quorum loss (package recovery). The "tinykv
// remove-failed-stores" command (package admin) sends the requests below. A stopped store doesn't
// run any replicas and serves only these requests.
//
//	GET  /recovery          lists its replicas. On a running store, this is only a preview
//	POST /recovery/stop     saves the RECOVERY file and restarts as a stopped store
//	POST /recovery/resume   adds the plan to that file and restarts
//
// The store checks the file on every start. If the file has no plan, the store stays stopped. If it
// has one, the store executes the plan and then removes the file. As a result, a stopped store
// stays stopped after a crash, and a store that has begun a plan finishes it.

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
	"slices"
	"sync"
	"time"

	"tinykv/internal/sys/atomicfile"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/raftstore/replica"
	"tinykv/scheduler/client"
)

// ErrRestart is returned by Start or Node.Err when a recovery requires the node to restart. Close
// the node and call Start.
var ErrRestart = errors.New("the store must restart so that failed stores can be removed")

const stoppedAdvice = "the store is stopped until the failed stores have been removed: if that was interrupted, run " +
	"tinykv remove-failed-stores again"

// registerRecovery registers the requests that a running store serves.
func (n *Node) registerRecovery(page *http.ServeMux, s storage) {
	page.HandleFunc("GET /recovery", func(w http.ResponseWriter, _ *http.Request) {
		state := statusapi.RecoveryState{ClusterID: n.ClusterID(), StoreID: n.StoreID()}
		for _, v := range s.Views() {
			if len(v.Region.Peers) > 0 { // a peer without data knows of no peers
				state.Replicas = append(state.Replicas, previewReplica(v))
			}
		}
		writeJSON(w, state)
	})

	var stopping sync.Mutex // stays locked on success: a second request must not replace the file
	stop := func(req statusapi.RecoveryState) error {
		if !stopping.TryLock() {
			return nil // another request is stopping the store
		}
		state := statusapi.RecoveryState{ClusterID: req.ClusterID, StoreID: req.StoreID, Stop: req.Stop}
		if err := n.saveRecovery(state); err != nil {
			stopping.Unlock()
			return err
		}
		n.fail(ErrRestart)
		return nil
	}
	page.HandleFunc("POST /recovery/stop", n.recoveryRequest(stop))
}

// previewReplica describes a running replica for a plan preview.
func previewReplica(v replica.View) recovery.Replica {
	r := recovery.Replica{
		Peer:     v.Peer,
		Region:   v.Region,
		Last:     raftlog.Position{Index: v.Last, Term: v.Applied.Term},
		Changing: v.Joint != nil || v.Retired != nil,
	}
	for _, p := range v.Region.Peers {
		if !slices.Contains(v.Learners, p.ID) {
			r.Conf.Voters = append(r.Conf.Voters, p.ID)
		}
	}
	return r
}

// recoveryRequest returns a handler that decodes a request and passes it to handle. The handler
// rejects requests that name another store or have no Stop number. Each run of tinykv
// remove-failed-stores has its own Stop number.
func (n *Node) recoveryRequest(handle func(statusapi.RecoveryState) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req statusapi.RecoveryState
		err := json.NewDecoder(r.Body).Decode(&req)
		namesThisStore := req.ClusterID == n.ClusterID() && req.StoreID == n.StoreID()
		if err == nil && (!namesThisStore || req.Stop == 0) {
			err = fmt.Errorf("this is store %d of cluster %d: use tinykv remove-failed-stores",
				n.StoreID(), n.ClusterID())
		}
		if err == nil {
			err = handle(req)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
}

// saveRecovery writes the RECOVERY file. It omits the replicas, because they are read from disk on
// every start.
func (n *Node) saveRecovery(state statusapi.RecoveryState) error {
	state.Replicas = nil
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return atomicfile.Write(n.cfg.system.fs, n.dir.Recovery(), data)
}

// readRecovery returns the contents of the RECOVERY file.
func (n *Node) readRecovery() ([]byte, error) {
	f, err := n.cfg.system.fs.Open(n.dir.Recovery())
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}

// awaitRecovery acts on the RECOVERY file when the store starts. If there is no such file, it does
// nothing. If the file has a plan, it executes the plan. Otherwise the store is stopped:
// awaitRecovery serves requests until it receives a plan and then returns ErrRestart.
func (n *Node) awaitRecovery(ctx context.Context, disks raftstore.Options, p ports) error {
	data, err := n.readRecovery()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read %s: %w; %s", n.dir.Recovery(), err, atomicfile.RepairAdvice)
	}
	s := &stoppedStore{n: n}
	if err := json.Unmarshal(data, &s.state); err != nil {
		return fmt.Errorf("%s is corrupt (%w): pass this store to tinykv remove-failed-stores too",
			n.dir.Recovery(), err)
	}
	if s.state.Plan != nil {
		return n.rebuild(disks, s.state.Plan)
	}

	p.store.Close() // so that clients are refused immediately and try other stores
	if s.state.Replicas, err = raftstore.Inspect(disks); err != nil {
		return fmt.Errorf("cannot read the replicas: %w; %s", err, adviseSurvivor(err))
	}
	return n.serveStopped(ctx, s, p)
}

// adviseSurvivor says what to do if a stopped store can't read its replicas. The store may hold the
// only copy of a region, so a file that is merely unreadable is no reason to give it up.
func adviseSurvivor(err error) string {
	if errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) {
		return atomicfile.RepairAdvice
	}
	return "pass this store to tinykv remove-failed-stores too"
}

// serveStopped serves recovery requests until the store must restart or ctx is done.
func (n *Node) serveStopped(ctx context.Context, s *stoppedStore, p ports) error {
	replicas := s.state.Replicas
	page := http.NewServeMux()
	page.HandleFunc("GET /recovery", s.show)
	page.HandleFunc("POST /recovery/stop", n.recoveryRequest(s.stopAgain))
	page.HandleFunc("POST /recovery/resume", n.recoveryRequest(s.resume))
	page.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, stoppedAdvice, http.StatusServiceUnavailable)
	})
	n.serveStatus(p.status, page)
	for {
		n.cfg.Logger.Warn(stoppedAdvice)
		n.reportStopped(ctx, replicas)
		select {
		case err := <-n.err:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(waitingInterval):
		}
	}
}

// reportStopped sends a heartbeat unless the scheduler has already received one from this store.
// This matters if the scheduler has lost its records: tinykv remove-failed-stores works only if the
// scheduler knows about the stopped stores and the highest ids they use.
func (n *Node) reportStopped(ctx context.Context, replicas []recovery.Replica) {
	m := n.registration
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if known, err := m.scheduler.Store(limited, n.StoreID()); err == nil && known.LastMillis != 0 {
		return
	}
	stats := client.StoreStats{StoreID: n.StoreID()}
	for _, r := range replicas {
		stats.HighestID = max(stats.HighestID, highestID(slices.Values([]*replica.View{{Region: r.Region}})))
	}
	_, _ = m.sendStore(limited, stats) // the caller retries
}

// rebuild executes a plan and takes the store out of the stopped state. On error, the next start
// retries.
func (n *Node) rebuild(disks raftstore.Options, plan *recovery.Plan) error {
	files := n.cfg.system.fs
	path := n.dir.Recovery()
	err := raftstore.Rebuild(disks, *plan)
	if err == nil {
		err = errors.Join(files.Remove(path), atomicfile.SyncDir(files, filepath.Dir(path)))
	}
	if err != nil {
		return fmt.Errorf("cannot rebuild the regions: %w", err)
	}
	return nil
}

// stoppedStore is a store whose replicas aren't running.
type stoppedStore struct {
	n *Node

	mu    sync.Mutex // guards state and the file
	state statusapi.RecoveryState
}

var errResuming = errors.New("the store is carrying out a plan")

func (s *stoppedStore) show(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	state := s.state
	s.mu.Unlock()
	if state.Plan != nil { // its replicas are about to change
		http.Error(w, errResuming.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, state)
}

// stopAgain hands the stopped store over to a later run of tinykv remove-failed-stores, which has a
// higher Stop number. The earlier run can then no longer resume the store.
func (s *stoppedStore) stopAgain(req statusapi.RecoveryState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.Plan != nil || req.Stop <= s.state.Stop {
		return nil // the sender learns the outcome from GET /recovery
	}
	next := s.state
	next.Stop = req.Stop
	return s.save(next)
}

// resume saves the plan made for this stop and restarts the store.
func (s *stoppedStore) resume(req statusapi.RecoveryState) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Plan == nil {
		return errors.New("the request has no plan")
	}
	if s.state.Plan != nil || req.Stop != s.state.Stop {
		return nil // the sender learns the outcome from GET /recovery
	}
	next := s.state
	next.Plan = req.Plan
	err := s.save(next)
	s.n.fail(ErrRestart) // even a failed write may have reached the disk
	return err
}

func (s *stoppedStore) save(next statusapi.RecoveryState) error {
	err := s.n.saveRecovery(next)
	if err == nil {
		s.state = next
	}
	return err
}
