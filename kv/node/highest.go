// The highest timestamp and id known to a store. A scheduler that has lost its records collects
// them from the stores and resumes above them. Otherwise it could grant the same id or timestamp
// twice.

package node

import (
	"context"
	"iter"
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/txn/mvcc"
	"tinykv/scheduler/client"
)

// highestID returns the highest store, region or peer id in the views.
func highestID(views iter.Seq[*replica.View]) (id uint64) {
	for v := range views {
		id = max(id, v.Region.ID, v.Peer.ID)
		for _, p := range v.Region.Peers {
			id = max(id, p.ID, p.StoreID)
		}
	}
	return id
}

// lastTimestamp is the last timestamp this store received from a scheduler.
type lastTimestamp struct {
	millis int64     // its physical part
	at     time.Time // when it arrived
}

// highestMillis returns the physical part of the highest timestamp known to this store: the highest
// one in its logs and data, or the time the last scheduler would have reached by now. The result is
// positive. Errors: ctx's error; errors from the engine.
func (m *registration) highestMillis(ctx context.Context, s storage) (int64, error) {
	if err := awaitApplied(ctx, s); err != nil {
		return 0, err
	}
	snap, err := m.data.Snapshot()
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	// A timestamp above limit is a client's mistake and is ignored.
	limit := client.Timestamp{Physical: time.Now().Add(client.MaxAdvance).UnixMilli()}
	ts, err := mvcc.HighestTimestamp(ctx, snap, limit.Uint64())
	if err != nil {
		return 0, err
	}
	highest := max(ts, m.expectedTimestamp())
	return client.TimestampFromUint64(highest).Physical, nil
}

// expectedTimestamp estimates the timestamp the last scheduler would grant now: the last timestamp
// this store received, plus the time elapsed since. If the store hasn't received one, it uses its
// own clock.
func (m *registration) expectedTimestamp() uint64 {
	millis := time.Now().UnixMilli()
	if last := m.last.Load(); last != nil {
		millis = last.millis + time.Since(last.at).Milliseconds()
	}
	return client.Timestamp{Physical: millis}.Uint64()
}

// awaitApplied waits until all entries currently in the logs have been applied. It doesn't wait for
// replicas that will never apply them. It fails only if ctx is done.
func awaitApplied(ctx context.Context, s storage) error {
	ends := map[uint64]uint64{} // by region: the last log index at the time of the call
	for _, v := range s.Views() {
		ends[v.Region.ID] = v.Last
	}
	lags := func(v replica.View) bool {
		if v.Retired != nil || v.Removed { // these replicas won't apply anything else
			return false
		}
		end := min(ends[v.Region.ID], v.Last) // a new leader may have truncated the log
		return v.Installing || v.Applied.Index < end
	}
	for slices.ContainsFunc(s.Views(), lags) {
		if !every(ctx, schedulerRetryInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// highestSearch runs highestMillis in the background, because heartbeats never wait for the disk.
// It is used only by the goroutine that sends store heartbeats.
type highestSearch struct {
	result chan int64 // nil unless a search has started; receives 0 on error
}

// start starts a search unless one is already running.
func (h *highestSearch) start(ctx context.Context, m *registration, s storage) {
	if h.result != nil {
		return
	}
	result := make(chan int64, 1)
	h.result = result
	go func() {
		millis, err := m.highestMillis(ctx, s)
		if err != nil && ctx.Err() == nil {
			m.log.Warn("cannot find the highest timestamp for the scheduler, will retry", "err", err)
		}
		result <- millis
	}()
}

// take returns the result of a finished search and forgets that search. It returns 0 if no search
// has started, or if the search is still running or has failed. It never blocks.
func (h *highestSearch) take() int64 {
	select {
	case millis := <-h.result:
		h.result = nil
		return millis
	default:
		return 0
	}
}

// wait waits for a search to finish.
func (h *highestSearch) wait() {
	if h.result != nil {
		<-h.result
	}
}
