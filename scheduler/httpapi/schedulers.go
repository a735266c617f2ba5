// The endpoints for PD's "schedulers". In PD's API and in this file, a scheduler is not a process
// but one of the balancer's goals, such as balancing leaders. The three schedulers in builtIn are
// always running. The evict-leader and grant-leader schedulers exist only while some store has that
// leader policy.

package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

var (
	builtIn  = []string{"balance-hot-region-scheduler", "balance-leader-scheduler", "balance-region-scheduler"}
	policies = map[string]cluster.LeaderPolicy{
		"evict-leader-scheduler": cluster.EvictLeaders,
		"grant-leader-scheduler": cluster.GrantLeaders,
	}
)

// storesOf returns the stores that have the named scheduler's policy, or an error if there are
// none.
func storesOf(s server.State, name string) (ids []uint64, err error) {
	if slices.Contains(builtIn, name) {
		return nil, invalid("%s can't be configured or removed: pause all schedulers instead", name)
	}
	policy, known := policies[name]
	for _, info := range s.Cluster.Stores() {
		if known && info.Store.Leaders == policy && info.Store.State != cluster.Tombstone {
			ids = append(ids, info.Store.ID)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("scheduler %q: %w: %s/schedulers lists them all", name, errNotFound, prefix)
	}
	return ids, nil
}

// schedulers lists the scheduler names. With status=paused, it lists the built-in schedulers if
// balancing is paused. No scheduler has any other status.
func schedulers(s server.State, r *http.Request) (any, error) {
	switch status := r.URL.Query().Get("status"); {
	case status == "paused" && s.Balancer.IsPaused(s.Now):
		return builtIn, nil
	case status != "":
		return []string{}, nil
	}
	names := slices.Clone(builtIn)
	for _, name := range slices.Sorted(maps.Keys(policies)) {
		if _, err := storesOf(s, name); err == nil {
			names = append(names, name)
		}
	}
	return names, nil
}

// schedulerConfig lists the stores for the evict-leader or grant-leader scheduler.
func schedulerConfig(s server.State, r *http.Request) (any, error) {
	ids, err := storesOf(s, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	ranges := map[uint64][]map[string]string{}
	for _, id := range ids {
		ranges[id] = []map[string]string{{"start-key": "", "end-key": ""}} // a policy applies to all keys
	}
	return map[string]any{"store-id-ranges": ranges}, nil
}

type schedulerRequest struct {
	Name     string `json:"name"`
	Store    uint64 `json:"store_id"`
	StartKey string `json:"start_key"` // escaped as in a query string
	EndKey   string `json:"end_key"`
}

// addScheduler sets a store's leader policy, or scatters the leaders in a range once. The
// scheduler's name comes from the path or the body.
func (a *api) addScheduler(r *http.Request) (any, error) {
	req, err := decode[schedulerRequest](r)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(r.PathValue("name"), req.Name)
	policy, isPolicy := policies[name]
	switch {
	case isPolicy && req.Store == 0:
		return nil, invalid("name one store in store_id")
	case isPolicy:
		return "the scheduler is running", a.server.SetLeaderPolicy(req.Store, policy)
	case name == "scatter-range-scheduler", name == "scatter-range":
		return a.scatterLeaders(&req)
	}
	return nil, invalid("scheduler %q can't be added or configured: use evict-leader-scheduler, "+
		"grant-leader-scheduler or scatter-range-scheduler",
		name)
}

func (a *api) scatterLeaders(req *schedulerRequest) (any, error) {
	start, startErr := url.QueryUnescape(req.StartKey)
	end, endErr := url.QueryUnescape(req.EndKey)
	if err := cmp.Or(startErr, endErr); err != nil {
		return nil, invalid("%v: escape keys as in a URL query", err)
	}
	started, err := a.server.ScatterLeaders(region.Range{Start: []byte(start), End: []byte(end)})
	return describe(started), err
}

// removeScheduler clears a leader policy from the store in the path, or from all stores.
func (a *api) removeScheduler(r *http.Request) (any, error) {
	name := r.PathValue("name")
	var ids []uint64
	err := a.server.Inspect(func(s server.State) (err error) {
		ids, err = storesOf(s, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	if r.PathValue("id") != "" {
		id, err := pathID(r)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(ids, id) {
			return nil, fmt.Errorf("store %d in %s: %w: use one of %v", id, name, errNotFound, ids)
		}
		ids = []uint64{id}
	}
	for _, id := range ids {
		if err := a.server.SetLeaderPolicy(id, cluster.BalanceLeaders); err != nil {
			return nil, err
		}
	}
	return fmt.Sprintf("stores %v will get their share of leaders again", ids), nil
}

type pauseRequest struct {
	Seconds *uint32 `json:"delay"` // 0 ends a pause
}

// pause pauses all balancing, even if the path names only one built-in scheduler.
func (a *api) pause(r *http.Request) (any, error) {
	req, err := decode[pauseRequest](r)
	if err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	canPause := name == "all" || slices.Contains(builtIn, name)
	if !canPause || req.Seconds == nil {
		return nil, invalid("schedulers are paused together: use the name all and a delay in seconds")
	}
	err = a.pauseFor(name, time.Duration(*req.Seconds)*time.Second)
	return fmt.Sprintf("this pause on all balancing ends in %d seconds", *req.Seconds), err
}

// pauses tracks the requests to pause the balancer, which stays paused until the last of them ends.
// Each request has a name, so that an import tool can end its own pause without ending another
// tool's.
type pauses struct {
	sync.Mutex
	ends map[string]int64 // when each pause ends, by name, in milliseconds since 1970
}

// pauseFor sets the named pause to expire d from now. If d is 0, that pause ends. A pause named
// "all" replaces all other pauses.
func (a *api) pauseFor(name string, d time.Duration) error {
	p := &a.pauses
	p.Lock()
	defer p.Unlock()
	_, err := a.server.Schedule(func(s server.State) ([]balance.Operator, error) {
		if name == "all" || p.ends == nil {
			p.ends = map[string]int64{}
		}
		maps.DeleteFunc(p.ends, func(_ string, end int64) bool { return end <= s.Now })
		p.ends[name] = s.Now + d.Milliseconds()
		lastEnd := slices.Max(slices.Collect(maps.Values(p.ends)))
		s.Balancer.PauseUntil(lastEnd)
		return nil, nil
	})
	return err
}
