// The model: what each committed entry does to its region.

package storemodel

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/region/regionbin"
	"tinykv/raft"
)

// The keys of all writes and splits in a small case, and the first and the last column family of
// clients.
var (
	fewKeys  = []string{"a", "a0", "b", "b0", "c", "d", "e"}
	families = [...]engine.CF{engine.Default, engine.ClientCFs[len(engine.ClientCFs)-1]}
)

// cell is what the column families hold for one key: "" for no value, and otherwise "=" and the
// value.
type cell [len(families)]string

// versions counts the writes of each key.
type versions []int

// state is a region after an entry.
type state struct {
	region.Region
	conf     raft.ConfState
	merging  *replica.Merging
	keys     []string // the keys of the whole case, ascending
	data     []cell   // only the keys of the region count; states share it and versions
	versions versions

	entry     raft.Entry
	effective bool
}

// history is the life of a region.
type history struct {
	states  []*state               // from replica.InitialPosition on
	leaders map[uint64]region.Peer // by term
	parent  region.Region          // before the split that has created this region
	merged  bool                   // into another region
}

func (h *history) last() *state { return h.states[len(h.states)-1] }

func (h *history) at(index uint64) *state { return h.states[index-replica.InitialPosition.Index] }

// hasMember reports whether the region still exists and has this peer.
func (h *history) hasMember(p region.Peer) bool {
	return !h.merged && slices.Contains(h.last().Peers, p)
}

func (s *state) holds(k int) bool { return s.Range.Contains([]byte(s.keys[k])) }

func (s *state) String() string { return describe(s.Region, s.conf, s.merging) }

// describe shows all of a region but the order of its peers.
func describe(r region.Region, conf raft.ConfState, merging *replica.Merging) string {
	text := fmt.Sprintf("region %d %v, epoch %v, peers %v, voters %v",
		r.ID, r.Range, r.Epoch, sorted(r.Peers), conf.Voters)
	for i, ids := range [][]uint64{conf.VotersOutgoing, conf.Learners, r.Merged} {
		if len(ids) > 0 {
			text += fmt.Sprintf(", %s %v", [...]string{"outgoing", "learners", "merged"}[i], ids)
		}
	}
	if merging != nil {
		text += fmt.Sprintf(", merging into %d", merging.Target)
	}
	return text
}

func sorted(peers []region.Peer) []region.Peer {
	return slices.SortedFunc(slices.Values(peers), func(a, b region.Peer) int { return cmp.Compare(a.ID, b.ID) })
}

func (s *state) isRegion(r *region.Region) bool {
	return s.ID == r.ID && s.Epoch == r.Epoch && s.Range.Equal(r.Range) && slices.Equal(s.Merged, r.Merged) &&
		(slices.Equal(s.Peers, r.Peers) || slices.Equal(sorted(s.Peers), sorted(r.Peers)))
}

func (s *state) hasConf(c *raft.ConfState) bool {
	return slices.Equal(s.conf.Voters, c.Voters) && slices.Equal(s.conf.VotersOutgoing, c.VotersOutgoing) &&
		slices.Equal(s.conf.Learners, c.Learners) && slices.Equal(s.conf.LearnersNext, c.LearnersNext) &&
		s.conf.AutoLeave == c.AutoLeave
}

// create adds a region to the model.
func (w *world) create(first state, parent region.Region) {
	first.entry = raft.Entry{Index: replica.InitialPosition.Index, Term: replica.InitialPosition.Term}
	w.regions[first.ID] = &history{states: []*state{&first}, leaders: map[uint64]region.Peer{}, parent: parent}
	w.ids = append(w.ids, first.ID)
}

// learn extends a region's history by the entries that a store has applied first.
func (n *node) learn(h *history, applied uint64) {
	known := h.last().entry.Index
	if applied <= known {
		return
	}
	entries, err := n.Log.Entries(h.last().ID, known+1, applied+1, 1<<30)
	n.check(err == nil, "2ba.1 2bb.9 2cb.9", "its log has the entries up to %d, which it has applied: %v", applied, err)
	for _, e := range entries {
		next := *h.last()
		next.entry = e
		next.effective = n.applyEntry(h, &next)
		h.states = append(h.states, &next)
	}
}

// applyEntry applies s.entry to s, and reports whether it has an effect.
func (n *node) applyEntry(h *history, s *state) bool {
	if s.entry.Type == raft.EntryConfChange {
		return n.applyChange(s)
	}
	decoded, _ := command.Decode(s.entry.Data)
	switch c := decoded.(type) {
	case command.Write:
		return c.Epoch.Version == s.Epoch.Version && n.applyWrite(s, &c)
	case command.Split:
		return c.Epoch == s.Epoch && n.applySplit(s, c.Regions)
	case command.CompactLog:
		return true
	case command.PrepareMerge:
		if c.Epoch != s.Epoch || len(s.conf.VotersOutgoing) > 0 {
			return false
		}
		for _, p := range s.Peers {
			o := n.nodes[p.StoreID-1]
			n.check(o.logs[s.ID].Last.Index+1 >= s.entry.Index, "3bc.1",
				"no PrepareMerge while store %d lacks entries", o.ID)
		}
		s.Epoch = region.Epoch{ConfVer: s.Epoch.ConfVer + 1, Version: s.Epoch.Version + 1}
		s.merging = &replica.Merging{Target: c.Target, TargetEpoch: c.TargetEpoch}
		s.merging.Prepared.Index = s.entry.Index
		s.merging.Prepared.Term = s.entry.Term
		return true
	case command.RollbackMerge:
		if s.merging == nil || s.merging.Prepared.Index != c.Index {
			return false
		}
		n.check(!h.merged && n.regions[s.merging.Target].last().Epoch != s.merging.TargetEpoch, "3bc.8",
			"no RollbackMerge of region %d", s.ID)
		s.merging = nil
		s.Epoch.Version++
		return true
	case command.CommitMerge:
		return c.Epoch == s.Epoch && n.applyMerge(s, n.regions[c.Source])
	}
	return false
}

func (n *node) applyWrite(s *state, c *command.Write) bool {
	var w *write
	s.data = slices.Clone(s.data)
	s.versions = slices.Clone(s.versions)
	for op := range c.Batch.Ops() {
		end := op.Value
		if op.Kind != engine.OpDeleteRange {
			end = append(slices.Clone(op.Key), 0)
		}
		touched := region.Range{Start: op.Key, End: end}
		if !s.Range.Intersect(touched).Equal(touched) {
			n.check(false, "2bb.3", "no entry with keys outside the region: %s", storetest.FormatEntry(&s.entry))
		}
		for k, _ := slices.BinarySearch(s.keys, string(op.Key)); k < len(s.keys) &&
			touched.Contains([]byte(s.keys[k])); k++ {
			s.versions[k]++
			s.data[k][slices.Index(families[:],
				op.CF)] = map[bool]string{true: "=" + string(op.Value)}[op.Kind == engine.OpPut]
		}
		w = cmp.Or(w, n.writes[string(op.Value)])
	}
	n.check(w != nil, "2bb.5", "each entry is a client's write, but not %s", storetest.FormatEntry(&s.entry))
	if w.applied == nil {
		w.applied = s
		n.check(w.refused == nil, "2bb.4 2bb.6", "%s has no effect, because it was refused: %v", w.Name, w.refused)
		n.check((w.term == 0 || w.term == s.entry.Term) && (w.epoch == region.Epoch{} || w.epoch == c.Epoch), "2bb.1",
			"%s is proposed only in the term and at the epoch that it names", w.Name)
	}
	return true
}

func (n *node) applyChange(s *state) bool {
	cc, _ := raft.DecodeConfChange(s.entry.Data)
	old := s.conf
	if len(cc.Changes) == 0 {
		s.conf = raft.ConfState{
			Voters:   old.Voters,
			Learners: slices.Sorted(slices.Values(slices.Concat(old.Learners, old.LearnersNext))),
		}
		return false
	}
	context := regionbin.NewDecoder(cc.Context[1:]) // after the version of the format
	confVer := context.Number()
	_ = context.Number()
	peer := context.Peer()
	if confVer != s.Epoch.ConfVer || len(old.VotersOutgoing) > 0 {
		return false
	}
	with := func(ids []uint64, id uint64, member bool) []uint64 {
		ids = slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
		if member {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		return ids
	}
	for _, c := range cc.Changes {
		s.conf.Voters = with(s.conf.Voters, c.NodeID, c.Type == raft.ConfChangeAddNode)
		s.conf.Learners = with(s.conf.Learners, c.NodeID, c.Type == raft.ConfChangeAddLearner && len(cc.Changes) == 1)
	}
	if len(cc.Changes) > 1 { // ReplaceVoter
		s.conf.VotersOutgoing = old.Voters
		s.conf.LearnersNext = []uint64{cc.Changes[1].NodeID}
		s.conf.AutoLeave = true
	}
	s.Epoch.ConfVer++
	s.Peers = slices.DeleteFunc(slices.Clone(s.Peers), func(p region.Peer) bool { return p == peer })
	n.check(!slices.ContainsFunc(s.Peers, func(p region.Peer) bool {
		return p.ID == peer.ID || p.StoreID == peer.StoreID
	}), "3ba.1",
		"no change of peer %v in %v", peer, s)
	if cc.Changes[0].Type != raft.ConfChangeRemoveNode {
		s.Peers = append(s.Peers, peer)
	}
	return true
}

func (n *node) applySplit(s *state, regions []command.NewRegion) bool {
	old := *s
	s.Epoch.Version += uint64(len(regions))
	for i, r := range regions {
		part := old
		part.Region = region.Region{ID: r.ID, Epoch: s.Epoch, Range: region.Range{Start: r.Start, End: old.Range.End}}
		if i+1 < len(regions) {
			part.Range.End = regions[i+1].Start
		}
		n.check(n.regions[r.ID] == nil && !part.Range.IsEmpty() && bytes.Compare(r.Start, old.Range.Start) > 0 &&
			len(r.PeerIDs) == len(old.Peers),
			"3bb.1", "no entry %s in %v", storetest.FormatEntry(&s.entry), &old)
		for j, p := range old.Peers {
			part.Peers = append(part.Peers, region.Peer{ID: r.PeerIDs[j], StoreID: p.StoreID})
		}
		for _, ids := range []*[]uint64{
			&part.conf.Voters, &part.conf.VotersOutgoing, &part.conf.Learners, &part.conf.LearnersNext,
		} {
			*ids = slices.Clone(*ids)
			for j, id := range *ids {
				(*ids)[j] = r.PeerIDs[slices.IndexFunc(old.Peers, func(p region.Peer) bool { return p.ID == id })]
			}
			slices.Sort(*ids)
		}
		n.create(part, old.Region)
	}
	s.Range.End = regions[0].Start
	return true
}

func (n *node) applyMerge(s *state, source *history) bool {
	from := source.last()
	n.check(!source.merged && from.merging != nil && from.merging.Target == s.ID &&
		from.merging.TargetEpoch == s.Epoch && canMerge(&from.Region, &s.Region),
		"3bc.4", "no CommitMerge of %v into %v", from, s)
	source.merged = true
	s.data = slices.Clone(s.data)
	s.versions = slices.Clone(s.versions)
	for k := range s.keys {
		if from.holds(k) {
			s.data[k] = from.data[k]
			s.versions[k] = from.versions[k]
		}
	}
	if bytes.Compare(from.Range.Start, s.Range.Start) < 0 {
		s.Range.Start = from.Range.Start
	} else {
		s.Range.End = from.Range.End
	}
	s.Epoch.Version = max(s.Epoch.Version, from.Epoch.Version) + 1
	s.Merged = slices.Concat(from.Merged, s.Merged, []uint64{from.ID})
	return true
}

// canMerge reports whether two regions are neighbours on the same stores.
func canMerge(a, b *region.Region) bool {
	return (precedes(a, b) || precedes(b, a)) && len(a.Peers) == len(b.Peers) &&
		!slices.ContainsFunc(a.Peers, func(p region.Peer) bool { _, has := b.PeerOn(p.StoreID); return !has })
}

func precedes(a, b *region.Region) bool {
	return len(a.Range.End) > 0 && bytes.Equal(a.Range.End, b.Range.Start)
}

// batch returns the region's pairs.
func (s *state) batch() *engine.Batch {
	b := new(engine.Batch)
	for k, key := range s.keys {
		for f, cf := range families {
			if value, ok := strings.CutPrefix(s.data[k][f], "="); ok && s.holds(k) {
				b.Put(cf, []byte(key), []byte(value))
			}
		}
	}
	return b
}
