// Listing, starting and cancelling operators. As in PD, an operator is shown as a line of text.

package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/server"
)

func operators(s server.State, r *http.Request) (any, error) {
	if r.URL.Query().Has("kind") {
		return nil, invalid("operators have no kind: request all of them")
	}
	return describe(s.Balancer.Operators()), nil
}

func describe(operators []balance.Operator) []string {
	lines := []string{}
	for _, o := range operators {
		lines = append(lines, o.String())
	}
	return lines
}

// operatorHistory lists previously started operators with their start times. The from parameter, in
// seconds since 1970, filters out older operators.
func operatorHistory(s server.State, r *http.Request) (any, error) {
	from, err := number(r, "from", 0)
	if err != nil {
		return nil, err
	}
	lines := []string{}
	for _, started := range s.History {
		if started.At.Unix() >= int64(from) {
			lines = append(lines, started.At.UTC().Format(time.RFC3339)+" "+started.Operator.String())
		}
	}
	return lines, nil
}

func operatorOfRegion(s server.State, r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	o, running := s.Balancer.Operator(id)
	if !running {
		return nil, noOperator(id)
	}
	return o.String(), nil
}

func noOperator(regionID uint64) error {
	return fmt.Errorf("operator for region %d: %w: %s/operators/records lists earlier ones",
		regionID, errNotFound, prefix)
}

func (a *api) cancelOperator(r *http.Request) (any, error) {
	id, err := pathID(r)
	if err != nil {
		return nil, err
	}
	_, err = a.server.Schedule(func(s server.State) ([]balance.Operator, error) {
		if !s.Balancer.Cancel(id, s.Now) {
			return nil, noOperator(id)
		}
		return nil, nil
	})
	return "the operator is cancelled", err
}

// operatorRequest holds the fields for every kind of operator.
type operatorRequest struct {
	Name   string   `json:"name"`
	Region uint64   `json:"region_id"`
	Store  uint64   `json:"store_id"`
	From   uint64   `json:"from_store_id"`
	To     uint64   `json:"to_store_id"`
	Source uint64   `json:"source_region_id"`
	Target uint64   `json:"target_region_id"`
	Group  string   `json:"group"`
	Keys   []string `json:"keys"` // hexadecimal
}

func (a *api) addOperator(r *http.Request) (any, error) {
	req, err := decode[operatorRequest](r)
	if err != nil {
		return nil, err
	}
	if req.Name == "split-region" {
		return a.split(r, &req)
	}
	started, err := a.server.Schedule(req.start)
	return describe(started), err
}

// start passes the request to the balancer and returns the operators it started.
func (req *operatorRequest) start(s server.State) ([]balance.Operator, error) {
	const noStore = 0
	switch req.Name {
	case "transfer-leader":
		return s.Balancer.MoveLeader(s.Cluster, req.Region, req.To, s.Now)
	case "add-peer":
		return s.Balancer.MoveReplica(s.Cluster, req.Region, noStore, req.Store, s.Now)
	case "remove-peer":
		return s.Balancer.MoveReplica(s.Cluster, req.Region, req.Store, noStore, s.Now)
	case "transfer-peer":
		if req.From == 0 || req.To == 0 {
			return nil, invalid("set from_store_id and to_store_id")
		}
		return s.Balancer.MoveReplica(s.Cluster, req.Region, req.From, req.To, s.Now)
	case "merge-region":
		return s.Balancer.MergeInto(s.Cluster, req.Source, req.Target, s.Now)
	case "scatter-region":
		started, left := s.Balancer.Scatter(s.Cluster, req.Group, []uint64{req.Region}, s.Now)
		if len(left) > 0 {
			return nil, invalid(
				"region %d is unknown, is missing a leader or replicas, or is changing: check it and try again",
				req.Region)
		}
		return started, nil
	}
	return nil, invalid("operator %q: use transfer-leader, add-peer, remove-peer, transfer-peer, merge-region, "+
		"split-region or scatter-region",
		req.Name)
}

// split splits a region at req.Keys and waits for the split to finish. A split doesn't need an
// operator: the scheduler makes a single call to the region's leader.
func (a *api) split(r *http.Request, req *operatorRequest) (any, error) {
	if len(req.Keys) == 0 {
		return nil, invalid("the scheduler doesn't know a region's keys: use the usekey policy and specify keys")
	}
	call := &pdpb.SplitRegionsRequest{Header: &pdpb.RequestHeader{ClusterId: a.server.ClusterID()}}
	err := a.server.Inspect(func(s server.State) error {
		for _, text := range req.Keys {
			key, err := toKey(text, "hex")
			if err != nil {
				return err
			}
			if info, known := s.Cluster.RegionByKey(key); !known || info.Region.ID != req.Region {
				return invalid("key %s is outside region %d: use a key inside it", text, req.Region)
			}
			call.SplitKeys = append(call.SplitKeys, key)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	res, err := a.server.SplitRegions(r.Context(), call)
	result := fmt.Sprintf("split at %d%% of the keys; new regions: %v", res.GetFinishedPercentage(), res.GetRegionsId())
	if refusal := res.GetHeader().GetError(); refusal != nil {
		return result, errors.New(refusal.GetMessage())
	}
	return result, err
}
