// Split-related calls: ids for new regions, reports from stores, and splits requested by clients.

package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/dial"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/pdpb"
	"tinykv/proto/tikvpb"
	"tinykv/scheduler/cluster"
)

const (
	// defaultSplitRetries applies when a SplitRegions request sets no limit. The backoff starts at
	// minSplitBackoff and doubles with each retry.
	defaultSplitRetries = 5
	minSplitBackoff     = 50 * time.Millisecond
	// storeTimeout is the timeout for a call to a store.
	storeTimeout = 2 * time.Second
)

// AskBatchSplit allocates ids for the regions a split will create and for their peers. The peer ids
// are in the same order as the original region's peers. The store that leads the region calls
// AskBatchSplit before proposing the split.
func (s *Server) AskBatchSplit(
	_ context.Context, req *pdpb.AskBatchSplitRequest,
) (*pdpb.AskBatchSplitResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	ids, err := l.splitIDs(regionpb.ToRegion(req.GetRegion()), int(req.GetSplitCount()))
	h, err := s.reply(err)
	if err != nil {
		return nil, err
	}
	return &pdpb.AskBatchSplitResponse{Header: h, Ids: ids}, nil
}

// splitIDs allocates ids for count new regions to be split off from r. Each new region needs one id
// for itself and one for each of its peers.
func (l *leader) splitIDs(r region.Region, count int) ([]*pdpb.SplitID, error) {
	l.mu.RLock()
	err := l.cluster.CheckSplit(r, count)
	l.mu.RUnlock()
	if err != nil {
		return nil, err
	}
	next, err := l.allocIDs(uint64(count * (1 + len(r.Peers))))
	if err != nil {
		return nil, err
	}
	ids := make([]*pdpb.SplitID, count)
	for i := range ids {
		ids[i] = &pdpb.SplitID{NewRegionId: next}
		next++
		for range r.Peers {
			ids[i].NewPeerIds = append(ids[i].NewPeerIds, next)
			next++
		}
	}
	return ids, nil
}

// ReportBatchSplit tells the scheduler about the regions produced by a split, so that it knows
// about them before their first heartbeats.
func (s *Server) ReportBatchSplit(
	_ context.Context, req *pdpb.ReportBatchSplitRequest,
) (*pdpb.ReportBatchSplitResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	var parts []region.Region
	for _, r := range req.GetRegions() {
		parts = append(parts, regionpb.ToRegion(r))
	}
	l.mu.Lock()
	changed, err := l.cluster.ReportSplit(parts)
	l.mu.Unlock()
	if changed {
		l.requestSave()
	}
	h, err := s.reply(err)
	if err != nil {
		return nil, err
	}
	return &pdpb.ReportBatchSplitResponse{Header: h}, nil
}

// SplitRegions makes each key the start of a region. It asks the stores that lead the regions to
// split them, and retries failed splits.
//
// In a transactional cluster, regions start only at memcomparable-encoded keys, but a raw client
// may send arbitrary bytes. In such a cluster, each key is therefore rounded up to an encoded key.
//
// The response contains the ids of the new regions and the percentage of keys that are now region
// boundaries. If none of them is, it contains the error from the last attempt.
func (s *Server) SplitRegions(ctx context.Context, req *pdpb.SplitRegionsRequest) (*pdpb.SplitRegionsResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	res := &pdpb.SplitRegionsResponse{Header: s.header(), FinishedPercentage: 100}
	left := slices.Clone(req.GetSplitKeys()) // the keys that are not boundaries yet
	for i, key := range left {
		if l.api == cluster.TxnAPI && len(key) > 0 {
			left[i] = memcomparable.Ceil(key)
		}
	}

	slices.SortFunc(left, bytes.Compare)
	left = slices.CompactFunc(left, bytes.Equal) // otherwise a repeated key would count as finished
	total := len(left)
	backoff := minSplitBackoff
	retries := cmp.Or(req.GetRetryLimit(), defaultSplitRetries)
	var lastErr error
	for len(left) > 0 {
		before := len(left)
		var created []uint64
		created, left, lastErr = l.splitAt(ctx, left)
		res.RegionsId = append(res.RegionsId, created...)
		if len(left) < before {
			continue // an attempt that makes progress doesn't count as a retry
		}
		if status.Code(lastErr) == codes.Unimplemented || retries == 0 {
			break
		}
		if !sleep(ctx, backoff) {
			break // ctx is done
		}
		backoff *= 2
		retries--
	}

	if total > 0 {
		res.FinishedPercentage = uint64(100 * (total - len(left)) / total)
	}
	if len(left) == total && total > 0 {
		res.Header.Error = &pdpb.Error{Type: pdpb.ErrorType_UNKNOWN, Message: status.Convert(lastErr).Message()}
	}
	return res, nil
}

// splitAt makes one attempt to start a region at each key. It returns the ids of the new regions,
// the keys that are not boundaries yet, and the last error for any of those keys.
func (l *leader) splitAt(ctx context.Context, keys [][]byte) (created []uint64, left [][]byte, lastErr error) {
	l.mu.RLock()
	splits, left := l.cluster.SplitsAt(keys)
	l.mu.RUnlock()
	if len(left) > 0 {
		lastErr = fmt.Errorf("the region for key %q is currently unknown", left[0])
	}
	for _, split := range splits {
		ids, err := l.splitRegion(ctx, split)
		if err != nil {
			l.log.Warn("could not split a region", "region", split.Region.ID, "err", err)
			left = append(left, split.Keys...)
			lastErr = err
		}
		created = append(created, ids...)
	}
	return created, left, lastErr
}

// splitRegion asks the store that leads a region to split it, and returns the ids of the new
// regions. If that store doesn't respond, splitRegion tries the other peers, as a client would. A
// store with many regions may delay the region's election until such a request arrives.
func (l *leader) splitRegion(ctx context.Context, split cluster.Split) ([]uint64, error) {
	created, leaderErr := l.askToSplit(ctx, split, split.Leader)
	if code := status.Code(leaderErr); code != codes.Unavailable && code != codes.DeadlineExceeded {
		return created, leaderErr
	}
	for _, peer := range split.Region.Peers {
		if peer == split.Leader {
			continue
		}
		if created, err := l.askToSplit(ctx, split, peer); err == nil {
			return created, nil
		}
	}
	return nil, leaderErr
}

// askToSplit sends a split request to a peer that may be the region's leader.
func (l *leader) askToSplit(ctx context.Context, split cluster.Split, peer region.Peer) ([]uint64, error) {
	r := split.Region
	l.mu.RLock()
	leaderStore, err := l.cluster.Store(peer.StoreID)
	l.mu.RUnlock()
	if err != nil {
		return nil, fmt.Errorf("the leader of region %d is currently unknown", r.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	conn, err := dial.GRPC(leaderStore.Store.Address, l.dial...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	res, err := tikvpb.NewTikvClient(conn).SplitRegion(ctx, &kvrpcpb.SplitRegionRequest{
		Context: &kvrpcpb.Context{
			ClusterId:   l.clusterID,
			RegionId:    r.ID,
			RegionEpoch: regionpb.FromEpoch(r.Epoch),
			Peer:        regionpb.FromPeer(peer),
		},
		SplitKeys: split.Keys,
		IsRawKv:   true, // the keys are in their stored form, so the store must not encode them
	})
	if err != nil {
		return nil, err
	}
	if e := res.GetRegionError(); e != nil {
		return nil, errors.New(e.GetMessage())
	}
	if keyErrors := res.GetErrors(); len(keyErrors) > 0 {
		return nil, errors.New(keyErrors[0].GetAbort())
	}
	var created []uint64
	for _, part := range res.GetRegions() {
		if part.GetId() != r.ID {
			created = append(created, part.GetId())
		}
	}
	return created, nil
}
