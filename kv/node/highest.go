// The highest timestamp and the highest id that a store knows of. A scheduler that has lost its
// records collects them from the stores, and continues above them. Otherwise it could grant an id
// or a timestamp twice.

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

// highestID returns the highest id of a store, a region or a peer in the views.
func highestID(views iter.Seq[*replica.View]) (id uint64) {
	for v := range views {
		id = max(id, v.Region.ID, v.Peer.ID)
		for _, p := range v.Region.Peers {
			id = max(id, p.ID, p.StoreID)
		}
	}
	return id
}

// lastTimestamp is the last timestamp that this store has got from a scheduler.
type lastTimestamp struct {
	millis int64     // its physical part
	at     time.Time // when it arrived
}

// highestMillis returns the physical part of the highest timestamp that this store knows of: the
// highest one in its logs and its data, or the time that the last scheduler would have reached by
// now. The result is positive. Errors: the error of ctx; errors from the engine.
func (m *registration) highestMillis(ctx context.Context, s storage) (int64, error) {
	if err := awaitApplied(ctx, s); err != nil {
		return 0, err
	}
	snap, err := m.data.Snapshot()
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	// A timestamp above limit is a mistake of some client, and is ignored.
	limit := client.Timestamp{Physical: time.Now().Add(client.MaxAdvance).UnixMilli()}
	ts, err := mvcc.HighestTimestamp(ctx, snap, limit.Uint64())
	if err != nil {
		return 0, err
	}
	highest := max(ts, m.expectedTimestamp())
	return client.TimestampFromUint64(highest).Physical, nil
}

// expectedTimestamp estimates the timestamp that the last scheduler would grant now: the last
// timestamp that this store has got, plus the time since. If the store has got none, it uses its
// own clock.
func (m *registration) expectedTimestamp() uint64 {
	millis := time.Now().UnixMilli()
	if last := m.last.Load(); last != nil {
		millis = last.millis + time.Since(last.at).Milliseconds()
	}
	return client.Timestamp{Physical: millis}.Uint64()
}

// awaitApplied waits until the data has all entries that the logs have now. It doesn't wait for
// replicas that will never apply them. It fails only if ctx ends.
func awaitApplied(ctx context.Context, s storage) error {
	ends := map[uint64]uint64{} // by region: the index of the last entry at the time of the call
	for _, v := range s.Views() {
		ends[v.Region.ID] = v.Last
	}
	lags := func(v replica.View) bool {
		if v.Retired != nil || v.Removed { // such a replica applies nothing more
			return false
		}
		end := min(ends[v.Region.ID], v.Last) // a new leader may have shortened the log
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
// Only the goroutine that sends the heartbeats of the store uses it.
type highestSearch struct {
	result chan int64 // nil unless a search has started; it gets 0 after an error
}

// start starts a search, unless one runs.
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

// take returns the result of a search that has ended, and forgets that search. It returns 0 if no
// search has started, or the search still runs or has failed. It never waits.
func (h *highestSearch) take() int64 {
	select {
	case millis := <-h.result:
		h.result = nil
		return millis
	default:
		return 0
	}
}

// wait waits for the end of a search.
func (h *highestSearch) wait() {
	if h.result != nil {
		<-h.result
	}
}
