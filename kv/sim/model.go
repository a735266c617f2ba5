// The model of the cluster: package regionmodel, plus what the clients in a run have been told.

package sim

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// model is the expected state of the cluster.
type model struct {
	*regionmodel.Model
	acked       map[uint64]uint64               // by region: the highest index that a client has seen
	outcomes    map[uint32]*regionmodel.Outcome // by value
	swaps       map[uint32]*attempt             // by value: the swaps that were proposed
	checksums   map[position]uint64             // the first result of each consistency check
	collections []collection
}

// position identifies an entry in a region's log.
type position struct{ region, index uint64 }

func newModel(initial []region.Region) *model {
	return &model{
		Model:     regionmodel.New(initial),
		acked:     map[uint64]uint64{},
		outcomes:  map[uint32]*regionmodel.Outcome{},
		swaps:     map[uint32]*attempt{},
		checksums: map[position]uint64{},
	}
}

// ackedIndex returns the index that every read of a region must include.
func (m *model) ackedIndex(regionID uint64) uint64 {
	return max(m.acked[regionID], replica.InitialPosition.Index)
}

// outcome returns the outcome of the write with the n-th value.
func (m *model) outcome(n uint32) *regionmodel.Outcome {
	if m.outcomes[n] == nil {
		m.outcomes[n] = new(regionmodel.Outcome)
	}
	return m.outcomes[n]
}

// history returns the model of the replica's region, or nil if no split has created the region.
func (r *replicaState) history() *regionmodel.History { return r.p.c.model.Region(r.id) }

// require ends the run if the model has found a violation.
func (r *replicaState) require(v *regionmodel.Violation) {
	if v != nil {
		r.fail(v.Invariant, "expected: %s; got: %s", v.Want, v.Got)
	}
}

// applyToModel checks an entry that the store has applied. If no store has applied it before, the
// entry is added to the model.
func (r *replicaState) applyToModel(e *raft.Entry) {
	c := r.p.c
	h := r.history()
	before := h.Last()
	isNew := e.Index == before.Entry.Index+1
	// If the region has been merged, the entry has no effect and some stores have deleted their
	// logs, so a majority may no longer have the entry.
	if isNew && !h.IsMerged() {
		r.checkDurableQuorum(e, before)
	}
	r.require(c.model.Apply(h, e))
	after := h.At(e.Index)
	if compact, ok := after.Command.(command.CompactLog); ok {
		r.compactable = max(r.compactable, compact.Index)
	}

	// The rest runs once per entry that takes effect.
	if !isNew || !after.Effective {
		return
	}
	if write, ok := after.Command.(command.Write); ok {
		r.recordWrite(write.Batch, before, after)
		return
	}
	c.noteChange(after)
	if after.Epoch.Version != before.Epoch.Version {
		c.checkLeases(r.id)
	}
}

// noteChange adds a region change to the coverage points and the history page.
func (c *Cluster) noteChange(s *regionmodel.State) {
	switch cmd := s.Command.(type) {
	case command.Split:
		c.cover("split")
		c.annotate("region %d is split", s.ID)
	case command.PrepareMerge:
		c.cover("merge prepared")
		c.annotate("region %d is to be merged into region %d", s.ID, cmd.Target)
	case command.CommitMerge:
		c.cover("merge committed")
		c.annotate("region %d is merged into region %d", cmd.Source, s.ID)
	case command.RollbackMerge:
		c.cover("merge rolled back")
		c.annotate("region %d is not merged", s.ID)
	case nil: // the entry has no command, as in a membership change
		if s.IsJoint() {
			c.cover("joint change")
		}
	}
}

// recordWrite records that a write took effect between two states.
func (r *replicaState) recordWrite(b *engine.Batch, before, after *regionmodel.State) {
	c := r.p.c
	for op := range b.Ops() {
		if n, ok := valueOf(op.Value); ok && op.Kind == engine.OpPut {
			r.require(c.model.outcome(n).RecordEffect(writeName(n), after))
			r.checkSwap(n, &op, before)
		}
	}
	c.recordCollection(b, after)
}

func writeName(n uint32) string { return "the write of " + valueName(n) }

// checkSwap checks that no other write came between a swap's read and its write.
func (r *replicaState) checkSwap(n uint32, op *engine.Op, before *regionmodel.State) {
	c := r.p.c
	a := c.model.swaps[n]
	if a == nil {
		return
	}
	value, _ := before.Pairs.Get(op.CF, op.Key)
	if replaced, _ := valueOf(value); replaced != a.old {
		r.fail("swap-atomic", "%s: it read %s, but at %d it replaces %s",
			c.describeCall(a), valueName(a.old), before.Entry.Index+1, valueName(replaced))
	}
}

// acknowledge records that a client has seen a region at an index. Later reads must include it.
func (c *Cluster) acknowledge(regionID, index uint64) {
	c.model.acked[regionID] = max(c.model.acked[regionID], index)
	c.checkLeases(regionID)
}

// hasApplied reports whether the store's data includes an entry from the region. If the region was
// merged, the target's data includes all of its entries once the target has applied the merge.
func (r *replicaState) hasApplied(index uint64) bool {
	if r.applied >= index {
		return true
	}
	target := r.history().MergedBy
	return target != nil && r.p.replica(target.ID).hasApplied(target.Entry.Index)
}
