// Splitting regions, at a client's request or when they have grown too large.

package node

import (
	"context"
	"time"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

const (
	splitInterval = time.Second     // between size checks of all regions
	splitTimeout  = 5 * time.Minute // for scanning and splitting one region
	// reviseChecks is the number of checks between calls to reviseEstimates. The store doesn't call
	// it on every check, because each call may flush a memtable.
	reviseChecks = 5
	// A region is rescanned only after it has grown by 1/rescanShare of its limit. Overwrites count
	// as growth, so in the worst case scans read rescanShare bytes per byte written. A scan also
	// splits a region that is within 1/rescanShare of its limit, because the region could exceed
	// the limit before the next scan.
	rescanShare = 16
	// The engine may underestimate a region's size by 1/estimateShare of the limit.
	estimateShare = 4
)

// SplitRegion implements server.Splitter. It gets ids for the new regions from the scheduler,
// proposes the split, reports it, and returns all parts.
func (s *replicatedStore) SplitRegion(
	ctx context.Context, rc *kvrpcpb.Context, keys [][]byte,
) ([]region.Region, error) {
	if err := checkSplitKeys(s.registration.api, keys); err != nil {
		return nil, err
	}
	// The scheduler allocates one peer id for each of the region's current peers. If the peers
	// change before the split is applied, the epoch won't match and the split is refused.
	old, err := s.Region(ctx, rc)
	if err != nil {
		return nil, err
	}
	ids, err := s.registration.scheduler.AskBatchSplit(ctx, old, len(keys))
	if err != nil {
		return nil, err
	}
	created := make([]command.NewRegion, len(keys))
	for i, key := range keys {
		created[i] = command.NewRegion{ID: ids[i].Region, Start: key, PeerIDs: ids[i].Peers}
	}
	if err := s.RaftStore.SplitRegion(ctx, rc, created); err != nil {
		return nil, err
	}
	parts := replica.SplitRegion(old, created)
	s.registration.log.Info("region split", "region", old.ID, "new_regions", len(created))
	// Report the split immediately, because the caller may ask the scheduler for the new regions
	// next. Even a caller that has given up needs the report, because it will retry.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	if err := s.registration.scheduler.ReportBatchSplit(ctx, parts); err != nil {
		s.registration.log.Warn("cannot report a split to the scheduler, heartbeats will report it",
			"region", old.ID, "err", err)
	}
	return parts, nil
}

// splitLargeRegions splits regions that this store leads and that exceed the limits, until ctx is
// done.
func (s *replicatedStore) splitLargeRegions(ctx context.Context, limits splitLimits) {
	warnings := &repeatedWarning{log: s.registration.log}
	ticker := time.NewTicker(splitInterval)
	defer ticker.Stop()
	for checks := 1; ; checks++ {
		s.sizes.forgetOthers(s.View)
		if checks%reviseChecks == 0 {
			err := s.sizes.reviseEstimates(s.EachView)
			warnings.warn(ctx, "cannot estimate region sizes, will retry", err)
		}
		for v := range s.EachView {
			// Trying to split a waiting region would delay all the other splits.
			if !v.Leads() || awaitedRegion(s, v) != 0 {
				continue
			}
			err := s.splitIfLarge(ctx, v, limits)
			warnings.warn(ctx, "cannot split a large region, will retry", err, "region", v.Region.ID)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// splitIfLarge scans a region that might exceed the limits and splits it if it does.
func (s *replicatedStore) splitIfLarge(ctx context.Context, v *replica.View, limits splitLimits) error {
	m, grown, err := s.sizes.measured(v.Region)
	if err != nil {
		return err
	}
	// If an earlier split failed, m still holds its parts, and the split is retried without a scan.
	hasParts := m.parts != nil
	if !hasParts && !m.needsScan(grown, limits.max) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, splitTimeout)
	defer cancel()
	if !hasParts {
		m, err = s.scanForSplit(ctx, v, limits)
		if err != nil {
			return err
		}
		if m.parts == nil {
			return nil // the scan shows that the region is small enough
		}
	}

	// The first part keeps the region's start key.
	var keys [][]byte
	for _, p := range m.parts[1:] {
		keys = append(keys, p.start)
	}
	regions, err := s.SplitRegion(ctx, s.Context(v), keys)
	if err != nil {
		return err
	}

	// Record the sizes of the parts. The writes since the scan may all have gone to one part, so
	// each part counts all of them in its missed field.
	written := s.sizes.writtenTo(v.Region.ID)
	sinceScan := written.minus(m.written)
	for i, r := range regions {
		part := measuredSize{size: m.parts[i].size, missed: sinceScan}
		if r.ID == v.Region.ID {
			part.written = written // new regions count their writes from 0
		}
		s.sizes.set(r, part)
	}
	return nil
}

// needsScan reports whether a region that has grown since this measurement might exceed its limit
// and is due for a scan.
func (m *measuredSize) needsScan(grown, limit regionSize) bool {
	most := m.size.plus(m.missed).plus(grown) // upper bound on the region's size
	if m.estimated {
		most = most.plus(limit.share(estimateShare))
	}
	due := !m.scanned || grown.exceeds(limit.share(rescanShare))
	return due && most.exceeds(limit)
}

// scanForSplit reads a whole region to find its exact size and, if it is too large, its parts. It
// records and returns that measurement.
func (s *replicatedStore) scanForSplit(ctx context.Context, v *replica.View, limits splitLimits) (measuredSize, error) {
	limits.max = limits.max.minus(limits.max.share(rescanShare)) // split a little early: see rescanShare
	m := measuredSize{written: s.sizes.writtenTo(v.Region.ID), scanned: true}
	snap, err := s.Snapshot(ctx, s.Context(v))
	if err != nil {
		return m, err
	}
	defer snap.Close()
	pairs := allPairs(ctx, snap, v.Region.Range, &err) // sets err while divide reads the pairs
	parts := divide(withStartKeys(s.registration.api, pairs), limits)
	if err != nil {
		return m, err
	}
	for _, p := range parts {
		m.size = m.size.plus(p.size)
	}
	if len(parts) > 1 {
		m.parts = parts
	}
	s.sizes.set(v.Region, m)
	return m, nil
}
