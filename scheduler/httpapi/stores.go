// The store endpoints, which show stores and start or stop a drain.

package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

type storeJSON struct {
	Store  storeMetaJSON   `json:"store"`
	Status storeStatusJSON `json:"status"`
}

type storeMetaJSON struct {
	ID            uint64              `json:"id"`
	Address       string              `json:"address"`
	StatusAddress string              `json:"status_address"`
	Version       string              `json:"version"`
	Labels        []labelJSON         `json:"labels,omitempty"`
	State         cluster.StoreState  `json:"state"`
	StateName     balance.StoreStatus `json:"state_name"`
}

type labelJSON struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

type storeStatusJSON struct {
	Capacity      string    `json:"capacity"`
	Available     string    `json:"available"`
	UsedSize      string    `json:"used_size"`
	LeaderCount   int       `json:"leader_count"`
	RegionCount   int       `json:"region_count"`
	RegionMiB     int64     `json:"region_size"`
	LastHeartbeat time.Time `json:"last_heartbeat_ts,omitzero"`
}

func fromStore(s server.State, info *cluster.StoreInfo) storeJSON {
	meta := storeMetaJSON{
		ID:            info.Store.ID,
		Address:       info.Store.Address,
		StatusAddress: info.Store.StatusAddress,
		Version:       info.Store.Version,
		State:         info.Store.State,
		StateName:     s.Balancer.StoreStatus(info, s.Now),
	}
	for _, l := range info.Store.Labels {
		meta.Labels = append(meta.Labels, labelJSON(l))
	}
	status := storeStatusJSON{
		Capacity:    byteSize(info.Stats.Capacity),
		Available:   byteSize(info.Stats.Available),
		UsedSize:    byteSize(info.Stats.UsedSize),
		LeaderCount: info.Load.Leaders,
		RegionCount: info.Load.Replicas,
		RegionMiB:   info.Load.Bytes >> 20,
	}
	if info.LastMillis != 0 {
		status.LastHeartbeat = time.UnixMilli(info.LastMillis).UTC()
	}
	return storeJSON{meta, status}
}

// byteSize formats a size, such as 1.5GiB.
func byteSize(bytes uint64) string {
	size := float64(bytes)
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	for size >= 1024 {
		size /= 1024
		units = units[1:]
	}
	return fmt.Sprintf("%.4g%s", size, units[0])
}

// stores lists the stores. The query may select states by number, as in "?state=0&state=2". By
// default, the list includes all stores except tombstones.
func stores(s server.State, r *http.Request) (any, error) {
	states := r.URL.Query()["state"]
	if len(states) == 0 {
		states = []string{"0", "1"} // up and offline
	}
	for _, state := range states {
		if !slices.Contains([]string{"0", "1", "2"}, state) {
			return nil, invalid("state %q: use 0 (up), 1 (offline) or 2 (tombstone)", state)
		}
	}
	found := []storeJSON{}
	for _, info := range s.Cluster.Stores() {
		if slices.Contains(states, fmt.Sprintf("%d", info.Store.State)) {
			found = append(found, fromStore(s, &info))
		}
	}
	return map[string]any{"count": len(found), "stores": found}, nil
}

func storeByID(s server.State, r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	info, err := s.Cluster.Store(id)
	if err != nil {
		return nil, err
	}
	return fromStore(s, &info), nil
}

func (a *api) drain(r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	return "the store is offline: its replicas will move to other stores", a.server.DrainStore(id)
}

// setState puts a store in the state named in the query. "Tombstone" removes the store even if it
// still has replicas, so it also requires the force parameter.
func (a *api) setState(r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	switch state := r.URL.Query().Get("state"); strings.ToLower(state) {
	case "up":
		return "the store is up", a.server.UndrainStore(id)
	case "offline":
		return a.drain(r)
	case "tombstone":
		if !r.URL.Query().Has("force") {
			return nil, invalid(
				"state %q: use Up or Offline; after quorum loss, use tinykv remove-failed-stores", state)
		}
		return "the store is removed", a.server.RemoveFailedStore(id)
	default:
		return nil, invalid("state %q: use Up or Offline", state)
	}
}
