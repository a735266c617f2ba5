// The endpoints that list regions: by id, key, store, problem, size and flow.
//
// Keys in requests and responses are in the form the stores use. In a transactional cluster, that
// is the memcomparable encoding.

package httpapi

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

const (
	// defaultLimit is the number of regions PD returns if a request has no limit.
	defaultLimit = 16
	// flowSeconds converts a rate to the amount PD shows: the total over one TiKV heartbeat
	// interval.
	flowSeconds = 60
)

type regionJSON struct {
	ID           uint64         `json:"id"`
	StartKey     string         `json:"start_key"` // hexadecimal
	EndKey       string         `json:"end_key"`
	Epoch        epochJSON      `json:"epoch"`
	Peers        []peerJSON     `json:"peers"`
	Leader       peerJSON       `json:"leader,omitzero"`
	DownPeers    []downPeerJSON `json:"down_peers,omitempty"`
	PendingPeers []peerJSON     `json:"pending_peers,omitempty"`
	WrittenBytes uint64         `json:"written_bytes"`
	ReadBytes    uint64         `json:"read_bytes"`
	WrittenKeys  uint64         `json:"written_keys"`
	ReadKeys     uint64         `json:"read_keys"`
	MiB          uint64         `json:"approximate_size"`
	Keys         uint64         `json:"approximate_keys"`
}

type epochJSON struct {
	ConfVer uint64 `json:"conf_ver"`
	Version uint64 `json:"version"`
}

type peerJSON struct {
	ID        uint64 `json:"id"`
	StoreID   uint64 `json:"store_id"`
	RoleName  string `json:"role_name"`
	IsLearner bool   `json:"is_learner,omitempty"`
}

type downPeerJSON struct {
	Peer peerJSON `json:"peer"`
}

// fromRegion converts a region to PD's format. It includes a leader only if the region is still
// believed to have one.
func fromRegion(s server.State, info *cluster.RegionInfo) regionJSON {
	r, flow := info.Region, info.Flow
	out := regionJSON{
		ID:           r.ID,
		StartKey:     fmt.Sprintf("%X", r.Range.Start),
		EndKey:       fmt.Sprintf("%X", r.Range.End),
		Epoch:        epochJSON{r.Epoch.ConfVer, r.Epoch.Version},
		MiB:          info.ApproximateSize >> 20,
		Keys:         info.ApproximateKeys,
		WrittenBytes: flow.Written.Bytes * flowSeconds,
		WrittenKeys:  flow.Written.Keys * flowSeconds,
		ReadBytes:    flow.Read.Bytes * flowSeconds,
		ReadKeys:     flow.Read.Keys * flowSeconds,
	}
	for _, p := range r.Peers {
		peer := peerJSON{ID: p.ID, StoreID: p.StoreID, RoleName: "Voter"}
		if slices.Contains(info.Learners, p.ID) {
			peer.RoleName, peer.IsLearner = "Learner", true
		}
		out.Peers = append(out.Peers, peer)
		if p == info.Leader && s.Balancer.IsLed(s.Cluster, info, s.Now) {
			out.Leader = peer
		}
		if slices.Contains(info.Down, p.ID) {
			out.DownPeers = append(out.DownPeers, downPeerJSON{peer})
		}
		if slices.Contains(info.Pending, p.ID) {
			out.PendingPeers = append(out.PendingPeers, peer)
		}
	}
	return out
}

func fromRegions(s server.State, infos []cluster.RegionInfo) any {
	all := make([]regionJSON, len(infos))
	for i := range infos {
		all[i] = fromRegion(s, &infos[i])
	}
	return map[string]any{"count": len(all), "regions": all}
}

func allRegions(s server.State) []cluster.RegionInfo {
	return s.Cluster.ScanRegions(region.Range{}, math.MaxInt)
}

func regions(s server.State, _ *http.Request) (any, error) { return fromRegions(s, allRegions(s)), nil }

func regionByID(s server.State, r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	info, known := s.Cluster.RegionByID(id)
	if !known {
		return nil, fmt.Errorf("region %d: %w: %s/regions lists them all", id, errNotFound, prefix)
	}
	return fromRegion(s, &info), nil
}

func regionByKey(s server.State, r *http.Request) (any, error) {
	// PD clients escape the key as in a query string, where + means a space.
	escaped := strings.TrimPrefix(r.URL.EscapedPath(), prefix+"/region/key/")
	text, _ := url.QueryUnescape(escaped) // EscapedPath returns only valid escapes
	key, err := toKey(text, r.URL.Query().Get("format"))
	if err != nil {
		return nil, err
	}
	info, known := s.Cluster.RegionByKey(key)
	if !known {
		return nil, fmt.Errorf("the region for key %q is currently unknown: try again", key)
	}
	return fromRegion(s, &info), nil
}

// toKey decodes text as hexadecimal if format is "hex". Otherwise text is the key itself.
func toKey(text, format string) ([]byte, error) {
	if format != "hex" {
		return []byte(text), nil
	}
	key, err := hex.DecodeString(text)
	if err != nil {
		return nil, invalid("key %q: use pairs of hexadecimal digits", text)
	}
	return key, nil
}

// limitOf returns how many regions a request asks for. Zero or less means all.
func limitOf(r *http.Request) (int, error) {
	limit, err := number(r, "limit", defaultLimit)
	if limit <= 0 {
		limit = math.MaxInt
	}
	return limit, err
}

func regionsInRange(s server.State, r *http.Request) (any, error) {
	query := r.URL.Query()
	start, startErr := toKey(query.Get("key"), query.Get("format"))
	end, endErr := toKey(query.Get("end_key"), query.Get("format"))
	limit, limitErr := limitOf(r)
	if err := cmp.Or(startErr, endErr, limitErr); err != nil {
		return nil, err
	}
	return fromRegions(s, s.Cluster.ScanRegions(region.Range{Start: start, End: end}, limit)), nil
}

func regionsOnStore(s server.State, r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	onStore := slices.DeleteFunc(allRegions(s), func(info cluster.RegionInfo) bool {
		_, has := info.Region.PeerOn(id)
		return !has
	})
	return fromRegions(s, onStore), nil
}

// checks lists the names of PD's region checks. "empty-region" and "learner-peer" are computed by
// failedChecks. Each of the others names a cluster.Kind of problem.
var checks = []string{
	"down-peer", "empty-region", "extra-peer", "learner-peer", "miss-peer", "no-leader", "no-majority", "offline-peer",
	"pending-peer", "slow-operator",
}

// failedChecks returns the regions that fail each check, in key order.
func failedChecks(s server.State, health cluster.Health) map[string][]cluster.RegionInfo {
	kinds := map[uint64][]string{} // the kinds of each region's problems, by region id
	found := map[string][]cluster.RegionInfo{}
	for _, p := range health {
		for _, id := range p.Regions {
			kinds[id] = append(kinds[id], p.Kind.String())
		}
	}
	for _, r := range allRegions(s) {
		failed := kinds[r.Region.ID]
		if len(r.Learners) > 0 {
			failed = append(failed, "learner-peer")
		}
		// A region smaller than 1 MiB counts as empty. If Term is 0, no leader has reported the
		// size.
		if r.Term != 0 && r.ApproximateSize < 1<<20 {
			failed = append(failed, "empty-region")
		}
		slices.Sort(failed)
		for _, name := range slices.Compact(failed) {
			found[name] = append(found[name], r)
		}
	}
	return found
}

func checkRegions(s server.State, r *http.Request) (any, error) {
	check := r.PathValue("check")
	if !slices.Contains(checks, check) {
		return nil, fmt.Errorf("check %q: %w: use one of %v", check, errNotFound, checks)
	}
	failed := failedChecks(s, s.Balancer.Health(s.Cluster, s.Now))
	return fromRegions(s, failed[check]), nil
}

// orders holds the measures by which regions can be ranked.
var orders = map[string]func(cluster.RegionInfo) uint64{
	"size":      func(r cluster.RegionInfo) uint64 { return r.ApproximateSize },
	"keys":      func(r cluster.RegionInfo) uint64 { return r.ApproximateKeys },
	"readflow":  func(r cluster.RegionInfo) uint64 { return r.Flow.Read.Bytes },
	"writeflow": func(r cluster.RegionInfo) uint64 { return r.Flow.Written.Bytes },
}

// topRegions lists the regions that rank highest by the measure named in the path (see orders).
func topRegions(s server.State, r *http.Request) (any, error) {
	figure, known := orders[r.PathValue("order")]
	if !known {
		return unknownRoute(r)
	}
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	all := allRegions(s)
	slices.SortFunc(all, func(a, b cluster.RegionInfo) int { return cmp.Compare(figure(b), figure(a)) })
	return fromRegions(s, all[:min(limit, len(all))]), nil
}

// hotStores groups hot replicas by store. Their flow is measured per second.
type hotStores map[uint64]hotStoreJSON

type hotStoreJSON struct {
	Bytes uint64        `json:"total_flow_bytes"`
	Keys  uint64        `json:"total_flow_keys"`
	Count int           `json:"regions_count"`
	Peers []hotPeerJSON `json:"statistics"`
}

type hotPeerJSON struct {
	StoreID  uint64 `json:"store_id"`
	RegionID uint64 `json:"region_id"`
	IsLeader bool   `json:"is_leader"`
	Bytes    uint64 `json:"flow_bytes"`
	Keys     uint64 `json:"flow_keys"`
}

// add adds the rate of the hot region r to each peer's store.
func (h hotStores) add(r *cluster.RegionInfo, rate cluster.Rate, peers ...region.Peer) {
	for _, p := range peers {
		s := h[p.StoreID]
		peer := hotPeerJSON{
			StoreID:  p.StoreID,
			RegionID: r.Region.ID,
			IsLeader: p == r.Leader,
			Bytes:    rate.Bytes,
			Keys:     rate.Keys,
		}
		s.Bytes += rate.Bytes
		s.Keys += rate.Keys
		s.Count++
		s.Peers = append(s.Peers, peer)
		h[p.StoreID] = s
	}
}

// hotReads lists the regions with hot reads, by store. PD's format has one list for leaders and one
// for all peers. Here the two are identical, because only leaders report reads.
func hotReads(s server.State, _ *http.Request) (any, error) {
	leaders := hotStores{}
	for _, hot := range s.Cluster.HotRegions() {
		if hot.Read > 0 {
			r, _ := s.Cluster.RegionByID(hot.ID)
			leaders.add(&r, r.Flow.Read, r.Leader)
		}
	}
	return map[string]hotStores{"as_leader": leaders, "as_peer": leaders}, nil
}

func hotWrites(s server.State, _ *http.Request) (any, error) {
	leaders, peers := hotStores{}, hotStores{}
	for _, hot := range s.Cluster.HotRegions() {
		if hot.Write > 0 {
			r, _ := s.Cluster.RegionByID(hot.ID)
			leaders.add(&r, r.Flow.Written, r.Leader)
			peers.add(&r, r.Flow.Written, r.Region.Peers...)
		}
	}
	return map[string]hotStores{"as_leader": leaders, "as_peer": peers}, nil
}
