// A follower appends no command of a Version that it has not reached.
//
// Raft assumes that a peer which has an entry can apply it. After a merge that can be false: the
// target's peer needs the source's data, and its store may have destroyed the source meanwhile. If
// such a peer went on acknowledging, writes and splits would be committed of which only the leader
// has a usable copy. So a follower first applies the split or merge that has raised the Version:
//
//	leader's log   put (Version 1)   CommitMerge (Version 1)   put (Version 3)   Split (Version 3)
//	follower       appends these two, and applies them       │ appends these two afterwards
//
// The follower needs no later entry for that. A leader proposes at a new Version only after it has
// applied the change, so each append with such a command says that the change is committed.

package replica

import (
	"errors"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/raft"
)

// earlyAppend is an append that waits until the follower has reached a later Version. For raft, it
// is a message that the network has delayed.
type earlyAppend struct {
	message Message
	version uint64 // the Version of the region when the wait began
	after   uint64 // the index of the last entry that the follower could append
}

// stepAppendFromAhead processes a MsgApp from a leader whose Version is higher than this peer's.
// Raft gets only the entries before the first command of a later Version. The other entries wait
// for stepEarlyAppend.
func (r *Replica) stepAppendFromAhead(m *Message) error {
	if r.followsEarlyAppend(&m.Raft) {
		// Raft would reject this append, and the leader would send the same entries again and
		// again. One rejection after the wait is enough, so only the newest append is kept.
		r.early.message = *m
		return nil
	}
	n := slices.IndexFunc(m.Raft.Entries, r.hasLaterVersion)
	if n < 0 {
		return r.node.Step(m.Raft)
	}
	first, rest := splitAppend(m.Raft, n)
	if err := r.node.Step(first); err != nil {
		return err
	}
	// The rest is worth keeping only if raft has taken the first part. Otherwise the leader probes.
	term, err := r.node.TermOf(rest.Index)
	if errors.Is(err, raft.ErrUnavailable) || errors.Is(err, raft.ErrCompacted) {
		return nil
	}
	if err == nil && term == rest.LogTerm && rest.Term == r.node.Term() {
		r.early = &earlyAppend{message: *m, version: r.region.Epoch.Version, after: rest.Index}
		r.early.message.Raft = rest
	}
	return err
}

// followsEarlyAppend reports whether the append m continues the entries that wait, while this peer
// is still applying the entries before them.
func (r *Replica) followsEarlyAppend(m *raft.Message) bool {
	e := r.early
	applying := r.applied.Index < r.node.HardState().Commit
	return e != nil && applying && m.Term == e.message.Raft.Term && m.Index > e.after
}

// splitAppend divides a MsgApp into one with its first n entries, and one with the others.
func splitAppend(m raft.Message, n int) (first, rest raft.Message) {
	first, rest = m, m
	first.Entries = m.Entries[:n]
	rest.Entries = m.Entries[n:]
	if n > 0 {
		last := &m.Entries[n-1]
		rest.Index = last.Index
		rest.LogTerm = last.Term
	}
	return first, rest
}

// hasLaterVersion reports whether an entry was proposed at a Version that this peer has not
// reached. The entry must have passed checkEntry.
func (r *Replica) hasLaterVersion(e raft.Entry) bool {
	if e.Type == raft.EntryConfChange {
		_, change, _ := decodeConfChange(e.Data)
		return change.epoch.Version > r.region.Epoch.Version
	}
	return command.EpochOf(e.Data).Version > r.region.Epoch.Version
}

// stepEarlyAppend processes the append that has waited, if the Version has changed since. Without
// it, the leader would send the entries again only after its next heartbeat. The error comes from
// the log.
func (r *Replica) stepEarlyAppend() error {
	e := r.early
	if e == nil || e.version == r.region.Epoch.Version {
		return nil
	}
	r.early = nil
	err := r.Step(&e.message)
	if errors.As(err, new(*RefusedError)) {
		return nil // its sender was removed meanwhile, for example
	}
	return err
}
