// Tests with generated heartbeats. After each heartbeat, they compare the scheduler's view of the
// regions with a model: a plain map of the heartbeats that the view should have kept.
//
// A few of the generated cases are "large". explain.Grows and Case.Scale increase a count in a
// large case and add 0 otherwise. See harness_test.go for the heartbeat notation.

package stage3ca_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// bounds are the keys at which regions begin and end, in order. Some are prefixes of others. "g"
// has very close neighbours: "f\xff\xff" sorts just before it, and "g\x00" is its immediate
// successor.
var bounds = []string{"", "a", "f\xff\xff", "g", "g\x00", "t", "tt"}

// The view receives all kinds of heartbeats, including ones that no correct store would send.
func TestGeneratedHeartbeats(t *testing.T) {
	explain.Generate(t, "3ca", 200, func(c *explain.Case) {
		m := newModel(c)
		sent := []cluster.RegionInfo{m.view[1]}
		sent = append(sent, m.fill(c)...)
		for range c.Steps(25) {
			// Most heartbeats differ only slightly from an earlier one or from the view.
			info := explain.Pick(c, sent...)
			if known, ok := m.view[info.Region.ID]; ok && !c.OneIn(3) {
				info = known
			}
			for range 1 + c.IntN(3) {
				info = m.vary(c, info)
			}
			sent = append(sent, info)
			m.deliver(info)
		}
	})
}

// vary changes one thing in a heartbeat.
func (m *model) vary(c *explain.Case, info cluster.RegionInfo) cluster.RegionInfo {
	r := &info.Region
	bounds := m.bounds
	stores := m.stores
	switch c.IntN(10) {
	case 0: // a different size
		info.ApproximateSize = explain.Pick[uint64](c, 0, 1, 10, 1<<33)
	case 1: // a different term and leader
		info.Term = uint64(4 + c.IntN(3))
		peersOrNone := append(slices.Clone(r.Peers), region.Peer{})
		info.Leader = explain.Pick(c, peersOrNone...)
	case 2: // any epoch
		r.Epoch = region.Epoch{ConfVer: uint64(1 + c.IntN(4)), Version: uint64(1 + c.IntN(6))}
	case 3: // different peers, usually with a new ConfVer
		if !c.OneIn(4) {
			r.Epoch.ConfVer++
		}
		r.Peers = drawPeers(c, stores)
		if !slices.Contains(r.Peers, info.Leader) {
			info.Leader = r.Peers[0]
		}
	case 4:
		r.Peers = slices.Concat(r.Peers[1:], r.Peers[:1]) // the same peers in a different order
	case 5: // different learners, pending peers or down peers
		list := explain.Pick(c, &info.Learners, &info.Pending, &info.Down)
		*list = explain.Pick(c, nil, []uint64{r.Peers[0].ID})
		info.ApproximateKeys = uint64(c.IntN(2))
	case 6, 7: // a different region id and range
		r.ID = uint64(1 + c.IntN(5))
		fallthrough
	default: // a different range, usually with a new Version
		r.Epoch.Version += explain.Pick[uint64](c, 1, 0, 1, 2)
		from := c.IntN(len(bounds))
		to := min(from+explain.Pick(c, 1, 1, 2, 3, 7), len(bounds))
		end := "" // past the last bound, the range is open-ended
		if to < len(bounds) {
			end = bounds[to]
		}
		r.Range = region.Range{Start: []byte(bounds[from]), End: []byte(end)}
	}
	return info
}

// drawPeers draws peers on consecutive stores. Each store has two possible peer ids: for store 3,
// they are 13 and 23.
func drawPeers(c *explain.Case, stores int) (peers []region.Peer) {
	first := c.IntN(stores)
	last := c.Scale(c.IntN(3), stores-3)
	for i := last; i >= 0; i-- {
		store := uint64(1 + (first+i)%stores)
		id := explain.Pick[uint64](c, 10, 10, 20) + store
		peers = append(peers, region.Peer{ID: id, StoreID: store})
	}
	return peers
}

// Regions split, merge and change membership as real ones do. Their heartbeats arrive late, twice
// or not at all. Finally, each region reports its current state, after which the view must be
// correct.
func TestGeneratedHistoriesConverge(t *testing.T) {
	explain.Generate(t, "3ca", 100, func(c *explain.Case) {
		m := newModel(c)
		truth := m.Regions()          // the actual regions, in key order
		states := slices.Clone(truth) // every state any region has ever had
		for step := range c.Steps(30) {
			// Each step either delivers a heartbeat for an arbitrary state or changes an actual
			// region.
			if c.OneIn(2) {
				r := explain.Pick(c, states...)
				m.deliver(cluster.RegionInfo{
					Region:          r,
					Leader:          explain.Pick(c, r.Peers...),
					ApproximateSize: uint64(c.IntN(3)),
				})
				continue
			}
			i := c.IntN(len(truth))
			unusedID := uint64(2 + step)
			changed, replaced := change(c, truth[i:], unusedID)
			truth = slices.Replace(truth, i, i+replaced, changed...)
			states = append(states, changed...)
		}

		// Each region reports its current state, in random order.
		for left := slices.Clone(truth); len(left) > 0; {
			i := c.IntN(len(left))
			m.deliver(cluster.RegionInfo{Region: left[i]})
			left = slices.Delete(left, i, i+1)
		}
		m.Rule = converges
		m.Check(fmt.Sprint(m.Regions()) == fmt.Sprint(truth), fmt.Sprint(truth), "%v", m.Regions())
	})
}

// change splits the first region, merges it with the second, or changes its membership. It returns
// the resulting regions and how many regions they replace. The caller passes an unused region id.
func change(c *explain.Case, regions []region.Region, id uint64) ([]region.Region, int) {
	r := regions[0]
	at := []byte(explain.Pick(c, bounds...))
	switch {
	case r.Range.Contains(at) && !bytes.Equal(at, r.Range.Start):
		r.Epoch.Version++
		parts := []region.Region{r, r}
		parts[0].Range.End, parts[1].Range.Start = at, at
		parts[c.IntN(2)].ID = id
		return parts, 1
	case len(regions) > 1 && c.OneIn(3):
		merged := regions[c.IntN(2)]
		merged.Range = region.Range{Start: r.Range.Start, End: regions[1].Range.End}
		merged.Epoch.Version = max(r.Epoch.Version, regions[1].Epoch.Version) + 1
		return []region.Region{merged}, 2
	}

	// The last peer stays, and a new peer on the next store replaces the others.
	last := r.Peers[len(r.Peers)-1]
	store := last.StoreID%stores + 1
	r.Peers = []region.Peer{last, {ID: 10*id + store, StoreID: store}}
	r.Epoch.ConfVer++
	return []region.Region{r}, 1
}

// model holds the view under test and the heartbeats it should have kept.
type model struct {
	*harness
	view   map[uint64]cluster.RegionInfo // what the view should hold, by region id
	bounds []string                      // the package-level bounds, plus more in a large case
	stores int                           // the number of stores
}

func newModel(c *explain.Case) *model {
	first := cluster.RegionInfo{Region: parse(c, "1 .-. 1/1 11 11 5").Region}
	return &model{
		harness: newHarness(c, newest),
		view:    map[uint64]cluster.RegionInfo{1: first},
		bounds:  bounds,
		stores:  stores,
	}
}

// fill adds more stores to a large case, and many regions between the bounds g and t. It returns
// heartbeats for some of those regions.
func (m *model) fill(c *explain.Case) (some []cluster.RegionInfo) {
	n := explain.Grows(c, 20, 70, 270, 1100, 70, 20)
	if n == 0 {
		return nil
	}
	for m.stores < 10 {
		m.stores++
		change, err := m.PutStore(cluster.Store{
			ID:      uint64(m.stores),
			Address: fmt.Sprintf("127.0.0.%d:20160", m.stores),
		})
		m.Must("PutStore", err)
		m.Commit(change)
	}

	// The new regions replace region 1. Each has one peer.
	m.Logf("heartbeats from regions 100 to %d, covering h0000 to h%04d, at epoch 1/2; the last two at 1/3", 99+n, n)
	delete(m.view, 1)
	m.bounds = slices.Clone(bounds)
	for i := range n {
		peer := region.Peer{ID: uint64(11 + i%m.stores), StoreID: uint64(1 + i%m.stores)}
		r := region.Region{
			ID:    uint64(100 + i),
			Peers: []region.Peer{peer},
			Epoch: region.Epoch{ConfVer: 1, Version: 2},
			Range: region.Range{Start: fmt.Appendf(nil, "h%04d", i), End: fmt.Appendf(nil, "h%04d", i+1)},
		}
		if i >= n-2 {
			r.Epoch.Version = 3
		}
		info := cluster.RegionInfo{Region: r, Leader: peer, Term: 5}
		_, got := m.send(info)
		m.Check(got == "ok", "ok", "%s", got)
		m.view[r.ID] = info
		if i == 1 || i == n-3 {
			some = append(some, info)
			m.bounds = append(m.bounds, string(info.Region.Range.Start))
		}
	}
	slices.Sort(m.bounds)
	return some
}

// within returns the model's regions that overlap keys, in key order.
func (m *model) within(keys region.Range) []cluster.RegionInfo {
	all := slices.SortedFunc(maps.Values(m.view), func(a, b cluster.RegionInfo) int {
		return bytes.Compare(a.Region.Range.Start, b.Region.Range.Start)
	})
	return slices.DeleteFunc(all, func(info cluster.RegionInfo) bool { return !info.Region.Range.Overlaps(keys) })
}

// predict returns what the view must do with a heartbeat. If refusals is nil, the view must accept
// the heartbeat, and its result must equal want. Otherwise the view must return one of the
// refusals. predict also sets m.Rule to the rule that requires the refusal, if any.
func (m *model) predict(info cluster.RegionInfo) (want cluster.HeartbeatResult, refusals []string) {
	r := info.Region
	old, known := m.view[r.ID]
	want = cluster.HeartbeatResult{
		Meta:   !known || r.Epoch != old.Region.Epoch,
		Leader: !known || info.Leader != old.Leader,
	}

	// The heartbeat replaces any other regions it overlaps, unless one of them has an equal or
	// higher Version.
	for _, other := range m.within(r.Range) {
		if o := other.Region; o.ID != r.ID {
			want.Removed = append(want.Removed, o.ID)
			if o.Epoch.Version >= r.Epoch.Version {
				m.Rule = disjoint
				refusals = []string{"stale"}
			}
		}
	}
	if !known {
		return want, refusals
	}

	// Compare the heartbeat with the known state of the same region.
	olderTerm := r.Epoch == old.Region.Epoch && info.Term < old.Term
	switch {
	case r.Epoch.OlderThan(old.Region.Epoch) || olderTerm:
		m.Rule = newest
		refusals = []string{"stale"}
	case contradicts(r, old.Region):
		m.Rule = consistent
		refusals = append(refusals, "invalid") // if it is also stale, either error is correct
	}
	return want, refusals
}

// contradicts reports whether two states of a region differ in a way that their epochs rule out.
func contradicts(a, b region.Region) bool {
	if a.Epoch.Version == b.Epoch.Version && !a.Range.Equal(b.Range) {
		return true
	}
	peersOfA, peersOfB := peerIDs(a), peerIDs(b)
	slices.Sort(peersOfA)
	slices.Sort(peersOfB)
	return a.Epoch.ConfVer == b.Epoch.ConfVer && !slices.Equal(peersOfA, peersOfB)
}

// deliver sends a heartbeat to both the view and the model, then compares the two.
func (m *model) deliver(info cluster.RegionInfo) {
	m.Rule = explain.NoRule
	m.Logf("heartbeat of %s", format(info))
	unchanged := m.Unchanged("the heartbeat", info)
	result, got := m.send(info)
	unchanged()
	want, refusals := m.predict(info)
	if refusals != nil {
		m.Check(slices.Contains(refusals, got), strings.Join(refusals, " or "), "%s", got)
	} else {
		m.Check(got == "ok", "ok", "%s", got)
		for _, id := range want.Removed {
			delete(m.view, id)
		}
		m.view[info.Region.ID] = info
	}

	allKeys := region.Range{}
	const noLimit = 9999    // exceeds the region count in every case
	m.Rule = explain.NoRule // the update or the scan may be wrong
	m.same(m.within(allKeys), m.ScanRegions(allKeys, noLimit), "the view")
	m.Rule = reported
	if refusals == nil {
		m.Check(fmt.Sprint(result) == fmt.Sprint(want), fmt.Sprintf("%+v", want), "%+v", result)
	}
	m.checkLookups(m.T.(*explain.Case))
	m.checkLoads()
}

// checkLookups compares the results of the view's lookups with the model.
func (m *model) checkLookups(c *explain.Case) {
	m.Rule = found
	// one converts a lookup result to a list of at most one region.
	one := func(info cluster.RegionInfo, ok bool) []cluster.RegionInfo {
		if !ok {
			return nil
		}
		return []cluster.RegionInfo{info}
	}

	// vary uses region ids 1 to 5.
	for id := range uint64(6) {
		info, ok := m.view[id]
		m.same(one(info, ok), one(m.RegionByID(id)), "RegionByID(%d)", id)
	}
	m.Check(m.RegionCount() == len(m.view), fmt.Sprint(len(m.view), " regions"), "%d", m.RegionCount())

	at := m.drawKey(c)
	onlyThisKey := region.Range{Start: at, End: append(slices.Clip(at), 0)}
	here := m.within(onlyThisKey)
	var before []cluster.RegionInfo
	if len(here) > 0 {
		before = m.endingAt(here[0].Region.Range.Start)
	}
	m.same(here, one(m.RegionByKey(at)), "RegionByKey(%q)", at)
	m.same(before, one(m.PreviousRegion(at)), "PreviousRegion(%q)", at)

	keys := region.Range{Start: at, End: m.drawKey(c)}
	limit := c.Scale(explain.Pick(c, 9, 1, 2, 3, 0, -1), 1100)
	if c.OneIn(8) {
		limit = math.MaxInt // what a store passes to get all regions in a range
	}
	want := m.within(keys)
	want = want[:max(0, min(limit, len(want)))]
	m.same(want, m.ScanRegions(keys, limit), "ScanRegions(%q to %q, limit %d)", keys.Start, keys.End, limit)
}

// drawKey draws a bound or a key just after one.
func (m *model) drawKey(c *explain.Case) []byte {
	bound := explain.Pick(c, m.bounds...)
	suffix := explain.Pick(c, "", "", "\x00", "\xff")
	return []byte(bound + suffix)
}

// endingAt returns the model's regions that end at key. An open end doesn't count.
func (m *model) endingAt(key []byte) (infos []cluster.RegionInfo) {
	for _, info := range m.view {
		end := info.Region.Range.End
		if len(end) > 0 && bytes.Equal(end, key) {
			infos = append(infos, info)
		}
	}
	return infos
}

// checkLoads compares each store's load with the sums over the model's regions.
func (m *model) checkLoads() {
	m.Rule = loads
	for _, s := range m.Stores() {
		var want cluster.Load
		for _, info := range m.view {
			if _, ok := info.Region.PeerOn(s.Store.ID); ok {
				want.Replicas++
				want.Bytes += int64(info.ApproximateSize)
			}
			if info.Leader.StoreID == s.Store.ID {
				want.Leaders++
			}
		}
		if s.Load != want {
			m.Check(false, fmt.Sprintf("store %d has %+v", s.Store.ID, want), "%+v", s.Load)
		}
	}
}

// same checks the regions returned by a call. call and args describe the call, as in fmt.Sprintf.
func (m *model) same(want, got []cluster.RegionInfo, call string, args ...any) {
	if len(want)+len(got) == 0 || reflect.DeepEqual(want, got) {
		return
	}
	list := func(infos []cluster.RegionInfo) string {
		var lines []string
		for _, info := range infos {
			lines = append(lines, format(info))
		}
		return fmt.Sprintf(call, args...) + ": " + cmp.Or(strings.Join(lines, "\n"), "no region")
	}
	m.Check(list(want) == list(got), list(want), "%s", list(got))
}

func peerIDs(r region.Region) (ids []string) {
	for _, p := range r.Peers {
		ids = append(ids, fmt.Sprint(p.ID))
	}
	return ids
}

// format describes a heartbeat for a report.
func format(info cluster.RegionInfo) string {
	r := info.Region
	peers := strings.Join(peerIDs(r), ",")
	text := fmt.Sprintf("region %d %v, epoch %v, peers %s, leader %d, term %d",
		r.ID, r.Range, r.Epoch, peers, info.Leader.ID, info.Term)
	if info.ApproximateSize+info.ApproximateKeys > 0 {
		text += fmt.Sprintf(", %d bytes in %d keys", info.ApproximateSize, info.ApproximateKeys)
	}
	if len(info.Learners)+len(info.Pending)+len(info.Down) > 0 {
		text += fmt.Sprintf(", learners %v, pending %v, down %v", info.Learners, info.Pending, info.Down)
	}
	return text
}
