// What an entry does to its region. These functions modify the new state s, which starts as a
// shallow copy of the region's last state. The two states share their slices, so a function must
// replace a slice rather than modify it. An error means that no correct store would commit the
// entry.

package regionmodel

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/region/regionbin"
	"tinykv/raft"
)

// execute applies s.Entry to s. A split, a merge prepare or a merge commit has no effect if it was
// proposed at a different epoch. For a write, only the epoch's version has to match.
func (m *Model) execute(h *History, s *State) (err error) {
	if s.Entry.Type == raft.EntryConfChange {
		return m.changeMembers(h, s)
	}
	if len(s.Entry.Data) == 0 { // a no-op
		return nil
	}
	if s.Command, err = command.Decode(s.Entry.Data); err != nil {
		return err
	}
	switch c := s.Command.(type) {
	case command.Write:
		if c.Epoch.Version == s.Epoch.Version {
			return m.write(s, c.Batch)
		}
	case command.Split:
		if c.Epoch == s.Epoch {
			return m.split(h, s, c.Regions)
		}
	case command.PrepareMerge:
		if c.Epoch == s.Epoch && !s.IsJoint() {
			prepareMerge(s, &c)
		}
	case command.CommitMerge:
		if c.Epoch == s.Epoch {
			return m.commitMerge(s, &c)
		}
	case command.RollbackMerge:
		if s.Merging != nil && s.Merging.Prepared == (raftlog.Position{Index: c.Index, Term: c.Term}) {
			return rollbackMerge(h, s)
		}
	case command.CompactLog:
		s.Effective = true
	case command.ComputeChecksum: // read-only
	default:
		panic(fmt.Sprintf("regionmodel: unknown command %T", c))
	}
	return nil
}

// KeysOf returns the keys that an operation may change.
func KeysOf(op *engine.Op) region.Range {
	if op.Kind == engine.OpDeleteRange {
		return region.Range{Start: op.Key, End: op.Value}
	}
	// The key followed by a zero byte is the next possible key, so this range contains only op.Key.
	return region.Range{Start: op.Key, End: slices.Concat(op.Key, []byte{0})}
}

// write applies a batch to the pairs in s. All keys in the batch must be in the region.
func (m *Model) write(s *State, b *engine.Batch) error {
	s.Pairs = slices.Clone(s.Pairs)
	for op := range b.Ops() {
		if op.RaisesSafePoint() { // the safe point belongs to the store, not to a region
			continue
		}
		if keys := KeysOf(&op); !s.Range.Intersect(keys).Equal(keys) {
			return fmt.Errorf("it writes keys %v, outside the region", keys)
		}
		s.Pairs.Apply(&op)
	}
	m.writes++
	s.LastWrite = m.writes
	s.Effective = true
	return nil
}

// changeMembers applies s.Entry, a configuration change, to the peers and configuration of s.
func (m *Model) changeMembers(h *History, s *State) error {
	cc, err := raft.DecodeConfChange(s.Entry.Data)
	if err != nil {
		return err
	}
	if len(cc.Changes) == 0 { // an empty change ends a joint configuration
		leaveJoint(h, s)
		return nil
	}

	// The context holds the epoch at which the change was proposed and the peer it applies to.
	if len(cc.Context) == 0 {
		return errors.New("the change doesn't say which peer it concerns")
	}
	context := regionbin.NewDecoder(cc.Context[1:]) // the first byte is the format version
	proposedAt := region.Epoch{ConfVer: context.Number(), Version: context.Number()}
	peer := context.Peer()
	if proposedAt.ConfVer != s.Epoch.ConfVer || s.IsJoint() {
		return nil // the change has no effect: it is stale, or another one is in progress
	}
	if err := m.checkPeer(s, peer); err != nil {
		return err
	}

	m.peerIDs[peer.ID] = true
	s.Peers = slices.DeleteFunc(slices.Clone(s.Peers), func(p region.Peer) bool { return p == peer })
	if cc.Changes[0].Type != raft.ConfChangeRemoveNode {
		s.Peers = append(s.Peers, peer)
	}
	s.Conf = changedConf(s.Conf, cc.Changes)
	s.Epoch.ConfVer++
	s.BeforeChange = h.Last()
	s.Effective = true
	return nil
}

// checkPeer checks that the peer named in a change is a member or could become one.
func (m *Model) checkPeer(s *State, peer region.Peer) error {
	existing, storeHasPeer := s.PeerOn(peer.StoreID)
	switch {
	case existing == peer:
		return nil
	case storeHasPeer:
		return fmt.Errorf("it changes peer %v, but that store has peer %d", peer, existing.ID)
	case m.peerIDs[peer.ID]:
		return fmt.Errorf("it changes peer %v, whose id was already used", peer)
	}
	return nil
}

// changedConf returns the configuration that results from one or two changes. A list of two changes
// replaces a voter through a joint configuration: the first promotes a learner, and the second
// demotes the old voter when the joint configuration ends.
func changedConf(old raft.ConfState, changes []raft.ConfChangeSingle) raft.ConfState {
	conf := raft.ConfState{
		Voters:   without(old.Voters, changes[0].NodeID),
		Learners: without(old.Learners, changes[0].NodeID),
	}
	switch changes[0].Type {
	case raft.ConfChangeAddNode:
		conf.Voters = with(conf.Voters, changes[0].NodeID)
	case raft.ConfChangeAddLearner:
		conf.Learners = with(conf.Learners, changes[0].NodeID)
	}
	if len(changes) > 1 {
		replaced := changes[1].NodeID
		conf.Voters = without(conf.Voters, replaced)
		conf.VotersOutgoing = old.Voters
		conf.LearnersNext = []uint64{replaced}
		conf.AutoLeave = true
	}
	return conf
}

// leaveJoint ends the joint configuration of s, if any. The demoted voters become learners.
func leaveJoint(h *History, s *State) {
	if s.IsJoint() {
		s.Conf = raft.ConfState{Voters: s.Conf.Voters, Learners: with(s.Conf.Learners, s.Conf.LearnersNext...)}
		s.BeforeChange = h.Last()
	}
}

// with returns a new sorted list that combines ids and more.
func with(ids []uint64, more ...uint64) []uint64 {
	return slices.Sorted(slices.Values(slices.Concat(ids, more)))
}

func without(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
}

// split creates the new regions. The old region keeps the keys before the start of the first new
// region.
func (m *Model) split(h *History, s *State, regions []command.NewRegion) error {
	parent := h.Last()
	s.Epoch.Version += uint64(len(regions))
	s.Range.End = regions[0].Start
	s.Pairs = parent.Pairs.In(s.Range)
	s.Effective = true

	place := slices.Index(m.Live, h) + 1 // in Live, the new regions follow the old region
	for i, r := range regions {
		keys := region.Range{Start: r.Start, End: parent.Range.End}
		if i+1 < len(regions) {
			keys.End = regions[i+1].Start
		}
		if err := m.checkNewRegion(parent, &r, keys); err != nil {
			return err
		}
		child := m.create(firstState(parent, &r, keys, s.Epoch))
		child.Parent = parent.Region
		child.SplitBy = s
		m.Live = slices.Insert(m.Live, place+i, child)
	}
	return nil
}

// checkNewRegion checks that a split of parent may create the region r with the given keys.
func (m *Model) checkNewRegion(parent *State, r *command.NewRegion, keys region.Range) error {
	switch {
	case m.byID[r.ID] != nil:
		return fmt.Errorf("it creates region %d, whose id was already used", r.ID)
	case keys.IsEmpty() || bytes.Compare(keys.Start, parent.Range.Start) <= 0:
		return fmt.Errorf("it creates region %d with keys %v", r.ID, keys)
	case len(r.PeerIDs) != len(parent.Peers):
		return fmt.Errorf("it creates region %d with %d peers", r.ID, len(r.PeerIDs))
	case slices.ContainsFunc(r.PeerIDs, func(id uint64) bool { return m.peerIDs[id] }):
		return fmt.Errorf("it creates region %d with peers %v, but an id was already used", r.ID, r.PeerIDs)
	}
	return nil
}

// firstState returns the initial state of a region created by a split. Each peer has the same store
// and role as the parent's peer at the same position in the list.
func firstState(parent *State, r *command.NewRegion, keys region.Range, epoch region.Epoch) *State {
	s := &State{
		Region:    region.Region{ID: r.ID, Epoch: epoch, Range: keys},
		Pairs:     parent.Pairs.In(keys),
		LastWrite: parent.LastWrite,
	}
	newID := map[uint64]uint64{}
	for i, p := range parent.Peers {
		newID[p.ID] = r.PeerIDs[i]
		s.Peers = append(s.Peers, region.Peer{ID: r.PeerIDs[i], StoreID: p.StoreID})
	}
	renamed := func(ids []uint64) (result []uint64) {
		for _, id := range ids {
			result = with(result, newID[id])
		}
		return result
	}
	s.Conf = raft.ConfState{
		Voters:         renamed(parent.Conf.Voters),
		Learners:       renamed(parent.Conf.Learners),
		VotersOutgoing: renamed(parent.Conf.VotersOutgoing),
		LearnersNext:   renamed(parent.Conf.LearnersNext),
		AutoLeave:      parent.Conf.AutoLeave,
	}
	return s
}

// prepareMerge freezes the region: it serves nothing until the merge is committed or rolled back.
func prepareMerge(s *State, c *command.PrepareMerge) {
	s.Epoch.ConfVer++
	s.Epoch.Version++
	s.Merging = &replica.Merging{
		Target:      c.Target,
		TargetEpoch: c.TargetEpoch,
		Prepared:    raftlog.Position{Index: s.Entry.Index, Term: s.Entry.Term},
	}
	s.Effective = true
}

// commitMerge merges the source region into s, its left neighbour. The source must be prepared for
// exactly this merge.
//
// Region.Merged lists the ids of the regions that were merged into a region. A store keeps only the
// most recent ids. The model keeps them all, because no test has enough merges to reach the limit.
func (m *Model) commitMerge(s *State, c *command.CommitMerge) error {
	source := m.byID[c.Source]
	if source == nil || source.IsMerged() {
		return fmt.Errorf("it takes over region %d, which doesn't exist", c.Source)
	}
	from := source.Last()
	prepared := replica.Merging{
		Target:      s.ID,
		TargetEpoch: s.Epoch,
		Prepared:    raftlog.Position{Index: c.Index, Term: c.Term},
	}
	if !from.hasMerging(&prepared) || !CanMerge(&from.Region, &s.Region) {
		return fmt.Errorf("it takes over %v, which is not prepared for this merge", from)
	}

	s.Range.End = from.Range.End
	s.Pairs = slices.Concat(s.Pairs, from.Pairs)
	s.Epoch.Version = max(s.Epoch.Version, from.Epoch.Version) + 1
	s.Merged = slices.Concat(from.Merged, s.Merged, []uint64{from.ID})
	s.LastWrite = max(s.LastWrite, from.LastWrite)
	s.Effective = true
	source.MergedBy = s
	m.Live = slices.DeleteFunc(m.Live, func(h *History) bool { return h == source })
	return nil
}

// rollbackMerge undoes prepareMerge. This is impossible once the target has committed the merge.
func rollbackMerge(h *History, s *State) error {
	if h.IsMerged() {
		return fmt.Errorf("it rolls the merge back, but region %d has committed the merge", h.MergedBy.ID)
	}
	s.Merging = nil
	s.Epoch.Version++
	s.Effective = true
	return nil
}

// CanMerge reports whether target is source's left neighbour and has peers on the same stores.
func CanMerge(source, target *region.Region) bool {
	for _, p := range source.Peers {
		if _, has := target.PeerOn(p.StoreID); !has {
			return false
		}
	}
	return len(source.Peers) == len(target.Peers) && precedes(target, source)
}

// precedes reports whether a is b's left neighbour. An empty End means the end of the key space.
func precedes(a, b *region.Region) bool {
	return len(a.Range.End) > 0 && bytes.Equal(a.Range.End, b.Range.Start)
}
