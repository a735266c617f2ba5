// Region calls: leader heartbeats and lookups.

package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

const (
	// defaultScanLimit applies to a ScanRegions call with no limit. maxScanLimit caps the response
	// at about 10 MB if the keys are short.
	defaultScanLimit = 128
	maxScanLimit     = 65536
	// regionSaveInterval is the minimum time between writes of the regions. A burst of splits costs
	// one write.
	regionSaveInterval = time.Second
)

// RegionHeartbeat receives heartbeats for the regions that a store leads. Most heartbeats get no
// response. The server responds if a heartbeat is invalid or if it has an order for a region's
// leader.
func (s *Server) RegionHeartbeat(
	stream grpc.BidiStreamingServer[pdpb.RegionHeartbeatRequest, pdpb.RegionHeartbeatResponse],
) error {
	out := make(responses, maxResponses)
	// This goroutine sends the queued responses. It exits when the stream's context is cancelled,
	// which gRPC does once the handler returns.
	go func() {
		for {
			select {
			case res := <-out:
				if stream.Send(res) != nil {
					return
				}
			case <-stream.Context().Done():
				return
			}
		}
	}()
	return handleStream(s.ctx, stream, func(req *pdpb.RegionHeartbeatRequest) error {
		l, err := s.leaderOf(req.GetHeader())
		if err != nil {
			return err
		}
		refusal := l.handleHeartbeat(req, out)
		s.metrics.countHeartbeat(refusal)
		if refusal == nil || errors.Is(refusal, cluster.ErrStale) {
			return nil
		}
		s.log.Warn("refused a region heartbeat", "region", req.GetRegion().GetId(), "err", refusal)
		h, err := s.reply(refusal)
		if err != nil {
			return err // a header can't carry this error, so it ends the stream
		}
		out.add(&pdpb.RegionHeartbeatResponse{Header: h, RegionId: req.GetRegion().GetId()})
		return nil
	})
}

// handleHeartbeat updates the cluster from a region heartbeat and sends the region's next order, if
// there is one. out is the response queue for the stream that the heartbeat arrived on. Later
// orders for the same store also go to that queue.
func (l *leader) handleHeartbeat(req *pdpb.RegionHeartbeatRequest, out responses) error {
	if err := l.checkSender(req.GetLeader().GetStoreId()); err != nil {
		return err
	}
	info := cluster.RegionInfo{
		Region:          regionpb.ToRegion(req.GetRegion()),
		Leader:          regionpb.ToPeer(req.GetLeader()),
		Term:            req.GetTerm(),
		ApproximateSize: req.GetApproximateSize(),
		ApproximateKeys: req.GetApproximateKeys(),
		Flow:            toFlow(req),
		Reported:        l.now().UnixMilli(),
	}
	for _, p := range req.GetRegion().GetPeers() {
		if p.GetRole() == metapb.PeerRole_Learner {
			info.Learners = append(info.Learners, p.GetId())
		}
	}
	for _, p := range req.GetPendingPeers() {
		info.Pending = append(info.Pending, p.GetId())
	}
	for _, p := range req.GetDownPeers() {
		info.Down = append(info.Down, p.GetPeer().GetId())
	}
	l.mu.Lock()
	if previous, known := l.cluster.RegionByID(info.Region.ID); known {
		info.Pending = append(info.Pending, stillPending(previous, info)...)
	}
	result, err := l.cluster.RegionHeartbeat(info)
	if err == nil {
		l.stores[info.Leader.StoreID] = out
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if result.Meta { // the region's epoch is new
		l.requestSave()
	}
	l.sendOrder(info.Region.ID)
	return nil
}

// stillPending returns the voters that count as pending even though the heartbeat info doesn't list
// them. A new leader reports immediately but needs an election timeout to notice that a voter is
// lagging. So the previous leader's report stands until the new leader's second heartbeat, which a
// store sends after two election timeouts.
func stillPending(previous, info cluster.RegionInfo) (ids []uint64) {
	if info.Term <= previous.Term {
		return nil
	}
	for _, p := range info.Region.Peers {
		isFollowingVoter := p != info.Leader && !slices.Contains(info.Learners, p.ID)
		if isFollowingVoter && slices.Contains(previous.Pending, p.ID) && !slices.Contains(info.Pending, p.ID) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// checkSender returns an error unless the store that leads a region is a member of the cluster.
func (l *leader) checkSender(storeID uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	info, err := l.cluster.Store(storeID)
	if info.Store.State == cluster.Tombstone {
		return fmt.Errorf("store %d: %w", storeID, cluster.ErrTombstone)
	}
	return err
}

// toFlow returns a region's read and write rates in bytes and keys per second. If the heartbeat has
// no interval, the result is the zero Flow, which means "not measured".
func toFlow(req *pdpb.RegionHeartbeatRequest) cluster.Flow {
	start := req.GetInterval().GetStartTimestamp()
	end := req.GetInterval().GetEndTimestamp()
	if end <= start {
		return cluster.Flow{}
	}
	seconds := end - start
	return cluster.Flow{
		Read:     cluster.Rate{Bytes: req.GetBytesRead() / seconds, Keys: req.GetKeysRead() / seconds},
		Written:  cluster.Rate{Bytes: req.GetBytesWritten() / seconds, Keys: req.GetKeysWritten() / seconds},
		Measured: true,
	}
}

// requestSave asks flushRegions to save the regions soon.
func (l *leader) requestSave() {
	select {
	case l.regionsChanged <- struct{}{}:
	default: // a save is already pending
	}
}

// flushRegions saves the regions after they change, until the leadership ends.
func (l *leader) flushRegions() {
	for {
		select {
		case <-l.regionsChanged:
		case <-l.stopping:
			return
		}
		l.trySaveRegions()
		select {
		case <-time.After(regionSaveInterval):
		case <-l.stopping:
			return
		}
	}
}

// trySaveRegions only logs a failure, because nothing is lost. For example, the last scheduler of a
// group to stop has no majority.
func (l *leader) trySaveRegions() {
	if err := l.saveRegions(); err != nil {
		l.log.Error("could not save the regions; the stores will report them again after a restart", "err", err)
	}
}

// saveRegions writes the regions whose epoch differs from the one in their record, and deletes the
// records of regions that no longer exist. Only one call may run at a time.
func (l *leader) saveRegions() error {
	l.mu.RLock()
	regions := l.cluster.Regions()
	l.mu.RUnlock()

	// Collect the writes and deletions.
	current := make(map[uint64]region.Epoch, len(regions))
	changed := map[string]any{}
	for _, r := range regions {
		current[r.ID] = r.Epoch
		if l.savedRegions[r.ID] != r.Epoch {
			changed[regionRecord(r.ID)] = r
		}
	}
	records, err := encode(changed)
	if err != nil {
		return err
	}
	for id := range l.savedRegions {
		if _, exists := current[id]; !exists {
			records[regionRecord(id)] = nil
		}
	}

	// A single Save accepts at most MaxRecords records.
	names := slices.Sorted(maps.Keys(records))
	for part := range slices.Chunk(names, MaxRecords) {
		batch := make(map[string][]byte, len(part))
		for _, name := range part {
			batch[name] = records[name]
		}
		if err := l.Save(batch); err != nil {
			return err
		}
	}
	l.savedRegions = current
	return nil
}

// GetRegion returns the region that contains a key. If the region is unknown, the response is empty
// and the caller should retry later.
func (s *Server) GetRegion(_ context.Context, req *pdpb.GetRegionRequest) (*pdpb.GetRegionResponse, error) {
	return s.lookup(req.GetHeader(), func(c *cluster.Cluster) (cluster.RegionInfo, bool) {
		return c.RegionByKey(req.GetRegionKey())
	})
}

// GetPrevRegion returns the region before the one that contains a key, for reverse scans.
func (s *Server) GetPrevRegion(_ context.Context, req *pdpb.GetRegionRequest) (*pdpb.GetRegionResponse, error) {
	return s.lookup(req.GetHeader(), func(c *cluster.Cluster) (cluster.RegionInfo, bool) {
		return c.PreviousRegion(req.GetRegionKey())
	})
}

// GetRegionByID returns the region with the given id. The response is empty if the region is
// unknown.
func (s *Server) GetRegionByID(_ context.Context, req *pdpb.GetRegionByIDRequest) (*pdpb.GetRegionResponse, error) {
	return s.lookup(req.GetHeader(), func(c *cluster.Cluster) (cluster.RegionInfo, bool) {
		return c.RegionByID(req.GetRegionId())
	})
}

// lookup handles a request for one region. find selects the region under the read lock.
func (s *Server) lookup(
	h *pdpb.RequestHeader, find func(*cluster.Cluster) (cluster.RegionInfo, bool),
) (*pdpb.GetRegionResponse, error) {
	l, err := s.leaderOf(h)
	if err != nil {
		return nil, err
	}
	l.mu.RLock()
	info, ok := find(l.cluster)
	bootstrapped := l.cluster.Bootstrapped()
	l.mu.RUnlock()
	if !bootstrapped {
		h, err := s.reply(cluster.ErrNotBootstrapped)
		return &pdpb.GetRegionResponse{Header: h}, err
	}
	res := &pdpb.GetRegionResponse{Header: s.header()}
	if ok {
		res.Region = fromRegion(&info)
		res.Leader = regionpb.FromPeer(info.Leader)
	}
	return res, nil
}

// ScanRegions returns the regions that overlap [start, end) in key order.
func (s *Server) ScanRegions(_ context.Context, req *pdpb.ScanRegionsRequest) (*pdpb.ScanRegionsResponse, error) {
	keys := region.Range{Start: req.GetStartKey(), End: req.GetEndKey()}
	found, h, err := s.scan(req.GetHeader(), []region.Range{keys}, req.GetLimit())
	if err != nil {
		return nil, err
	}
	res := &pdpb.ScanRegionsResponse{Header: h, Regions: found}
	for _, r := range found { // for older clients
		res.RegionMetas = append(res.RegionMetas, r.GetRegion())
		leader := r.GetLeader()
		if leader == nil {
			leader = &metapb.Peer{} // both lists must have the same length
		}
		res.Leaders = append(res.Leaders, leader)
	}
	return res, nil
}

// BatchScanRegions returns the regions that overlap several ranges. The ranges must be in key
// order; each region is returned once.
func (s *Server) BatchScanRegions(
	_ context.Context, req *pdpb.BatchScanRegionsRequest,
) (*pdpb.BatchScanRegionsResponse, error) {
	var ranges []region.Range
	for _, r := range req.GetRanges() {
		ranges = append(ranges, region.Range{Start: r.GetStartKey(), End: r.GetEndKey()})
	}
	found, h, err := s.scan(req.GetHeader(), ranges, req.GetLimit())
	if err != nil {
		return nil, err
	}
	if h.GetError() == nil && req.GetContainAllKeyRange() && !coversAll(found, ranges) {
		h.Error = &pdpb.Error{
			Type:    pdpb.ErrorType_REGIONS_NOT_CONTAIN_ALL_KEY_RANGE,
			Message: "the regions do not cover the ranges: some are unknown, or beyond the limit; retry",
		}
		found = nil
	}
	return &pdpb.BatchScanRegionsResponse{Header: h, Regions: found}, nil
}

// scan returns the regions that overlap the ranges, along with the response header. It returns each
// region once, and at most limit in total. A limit of 0 or less means defaultScanLimit.
func (s *Server) scan(
	h *pdpb.RequestHeader, ranges []region.Range, limit int32,
) ([]*pdpb.Region, *pdpb.ResponseHeader, error) {
	l, err := s.leaderOf(h)
	if err != nil {
		return nil, nil, err
	}
	left := min(int(limit), maxScanLimit)
	if left <= 0 {
		left = defaultScanLimit
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	header := s.header()
	if !l.cluster.Bootstrapped() {
		header.Error = &pdpb.Error{Type: pdpb.ErrorType_NOT_BOOTSTRAPPED, Message: cluster.ErrNotBootstrapped.Error()}
		return nil, header, nil
	}
	var found []*pdpb.Region
	seen := map[uint64]bool{}
	for _, keys := range ranges {
		// Ask for one more region than the remaining limit. The first region in this range may be
		// the last region in the previous range, in which case it is skipped.
		for _, info := range l.cluster.ScanRegions(keys, left+1) {
			if left == 0 || seen[info.Region.ID] {
				continue
			}
			seen[info.Region.ID] = true
			left--
			found = append(found, &pdpb.Region{Region: fromRegion(&info), Leader: regionpb.FromPeer(info.Leader)})
		}
	}
	return found, header, nil
}

// fromRegion converts a region to its protocol message, with the learners marked.
func fromRegion(info *cluster.RegionInfo) *metapb.Region {
	r := regionpb.FromRegion(info.Region)
	for _, p := range r.Peers {
		if slices.Contains(info.Learners, p.Id) {
			p.Role = metapb.PeerRole_Learner
		}
	}
	return r
}

// coversAll reports whether the regions, which are in key order, cover the ranges.
func coversAll(found []*pdpb.Region, ranges []region.Range) bool {
	for _, keys := range ranges {
		if !covers(found, keys) {
			return false
		}
	}
	return true
}

// covers reports whether the regions, which are in key order, cover one range.
func covers(found []*pdpb.Region, keys region.Range) bool {
	uncovered := keys
	for _, f := range found {
		r := regionpb.ToRegion(f.GetRegion()).Range
		if !r.Contains(uncovered.Start) {
			continue
		}
		if len(r.End) == 0 {
			return true // the region extends to the end of the key space
		}
		uncovered.Start = r.End
	}
	return uncovered.IsEmpty()
}
