// Generated heartbeats. After each one, all that the view shows is compared with a model.

package stage3ca_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tinykv/kv/region"
	"tinykv/labs/tests/explain"
	"tinykv/scheduler/cluster"
)

// bounds are the keys at which regions begin and end, in their order. Some are prefixes of others,
// and "g" has very close neighbours: no key comes right before it, and one right after.
var bounds = []string{"", "a", "f\xff\xff", "g", "g\x00", "t", "tt"}

// Heartbeats of any kind, also those that no correct store sends.
func TestGeneratedHeartbeats(t *testing.T) {
	explain.Generate(t, "3ca", 200, func(c *explain.Case) {
		m := newModel(c)
		sent := []cluster.RegionInfo{m.view[1]}
		sent = append(sent, m.fill(c)...)
		for range c.Steps(25) {
			// Most heartbeats differ little from an earlier one, or from the view.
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
	case 0:
		info.ApproximateSize = explain.Pick[uint64](c, 0, 1, 10, 1<<33)
	case 1:
		info.Term = uint64(4 + c.IntN(3))
		info.Leader = explain.Pick(c, append(slices.Clone(r.Peers), region.Peer{})...)
	case 2:
		r.Epoch = region.Epoch{ConfVer: uint64(1 + c.IntN(4)), Version: uint64(1 + c.IntN(6))}
	case 3:
		r.Epoch.ConfVer += uint64(1 - c.IntN(4)/3)
		r.Peers = nil
		for first, i := c.IntN(stores), c.Scale(c.IntN(3), stores-3); i >= 0; i-- {
			store := uint64(1 + (first+i)%stores)
			r.Peers = append(r.Peers, region.Peer{ID: explain.Pick[uint64](c, 10, 10, 20) + store, StoreID: store})
		}
		if !slices.Contains(r.Peers, info.Leader) {
			info.Leader = r.Peers[0]
		}
	case 4:
		r.Peers = slices.Concat(r.Peers[1:], r.Peers[:1])
	case 5:
		*explain.Pick(c, &info.Learners, &info.Pending, &info.Down) = explain.Pick(c, nil, []uint64{r.Peers[0].ID})
		info.ApproximateKeys = uint64(c.IntN(2))
	case 6, 7:
		r.ID = uint64(1 + c.IntN(5))
		fallthrough
	default:
		r.Epoch.Version += explain.Pick[uint64](c, 1, 0, 1, 2)
		from := c.IntN(len(bounds))
		to := min(from+explain.Pick(c, 1, 1, 2, 3, 7), len(bounds))
		r.Range = region.Range{Start: []byte(bounds[from]), End: []byte(bounds[to%len(bounds)])}
	}
	return info
}

// Regions split, merge and change their members as real ones do. Their heartbeats arrive late,
// twice or never.
func TestGeneratedHistoriesConverge(t *testing.T) {
	explain.Generate(t, "3ca", 100, func(c *explain.Case) {
		m := newModel(c)
		truth := m.Regions()
		states := slices.Clone(truth)
		for step := range c.Steps(30) {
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
			changed, replaced := change(c, truth[i:], uint64(2+step))
			truth = slices.Replace(truth, i, i+replaced, changed...)
			states = append(states, changed...)
		}
		for left := slices.Clone(truth); len(left) > 0; {
			i := c.IntN(len(left))
			m.deliver(cluster.RegionInfo{Region: left[i]})
			left = slices.Delete(left, i, i+1)
		}
		m.Rule = converges
		m.Check(fmt.Sprint(m.Regions()) == fmt.Sprint(truth), fmt.Sprint(truth), "%v", m.Regions())
	})
}

// change splits the first region, merges it with the second, or changes its members. It returns the
// results, and how many regions they replace. id is unused so far.
func change(c *explain.Case, regions []region.Region, id uint64) ([]region.Region, int) {
	r := regions[0]
	switch at := []byte(explain.Pick(c, bounds...)); {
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
	store := r.Peers[len(r.Peers)-1].StoreID%stores + 1
	r.Peers = []region.Peer{r.Peers[len(r.Peers)-1], {ID: 10*id + store, StoreID: store}}
	r.Epoch.ConfVer++
	return []region.Region{r}, 1
}

// model is a view under test, and the heartbeats that it should have kept.
type model struct {
	*harness
	view   map[uint64]cluster.RegionInfo
	bounds []string
	stores int
}

func newModel(c *explain.Case) *model {
	first := cluster.RegionInfo{Region: parse(c, "1 .-. 1/1 11 11 5").Region}
	return &model{newHarness(c, newest), map[uint64]cluster.RegionInfo{1: first}, bounds, stores}
}

// fill gives a large case more stores, and many regions between the bounds g and t. It returns the
// heartbeats of some of them.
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
	m.Logf("heartbeats of the regions 100 to %d, from h0000 to h%04d, at the epoch 1/2; the last two at 1/3", 99+n, n)
	delete(m.view, 1)
	m.bounds = slices.Clone(bounds)
	for i := range n {
		peer := region.Peer{ID: uint64(11 + i%m.stores), StoreID: uint64(1 + i%m.stores)}
		info := cluster.RegionInfo{
			Leader: peer,
			Term:   5,
			Region: region.Region{ID: uint64(100 + i), Peers: []region.Peer{peer},
				Epoch: region.Epoch{ConfVer: 1, Version: 2 + uint64(i/(n-2))},
				Range: region.Range{Start: fmt.Appendf(nil, "h%04d", i), End: fmt.Appendf(nil, "h%04d", i+1)}},
		}
		_, got := m.send(info)
		m.Check(got == "ok", "ok", "%s", got)
		if m.view[info.Region.ID] = info; i == 1 || i == n-3 {
			some = append(some, info)
			m.bounds = append(m.bounds, string(info.Region.Range.Start))
		}
	}
	slices.Sort(m.bounds)
	return some
}

// within returns the regions of the model that overlap keys, in key order.
func (m *model) within(keys region.Range) []cluster.RegionInfo {
	all := slices.SortedFunc(maps.Values(m.view), func(a, b cluster.RegionInfo) int {
		return bytes.Compare(a.Region.Range.Start, b.Region.Range.Start)
	})
	return slices.DeleteFunc(all, func(info cluster.RegionInfo) bool { return !info.Region.Range.Overlaps(keys) })
}

// deliver delivers a heartbeat to the view and the model, and compares them.
func (m *model) deliver(info cluster.RegionInfo) {
	r := info.Region
	old, known := m.view[r.ID]
	want := cluster.HeartbeatResult{
		Meta:   !known || r.Epoch != old.Region.Epoch,
		Leader: !known || info.Leader != old.Leader,
	}
	var refusals []string // if a heartbeat is both stale and invalid, either error is right
	m.Rule = newest
	for _, other := range m.within(r.Range) {
		if o := other.Region; o.ID != r.ID {
			m.Rule = disjoint
			want.Removed = append(want.Removed, o.ID)
			if o.Epoch.Version >= r.Epoch.Version {
				refusals = []string{"stale"}
			}
		}
	}
	if o := old.Region; known && (r.Epoch.OlderThan(o.Epoch) || r.Epoch == o.Epoch && info.Term < old.Term) {
		m.Rule, refusals = newest, []string{"stale"}
	} else if known && (r.Epoch.Version == o.Epoch.Version && !r.Range.Equal(o.Range) ||
		r.Epoch.ConfVer == o.Epoch.ConfVer &&
			!slices.Equal(slices.Sorted(slices.Values(peerIDs(r))), slices.Sorted(slices.Values(peerIDs(o))))) {
		m.Rule = consistent
		refusals = append(refusals, "invalid")
	}

	m.Logf("heartbeat %s", format(info))
	unchanged := m.Unchanged("the heartbeat", info)
	result, got := m.send(info)
	unchanged()
	if refusals != nil {
		m.Check(slices.Contains(refusals, got), strings.Join(refusals, " or "), "%s", got)
	} else {
		m.Check(got == "ok", "ok", "%s", got)
		for _, id := range want.Removed {
			delete(m.view, id)
		}
		m.view[r.ID] = info
	}
	m.same(func() string { return "the view" }, m.within(region.Range{}), m.ScanRegions(region.Range{}, 9999))
	if m.Rule = reported; refusals == nil {
		m.Check(fmt.Sprint(result) == fmt.Sprint(want), fmt.Sprintf("%+v", want), "%+v", result)
	}
	m.checkLookups(m.T.(*explain.Case))
	m.checkLoads()
}

func (m *model) checkLookups(c *explain.Case) {
	m.Rule = found
	one := func(info cluster.RegionInfo, ok bool) []cluster.RegionInfo {
		if !ok {
			return nil
		}
		return []cluster.RegionInfo{info}
	}
	for id := range uint64(6) {
		info, ok := m.view[id]
		m.same(func() string { return fmt.Sprintf("RegionByID(%d)", id) }, one(info, ok), one(m.RegionByID(id)))
	}
	m.Check(m.RegionCount() == len(m.view), fmt.Sprint(len(m.view), " regions"), "%d", m.RegionCount())
	key := func() []byte { return []byte(explain.Pick(c, m.bounds...) + explain.Pick(c, "", "", "\x00", "\xff")) }
	at := key()
	here := m.within(region.Range{Start: at, End: append(slices.Clip(at), 0)})
	before := []cluster.RegionInfo(nil)
	for _, info := range m.view {
		if end := info.Region.Range.End; len(here) > 0 && len(end) > 0 && bytes.Equal(end, here[0].Region.Range.Start) {
			before = append(before, info)
		}
	}
	m.same(func() string { return fmt.Sprintf("RegionByKey(%q)", at) }, here, one(m.RegionByKey(at)))
	m.same(func() string { return fmt.Sprintf("PreviousRegion(%q)", at) }, before, one(m.PreviousRegion(at)))
	keys := region.Range{Start: at, End: key()}
	limit := c.Scale(explain.Pick(c, 9, 1, 2, 3, 0, -1), 1100)
	want := m.within(keys)
	m.same(func() string { return fmt.Sprintf("ScanRegions(%q to %q, limit %d)", keys.Start, keys.End, limit) },
		want[:max(0, min(limit, len(want)))], m.ScanRegions(keys, limit))
}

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

// same checks the regions that a call has returned.
func (m *model) same(call func() string, want, got []cluster.RegionInfo) {
	if len(want)+len(got) == 0 || reflect.DeepEqual(want, got) {
		return
	}
	list := func(infos []cluster.RegionInfo) string {
		var lines []string
		for _, info := range infos {
			lines = append(lines, format(info))
		}
		return call() + ": " + cmp.Or(strings.Join(lines, "; "), "no region")
	}
	m.Check(list(want) == list(got), list(want), "%s", list(got))
}

func peerIDs(r region.Region) (ids []string) {
	for _, p := range r.Peers {
		ids = append(ids, fmt.Sprint(p.ID))
	}
	return ids
}

// format is the inverse of parse. It adds the other fields if they are set.
func format(info cluster.RegionInfo) string {
	r := info.Region
	peers := strings.Join(peerIDs(r), ",")
	text := fmt.Sprintf("%d %s-%s %v %s %d %d",
		r.ID, dot(r.Range.Start), dot(r.Range.End), r.Epoch, peers, info.Leader.ID, info.Term)
	if info.ApproximateSize+info.ApproximateKeys > 0 {
		text += fmt.Sprintf(", %d bytes in %d keys", info.ApproximateSize, info.ApproximateKeys)
	}
	if len(info.Learners)+len(info.Pending)+len(info.Down) > 0 {
		text += fmt.Sprintf(", learners %v, pending %v, down %v", info.Learners, info.Pending, info.Down)
	}
	return text
}
