// Messages from other peers, and which of them are refused.

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Step processes a message sent to this store by another peer in the region. A RefusedError means
// that the message had no effect. Any other error comes from the log, and the store must stop.
func (r *Replica) Step(m *Message) error {
	if err := r.checkMessage(m); err != nil {
		return err
	}
	r.peers.insert(m.From)
	if contradiction := r.checkHeartbeat(&m.Raft); contradiction != nil {
		return r.retire(m.Raft, contradiction)
	}
	if m.GrantsNoLease {
		r.node.SkipLeaseRenewal()
	}
	if err := r.convertStepError(r.stepRaft(m)); err != nil {
		return err
	}
	r.heard(m)
	return nil
}

// stepRaft passes a message to raft. Part of an append may have to wait: see early_append.go.
func (r *Replica) stepRaft(m *Message) error {
	// A leader has no commands from a Version it hasn't reached itself. This holds even after a
	// crash, because raft doesn't let a restarted peer campaign until it has replayed its log.
	if m.Raft.Type == raft.MsgApp && m.Epoch.Version > r.region.Epoch.Version {
		return r.stepAppendFromAhead(m)
	}
	return r.node.Step(m.Raft)
}

// CheckPeers returns a RefusedError for the following, in this order:
//
//   - a message addressed to another peer (StalePeer);
//   - any message to a retired peer (Retired);
//   - a message from a member that doesn't come from that member's store (BadMessage);
//   - a removed sender, meaning one that is not a member and whose ConfVer is lower than ours
//     (StaleEpoch).
func (r *Replica) CheckPeers(m *Message) error {
	switch {
	case m.To.ID != r.peer.ID:
		return refuse(StalePeer, fmt.Errorf("it is for peer %v, but this is peer %v", m.To, r.peer))
	case r.retired != nil:
		return refuse(Retired, r.retired)
	case !r.comesFromItsStore(m.From):
		return refuse(BadMessage, fmt.Errorf("peer %d is not on store %d", m.From.ID, m.From.StoreID))
	case m.Epoch.ConfVer < r.region.Epoch.ConfVer && !slices.Contains(r.region.Peers, m.From):
		return refuse(StaleEpoch, fmt.Errorf("peer %v is not a member as of epoch %v", m.From, r.region.Epoch))
	}
	return nil
}

// checkMessage returns a RefusedError for a raft message that has the wrong peers (CheckPeers),
// that no correct peer sends, or whose entries this peer couldn't apply.
func (r *Replica) checkMessage(m *Message) error {
	if err := r.CheckPeers(m); err != nil {
		return err
	}
	switch {
	case m.Raft.From != m.From.ID || m.Raft.To != m.To.ID || m.RegionID != r.id:
		return refuse(BadMessage, errors.New("region, sender or receiver doesn't match the raft message"))
	case !isPeerMessage(m.Raft.Type):
		return refuse(BadMessage, fmt.Errorf("%v is not a peer-to-peer message", m.Raft.Type))
	case m.Raft.Type != raft.MsgApp:
		return nil
	case !r.Initialized() && m.Raft.Index == 0:
		return refuse(Uninitialized, nil)
	}
	return checkEntries(m.Raft.Entries)
}

// comesFromItsStore reports whether a message from a member comes from that member's store. A peer
// never moves between stores, so no other store may vote or acknowledge on the member's behalf. It
// returns true if the sender is not a member.
func (r *Replica) comesFromItsStore(from region.Peer) bool {
	for _, p := range r.region.Peers {
		if p.ID == from.ID {
			return p == from
		}
	}
	return true
}

// isPeerMessage reports whether peers send messages of this type to each other. Snapshots are
// streamed, and only reads are forwarded to the leader; for other requests, the client gets a
// NotLeaderError.
func isPeerMessage(t raft.MessageType) bool {
	switch t {
	case raft.MsgSnap, raft.MsgProp, raft.MsgTransferLeader:
		return false
	}
	return true
}

// checkEntries checks the commands in an append, so that this peer never acknowledges an entry it
// can't apply.
func checkEntries(entries []raft.Entry) error {
	for i := range entries {
		e := &entries[i]
		if err := checkEntry(e); err != nil {
			return refuse(entryReason(err), fmt.Errorf("entry %d: %w", e.Index, err))
		}
	}
	return nil
}

func checkEntry(e *raft.Entry) error {
	switch {
	case e.Type == raft.EntryConfChange:
		_, _, err := decodeConfChange(e.Data)
		return err
	case len(e.Data) == 0:
		return nil // the empty entry that a new leader appends
	}
	return command.Check(e.Data)
}

func entryReason(err error) Reason {
	if errors.Is(err, command.ErrNewer) {
		return NewerEntry
	}
	return BadEntry
}

// convertStepError turns the errors raft uses to refuse a message into RefusedErrors and adds the
// region's id to errors from the log.
func (r *Replica) convertStepError(err error) error {
	switch {
	case err == nil, errors.Is(err, raft.ErrNoLeader), errors.Is(err, raft.ErrBadTransfer):
		return nil // not a fault: a request to the leader may arrive after the leader has changed
	case errors.Is(err, raft.ErrUnknownPeer):
		return refuse(UnknownSender, err)
	case errors.Is(err, raft.ErrBadMessage), errors.Is(err, raft.ErrNotForUs), errors.Is(err, raft.ErrBadConfChange):
		return refuse(BadMessage, err)
	}
	return fmt.Errorf("region %d: %w", r.id, err)
}
