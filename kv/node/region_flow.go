// Region flows. A region's flow is how much clients read and write in it per second. The leader
// measures it over time windows, and heartbeats report it. A busy region splits by load:
//
//	a window in which a region is busy ──► a window in which its keys are sampled
//	                                   ──► still busy: it splits in the middle of the sample
//
// The scheduler can then move one half to another store.

package node

import (
	"context"
	"time"

	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/replica"
	"tinykv/scheduler/client"
)

const (
	// windowTicks is the period over which flows are measured: five seconds by default.
	windowTicks = 50
	// busyFactor is the factor by which a busy region's requests exceed the average of the other
	// regions.
	busyFactor = 4
)

// window is a region's traffic over a period of time. Treat it as immutable.
type window struct {
	term, version uint64            // the leader's term and the region's version at the end of the window
	total         raftstore.Traffic // the region's counters at the end of the window
	flow          client.Flow       // not measured if the leader or the range has changed
	qps           uint64            // requests per second
}

// next returns the window of the given length that follows w. v and total describe the region at
// the end of the new window.
func (w window) next(v *replica.View, total raftstore.Traffic, length time.Duration) window {
	next := window{term: v.Term, version: v.Region.Epoch.Version, total: total}
	// The counters are reset if the peer has been destroyed since v was taken.
	countersReset := total.Requests < w.total.Requests
	if !w.describes(v) || countersReset {
		return next
	}
	rate := func(after, before uint64) uint64 { return uint64(float64(after-before) / length.Seconds()) }
	next.qps = rate(total.Requests, w.total.Requests)
	next.flow = client.Flow{
		Read: client.Rate{
			Bytes: rate(total.ReadBytes, w.total.ReadBytes),
			Keys:  rate(total.ReadKeys, w.total.ReadKeys),
		},
		Written: client.Rate{
			Bytes: rate(total.WrittenBytes, w.total.WrittenBytes),
			Keys:  rate(total.WrittenKeys, w.total.WrittenKeys),
		},
		Measured: true,
	}
	return next
}

// describes reports whether the region still has the term and range it had at the end of w.
func (w window) describes(v *replica.View) bool {
	return w.term == v.Term && w.version == v.Region.Epoch.Version
}

// windows holds the latest window for each region this store leads.
type windows map[uint64]window

// busy returns the regions that receive at least minQPS requests per second, and far more than the
// others. If all regions have the same load, having more regions would not help. If minQPS is 0, no
// region is busy.
func (all windows) busy(minQPS uint64) map[uint64]bool {
	var total uint64
	for _, w := range all {
		total += w.qps
	}
	busy := map[uint64]bool{}
	for id, w := range all {
		// The condition is qps >= busyFactor * (total-qps)/others, where others is the number of
		// other regions. That number may be 0, so multiply both sides by it.
		others := uint64(len(all) - 1)
		standsOut := w.qps*others >= busyFactor*(total-w.qps)
		if minQPS > 0 && w.qps >= minQPS && standsOut {
			busy[id] = true
		}
	}
	return busy
}

// regionFlow implements storage.
func (s *replicatedStore) regionFlow(v *replica.View) client.Flow {
	all := *s.windows.Load()
	if w := all[v.Region.ID]; w.describes(v) {
		return w.flow
	}
	return client.Flow{}
}

// watchFlows measures the regions this store leads and splits the busy ones, until ctx is done.
func (s *replicatedStore) watchFlows(ctx context.Context, length time.Duration, minQPS uint64) {
	warnings := &repeatedWarning{log: s.registration.log}
	sampling := map[uint64]func() []raftstore.Access{} // by region; the function stops sampling
	begun := time.Now()
	for every(ctx, length) {
		now := time.Now()
		ended := s.endWindows(now.Sub(begun))
		busy := ended.busy(minQPS)
		begun = now

		// Collect the samples from the regions that were busy in the previous window.
		samples := map[uint64][]raftstore.Access{}
		for id, stop := range sampling {
			samples[id] = stop()
		}
		clear(sampling)

		for v := range s.EachView {
			id := v.Region.ID
			if !busy[id] || awaitedRegion(s, v) != 0 {
				continue
			}
			// A region that has just become busy has no sample yet, so it doesn't split in this
			// round.
			err := s.splitByLoad(ctx, v, samples[id])
			warnings.warn(ctx, "cannot split a busy region, will retry", err, "region", id)
			sampling[id] = s.SampleKeys(id)
		}
	}
}

// endWindows ends the current window for each region this store leads, publishes the windows for
// regionFlow, and returns them.
func (s *replicatedStore) endWindows(length time.Duration) windows {
	last := *s.windows.Load()
	next := make(windows, len(last))
	for v := range s.EachView {
		if v.Leads() {
			next[v.Region.ID] = last[v.Region.ID].next(v, s.Traffic(v.Region.ID), length)
		}
	}
	s.windows.Store(&next)
	return next
}

// splitByLoad splits a region if divideLoad finds a split key in the sample of its accesses.
func (s *replicatedStore) splitByLoad(ctx context.Context, v *replica.View, sample []raftstore.Access) error {
	key := divideLoad(s.registration.api, sample)
	if key == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	s.registration.log.Info("splitting a busy region", "region", v.Region.ID)
	_, err := s.SplitRegion(ctx, s.Context(v), [][]byte{key})
	return err
}
