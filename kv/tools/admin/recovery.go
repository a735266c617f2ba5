// Removing failed stores that held a majority of some regions' replicas. This file takes all
// surviving stores through the steps in package recovery:
//
//  1. Show a preview of the plan and ask the user to confirm it.
//  2. Mark the failed stores as tombstones in the scheduler.
//  3. Stop all other stores and compute the final plan from their replicas.
//  4. Ask the user again if the final plan loses more data than the preview.
//  5. Send the plan to each store, which rebuilds its regions and resumes.
//  6. Wait until all regions have leaders.
//
// A run is one call to RemoveFailedStores. Each run computes a new plan from the stores' current
// state, because some stores may have carried out the plan from an earlier, interrupted run.

package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/region"
	"tinykv/kv/security"
	scheduler "tinykv/scheduler/client"
)

// recoveryStepTimeout is the timeout for one step on one store. In the longest steps, the store
// applies the remaining entries in all of its raft logs.
const recoveryStepTimeout = 10 * time.Minute

// silentAfter is how long a store must go without sending a heartbeat to count as silent: two
// heartbeat intervals.
const silentAfter = 20 * time.Second

var (
	errNoStore   = errors.New("no stores are left: start a new cluster and use tinykv restore")
	errTakenOver = errors.New("another removal of failed stores has taken over")
)

// Recovery removes failed stores from a cluster.
type Recovery struct {
	Scheduler *scheduler.Client
	TLS       *security.TLS     // nil means plain connections
	Transport http.RoundTripper // nil: TLS.Transport()
	Out       io.Writer         // for the plan and progress messages
	// Confirm is called after the plan is shown and before anything changes. It is called again if
	// the final plan loses more data. An error from it aborts the recovery.
	Confirm func() error
}

// RemoveFailedStores permanently removes stores and rebuilds the regions that can't continue
// without them. All other stores must be running. It returns once every key is in a region with a
// leader. If it fails or is interrupted, call it again.
func (r Recovery) RemoveFailedStores(ctx context.Context, failed []uint64) error {
	states, err := r.survey(ctx, failed)
	if err != nil {
		return err
	}
	preview, err := r.plan(ctx, states)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "Stores %v can never rejoin. Stores %v will be offline while they restart.\n",
		failed, slices.Sorted(maps.Keys(states)))
	if err := r.Confirm(); err != nil {
		return err
	}
	if err := r.run(ctx, failed, preview); err != nil {
		return fmt.Errorf("%w; stores may remain stopped until you run this command again", err)
	}
	return nil
}

// run carries out steps 2 to 6. confirmed is the preview the user has seen.
func (r Recovery) run(ctx context.Context, failed []uint64, confirmed recovery.Plan) error {
	for _, id := range failed {
		fmt.Fprintf(r.Out, "removing store %d once it has been silent for 20 s\n", id)
		err := retryStep(ctx, func(ctx context.Context) error {
			return r.callScheduler(ctx, fmt.Sprintf("/store/%d/state?state=Tombstone&force", id))
		})
		if err != nil {
			return err
		}
	}

	// A stopped store reports this id in RecoveryState.Stop. A later run has a higher id.
	runID, err := r.Scheduler.AllocID(ctx)
	if err != nil {
		return err
	}
	states, err := r.stopAll(ctx, runID)
	if err != nil {
		return err
	}

	fmt.Fprintln(r.Out, "The stores have stopped. This is the final plan.")
	plan, err := r.plan(ctx, states)
	if err != nil {
		return err
	}
	if plan.LosesMoreThan(confirmed) {
		fmt.Fprintln(r.Out, "This plan loses more data than the one you confirmed.")
		if err := r.Confirm(); err != nil {
			return err
		}
	}

	if err := r.allocateIDs(ctx, &plan); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(states)) {
		fmt.Fprintf(r.Out, "rebuilding the regions on store %d\n", id)
		const running = 0 // the value of Stop once a store has resumed
		request := statusapi.RecoveryState{Stop: runID, Plan: &plan}
		if _, err := r.drive(ctx, id, "resume", request, running); err != nil {
			return err
		}
	}
	return r.awaitLeaders(ctx, failed)
}

// allocateIDs allocates a new id from the scheduler for each rebuilt region and each spare in the
// plan. A spare is an extra copy of a rebuilt region's keys, kept by another store.
func (r Recovery) allocateIDs(ctx context.Context, plan *recovery.Plan) (err error) {
	for i := range plan.Rebuild {
		if plan.Rebuild[i].ID, err = r.Scheduler.AllocID(ctx); err != nil {
			return err
		}
	}
	for i := range plan.Spares {
		if plan.Spares[i].ID, err = r.Scheduler.AllocID(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stopAll stops all stores that are not tombstones and returns their states. stop is the id of this
// run.
//
// stopAll lists the stores again after stopping each one. A new store may have joined since the
// preview, and replicas may move to it until all stores have stopped.
func (r Recovery) stopAll(ctx context.Context, stop uint64) (map[uint64]statusapi.RecoveryState, error) {
	states := map[uint64]statusapi.RecoveryState{}
	for {
		stores, err := r.Scheduler.Stores(ctx)
		if err != nil {
			return nil, err
		}
		if len(stores) == 0 {
			return nil, errNoStore
		}
		stillRuns := func(s scheduler.StoreInfo) bool { return states[s.Store.ID].Stop == 0 }
		if !slices.ContainsFunc(stores, stillRuns) {
			// While this run was suspended, another one may have resumed the stores. A plan based
			// on their old states could give the same keys to two regions.
			if err := r.refresh(ctx, states, stop); err != nil {
				return nil, err
			}
		}
		at := slices.IndexFunc(stores, stillRuns)
		if at < 0 {
			return states, nil
		}
		id := stores[at].Store.ID
		fmt.Fprintf(r.Out, "stopping store %d\n", id)
		if states[id], err = r.drive(ctx, id, "stop", statusapi.RecoveryState{Stop: stop}, stop); err != nil {
			return nil, err
		}
	}
}

// refresh reads the stores' states again. It returns errTakenOver if another run has stopped one of
// the stores.
func (r Recovery) refresh(ctx context.Context, states map[uint64]statusapi.RecoveryState, stop uint64) error {
	for _, id := range slices.Sorted(maps.Keys(states)) {
		err := retryStep(ctx, func(ctx context.Context) (err error) {
			states[id], err = r.state(ctx, id)
			if err == nil && states[id].Stop != 0 && states[id].Stop != stop {
				return errTakenOver
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("store %d: %w", id, err)
		}
	}
	return nil
}

// survey returns the states of the surviving stores: all stores except tombstones and those listed
// in failed. It returns an error if a surviving store doesn't respond or a failed store does.
func (r Recovery) survey(ctx context.Context, failed []uint64) (map[uint64]statusapi.RecoveryState, error) {
	stores, err := r.Scheduler.AllStores(ctx)
	if err != nil {
		return nil, err
	}
	states := map[uint64]statusapi.RecoveryState{}
	listed := map[uint64]bool{} // the stores known to the scheduler
	for _, s := range stores {
		id := s.Store.ID
		listed[id] = true
		if s.Store.State == scheduler.Tombstone {
			continue
		}
		if slices.Contains(failed, id) {
			err = r.checkFailed(ctx, id)
		} else {
			states[id], err = r.survivorState(ctx, s.Store)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(states) == 0 {
		return nil, errNoStore
	}
	if err := checkStoresKnown(states, listed, failed); err != nil {
		return nil, err
	}
	return states, nil
}

func standaloneError(id uint64) error {
	return fmt.Errorf("store %d is a standalone store, which has no replicas: use tinykv restore", id)
}

// checkFailed returns an error if a store responds even though the user listed it as failed.
func (r Recovery) checkFailed(ctx context.Context, id uint64) error {
	_, err := r.state(ctx, id)
	if errors.Is(err, errNotFound) {
		return standaloneError(id)
	}
	if err == nil {
		return fmt.Errorf(
			"store %d has not failed: it is responding. To remove a running store, use tinykv shell drain %[1]d", id)
	}
	return nil
}

// survivorState returns the state of a store that should be running.
func (r Recovery) survivorState(ctx context.Context, store scheduler.Store) (statusapi.RecoveryState, error) {
	id := store.ID
	state, err := r.state(ctx, id)
	if err != nil {
		// The store may be restarting after an interrupted run, so keep trying for a while. If
		// instead it has just failed, its last heartbeat will be older than silentAfter by then.
		limit, cancel := context.WithTimeout(ctx, silentAfter)
		defer cancel()
		err = retry(limit, func() (err error) {
			state, err = r.state(limit, id)
			return err
		})
	}
	switch {
	case err == nil:
		return state, nil
	case errors.Is(err, errNotFound):
		return state, standaloneError(id)
	}
	const remedy = "start it, or add it to the failed stores"
	age, known := r.heartbeatAge(ctx, id)
	switch {
	case !known:
		return state, fmt.Errorf("store %d isn't responding: %s (%w)", id, remedy, err)
	case age >= silentAfter:
		return state, fmt.Errorf("store %d isn't responding, and its last heartbeat was %v ago: %s (%w)",
			id, age, remedy, err)
	}
	return state, fmt.Errorf("store %d is still sending heartbeats (the last one %v ago), but its status address %s "+
		"isn't responding: open that port to this machine (%w)", id, age, store.StatusAddress, err)
}

// checkStoresKnown returns an error if a store has replicas but is neither listed by the scheduler
// nor failed, or if a failed store never existed. A scheduler that has lost its data doesn't list
// the failed stores, so only the replicas refer to them.
func checkStoresKnown(states map[uint64]statusapi.RecoveryState, listed map[uint64]bool, failed []uint64) error {
	hasReplicas := map[uint64]bool{}
	for _, state := range states {
		for _, replica := range state.Replicas {
			for _, p := range replica.Region.Peers {
				hasReplicas[p.StoreID] = true
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(hasReplicas)) {
		if !listed[id] && !slices.Contains(failed, id) {
			return fmt.Errorf("store %d has replicas but is unknown to the scheduler: start it, or add it to the "+
				"failed stores", id)
		}
	}
	for _, id := range failed {
		if !listed[id] && !hasReplicas[id] {
			return fmt.Errorf("there is no store %d: see tinykv shell stores", id)
		}
	}
	return nil
}

// heartbeatAge returns the age of a store's last heartbeat, if the scheduler knows of one.
func (r Recovery) heartbeatAge(ctx context.Context, id uint64) (age time.Duration, known bool) {
	info, err := r.Scheduler.Store(ctx, id)
	if err != nil || info.LastMillis == 0 {
		return 0, false
	}
	return time.Since(time.UnixMilli(info.LastMillis)).Round(time.Second), true
}

// plan computes a plan and prints it.
func (r Recovery) plan(ctx context.Context, states map[uint64]statusapi.RecoveryState) (recovery.Plan, error) {
	infos, err := r.Scheduler.AllRegions(ctx)
	if err != nil {
		return recovery.Plan{}, err
	}
	var known []region.Region
	for _, info := range infos {
		known = append(known, info.Region)
	}
	var replicas []recovery.Replica
	for _, state := range states {
		replicas = append(replicas, state.Replicas...)
	}
	plan := recovery.NewPlan(slices.Sorted(maps.Keys(states)), replicas, known)
	r.show(plan)
	return plan, nil
}

func (r Recovery) show(plan recovery.Plan) {
	empty := 0
	for _, n := range plan.Rebuild {
		switch {
		case n.From == 0:
			empty++
			fmt.Fprintf(r.Out, "  %v: no replica is left: ALL ITS DATA IS LOST\n", n.Range)
		case n.Behind:
			fmt.Fprintf(r.Out, "  %v: from region %d on store %d, which is behind: later writes are lost\n",
				n.Range, n.From, n.StoreID)
		default:
			fmt.Fprintf(r.Out, "  %v: from region %d on store %d: writes that never reached it are lost\n",
				n.Range, n.From, n.StoreID)
		}
	}
	fmt.Fprintf(r.Out, "Regions kept: %d. Rebuilt from one replica: %d. Created empty: %d.\n",
		len(plan.Keep), len(plan.Rebuild)-empty, empty)
	if len(plan.Rebuild) > 0 {
		fmt.Fprintln(r.Out, "A transaction with keys in these ranges may be partly lost.")
	}
}

// drive posts req to a store's /recovery/stop or /recovery/resume, depending on path. It retries
// until the store reports a state with state.Stop == want, and returns that state. The caller sets
// want to the run's id for "stop" and to 0 for "resume". The store may restart in the meantime.
func (r Recovery) drive(
	ctx context.Context, id uint64, path string, req statusapi.RecoveryState, want uint64,
) (state statusapi.RecoveryState, err error) {
	req.ClusterID = r.Scheduler.ClusterID()
	req.StoreID = id
	body, err := json.Marshal(req)
	if err != nil {
		return state, err
	}
	err = retryStep(ctx, func(ctx context.Context) (err error) {
		state, err = r.state(ctx, id)
		if err != nil {
			return err
		}
		if state.Stop == want {
			return nil
		}
		if state.Stop > req.Stop {
			return errTakenOver
		}
		// Another run may have just resumed the store, which then doesn't serve /recovery/resume.
		err = r.callStore(ctx, id, http.MethodPost, "/recovery/"+path, body, ignoreBody)
		if err != nil && !errors.Is(err, errNotFound) {
			return err
		}
		return fmt.Errorf("%w: it has not finished", ErrRetry)
	})
	if err != nil {
		return state, fmt.Errorf("store %d: %w", id, err)
	}
	return state, nil
}

// awaitLeaders waits until the scheduler knows of a surviving leader for every key.
func (r Recovery) awaitLeaders(ctx context.Context, failed []uint64) error {
	return retryStep(ctx, func(ctx context.Context) error {
		regions, err := r.Scheduler.AllRegions(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrRetry, err)
		}
		// Walk through the regions in key order. All keys < next have a leader.
		var next []byte
		for _, info := range regions {
			leader := info.Leader.StoreID
			hasLeader := leader != 0 && !slices.Contains(failed, leader)
			followsWithoutGap := bytes.Equal(info.Region.Range.Start, next)
			if !hasLeader || !followsWithoutGap {
				break
			}
			next = info.Region.Range.End
			if len(next) == 0 { // the end of the key space
				fmt.Fprintln(r.Out,
					"Done: all regions have a leader. The scheduler will now add replicas: give it enough stores.")
				return nil
			}
		}
		return fmt.Errorf("%w: the region at %q has no leader", ErrRetry, next)
	})
}

// retryStep is like retry but times out after recoveryStepTimeout.
func retryStep(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryStepTimeout)
	defer cancel()
	return retry(ctx, func() error { return try(ctx) })
}

// state asks a store for its state. If a different store responds at its address, the error is
// ErrRetry.
func (r Recovery) state(ctx context.Context, id uint64) (state statusapi.RecoveryState, err error) {
	err = r.callStore(ctx, id, http.MethodGet, "/recovery", nil, func(body io.Reader) error {
		if err := json.NewDecoder(body).Decode(&state); err != nil {
			return fmt.Errorf("%w: %w", ErrRetry, err)
		}
		if state.ClusterID != r.Scheduler.ClusterID() || state.StoreID != id {
			return fmt.Errorf("%w: its address is in use by store %d of cluster %d",
				ErrRetry, state.StoreID, state.ClusterID)
		}
		return nil
	})
	return state, err
}

// callStore sends a request to a store's status address. It looks up the address each time, because
// a store may use a different port after a restart.
func (r Recovery) callStore(
	ctx context.Context, id uint64, method, path string, body []byte, read func(io.Reader) error,
) error {
	info, err := r.Scheduler.Store(ctx, id)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	return r.call(ctx, method, info.Store.StatusAddress+path, body, read)
}

func (r Recovery) callScheduler(ctx context.Context, path string) error {
	api, err := schedulerAPI(ctx, r.Scheduler)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	return r.call(ctx, http.MethodPost, api+path, nil, ignoreBody)
}

func (r Recovery) call(ctx context.Context, method, target string, body []byte, read func(io.Reader) error) error {
	transport := r.Transport
	if transport == nil {
		transport = r.TLS.Transport()
	}
	return callVia(ctx, transport, method, r.TLS.Scheme()+"://"+target, bytes.NewReader(body), read)
}
