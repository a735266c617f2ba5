// Views: what readers outside the loop know of each region. A view (replica.View) is an immutable
// copy of a peer's state. Only the loop publishes views, and any goroutine may read them.

package raftstore

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// views has the newest view of each region.
type views struct {
	regions sync.Map                      // region id -> *cell
	changed atomic.Pointer[chan struct{}] // see RaftStore.Changed

	version atomic.Uint64 // grows after each publish
	sorted  atomic.Pointer[sortedViews]
}

// sortedViews caches the result of views.all until a view changes.
type sortedViews struct {
	version uint64
	views   []replica.View
}

// cell is what is known of one region.
type cell struct {
	view    atomic.Pointer[replica.View]
	changed atomic.Pointer[chan struct{}] // see RegionChanged
	meter   meter
	used    atomic.Int64 // when reportUse last reported the region, by RaftStore.now
}

// RegionChanged returns a channel that is closed when the region next gets another leader or
// another epoch, or leaves this store.
func (s *RaftStore) RegionChanged(regionID uint64) <-chan struct{} {
	if c := s.views.cell(regionID); c != nil {
		return *c.changed.Load()
	}
	gone := make(chan struct{})
	close(gone)
	return gone
}

// notify closes the channel, and puts a new one in its place.
func notify(changed *atomic.Pointer[chan struct{}]) {
	next := make(chan struct{})
	old := changed.Swap(&next)
	close(*old)
}

// reportUse tells the loop that a region has served a lease read. The loop doesn't see such reads,
// and would otherwise let the region hibernate.
func (s *RaftStore) reportUse(regionID uint64) {
	c := s.views.cell(regionID)
	if c == nil || s.opts.HibernateTicks == 0 {
		return
	}
	// A region hibernates after HibernateTicks without use, so four reports in that time suffice.
	interval := int64(s.opts.TickInterval) * int64(s.opts.HibernateTicks) / 4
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
	v := &views{}
	c := make(chan struct{})
	v.changed.Store(&c)
	return v
}

// of returns the newest view of a region, or nil if this store has no peer of it. Views are
// immutable.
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

// publish replaces the views of the same regions. Only the loop calls it.
func (v *views) publish(published []replica.View) {
	changed := false
	for i := range published {
		view := published[i] // a copy, because the loop reuses the list
		announce := v.replace(&view)
		changed = changed || announce
	}
	v.version.Add(1) // first, so that the callers woken below get the new views from views.all
	if changed {
		notify(&v.changed)
	}
}

// replace makes view the newest view of its region. It reports whether the change is one that
// RaftStore.Changed announces.
func (v *views) replace(view *replica.View) bool {
	c := v.cell(view.Region.ID)
	if view.Removed {
		v.regions.Delete(view.Region.ID)
		if c != nil {
			close(*c.changed.Load())
		}
		return true
	}
	if c == nil {
		c = &cell{}
		c.changed.Store(new(make(chan struct{})))
		v.regions.Store(view.Region.ID, c)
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

// all returns the newest views in the order of the region ids. Callers share them and must not
// change them.
func (v *views) all() []replica.View {
	version := v.version.Load()
	if last := v.sorted.Load(); last != nil && last.version == version {
		return last.views
	}

	// A view is large, so sort pointers, and copy each view only once.
	var newest []*replica.View
	v.regions.Range(func(_, c any) bool {
		if view := c.(*cell).view.Load(); view != nil {
			newest = append(newest, view)
		}
		return true
	})
	slices.SortFunc(newest, func(a, b *replica.View) int { return cmp.Compare(a.Region.ID, b.Region.ID) })
	all := make([]replica.View, len(newest))
	for i, view := range newest {
		all[i] = *view
	}
	v.sorted.Store(&sortedViews{version, all})
	return all
}

// forgetLeaders removes all leaders and leases: the store has stopped.
func (v *views) forgetLeaders() {
	all := slices.Clone(v.all())
	for i := range all {
		all[i].Leader = region.Peer{}
		all[i].LeaseUntil = 0
	}
	v.publish(all)
}
