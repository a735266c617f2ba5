// The paths that TiDB, Lightning and BR use. There are no placement rules and no labels on regions:
// a request that reads or removes them finds none, and a request that adds one is refused.

package httpapi

import (
	"cmp"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tinykv/kv/region"
	"tinykv/proto"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

func (a *api) tidbRoutes() map[string]endpoint {
	none := constant([]any{})
	return map[string]endpoint{
		"GET /status": constant(map[string]any{
			"version":         "v" + proto.Version,
			"git_hash":        "",
			"start_timestamp": time.Now().Unix(),
		}),
		"GET /version":                constant(map[string]any{"version": "v" + proto.Version}),
		"GET /config/cluster-version": constant(proto.Version),
		// PD's way to say that it isn't tracked
		"GET /min-resolved-ts":    constant(map[string]any{"is_real_time": false}),
		"GET /stats/region":       a.inspect(rangeStats),
		"GET /regions/replicated": a.inspect(rangeReplicated),
		"POST /admin/reset-ts":    a.resetTimestamps,

		"GET /config/region-label/rules":     none,
		"GET /config/region-label/rules/ids": none,
		"POST /config/region-label/rule":     a.addLabelRule,
		"PATCH /config/region-label/rules":   a.patchLabelRules,

		"GET /config/placement-rule":      none,
		"GET /config/rules/group/{group}": none,
		"POST /config/placement-rule":     removePlacementRules,
		"POST /config/rules/batch":        removePlacementRules,
		// TiDB tries without end to create the group for the rules of its column store, unless it
		// finds it.
		"GET /config/rule_group/tiflash": constant(map[string]any{"id": "tiflash", "index": 120}),
	}
}

func constant(result any) endpoint { return func(*http.Request) (any, error) { return result, nil } }

func rangeStats(s server.State, r *http.Request) (any, error) {
	keys := region.Range{Start: []byte(r.URL.Query().Get("start_key")), End: []byte(r.URL.Query().Get("end_key"))}
	infos := s.Cluster.ScanRegions(keys, math.MaxInt)
	var bytes, pairs uint64
	for _, info := range infos {
		bytes += info.ApproximateSize
		pairs += info.ApproximateKeys
	}
	return map[string]any{"count": len(infos), "storage_size": bytes >> 20, "storage_keys": pairs}, nil
}

func rangeReplicated(s server.State, r *http.Request) (any, error) {
	start, startErr := toKey(r.URL.Query().Get("startKey"), "hex")
	end, endErr := toKey(r.URL.Query().Get("endKey"), "hex")
	if err := cmp.Or(startErr, endErr); err != nil {
		return nil, err
	}
	incomplete := func(info cluster.RegionInfo) bool {
		return len(info.Region.Peers)-len(info.Learners) < s.Balancer.Options().Replicas
	}
	if slices.ContainsFunc(s.Cluster.ScanRegions(region.Range{Start: start, End: end}, math.MaxInt), incomplete) {
		return "INPROGRESS", nil
	}
	return "REPLICATED", nil
}

func (a *api) resetTimestamps(r *http.Request) (any, error) {
	req, err := decode[struct{ TSO string }](r)
	if err != nil {
		return nil, err
	}
	ts, err := strconv.ParseUint(req.TSO, 10, 64)
	if err != nil {
		return nil, invalid("tso %q: use a timestamp, as a string", req.TSO)
	}
	return "all later timestamps are greater", a.server.AdvanceTimestamps(r.Context(), ts)
}

type labelRule struct {
	ID     string
	Labels []struct{ Key, Value, TTL string }
}

const noLabels = "TinyKV has no attributes of tables or labels on regions, except schedule=deny with a ttl"

// addLabelRule accepts the label by which an import asks that its regions stay where they are. It
// pauses all balancing.
func (a *api) addLabelRule(r *http.Request) (any, error) {
	rule, err := decode[labelRule](r)
	if err != nil {
		return nil, err
	}
	if len(rule.Labels) == 1 && rule.Labels[0].Key == "schedule" && rule.Labels[0].Value == "deny" {
		if ttl, err := time.ParseDuration(rule.Labels[0].TTL); err == nil {
			return "balancing is paused", a.pauseFor("rule "+rule.ID, ttl)
		}
	}
	return nil, invalid(noLabels)
}

func (a *api) patchLabelRules(r *http.Request) (any, error) {
	patch, err := decode[struct {
		Sets    []labelRule
		Deletes []string
	}](r)
	if err != nil {
		return nil, err
	}
	if len(patch.Sets) > 0 {
		return nil, invalid(noLabels)
	}
	for _, id := range patch.Deletes {
		if err := a.pauseFor("rule "+id, 0); err != nil {
			return nil, err
		}
	}
	return "the rules are removed", nil
}

// removePlacementRules accepts groups without rules, and deletions of single rules. TiDB sends both
// for each table that it has dropped.
func removePlacementRules(r *http.Request) (any, error) {
	changes, err := decode[[]struct {
		Rules  []json.RawMessage
		Action string
	}](r)
	for _, c := range changes {
		if len(c.Rules) > 0 || c.Action == "add" {
			return nil, invalid("TinyKV has no placement rules: all regions follow max-replicas and location-labels")
		}
	}
	return "there are no such rules", err
}
