// The removal of failed stores that had the majority of some regions: the steps of package
// recovery, for all stores.
//
//	ask ──► tombstones ──► stop all ──► plan ──► ask again if it loses more ──► resume each ──► wait for the leaders
//
// Each run makes a new plan, from what the stores have now. Some of them may have carried out the
// plan of an earlier run.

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
	"tinykv/kv/sys/security"
	scheduler "tinykv/scheduler/client"
)

// recoveryStepLimit bounds one step of one store. The longest ones apply the end of all its logs.
const recoveryStepLimit = 10 * time.Minute

// silentAfter is two heartbeats of a store.
const silentAfter = 20 * time.Second

var errNoStore = errors.New("no store is left: start a new cluster, and use kv restore")

// Recovery removes failed stores from a cluster.
type Recovery struct {
	Scheduler *scheduler.Client
	TLS       *security.TLS     // nil: plain connections
	Transport http.RoundTripper // nil: TLS.Transport()
	Out       io.Writer         // for the plan and the progress
	// Confirm is called after the plan is shown, and before anything changes. It is called again if
	// the final plan loses more. Its error ends the recovery.
	Confirm func() error
}

// RemoveFailedStores removes stores for good, and rebuilds the regions that can't go on without
// them. All other stores must run. It returns when regions with a leader cover all keys. After an
// error or an interruption, call it again.
func (r Recovery) RemoveFailedStores(ctx context.Context, failed []uint64) error {
	states, err := r.survey(ctx, failed)
	if err != nil {
		return err
	}
	preview, err := r.plan(ctx, states)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "Stores %v can never return. Stores %v restart, and serve nothing meanwhile.\n",
		failed, slices.Sorted(maps.Keys(states)))
	if err := r.Confirm(); err != nil {
		return err
	}
	if err := r.run(ctx, failed, preview); err != nil {
		return fmt.Errorf("%w; stores may be stopped until you run this command again", err)
	}
	return nil
}

func (r Recovery) run(ctx context.Context, failed []uint64, confirmed recovery.Plan) error {
	for _, id := range failed {
		fmt.Fprintf(r.Out, "removing store %d, once it has been silent for 20 s\n", id)
		err := retryStep(ctx, func(ctx context.Context) error {
			return r.callScheduler(ctx, fmt.Sprintf("/store/%d/state?state=Tombstone&force", id))
		})
		if err != nil {
			return err
		}
	}
	stop, err := r.Scheduler.AllocID(ctx) // identifies this run to the stores that it stops
	if err != nil {
		return err
	}
	states, err := r.stopAll(ctx, stop)
	if err != nil {
		return err
	}
	fmt.Fprintln(r.Out, "The stores have stopped. This is the final plan.")
	plan, err := r.plan(ctx, states)
	if err != nil {
		return err
	}
	if plan.LosesMoreThan(confirmed) {
		fmt.Fprintln(r.Out, "This plan loses more than the one that you have confirmed.")
		if err := r.Confirm(); err != nil {
			return err
		}
	}
	if err := r.allocateIDs(ctx, &plan); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(states)) {
		fmt.Fprintf(r.Out, "rebuilding the regions of store %d\n", id)
		if _, err := r.drive(ctx, id, "resume", statusapi.RecoveryState{Stop: stop, Plan: &plan}, 0); err != nil {
			return err
		}
	}
	return r.awaitLeaders(ctx, failed)
}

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

// stopAll stops all stores that are not tombstones, and returns their states. It lists the stores
// again after each one: as long as any store runs, replicas may move to one that has joined since
// the survey.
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
		at := slices.IndexFunc(stores, func(s scheduler.StoreInfo) bool { return states[s.Store.ID].Stop == 0 })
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

// survey returns the states of all stores except the failed ones. It is an error if one of them
// doesn't answer, or a failed one does.
func (r Recovery) survey(ctx context.Context, failed []uint64) (map[uint64]statusapi.RecoveryState, error) {
	stores, err := r.Scheduler.AllStores(ctx)
	if err != nil {
		return nil, err
	}
	states := map[uint64]statusapi.RecoveryState{}
	listed := map[uint64]bool{}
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
	return fmt.Errorf("store %d is a standalone store, which has no replicas: use kv restore", id)
}

// checkFailed returns an error if a store answers, although the user has named it as failed.
func (r Recovery) checkFailed(ctx context.Context, id uint64) error {
	_, err := r.state(ctx, id)
	if errors.Is(err, errNotFound) {
		return standaloneError(id)
	}
	if err == nil {
		return fmt.Errorf(
			"store %d has not failed: it answers. To remove a store that runs, use kv shell drain %[1]d", id)
	}
	return nil
}

// survivorState returns the state of a store that should run.
func (r Recovery) survivorState(ctx context.Context, store scheduler.Store) (statusapi.RecoveryState, error) {
	id := store.ID
	state, err := r.state(ctx, id)
	if err != nil { // an interrupted run may have made it restart, or it has just failed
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
	case r.sendsHeartbeats(ctx, id):
		return state, fmt.Errorf("store %d still sends heartbeats, but its status address %s does not answer: "+
			"open that port to this machine (%w)", id, store.StatusAddress, err)
	}
	return state, fmt.Errorf("store %d does not answer: start it, or add it to the failed stores (%w)", id, err)
}

// checkStoresKnown returns an error if a store has replicas but is neither listed by the scheduler
// nor failed, or if a failed store has never existed. A scheduler that has lost its data doesn't
// list the failed stores, so only the replicas name them.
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
			return fmt.Errorf("store %d has replicas, but the scheduler doesn't know it: start it, "+
				"or add it to the failed stores", id)
		}
	}
	for _, id := range failed {
		if !listed[id] && !hasReplicas[id] {
			return fmt.Errorf("there is no store %d: see kv shell stores", id)
		}
	}
	return nil
}

// sendsHeartbeats reports whether the scheduler has heard from a store recently.
func (r Recovery) sendsHeartbeats(ctx context.Context, id uint64) bool {
	info, err := r.Scheduler.Store(ctx, id)
	return err == nil && time.Since(time.UnixMilli(info.LastMillis)) < silentAfter
}

// plan makes a plan and shows it.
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
			fmt.Fprintf(r.Out, "  %v: from region %d on store %d: writes that had not reached it are lost\n",
				n.Range, n.From, n.StoreID)
		}
	}
	fmt.Fprintf(r.Out, "Regions that stay: %d. Rebuilt from one replica: %d. Created empty: %d.\n",
		len(plan.Keep), len(plan.Rebuild)-empty, empty)
	if len(plan.Rebuild) > 0 {
		fmt.Fprintln(r.Out, "A transaction with keys in these ranges may be left in part.")
	}
}

// drive sends a request to a store until the Stop in its state is want, and returns that state. The
// store may restart meanwhile.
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
			return errors.New("another removal of failed stores has taken over")
		}
		if err := r.callStore(ctx, id, http.MethodPost, "/recovery/"+path, body, ignoreBody); err != nil {
			return err
		}
		return fmt.Errorf("%w: it has not finished", ErrRetry)
	})
	if err != nil {
		return state, fmt.Errorf("store %d: %w", id, err)
	}
	return state, nil
}

// awaitLeaders waits until the scheduler knows a surviving leader for every key.
func (r Recovery) awaitLeaders(ctx context.Context, failed []uint64) error {
	return retryStep(ctx, func(ctx context.Context) error {
		regions, err := r.Scheduler.AllRegions(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrRetry, err)
		}
		var next []byte
		for _, info := range regions {
			leader := info.Leader.StoreID
			if leader == 0 || slices.Contains(failed, leader) || !bytes.Equal(info.Region.Range.Start, next) {
				break
			}
			next = info.Region.Range.End
			if len(next) == 0 {
				fmt.Fprintln(r.Out,
					"Done: all regions have a leader. The scheduler now adds their replicas: give it enough stores.")
				return nil
			}
		}
		return fmt.Errorf("%w: the region at %q has no leader", ErrRetry, next)
	})
}

// retryStep repeats try as retry does, for at most recoveryStepLimit.
func retryStep(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryStepLimit)
	defer cancel()
	return retry(ctx, func() error { return try(ctx) })
}

func (r Recovery) state(ctx context.Context, id uint64) (state statusapi.RecoveryState, err error) {
	err = r.callStore(ctx, id, http.MethodGet, "/recovery", nil, func(body io.Reader) error {
		if err := json.NewDecoder(body).Decode(&state); err != nil {
			return fmt.Errorf("%w: %w", ErrRetry, err)
		}
		if state.ClusterID != r.Scheduler.ClusterID() || state.StoreID != id {
			return fmt.Errorf("%w: store %d of cluster %d has its address", ErrRetry, state.StoreID, state.ClusterID)
		}
		return nil
	})
	return state, err
}

// callStore looks the store up for each request: after a restart it may have another port.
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
