// Views: what readers outside the loop know about each region. A view (replica.View) is an
// immutable copy of a peer's state. Only the loop publishes views, but any goroutine may read them.

package raftstore

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// views holds the latest view of each region.
type views struct {
	regions sync.Map                      // region id -> *cell
	changed atomic.Pointer[chan struct{}] // see RaftStore.Changed

	first atomic.Uint64 // id of the last region starting at the empty key that this store has led

	mu      sync.Mutex      // guards the fields below
	sorted  []*cell         // ordered by region id and immutable; nil after a region is added or removed
	changes map[uint64]bool // see RaftStore.TakeChanges
}

// cell holds what is known about one region.
type cell struct {
	id      uint64
	view    atomic.Pointer[replica.View]
	changed atomic.Pointer[chan struct{}] // see RegionChanged
	meter   meter
	used    atomic.Int64 // when reportUse last reported the region, according to RaftStore.now
}

// RegionChanged returns a channel that is closed the next time the region changes its leader or
// epoch, or leaves this store. It is already closed if this store has no peer of the region.
func (s *RaftStore) RegionChanged(regionID uint64) <-chan struct{} {
	if c := s.views.cell(regionID); c != nil {
		return *c.changed.Load()
	}
	gone := make(chan struct{})
	close(gone)
	return gone
}

// notify closes the channel and replaces it with a new one.
func notify(changed *atomic.Pointer[chan struct{}]) {
	next := make(chan struct{})
	old := changed.Swap(&next)
	close(*old)
}

// reportUse tells the loop that a region has served a lease read. The loop doesn't see these reads
// and would otherwise consider the region idle.
func (s *RaftStore) reportUse(regionID uint64) {
	c := s.views.cell(regionID)
	if c == nil || s.opts.HibernateTicks == 0 {
		return
	}
	interval := int64(s.opts.TickInterval) * int64(s.opts.Raft.HeartbeatTicks)
	now := int64(s.now())
	last := c.used.Load()
	if now-last < interval {
		return
	}
	isFirst := c.used.CompareAndSwap(last, now) // only one of several concurrent readers reports
	if isFirst {
		s.report(store.Used{RegionID: regionID})
	}
}

func newViews() *views {
	v := &views{changes: map[uint64]bool{}}
	c := make(chan struct{})
	v.changed.Store(&c)
	return v
}

// of returns a region's latest view, or nil if this store has no peer of it. Views are immutable.
func (v *views) of(regionID uint64) *replica.View {
	if c := v.cell(regionID); c != nil {
		return c.view.Load()
	}
	return nil
}

// cell returns nil if this store has no peer of the region.
func (v *views) cell(regionID uint64) *cell {
	c, ok := v.regions.Load(regionID)
	if !ok {
		return nil
	}
	return c.(*cell)
}

// publish replaces the corresponding regions' views. Only the loop calls it.
func (v *views) publish(published []replica.View) {
	changed := false
	for i := range published {
		view := published[i] // a copy, because the loop reuses the slice
		if announce := v.replace(&view); announce {
			v.noteChange(&view)
			changed = true
		}
	}
	if changed {
		notify(&v.changed)
	}
}

// noteChange records a change that RaftStore.Changed announces.
func (v *views) noteChange(view *replica.View) {
	if view.Leads() && len(view.Region.Range.Start) == 0 {
		v.first.Store(view.Region.ID)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.changes[view.Region.ID] = true
}

// TakeChanges returns, in ascending order, the ids of the regions for which Changed has announced a
// change since the last call. It therefore supports only one caller.
func (s *RaftStore) TakeChanges() []uint64 {
	s.views.mu.Lock()
	changes := s.views.changes
	s.views.changes = map[uint64]bool{}
	s.views.mu.Unlock()
	return slices.Sorted(maps.Keys(changes))
}

// LeadsFirstRegion reports whether this store leads the region that starts at the empty key.
func (s *RaftStore) LeadsFirstRegion() bool {
	view := s.views.of(s.views.first.Load())
	return view != nil && view.Leads()
}

// replace makes view the latest view of its region. It reports whether the change is one that
// RaftStore.Changed announces.
func (v *views) replace(view *replica.View) bool {
	c := v.cell(view.Region.ID)
	if view.Removed {
		v.regions.Delete(view.Region.ID)
		v.forgetOrder()
		if c != nil {
			close(*c.changed.Load())
		}
		return true
	}
	if c == nil {
		c = &cell{id: view.Region.ID}
		c.changed.Store(new(make(chan struct{})))
		v.regions.Store(view.Region.ID, c)
		v.forgetOrder()
	}
	old := c.view.Swap(view)
	if old == nil || old.Leader != view.Leader || old.Region.Epoch != view.Region.Epoch {
		notify(&c.changed)
		return true
	}
	return len(old.Learners) != len(view.Learners) ||
		len(old.Pending) != len(view.Pending) ||
		len(old.Down) != len(view.Down)
}

// all yields the latest views, ordered by region id.
func (v *views) all(yield func(*replica.View) bool) {
	for _, c := range v.cells() {
		if view := c.view.Load(); view != nil && !yield(view) {
			return
		}
	}
}

// copies returns copies of the views yielded by the all method.
func (v *views) copies() []replica.View {
	copies := make([]replica.View, 0, len(v.cells()))
	for view := range v.all {
		copies = append(copies, *view)
	}
	return copies
}

// cells returns v.sorted, computing it if necessary.
func (v *views) cells() []*cell {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.sorted == nil {
		for _, c := range v.regions.Range {
			v.sorted = append(v.sorted, c.(*cell))
		}
		slices.SortFunc(v.sorted, func(a, b *cell) int { return cmp.Compare(a.id, b.id) })
	}
	return v.sorted
}

// forgetOrder must be called after a cell is added or deleted.
func (v *views) forgetOrder() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sorted = nil
}

// forgetLeaders clears all leaders and leases once the store has stopped.
func (v *views) forgetLeaders() {
	all := v.copies()
	for i := range all {
		all[i].Leader = region.Peer{}
		all[i].LeaseUntil = 0
	}
	v.publish(all)
}
