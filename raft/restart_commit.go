package raft

import "fmt"

// On restart, a node derives a commit index from the configuration changes in its log.
//
// A node switches to a configuration when it applies the change. This is safe only while the node
// is at most one change behind its own log, because only consecutive configurations have
// overlapping quorums (dissertation §4.1). A running node stays within this bound: a leader appends
// a change only after applying the previous one, so each change arrives with a commit index that
// covers the previous change.
//
// A crash can preserve the entries but lose that commit index (doc.go, rule 1). The node would then
// campaign with a quorum that is two changes old, and could win despite missing a committed entry.

// commitEarlierChanges advances the commit index to the second-to-last configuration change in the
// log. The last change proves that the one before it is committed. Storage errors are wrapped.
func (l *raftLog) commitEarlierChanges(maxBytes uint64) error {
	var previousChange uint64
	end := l.last() + 1
	for next := l.committed + 1; next < end; {
		entries, err := l.slice(next, end, maxBytes)
		if err != nil {
			return fmt.Errorf("raft: uncommitted entries starting at %d: %w", next, err)
		}
		for i := range entries {
			if entries[i].Type == EntryConfChange {
				l.committed = max(l.committed, previousChange)
				previousChange = entries[i].Index
			}
		}
		next += uint64(len(entries))
	}
	return nil
}
