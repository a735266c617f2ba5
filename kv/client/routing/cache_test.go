// Tests of the cache. Regions are written in reg's notation, and the expected cache contents in the
// notation of Cache.String.

package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/region"
)

// reg parses a region from "id start-end version", where "." means unbounded. For example, "2 g-.
// 5" is region 2, covering the keys from g onward, at version 5. The region has peers on stores 1
// to 3, with IDs id*10+1 to id*10+3, so Peers[0] is on store 1.
func reg(text string) region.Region {
	var bounds string
	r := region.Region{Epoch: region.Epoch{ConfVer: 1}}
	fmt.Sscan(text, &r.ID, &bounds, &r.Epoch.Version)
	start, end, _ := strings.Cut(strings.ReplaceAll(bounds, ".", ""), "-")
	r.Range = region.Range{Start: []byte(start), End: []byte(end)}
	for store := uint64(1); store <= 3; store++ {
		r.Peers = append(r.Peers, region.Peer{ID: r.ID*10 + store, StoreID: store})
	}
	return r
}

// String formats each region as "id:start-end@store", where store hosts the peer that receives
// requests. An outdated region is followed by a question mark. For example, "2:g-@1?" is the
// outdated region 2, which covers the keys from g onward and whose requests go to store 1.
func (c *Cache) String() string {
	var words []string
	for _, e := range c.entries {
		word := fmt.Sprintf("%d:%s-%s@%d", e.Region.ID, e.Region.Range.Start, e.Region.Range.End, e.Peer.StoreID)
		if e.Outdated {
			word += "?"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestCacheKeepsTheNewestEpoch(t *testing.T) {
	for _, c := range []struct {
		learn []string
		want  string
	}{
		{[]string{"1 .-. 1", "1 .-g 2"}, "1:-g@1"},
		{[]string{"1 .-g 2", "1 .-. 1"}, "1:-g@1"}, // the scheduler returned an older region than a store did
		{[]string{"1 .-g 2", "2 g-. 2"}, "1:-g@1 2:g-@1"},
		{[]string{"1 .-g 2", "2 g-. 2", "3 .-. 1"}, "1:-g@1 2:g-@1"},
		{[]string{"1 .-g 2", "2 g-. 2", "3 .-. 3"}, "3:-@1"},
		{[]string{"1 .-g 2", "2 f-. 2"}, "2:f-@1"}, // for equal versions, the later region wins
		{[]string{"1 .-g 2", "1 .-g 2"}, "1:-g@1"},
		{[]string{"1 g-a 2"}, ""}, // an empty range is rejected
	} {
		var got Cache
		for _, text := range c.learn {
			r := reg(text)
			got.Insert(r, r.Peers[0])
		}
		assert.Equal(t, c.want, got.String(), "learn %v", c.learn)
	}
}

func TestCacheFindsRegionByKeyAndByEndKey(t *testing.T) {
	var c Cache
	for _, text := range []string{"1 .-g 1", "2 g-p 1", "3 t-. 1"} {
		c.Insert(reg(text), region.Peer{})
	}
	for _, q := range []struct {
		key          string
		find, before uint64 // the region IDs from Find and FindBefore; 0 in the gap from p to t
	}{
		{key: "", find: 1, before: 3},
		{key: "a", find: 1, before: 1},
		{key: "g", find: 2, before: 1},
		{key: "h", find: 2, before: 2},
		{key: "p", find: 0, before: 2},
		{key: "q", find: 0, before: 0},
		{key: "t", find: 3, before: 0},
		{key: "u", find: 3, before: 3},
	} {
		at, ok := c.Find([]byte(q.key))
		assert.Equal(t, q.find, at.Region.ID, "find %q", q.key)
		assert.Equal(t, q.find != 0, ok, "find %q", q.key)
		at, ok = c.FindBefore([]byte(q.key))
		assert.Equal(t, q.before, at.Region.ID, "before %q", q.key)
		assert.Equal(t, q.before != 0, ok, "before %q", q.key)
	}
}

func TestRegionIsOutdatedWhenEachPeerHasFailed(t *testing.T) {
	var c Cache
	r := reg("1 .-. 1")
	c.Insert(r, r.Peers[1]) // the leader is on store 2
	var tried []uint64
	for range 10 {
		at, _ := c.Find([]byte("k"))
		if at.Outdated {
			break
		}
		tried = append(tried, at.Peer.StoreID)
		c.MarkUnreachable(at)
	}
	assert.Equal(t, []uint64{2, 3, 1}, tried)

	// The cache ignores reports about a peer or epoch other than the cached one.
	c.Insert(r, r.Peers[0])
	stale := Location{Region: r, Peer: r.Peers[2]}
	c.MarkUnreachable(stale) // the cache already has a different peer
	c.SetLeader(r, r.Peers[2])
	c.SetLeader(reg("1 .-. 9"), r.Peers[1]) // the cache has a different epoch
	assert.Equal(t, "1:-@3", c.String())

	// If the leader isn't a peer of the cached region, the region is outdated.
	c.SetLeader(r, region.Peer{ID: 99, StoreID: 9})
	assert.Equal(t, "1:-@3?", c.String())
}

func TestAnyRegionReplacesAnOutdatedOne(t *testing.T) {
	var c Cache
	c.Insert(reg("1 .-. 5"), region.Peer{})
	c.SetOutdated(reg("1 .-. 5"), true)
	c.Insert(reg("2 .-g 3"), region.Peer{})
	assert.Equal(t, "2:-g@1", c.String())
}

// The leader on store 1 is dead. The other peers respond but don't know of a new leader.
func TestRegionIsOutdatedWhenNoPeerKnowsALiveLeader(t *testing.T) {
	r := reg("1 .-. 1")
	for _, named := range []region.Peer{r.Peers[0], {}} {
		var c Cache
		c.Insert(r, r.Peers[0])
		for range 2 * len(r.Peers) {
			if at, _ := c.Find(nil); at.Peer == r.Peers[0] {
				c.MarkUnreachable(at)
			} else {
				c.Correct(at, &region.NotLeaderError{Leader: named})
			}
		}
		at, _ := c.Find(nil)
		assert.True(t, at.Outdated, "the other peers name the leader %v", named)
	}
}

// The cache starts as "1:-@2" and receives one response from store 2.
func TestErrorsCorrectTheCache(t *testing.T) {
	r := reg("1 .-. 1")
	for _, test := range []struct {
		err  error
		want string
	}{
		{nil, "1:-@2"},
		{&region.BusyError{}, "1:-@2"},
		{&region.NotLeaderError{}, "1:-@3"},
		{&region.NotLeaderError{Leader: r.Peers[0]}, "1:-@1"},
		{&region.EpochNotMatchError{}, "1:-@2?"},
		{&region.EpochNotMatchError{Current: []region.Region{reg("1 .-g 2"), reg("2 g-. 2")}}, "1:-g@2 2:g-@2"},
		{&region.NotFoundError{}, "1:-@2?"},
	} {
		var c Cache
		c.Insert(r, r.Peers[1])
		at, _ := c.Find(nil)
		c.Correct(at, test.err)
		assert.Equal(t, test.want, c.String(), "%v", test.err)
	}
}
