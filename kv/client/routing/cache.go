// The client's region cache. It has no mutex and performs no I/O.

package routing

import (
	"bytes"
	"errors"
	"slices"
	"sort"

	"tinykv/kv/region"
)

// Location is a region and the peer to send its requests to.
type Location struct {
	Region region.Region
	Peer   region.Peer
	// Outdated is set if the region may have changed, in which case the client asks the scheduler.
	// While the scheduler isn't responding, the client keeps using the region. This is safe because
	// a store rejects requests for a region that has changed.
	Outdated bool
}

// entry is a cached region. Its peer is the leader, as far as the client knows.
type entry struct {
	Location
	failures int // MarkUnreachable calls since a leader last responded
}

// Cache holds non-overlapping regions in key order. It may have gaps. The zero value is an empty
// cache. It is not safe for concurrent use.
type Cache struct {
	entries []*entry
}

// Find returns the region that contains key.
func (c *Cache) Find(key []byte) (Location, bool) {
	i := c.firstEndingAfter(key)
	if i < len(c.entries) && c.entries[i].Region.Range.Contains(key) {
		return c.entries[i].Location, true
	}
	return Location{}, false
}

// FindBefore returns the region that contains the keys just before end, for reverse scans. An empty
// end means past the last key.
func (c *Cache) FindBefore(end []byte) (Location, bool) {
	if i := c.firstReaching(end); i < len(c.entries) && HoldsBefore(c.entries[i].Region.Range, end) {
		return c.entries[i].Location, true
	}
	return Location{}, false
}

// HoldsBefore reports whether r contains the keys just before end.
func HoldsBefore(r region.Range, end []byte) bool {
	if len(end) == 0 {
		return len(r.End) == 0
	}
	if bytes.Compare(r.Start, end) >= 0 {
		return false
	}
	return len(r.End) == 0 || bytes.Compare(end, r.End) <= 0
}

// Insert adds a region and removes any regions that overlap it. If one of them is newer, Insert
// does nothing and returns false, because the scheduler may briefly return outdated regions after a
// split. A cached region marked Outdated never counts as newer. Insert also rejects a region with
// no peers or an empty range.
func (c *Cache) Insert(r region.Region, leader region.Peer) bool {
	if len(r.Peers) == 0 || r.Range.IsEmpty() {
		return false
	}

	// Find the entries that overlap r: c.entries[from:to].
	from := c.firstEndingAfter(r.Range.Start)
	to := from
	for ; to < len(c.entries) && c.entries[to].Region.Range.Overlaps(r.Range); to++ {
		old := c.entries[to]
		if !old.Outdated && olderThan(r, old.Region) {
			return false
		}
	}
	if !slices.Contains(r.Peers, leader) {
		leader = r.Peers[0] // any peer will do: a follower reports the leader in its error
	}
	c.entries = slices.Replace(c.entries, from, to, &entry{Location: Location{Region: r, Peer: leader}})
	return true
}

// olderThan reports whether r is older than an overlapping region. For two different regions, only
// the versions are comparable.
func olderThan(r, other region.Region) bool {
	if r.ID == other.ID {
		return r.Epoch.OlderThan(other.Epoch)
	}
	return r.Epoch.Version < other.Epoch.Version
}

// SetOutdated sets whether a region is outdated, unless it is cached with a different epoch.
func (c *Cache) SetOutdated(r region.Region, outdated bool) {
	if i, ok := c.index(r); ok {
		c.entries[i].Outdated = outdated
	}
}

// SetLeader sets the leader of r. If r has no such peer, SetLeader marks r as outdated instead.
func (c *Cache) SetLeader(r region.Region, peer region.Peer) {
	i, ok := c.index(r)
	if !ok {
		return
	}
	if !slices.Contains(r.Peers, peer) {
		c.entries[i].Outdated = true
		return
	}
	c.entries[i].Peer = peer
}

// MarkUnreachable records that at.Peer didn't respond and selects the region's next peer, which may
// know the leader. Once the region has had as many failures as it has peers, it is marked as
// outdated. The call does nothing if the cached region or its selected peer has since changed.
func (c *Cache) MarkUnreachable(at Location) {
	i, ok := c.index(at.Region)
	if !ok || c.entries[i].Peer != at.Peer {
		return
	}
	e := c.entries[i]
	e.failures++
	if e.failures >= len(at.Region.Peers) {
		e.failures = 0
		e.Outdated = true
	}
	next := slices.Index(at.Region.Peers, at.Peer) + 1
	e.Peer = at.Region.Peers[next%len(at.Region.Peers)]
}

// Correct updates the cache after at.Peer has responded. err is an error from package region, or
// nil on success. Any response other than a NotLeaderError resets the failure count. That error
// proves nothing: an isolated learner reports its last leader forever, even a dead one.
func (c *Cache) Correct(at Location, err error) {
	if i, ok := c.index(at.Region); ok && c.entries[i].Peer == at.Peer && !is[*region.NotLeaderError](err) {
		c.entries[i].failures = 0
	}
	if e, ok := errors.AsType[*region.NotLeaderError](err); ok {
		if e.Leader == (region.Peer{}) {
			c.MarkUnreachable(at) // the next peer may know the leader
		} else {
			c.SetLeader(at.Region, e.Leader)
		}
	} else if e, ok := errors.AsType[*region.EpochNotMatchError](err); ok {
		c.SetOutdated(at.Region, true)
		for _, r := range e.Current {
			leader, _ := r.PeerOn(at.Peer.StoreID) // the same store probably leads the new region
			c.Insert(r, leader)
		}
	} else if regionHasMoved(err) {
		c.SetOutdated(at.Region, true)
	}
}

// regionHasMoved reports whether err means that only the scheduler knows where the region is.
func regionHasMoved(err error) bool {
	return is[*region.NotFoundError](err) ||
		is[*region.KeyNotInRegionError](err) ||
		is[*region.PeerNotMatchError](err) ||
		is[*region.StoreNotMatchError](err)
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// index returns the position of r if it is cached with the same epoch.
func (c *Cache) index(r region.Region) (int, bool) {
	i := c.firstEndingAfter(r.Range.Start)
	if i < len(c.entries) && c.entries[i].Region.ID == r.ID && c.entries[i].Region.Epoch == r.Epoch {
		return i, true
	}
	return 0, false
}

// firstEndingAfter returns the position of the first entry that ends after key, or len(c.entries).
// No other entry can contain key.
func (c *Cache) firstEndingAfter(key []byte) int {
	return sort.Search(len(c.entries), func(i int) bool {
		end := c.entries[i].Region.Range.End
		return len(end) == 0 || bytes.Compare(end, key) > 0
	})
}

// firstReaching returns the position of the first entry that ends at or after end, or
// len(c.entries). An empty end means past the last key.
func (c *Cache) firstReaching(end []byte) int {
	return sort.Search(len(c.entries), func(i int) bool {
		entryEnd := c.entries[i].Region.Range.End
		if len(entryEnd) == 0 {
			return true
		}
		return len(end) > 0 && bytes.Compare(entryEnd, end) >= 0
	})
}
