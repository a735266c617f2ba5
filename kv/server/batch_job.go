// Request batching: a frame's similar requests for one region run as one job, on one worker. Gets
// share a snapshot (batch_gets.go), and puts share a write (batch_puts.go). Each request still has
// its own limits ([Server.enter]), error and metrics, and runs on its own if it can't share. See
// doc/optimizations/request-batching.md.

package server

import (
	"cmp"
	"slices"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// target holds all that the storage checks before a write, or before a read under the lease.
type target struct {
	clusterID, regionID, term uint64
	storeID, peerID           uint64
	epoch                     region.Epoch
	api                       kvrpcpb.APIVersion
}

func targetOf(rc *kvrpcpb.Context) target {
	return target{
		clusterID: rc.GetClusterId(), regionID: rc.GetRegionId(), term: rc.GetTerm(),
		storeID: rc.GetPeer().GetStoreId(), peerID: rc.GetPeer().GetId(),
		epoch: regionpb.ToEpoch(rc.GetRegionEpoch()), api: rc.GetApiVersion(),
	}
}

// startJobs divides requests into jobs and passes each to run. A job's requests have one target.
// There are at least two, and at most as many as a client puts in a frame.
func (b *batchSession) startJobs(requests []pendingRequest, run func(job []pendingRequest)) {
	slices.SortStableFunc(requests, func(p, q pendingRequest) int {
		return cmp.Compare(p.rc.GetRegionId(), q.rc.GetRegionId())
	})
	for len(requests) > 0 {
		first, end := targetOf(requests[0].rc), 1
		for end < min(len(requests), frameResponses) && targetOf(requests[end].rc) == first {
			end++
		}
		if end == 1 {
			b.startAlone(requests[0])
		} else {
			job := requests[:end]
			b.assign(func() { run(job) })
		}
		requests = requests[end:]
	}
}
