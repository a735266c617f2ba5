// Request batching: a frame's similar requests for one region run as one job, one after another on
// one worker. See doc/optimizations/request-batching.md.
//
// Each request still goes through [Server.serve] and its own handler, so it has its own limits,
// deadline, error and metrics. The handlers run on the job's copy of the Server, whose storage lets
// gets share a snapshot (batch_gets.go) or puts share a write (batch_puts.go).

package server

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// batchPatience is how long a job may keep a request from starting. A request takes microseconds of
// its job's time, unless it waits for a lock, a fast commit, memory or the disk.
const batchPatience = time.Millisecond

// job is several requests with the same target.
type job struct {
	session  *batchSession
	server   Server // a copy of the session's, which only the job's worker uses
	requests []pendingRequest
	started  atomic.Int64
}

// target holds everything that a store checks in a request's context, apart from the deadline.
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

// startJobs divides requests into jobs and passes each to run. A job has at least two requests, and
// at most as many as a client puts in a frame.
func (b *batchSession) startJobs(requests []pendingRequest, run func(*job)) {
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
			j := &job{session: b, server: *b.server, requests: requests[:end]}
			b.assign(func() { j.runPatiently(run) })
		}
		requests = requests[end:]
	}
}

// runPatiently calls run. The requests that run leaves out, or hasn't started after batchPatience,
// run concurrently instead, each on its own.
func (j *job) runPatiently(run func(*job)) {
	b := j.session
	b.running.Add(1) // the stream must not end before disband has run
	disband := func() {
		defer b.running.Done()
		for p := range j.unstarted {
			b.startAlone(p)
		}
	}
	timer := time.AfterFunc(batchPatience, disband)
	run(j)
	if timer.Stop() {
		disband()
	}
}

// unstarted yields the requests that nobody has taken yet. It is safe for concurrent use.
func (j *job) unstarted(yield func(pendingRequest) bool) {
	for {
		i := int(j.started.Add(1)) - 1
		if i >= len(j.requests) || !yield(j.requests[i]) {
			return
		}
	}
}
