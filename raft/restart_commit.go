package raft

import "fmt"

// A restart derives a commit index from the configuration changes in the log.
//
// A node switches to a configuration when it applies the change. That is safe only while the node
// is at most one change behind its own log, because only neighbouring configurations have quorums
// that overlap (dissertation §4.1). A running node keeps this bound: a leader appends a change only
// after it has applied the previous one, so each change arrives with a commit index that covers the
// previous change.
//
// A crash can keep the entries and lose that commit index (doc.go, rule 1). The node would then
// campaign with a quorum that is two changes old, and could win without a committed entry.

// commitEarlierChanges raises the commit index to the last but one configuration change in the log.
// The last change proves that this one is committed. A Storage error is wrapped.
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
