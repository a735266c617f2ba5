// The status that a cluster's stores report, and ways to wait for a leader or for replicas.

package launcher

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"time"
)

const (
	// statusTimeout bounds a status request to a store, which may hang.
	statusTimeout = time.Second
	// requestTimeout bounds other requests. They take less than a second on an idle machine.
	requestTimeout = 30 * time.Second
	// pollInterval is how long Poll waits between attempts.
	pollInterval = 20 * time.Millisecond
	// fullReplicas is the number of replicas per region, given enough stores.
	fullReplicas = 3
)

// StoreState is the state of a store.
type StoreState struct {
	ID      uint64
	Address string
	PID     int             // 0 if it isn't running
	State   string          // alive, paused, killed, or whatever else happened to it
	Cut     bool            // it is cut off from all other stores
	Status  json.RawMessage // its status page (package statusapi); nil unless it is alive

	replicas []replicaStatus // parsed from Status
}

// replicaStatus is the part of statusapi.RegionStatus that this package needs.
type replicaStatus struct {
	RegionID    uint64   `json:"id"`
	Voters      []uint64 `json:"stores"`
	LeaderStore uint64   `json:"leader_store"`
	Term        uint64   `json:"term"`
	Installing  bool     `json:"installing"`
}

// States asks every store for its state. The result is sorted by id.
func (c *Cluster) States(ctx context.Context) []StoreState {
	c.mu.Lock()
	defer c.mu.Unlock()
	states := make([]StoreState, len(c.stores))
	var asking sync.WaitGroup
	for i, s := range c.sortedStores() {
		asking.Go(func() { states[i] = c.stateOf(ctx, s) })
	}
	asking.Wait()
	return states
}

func (c *Cluster) stateOf(ctx context.Context, s *store) StoreState {
	state := StoreState{ID: s.id, Address: s.addr.String(), Cut: s.cut}
	switch {
	case s.stopped:
		state.State = "killed"
	case !s.process.Running():
		state.State = "ended: " + s.process.LastLine()
	case s.paused:
		state.PID = s.process.PID()
		state.State = "paused"
	default:
		state.PID = s.process.PID()
		state.State = "alive"
		if err := c.askStatus(ctx, s, &state); err != nil {
			state.State = "does not answer"
		}
	}
	return state
}

// askStatus adds a store's status page to its state.
func (c *Cluster) askStatus(ctx context.Context, s *store, state *StoreState) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	page, err := c.request(ctx, s, http.MethodGet, "/status")
	if err != nil {
		return err
	}
	var status struct{ Regions []replicaStatus }
	if err := json.Unmarshal(page, &status); err != nil {
		return err
	}
	state.Status = page
	state.replicas = status.Regions
	return nil
}

// request sends a request to a store's status address and returns the response body.
func (c *Cluster) request(ctx context.Context, s *store, method, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, c.URL(s.status.String())+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 { // any non-2xx status
		err = fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(body))
	}
	return body, err
}

// Leaders returns, for each region, the store that claims to be its leader in the highest term.
func (c *Cluster) Leaders(ctx context.Context) map[uint64]uint64 { return leadersOf(c.States(ctx)) }

func leadersOf(states []StoreState) map[uint64]uint64 {
	leaders := map[uint64]uint64{} // store ids by region id
	terms := map[uint64]uint64{}   // those leaders' terms, by region id
	for _, s := range states {
		for _, r := range s.replicas {
			if r.LeaderStore == s.ID && r.Term > terms[r.RegionID] {
				leaders[r.RegionID] = s.ID
				terms[r.RegionID] = r.Term
			}
		}
	}
	return leaders
}

// firstLeader returns the store that leads the region with the lowest id, or 0 if no store does.
func firstLeader(states []StoreState) uint64 {
	first := uint64(math.MaxUint64)
	for _, s := range states {
		for _, r := range s.replicas {
			first = min(first, r.RegionID)
		}
	}
	return leadersOf(states)[first]
}

// Leader waits until a store leads the first region and returns that store's id.
func (c *Cluster) Leader(ctx context.Context) (leader uint64, err error) {
	err = Poll(ctx, func() error {
		leader = firstLeader(c.States(ctx))
		if leader == 0 {
			return errors.New("no store leads the first region")
		}
		return nil
	})
	return leader, err
}

// AwaitReplicas waits until the first region is fully replicated and every replica has its data.
func (c *Cluster) AwaitReplicas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return Poll(ctx, func() error { return checkReplicas(c.States(ctx)) })
}

// checkReplicas returns an error unless the first region has a leader and all its replicas.
func checkReplicas(states []StoreState) error {
	want := min(fullReplicas, len(states))
	if want%2 == 0 {
		want-- // an even number tolerates no more failures than the odd number below it
	}
	leader := firstLeader(states)

	// A replica is ready if it knows all the voters and the leader and is not installing a
	// snapshot.
	ready := 0
	for _, s := range states {
		if len(s.replicas) == 0 {
			continue
		}
		first := s.replicas[0]
		upToDate := len(first.Voters) >= want && first.LeaderStore == leader
		if upToDate && !first.Installing {
			ready++
		}
	}
	if leader != 0 && ready >= want {
		return nil
	}

	problem := fmt.Sprintf("the first region has %d of %d replicas", ready, want)
	for _, s := range states {
		if s.State != "alive" {
			problem += fmt.Sprintf("; store %d %s", s.ID, s.State)
		}
	}
	return errors.New(problem)
}

// Poll calls try until it succeeds. Once ctx is done, Poll returns the last error from before that
// point, because a later error would only say that ctx is done.
func Poll(ctx context.Context, try func() error) (last error) {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(pollInterval):
		}
	}
}
