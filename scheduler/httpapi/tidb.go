// The paths used by TiDB and its tools: Lightning, which imports data, and BR, which creates and
// restores backups.
//
// TinyKV has no placement rules or region labels. A request to read or remove them finds none, and
// a request to add one is rejected, except as described in addLabelRule.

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
		// This is how PD indicates that it doesn't track the minimum resolved timestamp.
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
		// TiDB needs a rule group for TiFlash, its column store. If the group is missing, TiDB
		// keeps trying to create it forever.
		"GET /config/rule_group/tiflash": constant(map[string]any{"id": "tiflash", "index": 120}),
	}
}

// constant returns an endpoint that always responds with result.
func constant(result any) endpoint { return func(*http.Request) (any, error) { return result, nil } }

// rangeStats returns totals for the regions that overlap a range: region count, size in MiB and key
// count.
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

// rangeReplicated reports whether every region that overlaps a range has the configured number of
// voters.
func rangeReplicated(s server.State, r *http.Request) (any, error) {
	start, startErr := toKey(r.URL.Query().Get("startKey"), "hex")
	end, endErr := toKey(r.URL.Query().Get("endKey"), "hex")
	if err := cmp.Or(startErr, endErr); err != nil {
		return nil, err
	}
	incomplete := func(info cluster.RegionInfo) bool {
		return len(info.Region.Peers)-len(info.Learners) < s.Balancer.Options().Replicas
	}
	infos := s.Cluster.ScanRegions(region.Range{Start: start, End: end}, math.MaxInt)
	if slices.ContainsFunc(infos, incomplete) {
		return "INPROGRESS", nil
	}
	return "REPLICATED", nil
}

// resetTimestamps makes all future timestamps greater than the one in the request.
func (a *api) resetTimestamps(r *http.Request) (any, error) {
	req, err := decode[struct{ TSO string }](r)
	if err != nil {
		return nil, err
	}
	ts, err := strconv.ParseUint(req.TSO, 10, 64)
	if err != nil {
		return nil, invalid("tso %q: use a timestamp, as a string", req.TSO)
	}
	return "all later timestamps will be greater", a.server.AdvanceTimestamps(r.Context(), ts)
}

type labelRule struct {
	ID     string
	Labels []struct{ Key, Value, TTL string }
}

const noLabels = "TinyKV has no table attributes or region labels, except schedule=deny with a ttl"

// addLabelRule accepts only the label schedule=deny with a time to live. An import tool uses this
// label to ask that its regions not be moved. addLabelRule pauses all balancing for that duration.
func (a *api) addLabelRule(r *http.Request) (any, error) {
	rule, err := decode[labelRule](r)
	if err != nil {
		return nil, err
	}
	if len(rule.Labels) != 1 {
		return nil, invalid(noLabels)
	}
	label := rule.Labels[0]
	if label.Key != "schedule" || label.Value != "deny" {
		return nil, invalid(noLabels)
	}
	ttl, err := time.ParseDuration(label.TTL)
	if err != nil {
		return nil, invalid(noLabels)
	}
	return "balancing is paused", a.pauseFor("rule "+rule.ID, ttl)
}

// patchLabelRules deletes label rules, which ends the pauses that addLabelRule started for them. It
// refuses to set rules.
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

// removePlacementRules accepts groups with no rules and deletions of individual rules. TiDB sends
// both for each table it drops.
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
