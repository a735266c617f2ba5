// Merges: which ones the nemesis requests, and what the model expects.
// kv/raftstore/replica/merge.go has the protocol.

package sim

import (
	"bytes"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// mergeRegions merges a region into a neighbour with peers on the same stores. Often the target
// changes at the same time, so the merge may have to be rolled back, or a store crashes.
func (c *Cluster) mergeRegions() {
	var pairs [][2]uint64
	for i, right := range c.model.ordered[1:] {
		if left := c.model.ordered[i]; sameStores(left.state().region, right.state().region) {
			pairs = append(pairs, [2]uint64{left.id, right.id}, [2]uint64{right.id, left.id})
		}
	}
	if len(pairs) == 0 {
		return
	}
	pair := pairs[c.rnd.IntN(len(pairs))]
	source, target := pair[0], pair[1]
	leader := c.leader(source)
	if leader == nil {
		return
	}
	disturbance := c.rnd.IntN(4)
	if disturbance == 0 {
		c.crashDuringChange()
	}
	c.do(Decision{Verb: VerbMerge, Region: source, Store: leader.p.id, Value: target})
	switch disturbance {
	case 1:
		c.splitRegion(target)
	case 2:
		c.changeMembers(c.randomStore(), target)
	}
}

func sameStores(a, b region.Region) bool {
	return len(a.Peers) == len(b.Peers) &&
		!slices.ContainsFunc(a.Peers, func(p region.Peer) bool { _, has := b.PeerOn(p.StoreID); return !has })
}

// prepareMerge returns the state of a region that serves nothing until the merge is committed or
// rolled back.
func (g *regionModel) prepareMerge(cmd *command.PrepareMerge, at raftlog.Position) *regionState {
	g.c.cover("merge prepared")
	g.c.annotate("region %d is to be merged into region %d", g.id, cmd.Target)
	frozen := *g.state()
	frozen.region.Epoch.ConfVer++
	frozen.region.Epoch.Version++
	frozen.merging = &replica.Merging{Target: cmd.Target, TargetEpoch: cmd.TargetEpoch, Prepared: at}
	return &frozen
}

// commitMerge returns the state of a region that takes over its neighbour with the entry at index.
// The neighbour must be prepared for exactly this merge.
func (g *regionModel) commitMerge(cmd *command.CommitMerge, index uint64) *regionState {
	source := g.regions[cmd.Source]
	want := replica.Merging{
		Target:      g.id,
		TargetEpoch: cmd.Epoch,
		Prepared:    raftlog.Position{Index: cmd.Index, Term: cmd.Term},
	}
	if m := source.state().merging; m == nil || *m != want || source.isMerged() {
		g.c.fail("coverage", "region %d takes over region %d, which is not prepared for that: %+v",
			g.id, cmd.Source, source.state())
	}
	g.c.cover("merge committed")
	g.c.annotate("region %d is merged into region %d", source.id, g.id)
	source.merged = position{g.id, index}
	g.ordered = slices.DeleteFunc(g.ordered, func(o *regionModel) bool { return o == source })
	union, from := *g.state(), source.state().region
	if len(from.Range.End) > 0 && bytes.Equal(from.Range.End, union.region.Range.Start) {
		union.region.Range.Start = from.Range.Start
	} else {
		union.region.Range.End = from.Range.End
	}
	union.region.Epoch.Version = max(union.region.Epoch.Version, from.Epoch.Version) + 1
	return &union
}

// rollbackMerge returns the state of a region after a rollback. The region serves again only if cmd
// names its pending merge.
func (g *regionModel) rollbackMerge(cmd *command.RollbackMerge) *regionState {
	frozen := g.state()
	if m := frozen.merging; m == nil || m.Prepared != (raftlog.Position{Index: cmd.Index, Term: cmd.Term}) {
		return frozen
	}
	if g.isMerged() {
		g.c.fail("coverage", "region %d serves again, but region %d has taken it over", g.id, g.merged.region)
	}
	g.c.cover("merge rolled back")
	g.c.annotate("region %d is not merged", g.id)
	serving := *frozen
	serving.merging = nil
	serving.region.Epoch.Version++
	return &serving
}

// isMerged reports whether the region is part of another one.
func (g *regionModel) isMerged() bool { return g.merged != (position{}) }

// hasApplied reports whether the data of the store includes an entry of the region. If the region
// was merged, the target's data includes all its entries once the target has applied the merge.
func (r *replicaState) hasApplied(index uint64) bool {
	if r.applied >= index {
		return true
	}
	into := r.model().merged
	return into.region != 0 && r.p.replica(into.region).hasApplied(into.index)
}
