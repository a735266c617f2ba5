// The model of the cluster: what each region's log, range, peers and data must be. The first store
// that applies an entry defines it; the model checks the entry, applies it, and is compared with
// every other store.

package sim

import (
	"bytes"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/simkit"
	"tinykv/raft"
)

// model is the expected state of the cluster.
type model struct {
	c       *Cluster
	regions map[uint64]*regionModel
	ordered []*regionModel        // by range. They partition the key space
	data    pairs                 // the pairs of all regions, each at its last entry
	writes  map[uint32]writeState // by value
	swaps   map[uint32]*attempt   // by value, those that were proposed
	peers   map[uint64]bool       // all ids of peers that were ever used

	collected map[string]uint64 // the safe point of the last collection, by encoded key
}

// regionModel is the expected state of a region.
type regionModel struct {
	*model
	id      uint64
	entries []modelEntry
	acked   uint64               // the greatest index that was acknowledged to a client
	leaders map[uint64]uint64    // the store that leads, by term
	votes   map[[2]uint64]uint64 // the candidate, by voter and term
	merged  position             // the entry that has merged it into another region
}

// modelEntry is an applied entry and the state after it. The first one stands for the beginning of
// the region.
type modelEntry struct {
	term      uint64
	hash      uint64
	checksum  uint64  // the checksum of the region's data
	safePoint uint64  // to which some of that data was collected
	compactTo uint64  // up to which index it allows the log to be compacted, or 0
	reported  *uint64 // the result of the first replica, if the entry is a consistency check
	state     *regionState
}

// regionState is a region with its Raft configuration.
type regionState struct {
	region   region.Region
	conf     raft.ConfState
	merging  *replica.Merging // set while the region is being merged into another one
	previous *regionState     // before the last change of the members; nil for the initial state
}

func (s *regionState) equal(o *regionState) bool {
	return s.region.ID == o.region.ID && s.region.Epoch == o.region.Epoch && s.region.Range.Equal(o.region.Range) &&
		slices.Equal(s.region.Peers, o.region.Peers) && slices.Equal(s.conf.Voters, o.conf.Voters) &&
		slices.Equal(s.conf.VotersOutgoing, o.conf.VotersOutgoing) && slices.Equal(s.conf.Learners, o.conf.Learners) &&
		slices.Equal(s.conf.LearnersNext, o.conf.LearnersNext) &&
		(s.merging == nil) == (o.merging == nil) && (s.merging == nil || *s.merging == *o.merging)
}

// position is an entry of a region's log.
type position struct{ region, index uint64 }

// writeState is the outcome of a write.
type writeState struct {
	at      position // where it was applied, or zero
	refused bool     // the client was told that it will never take effect
}

// newModel returns the model of a cluster with regions in key order.
func newModel(c *Cluster, initial []region.Region) *model {
	m := &model{c: c, regions: map[uint64]*regionModel{}, writes: map[uint32]writeState{}, swaps: map[uint32]*attempt{},
		peers: map[uint64]bool{}, collected: map[string]uint64{}}
	for _, r := range initial {
		state := &regionState{region: r}
		for _, p := range r.Peers {
			state.conf.Voters = append(state.conf.Voters, p.ID)
		}
		m.ordered = append(m.ordered, m.create(state))
	}
	return m
}

// create adds a region with the data that the model has in its range.
func (m *model) create(state *regionState) *regionModel {
	first := replica.InitialPosition
	g := &regionModel{
		model:   m,
		id:      state.region.ID,
		acked:   first.Index,
		leaders: map[uint64]uint64{},
		votes:   map[[2]uint64]uint64{},
	}
	g.entries = []modelEntry{{term: first.Term, checksum: m.data.in(state.region.Range).checksum(), state: state,
		safePoint: m.safePointIn(state.region.Range)}}
	if m.regions[g.id] != nil {
		m.c.fail("epoch", "a split creates region %d, which exists", g.id)
	}
	m.regions[g.id] = g
	g.checkPeers(nil, state)
	return g
}

// owner returns the region that has a key now.
func (m *model) owner(key []byte) *regionModel {
	return m.ordered[slices.IndexFunc(m.ordered, func(g *regionModel) bool {
		return g.state().region.Range.Contains(key)
	})]
}

// state returns the state after the last entry.
func (g *regionModel) state() *regionState { return g.entries[len(g.entries)-1].state }

// recordLeader checks that a term has one leader.
func (g *regionModel) recordLeader(r *replicaState, term uint64) {
	if other, ok := g.leaders[term]; ok && other != r.p.id {
		r.fail("election-safety", "stores %d and %d lead term %d", other, r.p.id, term)
	}
	g.leaders[term] = r.p.id
	if r.view.Joint != nil {
		g.c.cover("elected in a joint configuration")
	}
}

// recordVote checks that a peer votes for one candidate in a term, whatever happens to its store.
func (g *regionModel) recordVote(r *replicaState, vote *raft.Message) {
	key := [2]uint64{vote.From, vote.Term}
	if other, ok := g.votes[key]; ok && other != vote.To {
		r.fail("election-safety", "peer %d votes for peers %d and %d in term %d", vote.From, other, vote.To, vote.Term)
	}
	g.votes[key] = vote.To
}

// at returns the entry at index, or nil if no store has applied it.
func (g *regionModel) at(index uint64) *modelEntry {
	if first := replica.InitialPosition.Index; index >= first && index-first < uint64(len(g.entries)) {
		return &g.entries[index-first]
	}
	return nil
}

// apply checks an entry that a store has applied. state is the region's state on the store after
// its write.
func (g *regionModel) apply(r *replicaState, e *raft.Entry, state *regionState) {
	h := hashBytes(simkit.Mix(simkit.EmptyHash, e.Term, uint64(e.Type)), e.Data)
	if known := g.at(e.Index); known != nil {
		if known.term != e.Term || known.hash != h {
			r.fail("state-machine-safety", "applied %s, but another store has applied another entry, of term %d",
				g.c.describeEntry(e), known.term)
		}
		return
	}
	if g.at(e.Index-1) == nil {
		r.fail("apply-order", "applied entry %d, but no store has applied the one before", e.Index)
	}
	last := g.entries[len(g.entries)-1]
	if !g.isMerged() { // otherwise the entry has no effect, and some stores have deleted the log
		r.checkDurableQuorum(e, last.state)
	}
	next := modelEntry{term: e.Term, hash: h, checksum: last.checksum, safePoint: last.safePoint, state: last.state}
	switch {
	case e.Type == raft.EntryConfChange && len(e.Data) == 0 && last.state.isJoint():
		next.state = last.state.leaveJoint()
	case e.Type == raft.EntryConfChange && state.region.Epoch.ConfVer != last.state.region.Epoch.ConfVer:
		next.state = &regionState{region: state.region, conf: state.conf, previous: last.state}
		g.checkJoint(last.state, next.state)
		g.checkPeers(last.state, next.state)
	case e.Type == raft.EntryNormal && len(e.Data) > 0:
		g.applyCommand(r, e, &next)
	}
	g.entries = append(g.entries, next)
	if next.state.region.Epoch.Version != last.state.region.Epoch.Version {
		g.checkCoverage()
		g.checkLeases()
	}
}

func (g *regionModel) applyCommand(r *replicaState, e *raft.Entry, next *modelEntry) {
	decoded, err := command.Decode(e.Data)
	if err != nil {
		r.fail("disk", "applied entry %d: %v", e.Index, err)
	}
	epoch := next.state.region.Epoch
	switch d := decoded.(type) {
	case command.Write:
		if d.Epoch.Version == epoch.Version { // otherwise it has no effect
			g.applyWrite(r, position{g.id, e.Index}, &d)
		}
	case command.Split:
		if d.Epoch == epoch {
			next.state = g.split(&d)
		}
	case command.PrepareMerge:
		if d.Epoch == epoch && !next.state.isJoint() {
			next.state = g.prepareMerge(&d, raftlog.Position{Index: e.Index, Term: e.Term})
		}
	case command.CommitMerge:
		if d.Epoch == epoch {
			next.state = g.commitMerge(&d, e.Index)
		}
	case command.RollbackMerge:
		next.state = g.rollbackMerge(&d)
	case command.CompactLog:
		next.compactTo = d.Index
	}
	if !g.isMerged() {
		// otherwise the keys belong to another region now, and this one keeps its old data until it
		// is destroyed
		next.checksum = g.data.in(next.state.region.Range).checksum()
		next.safePoint = g.safePointIn(next.state.region.Range)
	}
}

func (g *regionModel) applyWrite(r *replicaState, at position, w *command.Write) {
	for op := range w.Batch.Ops() {
		if n, ok := valueOf(op.Value); ok && op.Kind == engine.OpPut {
			g.recordApplied(r, n, at)
			g.checkSwap(r, n, &op, at)
		}
	}
	for op := range w.Batch.Ops() {
		if !op.RaisesSafePoint() {
			g.data.apply(&op)
		}
	}
	g.recordCollection(w.Batch)
}

// recordApplied records where a value was written.
func (m *model) recordApplied(r *replicaState, n uint32, at position) {
	w := m.writes[n]
	if w.refused {
		r.fail("refused-applied", "%s is applied at %d, but its client was told that it never will be",
			valueName(n), at.index)
	}
	if w.at != (position{}) && w.at != at {
		r.fail("applied-once", "%s is applied at %v and at %v", valueName(n), w.at, at)
	}
	w.at = at
	m.writes[n] = w
}

// checkSwap checks that no other write came between the read and the write of a swap.
func (g *regionModel) checkSwap(r *replicaState, n uint32, op *engine.Op, at position) {
	a := g.swaps[n]
	if a == nil {
		return
	}
	if current := g.data.valueAt(op.CF, op.Key); current != a.old {
		r.fail("swap-atomic", "%s: it has read %s, but at %d it replaces %s",
			g.c.describeCall(a), valueName(a.old), at.index,
			valueName(current))
	}
}

// split applies a split: it creates the new regions and returns the state of the remaining one.
func (g *regionModel) split(cmd *command.Split) *regionState {
	old := g.state()
	g.c.cover("split")
	g.c.annotate("region %d is split", g.id)
	remaining := *old
	remaining.region.Epoch.Version += uint64(len(cmd.Regions))
	remaining.region.Range.End = cmd.Regions[0].Start
	place := 1 + slices.Index(g.ordered, g)
	for i := range cmd.Regions {
		n := &cmd.Regions[i]
		created := region.Region{
			ID:    n.ID,
			Epoch: remaining.region.Epoch,
			Range: region.Range{Start: n.Start, End: old.region.Range.End},
		}
		if i+1 < len(cmd.Regions) {
			created.Range.End = cmd.Regions[i+1].Start
		}
		ids := map[uint64]uint64{}
		for j, p := range old.region.Peers {
			ids[p.ID] = n.PeerIDs[j]
			created.Peers = append(created.Peers, region.Peer{ID: n.PeerIDs[j], StoreID: p.StoreID})
		}
		conf := raft.ConfState{Voters: renamed(old.conf.Voters, ids), Learners: renamed(old.conf.Learners, ids),
			VotersOutgoing: renamed(old.conf.VotersOutgoing, ids), LearnersNext: renamed(old.conf.LearnersNext, ids)}
		g.ordered = slices.Insert(g.ordered, place+i, g.create(&regionState{region: created, conf: conf}))
	}
	return &remaining
}

func renamed(members []uint64, ids map[uint64]uint64) (result []uint64) {
	for _, id := range members {
		result = append(result, ids[id])
	}
	slices.Sort(result)
	return result
}

// checkCoverage checks that the regions partition the key space.
func (m *model) checkCoverage() {
	var end []byte
	for i, g := range m.ordered {
		if keys := g.state().region.Range; !bytes.Equal(keys.Start, end) || keys.IsEmpty() || i > 0 && len(end) == 0 {
			m.c.fail("coverage", "region %d has the keys %v, but the region before it ends at %q", g.id, keys, end)
		} else {
			end = keys.End
		}
	}
	if len(end) > 0 {
		m.c.fail("coverage", "no region has the keys from %q", end)
	}
}

// checkPeers checks a change of the members. from is nil for a new region.
func (g *regionModel) checkPeers(from, to *regionState) {
	if from != nil {
		was, is := from.region, to.region
		if is.Epoch.ConfVer != was.Epoch.ConfVer+1 || is.Epoch.Version != was.Epoch.Version ||
			!is.Range.Equal(was.Range) {
			g.c.fail("epoch", "a change of the members turns %+v into %+v", was, is)
		}
	}
	var ids []uint64
	stores := map[uint64]bool{}
	for _, p := range to.region.Peers {
		ids = append(ids, p.ID)
		isNew := from == nil || !slices.Contains(from.region.Peers, p)
		if stores[p.StoreID] || isNew && g.peers[p.ID] {
			g.c.fail("epoch", "region %d has peers %v, but a store has one peer, and ids are never reused",
				g.id, to.region.Peers)
		}
		stores[p.StoreID], g.peers[p.ID] = true, true
	}
	members := slices.Concat(to.conf.Voters, to.conf.VotersOutgoing, to.conf.Learners)
	slices.Sort(ids)
	slices.Sort(members)
	if !slices.Equal(ids, slices.Compact(members)) {
		g.c.fail("epoch", "region %d has peers %v, but its Raft group has the configuration %+v",
			g.id, to.region.Peers, to.conf)
	}
}

// quorum reports whether more than half of the voters, in both configurations of a joint one,
// satisfy a condition.
func (s *regionState) quorum(condition func(region.Peer) bool) bool {
	for _, voters := range [][]uint64{s.conf.Voters, s.conf.VotersOutgoing} {
		n := 0
		for _, id := range voters {
			i := slices.IndexFunc(s.region.Peers, func(p region.Peer) bool { return p.ID == id })
			if i >= 0 && condition(s.region.Peers[i]) {
				n++
			}
		}
		if len(voters) > 0 && n <= len(voters)/2 {
			return false
		}
	}
	return true
}
