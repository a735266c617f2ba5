// One local read for several requests.

package raftstore

import (
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// LocalSnapshot returns one snapshot for several requests in the same region, or nil unless this
// store's lease lets it serve all of them. The caller must Close the snapshot. admit adds one
// request to the metrics and to the region's traffic.
func (s *RaftStore) LocalSnapshot(requests []*kvrpcpb.Context) (snap engine.Snapshot, admit func() error) {
	first := requests[0]
	differs := func(rc *kvrpcpb.Context) bool {
		return regionpb.CheckContext(rc) != nil || contextOf(rc) != contextOf(first) || rc.GetTerm() != first.GetTerm()
	}
	if slices.ContainsFunc(requests, differs) {
		return nil, nil
	}
	snap, ok := s.byLease(first)
	if !ok {
		return nil, nil
	}
	s.reportUse(first.GetRegionId())
	m := s.views.meter(first.GetRegionId())
	if r, ok := snap.(*regionSnapshot); ok {
		r.meter = m
	}
	return snap, func() error {
		s.metrics.byLease.Inc()
		m.requests.Add(1)
		return nil
	}
}
