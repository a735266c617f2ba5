// The two views of a cluster of stores: region 1's logs, or all regions across the key space.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/labs/scene"
)

// details matches the parts of a message that the region view omits: terms, log positions,
// heartbeat rounds, and the details of splits and merges. For example, "Vote t7 log ends 6/6"
// becomes "Vote".
var details = regexp.MustCompile(
	` t\d+| after \S+| round \d+| log ends \S+|: region \d+| at epoch [\d/]+|, prepared at [\d/]+`)

// label returns a message as the view shows it. In the region view, it is shorter and names its
// region, as in "Append: region 2, [8/6 no-op]".
func (p *storePlayer) label(m *replica.Message) raftMessage {
	_, text, _ := strings.Cut(storetest.FormatMessage(m), ": ")
	if p.showLogs {
		return parseMessage(text)
	}
	text = details.ReplaceAllString(text, "")
	// For an append with entries, omit the commit index too.
	if entries, _, ok := strings.Cut(text, "] commit"); ok && len(m.Raft.Entries) > 0 {
		text = entries + "]"
	}
	message := parseMessage(text)
	message.rest = strings.TrimSuffix(fmt.Sprintf("region %d, %s", m.RegionID, message.rest), ", ")
	return message
}

// State implements scene.Player. There is one row per store. Rows for the client and the scheduler
// appear when the scene first uses them.
func (p *storePlayer) State() (s scene.State) {
	if len(p.requests)+len(p.cache) > 0 {
		client := scene.Row{Name: "client"}
		for _, r := range p.cache {
			client.Boxes = append(client.Boxes, p.regionBox(r, scene.Faint, "cached"))
		}
		var results []string
		lastTwo := p.requests[max(0, len(p.requests)-2):]
		for _, r := range lastTwo {
			results = append(results, r.text+" → "+r.result)
		}
		client.Note = strings.Join(results, "; ")
		s.Rows = append(s.Rows, client)
	}
	if p.view != nil {
		row := scene.Row{Name: "scheduler"}
		const maxRegions = 10
		for _, r := range p.view.ScanRegions(region.Range{}, maxRegions) {
			row.Boxes = append(row.Boxes, p.regionBox(r.Region, scene.Faint, ""))
		}
		s.Rows = append(s.Rows, row)
	}
	for _, store := range p.Stores {
		row := scene.Row{Name: storeName(store.ID), Fault: fault(!store.Running(), store.ID == p.cut)}
		switch {
		case !store.Running(): // the row shows only the fault
		case p.showLogs:
			p.addLog(&row, store)
		default:
			p.addRegions(&row, store)
		}
		s.Rows = append(s.Rows, row)
	}
	if !p.showLogs {
		for i, key := range slices.Concat([]string{"start"}, p.bounds(), []string{"end"}) {
			s.Axis = append(s.Axis, scene.Label{X: float64(i), Text: key})
		}
	}
	return s
}

// addLog fills a store's row with the role, log and data of its peer in region 1.
func (p *storePlayer) addLog(row *scene.Row, s *storetest.Store) {
	log := s.LogState()
	row.Role = s.View().State.String()
	row.Term = log.Hard.Term
	p.votes.show(row, s.ID, len(s.View().Region.Peers))
	commit := max(log.Hard.Commit, s.Applied().Index)
	row.Boxes = logBoxes(storetest.FirstIndex-1, log.Truncated.Index, commit, s.Entries(), storetest.FormatEntry)
	row.Note = fmt.Sprintf("applied %d; data: %s", s.Applied().Index, cmp.Or(pairsOf(s, region.Range{}), "none"))
	if log.Install != nil {
		row.Note += "; install record"
	}
}

// addRegions fills a store's row with a box for each of its regions, in key order.
func (p *storePlayer) addRegions(row *scene.Row, s *storetest.Store) {
	for _, id := range slices.Sorted(maps.Keys(s.Views)) {
		v := s.Views[id]
		if v.Removed {
			continue
		}
		if len(v.Region.Peers) == 0 {
			row.Note += fmt.Sprintf("a peer of region %d with no data ", id)
			continue
		}
		look := scene.Outlined
		switch {
		case v.Leads():
			look = scene.Filled
		case v.Role(v.Peer.ID) == replica.Learner:
			look = scene.Dashed
		}
		row.Boxes = append(row.Boxes, p.regionBox(v.Region, look, pairsOf(s, v.Region.Range)))
	}
	slices.SortStableFunc(row.Boxes, func(a, b scene.Box) int { return a.From - b.From })
	if p.options["syncs"] != "" {
		row.Note = fmt.Sprint("log syncs: ", p.syncs[s.ID])
	}
}

// pairsOf returns a store's key-value pairs in a range.
func pairsOf(s *storetest.Store, keys region.Range) string {
	pairs := strings.Fields(strings.TrimPrefix(s.Pairs(), "default:"))
	pairs = slices.DeleteFunc(pairs, func(pair string) bool {
		key, _, _ := strings.Cut(pair, "=")
		return !keys.Contains([]byte(key))
	})
	return strings.Join(pairs, " ")
}

// bounds returns the keys that separate the columns: the start keys of the bootstrapped regions 2,
// 3, ... ("b", "c", ...), followed by the key in the cluster command's --splits option.
func (p *storePlayer) bounds() (keys []string) {
	regions := number(cmp.Or(p.options["regions"], "1"))
	for i := range regions - 1 {
		keys = append(keys, string(rune('b'+i)))
	}
	return append(keys, strings.Fields(p.options["splits"])...)
}

// regionBox returns a region's box, which spans the columns for the region's keys. content is an
// optional last line.
func (p *storePlayer) regionBox(r region.Region, look scene.Look, content string) scene.Box {
	// column returns the column that begins at a key. For an empty key, which means the start or
	// end of the key space, it returns unbounded.
	column := func(key []byte, unbounded int) int {
		if len(key) == 0 {
			return unbounded
		}
		i, _ := slices.BinarySearch(p.bounds(), string(key))
		return i + 1
	}
	box := scene.Box{
		From:   column(r.Range.Start, 0),
		To:     column(r.Range.End, len(p.bounds())+1),
		Look:   look,
		Colour: 2*r.ID - 1,
		Lines:  []string{fmt.Sprint("region ", r.ID), fmt.Sprint("epoch ", r.Epoch)},
		Place:  r.Range.String(),
	}
	if content != "" {
		box.Lines = append(box.Lines, content)
	}
	return box
}

// Legend implements scene.Player.
func (p *storePlayer) Legend() []scene.Box {
	if p.showLogs {
		return new(raftPlayer).Legend()
	}
	return []scene.Box{
		sample(scene.Filled, "leader"), sample(scene.Outlined, "follower"), sample(scene.Dashed, "learner"),
		{Lines: []string{"an epoch is ConfVer/Version"}},
	}
}
