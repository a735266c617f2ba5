// The invariant copies: no minority of a region's voters can take away what the region has applied.
//
// durable-quorum looks at an entry once, when it is committed. But an entry is useless without the
// state before it. That state may come from another region, by a split or a merge, and a store can
// lose it long after the commit.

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

// checkCopies checks that each majority of a region's voters has a voter that could compute the
// region's newest state from its own disks. It runs after each write to a disk.
func (c *Cluster) checkCopies() {
	if c.meter != nil {
		return // a measurement has no faults, and may have thousands of regions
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

// lacks says why a peer couldn't compute a state of its region. It returns "" if the peer could.
func (c *Cluster) lacks(peer region.Peer, state *regionmodel.State) string {
	r := c.process(peer.StoreID).replica(state.ID)
	if _, hasBase := r.base(); hasBase && r.peer < peer.ID {
		return fmt.Sprintf("has only a removed peer's data for region %d", r.id)
	}
	return r.lacks(state.Entry.Index)
}

// lacks says why the store couldn't compute the region's state after the entry at index, even if it
// knew that this entry is committed. It returns "" if the store could. It also returns "" while the
// simulator doesn't know what is on the store's disks, because one of them has failed.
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

// hasDurably reports whether the store's log has an entry, and would keep it in a crash.
func (r *replicaState) hasDurably(e *raft.Entry) bool {
	if last := r.durable.last; last.Index < e.Index || last.Term < e.Term {
		return false
	}
	if !r.p.Running() { // the log of a store that is down can't be read
		return true
	}
	term, err := r.p.Log.Term(r.id, e.Index)
	return err != nil || term == e.Term // a snapshot that is not durable yet may have replaced the log
}

// lacksSplit says why the store, which has no data of the region, can't get the data from the split
// that has created the region. It returns "" if the store can.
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

// base returns the index of the state that the store has as data, or as an accepted snapshot.
func (r *replicaState) base() (index uint64, has bool) {
	if n := len(r.written); n > 0 && r.written[n-1].installing && r.peer > r.tombstone {
		return max(r.applied, r.written[n-1].truncated.Index), true
	}
	return r.applied, r.exists
}
