// The copies invariant: what a region has applied survives the loss of any minority of its voters.
//
// durable-quorum checks an entry once, when it is committed. But an entry is useless without the
// state that precedes it. That state may come from another region through a split or merge, and a
// store can lose it long after the commit.

package sim

import (
	"fmt"
	"strings"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// checkCopies checks that every majority of a region's voters includes one that could compute the
// region's latest state from its own disks. It runs after every disk write.
func (c *Cluster) checkCopies() {
	if c.meter != nil {
		return // a measurement loses no disks and may have thousands of regions
	}
	for _, h := range c.model.Live {
		state := h.Last()
		hasNoCopy := func(voter region.Peer) bool { return c.lacks(voter, state) != "" }
		if !state.Quorum(hasNoCopy) {
			continue
		}
		var reasons []string
		for _, peer := range state.Peers {
			if reason := c.lacks(peer, state); reason != "" {
				reasons = append(reasons, fmt.Sprintf("store %d %s", peer.StoreID, reason))
			}
		}
		c.fail("copies", "region %d would lose its state after entry %d if a minority of its voters failed: %s",
			h.ID, state.Entry.Index, strings.Join(reasons, "; "))
	}
}

// lacks explains why a peer couldn't compute a given state of its region, or returns "" if it
// could.
func (c *Cluster) lacks(peer region.Peer, state *regionmodel.State) string {
	r := c.process(peer.StoreID).replica(state.ID)
	if _, hasBase := r.base(); hasBase && r.peer < peer.ID {
		return fmt.Sprintf("has only a removed peer's data for region %d", r.id)
	}
	return r.lacks(state.Entry.Index)
}

// lacks explains why the store couldn't compute the region's state after the entry at index, even
// if it knew the entry was committed. It returns "" if the store could. It also returns "" while
// the simulator doesn't know what is on the store's disks because one of them has failed.
func (r *replicaState) lacks(index uint64) string {
	if !r.p.loaded || r.p.logFailed || r.p.corrupted {
		return ""
	}
	base, hasBase := r.base()
	if !hasBase {
		if reason := r.lacksSplit(); reason != "" {
			return reason
		}
		base = replica.InitialPosition.Index
	}

	// The store must apply the entries after base, and each merge among them needs its source.
	h := r.history()
	if base < index && !r.hasDurably(&h.At(index).Entry) {
		return fmt.Sprintf("is missing entry %d of region %d", index, r.id)
	}
	for i := base + 1; i <= index; i++ {
		state := h.At(i)
		merge, isMerge := state.Command.(command.CommitMerge)
		if !isMerge || !state.Effective {
			continue
		}
		if reason := r.p.replica(merge.Source).lacks(merge.Index - 1); reason != "" {
			return fmt.Sprintf("can't apply the merge in entry %d of region %d because it %s", i, r.id, reason)
		}
	}
	return ""
}

// hasDurably reports whether the store's log has an entry and would keep it through a crash.
func (r *replicaState) hasDurably(e *raft.Entry) bool {
	if last := r.durable.last; last.Index < e.Index || last.Term < e.Term {
		return false
	}
	if !r.p.Running() { // the log can't be read while the store is down
		return true
	}
	term, err := r.p.Log.Term(r.id, e.Index)
	return err != nil || term == e.Term // a snapshot that isn't durable yet may have replaced the log
}

// lacksSplit explains why the store, which has no data for the region, can't get it from the split
// that created the region. It returns "" if the store can.
func (r *replicaState) lacksSplit() string {
	if r.tombstone != 0 {
		return fmt.Sprintf("has destroyed its peer of region %d", r.id)
	}
	split := r.history().SplitBy
	if split == nil {
		return fmt.Sprintf("has no data for region %d", r.id)
	}
	parent := r.p.replica(split.ID)
	if base, hasBase := parent.base(); hasBase && base >= split.Entry.Index {
		return fmt.Sprintf("is past the split in entry %d of region %d, but has no data for region %d",
			split.Entry.Index, split.ID, r.id)
	}
	return parent.lacks(split.Entry.Index)
}

// base returns the index of the state the store holds, either as data or as an accepted snapshot.
func (r *replicaState) base() (index uint64, has bool) {
	if n := len(r.written); n > 0 && r.written[n-1].installing && r.peer > r.tombstone {
		return max(r.applied, r.written[n-1].truncated.Index), true
	}
	return r.applied, r.exists
}
