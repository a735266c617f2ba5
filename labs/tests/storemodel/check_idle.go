// Checks for a store with no input left, which must have left nothing undone. A turn is one
// iteration of the store's loop, and a view is a peer's state as published by the store.

package storemodel

import (
	"cmp"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
)

// checkIdle checks a store that has handled all its input. The store must have closed its engine
// snapshots, answered the requests whose answers are known, discarded unused snapshot files, and
// applied its committed entries.
func (n *node) checkIdle() {
	// A Stream is a job that sends a region's snapshot to another store. Each one holds an engine
	// snapshot of the data and may hold an iterator.
	streams := running[store.Stream](n)
	otherOpen := n.Data.OpenIterators + n.LogEngine.OpenIterators + n.LogEngine.OpenSnapshots
	if n.Data.OpenSnapshots != streams || otherOpen > streams {
		n.failf("2cc.2", named("snapshots-closed", "only streams keep an engine snapshot or an iterator open"),
			"streams: %d; snapshots of the data: %d; other open handles: %d", streams, n.Data.OpenSnapshots, otherOpen)
	}
	if running[store.Apply](n) > 0 || running[store.SyncLog](n) > 0 {
		return // answers, files and entries may still be waiting for these jobs
	}
	for _, r := range n.pending() {
		if r.node == n {
			n.checkMayWait(r)
		}
	}
	n.checkSnapshotFiles()
	for _, h := range n.model.All {
		n.checkAllApplied(h.ID)
	}
}

// checkMayWait checks that the answer to a pending request is not yet known.
func (n *node) checkMayWait(r *request) {
	v := n.Views[r.regionID]
	r.waitsIn = cmp.Or(r.waitsIn, v.Term) // only the first check sets it
	if r.leaderOnly && !v.Leads() {
		n.failInvariant("one-answer", "2bc.4", "an answer to %s: the peer isn't the leader", r.Name)
	}
	if r.write == nil {
		return
	}
	applied := r.write.outcome.Applied
	switch {
	case applied != nil && applied.Entry.Index <= v.Applied.Index:
		n.failInvariant("one-answer", "2bb.7 2cc.13 5d.3", "an answer to %s: its entry is applied", r.Name)
	case r.waitsIn < v.Applied.Term:
		n.failInvariant("one-answer", "2bb.6 2cc.13 5d.3",
			"an answer to %s: an entry from a later term is applied", r.Name)
	case r.cancelled && !v.Leads():
		n.failInvariant("one-answer", "2bb.8", "an answer to %s: it is cancelled and the peer isn't the leader", r.Name)
	}
}

// checkSnapshotFiles checks that the store discards snapshot files it doesn't install. Such a file
// may remain until its peer's next turn, but not beyond the next tick. A tick doesn't give a
// hibernating peer a turn, so the check is skipped if hibernation is on.
func (n *node) checkSnapshotFiles() {
	if n.Clock() > n.filesAt { // a tick has passed since the last check
		n.oldFiles = n.files
		n.filesAt = n.Clock()
	}
	n.files = n.SnapshotFiles()
	for _, install := range n.installations() {
		n.files = slices.DeleteFunc(n.files, func(file string) bool { return file == install.File })
	}
	isOld := func(file string) bool { return slices.Contains(n.oldFiles, file) }
	if n.cfg.HibernateTicks == 0 && slices.ContainsFunc(n.files, isOld) {
		want := named("bounded", "it keeps only the snapshots it is installing")
		n.failf("2cc.8 3ba.9", want, "a tick later it still has the files %v", n.files)
	}
}

// checkAllApplied checks that a peer has applied its committed entries and that its view reflects
// them. Only a CommitMerge may remain unapplied, because it waits for the merge's source region.
func (n *node) checkAllApplied(id uint64) {
	r, exists := n.records[id]
	if !exists || r.Tombstone || n.logs[id].Install != nil {
		return
	}
	if n.Views[id].Applied.Index != r.applied {
		n.fail("2bc.10 5d.3", "the view of region %d shows applied index %d", id, r.applied)
	}
	if commit := n.logs[id].Hard.Commit; r.applied < commit {
		const maxBytes = 1 // the log returns at least one entry anyway
		next, err := n.Log.Entries(id, r.applied+1, r.applied+2, maxBytes)
		n.check(err == nil && command.IsCommitMerge(next[0].Data), "2ba.6 2cc.11",
			"region %d applies the committed entries up to %d", id, commit)
	}
}
