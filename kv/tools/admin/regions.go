// Changing regions and querying the cluster's state. To make a change, Regions asks the scheduler
// to start an operator, which is the scheduler's plan for changing one region. It then polls the
// scheduler until the region has changed.

package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/security"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// Scheduler is the subset of the scheduler client that Regions needs.
type Scheduler interface {
	Members(ctx context.Context) (scheduler.Members, error)
	RegionByID(ctx context.Context, id uint64) (scheduler.RegionInfo, bool, error)
	Store(ctx context.Context, id uint64) (scheduler.StoreInfo, error)
	Stores(ctx context.Context) ([]scheduler.StoreInfo, error)
}

// Regions changes the leaders and peers of regions. Its methods return once the scheduler sees the
// change. If their context is done first, the operator keeps running. Errors are one line long.
type Regions struct {
	Scheduler Scheduler
	TLS       *security.TLS     // nil means plain connections
	Transport http.RoundTripper // for requests to the scheduler; nil: TLS.Transport()
}

// retryInterval is the time between attempts. Most operators take a few milliseconds.
const retryInterval = 25 * time.Millisecond

// operator is the body of an operator request; see doc/operations/pd-api.md.
type operator map[string]any

// Undrain stops draining a store, so that regions can move to it again.
func (r Regions) Undrain(ctx context.Context, storeID uint64) error {
	if _, err := r.Scheduler.Store(ctx, storeID); err != nil {
		return err
	}
	return r.callScheduler(ctx, http.MethodPost, fmt.Sprintf("/store/%d/state?state=Up", storeID), nil)
}

// AdvanceTimestamps makes all later timestamps greater than ts.
func (r Regions) AdvanceTimestamps(ctx context.Context, ts uint64) error {
	body := fmt.Appendf(nil, `{"tso": "%d"}`, ts)
	return r.callScheduler(ctx, http.MethodPost, "/admin/reset-ts", body)
}

// TransferLeader makes a store the leader of a region.
func (r Regions) TransferLeader(ctx context.Context, regionID, storeID uint64) error {
	request := operator{"name": "transfer-leader", "region_id": regionID, "to_store_id": storeID}
	leads := func(_, now *scheduler.RegionInfo) bool { return now.Leader.StoreID == storeID }
	return r.run(ctx, regionID, request, leads)
}

// AddPeer adds a replica of a region to a store and returns once the replica has the data and is a
// voter.
func (r Regions) AddPeer(ctx context.Context, regionID, storeID uint64) error {
	request := operator{"name": "add-peer", "region_id": regionID, "store_id": storeID}
	votes := func(_, now *scheduler.RegionInfo) bool {
		peer, has := now.Region.PeerOn(storeID)
		return has && !slices.Contains(now.Learners, peer.ID)
	}
	return r.run(ctx, regionID, request, votes)
}

// RemovePeer removes a region's replica from a store. If that leaves too few replicas, the region
// gets a new one, possibly on the same store.
func (r Regions) RemovePeer(ctx context.Context, regionID, storeID uint64) error {
	request := operator{"name": "remove-peer", "region_id": regionID, "store_id": storeID}
	return r.run(ctx, regionID, request, removedFrom(storeID))
}

// Move moves a replica from one store to another.
func (r Regions) Move(ctx context.Context, regionID, from, to uint64) error {
	request := operator{"name": "transfer-peer", "region_id": regionID, "from_store_id": from, "to_store_id": to}
	removed := removedFrom(from)
	moved := func(before, now *scheduler.RegionInfo) bool {
		_, arrived := now.Region.PeerOn(to)
		return arrived && removed(before, now)
	}
	return r.run(ctx, regionID, request, moved)
}

// Merge merges a region into its left neighbour, the target. The region's replicas first move to
// the target's stores.
func (r Regions) Merge(ctx context.Context, regionID, targetID uint64) error {
	request := operator{"name": "merge-region", "source_region_id": regionID, "target_region_id": targetID}
	gone := func(_, now *scheduler.RegionInfo) bool { return now.Region.ID == 0 }
	return r.run(ctx, regionID, request, gone)
}

// goal reports whether a change is complete. before is the region at the start of the change. now
// is zero if the region no longer exists.
type goal func(before, now *scheduler.RegionInfo) bool

// removedFrom returns a goal that is reached once the region has lost the peer it had on a store.
// The goal looks for that specific peer rather than its store, which may already have a new
// replica.
func removedFrom(storeID uint64) goal {
	return func(before, now *scheduler.RegionInfo) bool {
		peer, had := before.Region.PeerOn(storeID)
		return had && now.Region.ID != 0 && !slices.Contains(now.Region.Peers, peer)
	}
}

// run requests an operator and waits until its goal is reached. Operators are not durable and end
// early if their region splits, so run resends the request whenever the region has no operator.
func (r Regions) run(ctx context.Context, regionID uint64, request operator, reached goal) error {
	before, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	if reached(&before, &before) {
		return nil // the region is already in the desired state
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	isReached := func() bool {
		now, _, err := r.Scheduler.RegionByID(ctx, regionID)
		return err == nil && reached(&before, &now)
	}

	started := false // the scheduler has accepted the request at least once
	startUnlessRunning := func() error {
		if started {
			running, err := r.hasOperator(ctx, regionID)
			if running || err != nil {
				return err
			}
		}
		if isReached() {
			return nil
		}
		if err := r.callScheduler(ctx, http.MethodPost, "/operators", body); err != nil {
			return err
		}
		started = true
		return nil
	}

	return retry(ctx, func() error {
		err := startUnlessRunning()
		switch {
		case isReached():
			return nil
		case err == nil:
			return fmt.Errorf("%w: the scheduler's operator for region %d is still running",
				ErrRetry, regionID)
		case started && !errors.Is(err, ErrRetry):
			return fmt.Errorf("the operator ended early and can't be restarted: %w", err)
		}
		return err
	})
}

// hasOperator asks the scheduler whether an operator is running for a region.
func (r Regions) hasOperator(ctx context.Context, regionID uint64) (bool, error) {
	err := r.callScheduler(ctx, http.MethodGet, fmt.Sprint("/operators/", regionID), nil)
	if errors.Is(err, errNotFound) {
		return false, nil
	}
	return err == nil, err
}

// callScheduler sends a request to the scheduler leader's HTTP API. PD has no gRPC methods for
// these requests.
func (r Regions) callScheduler(ctx context.Context, method, path string, body []byte) error {
	return r.askScheduler(ctx, method, path, body, ignoreBody)
}

// Health returns the problems that the scheduler sees in the cluster.
func (r Regions) Health(ctx context.Context) (health scheduler.Health, err error) {
	err = r.askScheduler(ctx, http.MethodGet, "/problems", nil, func(body io.Reader) error {
		return json.NewDecoder(body).Decode(&health)
	})
	return health, err
}

// SafePoints returns the GC safe point and the services holding it back.
func (r Regions) SafePoints(ctx context.Context) (cluster.SafePoints, error) {
	var res struct {
		Bound    uint64 `json:"gc_safe_point"`
		Services []struct {
			Name    string `json:"service_id"`
			Expires int64  `json:"expired_at"`
			At      uint64 `json:"safe_point"`
		} `json:"service_gc_safe_points"`
	}
	err := r.askScheduler(ctx, http.MethodGet, "/gc/safepoint", nil, func(body io.Reader) error {
		return json.NewDecoder(body).Decode(&res)
	})
	if err != nil {
		return cluster.SafePoints{}, err
	}
	points := cluster.SafePoints{Bound: res.Bound, Services: map[string]cluster.ServiceSafePoint{}}
	for _, s := range res.Services {
		points.Services[s.Name] = cluster.ServiceSafePoint{At: s.At, Expires: s.Expires}
	}
	return points, nil
}

// askScheduler is like callScheduler, but for requests whose response matters. It passes the body
// of a successful response to read.
func (r Regions) askScheduler(ctx context.Context, method, path string, body []byte, read func(io.Reader) error) error {
	api, err := schedulerAPI(ctx, r.Scheduler)
	if err != nil {
		return err
	}
	transport := cmp.Or(r.Transport, r.TLS.Transport())
	return callVia(ctx, transport, method, r.TLS.Scheme()+"://"+api+path, bytes.NewReader(body), read)
}

// schedulerAPI returns the URL of the scheduler leader's HTTP API, without the scheme.
func schedulerAPI(ctx context.Context, c Scheduler) (string, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return "", err
	}
	_, leader, _ := strings.Cut(members.Leader.URLs[0], "://")
	return leader + "/pd/api/v1", nil
}

// find returns what the scheduler knows about a region, or an error if the region is unknown.
func (r Regions) find(ctx context.Context, regionID uint64) (scheduler.RegionInfo, error) {
	info, known, err := r.Scheduler.RegionByID(ctx, regionID)
	if err == nil && !known {
		err = fmt.Errorf("the scheduler doesn't know of region %d: see regions", regionID)
	}
	return info, err
}

// retry calls try for as long as it returns ErrRetry. When ctx is done, retry reports the last
// error try returned while ctx was still active. A later error would only say that ctx is done.
func retry(ctx context.Context, try func() error) error {
	var last error // the error to report when ctx is done
	for {
		err := try()
		if err == nil {
			return nil
		}
		expired := ctx.Err() != nil
		if !expired && !errors.Is(err, ErrRetry) {
			return err
		}
		if !expired || last == nil {
			last = err
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			reason := strings.TrimPrefix(last.Error(), ErrRetry.Error()+": ")
			return fmt.Errorf("%s (%w)", reason, ctx.Err())
		}
	}
}

// statusTimeout is how long Status waits for the stores. A hung store must not use up the caller's
// time.
const statusTimeout = time.Second

// Status returns the status reported by each region's leader, keyed by region id. Stores that don't
// respond promptly are omitted.
func (r Regions) Status(ctx context.Context) (map[uint64]statusapi.RegionStatus, error) {
	stores, err := r.Scheduler.Stores(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	answers := make(chan statusapi.Status)
	for _, info := range stores {
		go func() {
			status, _ := statusapi.Get(ctx, r.TLS, info.Store.StatusAddress) // on error, status has no regions
			answers <- status
		}()
	}
	regions := map[uint64]statusapi.RegionStatus{}
	for range stores {
		status := <-answers
		for _, replica := range status.Regions {
			// If several stores claim to lead a region, the one with the highest term wins.
			claimsToLead := replica.LeaderStore == status.StoreID
			if claimsToLead && replica.Term >= regions[replica.ID].Term {
				regions[replica.ID] = replica
			}
		}
	}
	return regions, nil
}
