package raft

import "fmt"

// Messages exchanged between nodes. All types share one struct, because a flat value is cheap to
// copy, compare and print.

// MessageType is the type of a message.
type MessageType uint8

// The message types. Each comment lists the fields that the type uses.
const (
	// MsgProp forwards a proposal (the types and payloads in Entries) to the leader. It has no
	// term.
	MsgProp MessageType = iota + 1
	// MsgApp appends Entries after the entry (Index, LogTerm) (§5.3). It also carries Commit and
	// Context. It is the paper's AppendEntries: Index is prevLogIndex, LogTerm is prevLogTerm, and
	// Commit is leaderCommit.
	MsgApp
	// MsgAppResp reports that the log matches the leader's up to Index. If Reject is set, the entry
	// preceding the append (at Index) is missing, and the logs may match up to the entry (Hint,
	// LogTerm). Both forms carry Context.
	MsgAppResp
	// MsgVote requests a vote for Term. The sender's log ends at (Index, LogTerm) (§5.2, §5.4.1).
	// It also carries Force. It is the paper's RequestVote: Index is lastLogIndex and LogTerm is
	// lastLogTerm.
	//
	// The four election messages also report what the sender knows to be committed: Commit is the
	// index of that entry and Hint is its term. Both fields are filled in when the message is added
	// to the outbox.
	MsgVote
	// MsgVoteResp grants the vote, or refuses it if Reject is set.
	MsgVoteResp
	// MsgPreVote asks whether a vote for Term would be granted (dissertation §9.6). It has the same
	// fields as MsgVote.
	MsgPreVote
	// MsgPreVoteResp grants the pre-vote, or refuses it if Reject is set.
	MsgPreVoteResp
	// MsgHeartbeat asserts leadership. Its Commit never exceeds the follower's match index. It also
	// carries Context. The paper uses an empty AppendEntries request instead.
	MsgHeartbeat
	// MsgHeartbeatResp responds to the heartbeat with the same Context. If Reject is set, it also
	// requests a snapshot that covers the entry at Hint.
	MsgHeartbeatResp
	// MsgSnap replaces the log and the state with Snapshot (§7). It is the paper's InstallSnapshot,
	// but represents the whole snapshot rather than one chunk. The response is a MsgAppResp.
	MsgSnap
	// MsgTimeoutNow tells the receiver to campaign immediately. It is the dissertation's TimeoutNow
	// (§3.10).
	MsgTimeoutNow
	// MsgTransferLeader forwards a request for the leader to transfer leadership to the node whose
	// id is in Context. It has no term.
	MsgTransferLeader
	// MsgReadIndex asks the leader for the index at which the read with this Context is
	// linearizable. It has no term.
	MsgReadIndex
	// MsgReadIndexResp responds with that Index and echoes Context (dissertation §6.4).
	MsgReadIndexResp
)

var messageNames = [...]string{
	MsgProp: "Prop", MsgApp: "App", MsgAppResp: "AppResp", MsgVote: "Vote", MsgVoteResp: "VoteResp",
	MsgPreVote: "PreVote", MsgPreVoteResp: "PreVoteResp", MsgHeartbeat: "Heartbeat",
	MsgHeartbeatResp: "HeartbeatResp", MsgSnap: "Snap", MsgTimeoutNow: "TimeoutNow",
	MsgTransferLeader: "TransferLeader", MsgReadIndex: "ReadIndex", MsgReadIndexResp: "ReadIndexResp",
}

// String returns the name used in traces.
func (t MessageType) String() string {
	if t == 0 || int(t) >= len(messageNames) {
		return "Unknown"
	}
	return messageNames[t]
}

// Message is sent from one node to another. The network may drop, delay, duplicate and reorder
// messages, but must not alter them.
type Message struct {
	Type   MessageType
	Reject bool // in a response: the request was rejected
	Force  bool // marks a vote request after a leadership transfer: leader stickiness doesn't apply

	From uint64
	To   uint64
	Term uint64 // the sender's term; in a pre-vote, the term of the planned campaign

	LogTerm uint64
	Index   uint64
	Commit  uint64
	Hint    uint64
	Context uint64 // a heartbeat round, a batch of reads, or the target of a transfer

	Entries  []Entry
	Snapshot *Snapshot
}

// isResponse reports whether a message of this type is a response to a request.
func (t MessageType) isResponse() bool {
	switch t {
	case MsgAppResp, MsgVoteResp, MsgPreVoteResp, MsgHeartbeatResp, MsgReadIndexResp:
		return true
	}
	return false
}

// ofElection reports whether this type is a vote or pre-vote request, or a response to one.
func (t MessageType) ofElection() bool {
	return t == MsgVote || t == MsgVoteResp || t == MsgPreVote || t == MsgPreVoteResp
}

// fromLeader reports whether this type is sent only by the leader of the message's term.
func (t MessageType) fromLeader() bool {
	return t == MsgApp || t == MsgHeartbeat || t == MsgSnap || t == MsgTimeoutNow
}

// isTermless reports whether messages of this type have no term.
func (t MessageType) isTermless() bool {
	return t == MsgProp || t == MsgTransferLeader || t == MsgReadIndex
}

// check returns an error wrapping ErrBadMessage if the message is malformed, regardless of the
// receiver's state. A malformed message has no effect; even its term is ignored.
func (m *Message) check() error {
	switch {
	case m.Type == 0 || int(m.Type) >= len(messageNames):
		return fmt.Errorf("%w: unknown type %d", ErrBadMessage, m.Type)
	case m.From == None:
		return fmt.Errorf("%w: %v without a sender", ErrBadMessage, m.Type)
	case m.Type.isTermless() != (m.Term == 0): // termless types must have term 0, and other types must not
		return fmt.Errorf("%w: %v of term %d", ErrBadMessage, m.Type, m.Term)
	case (m.Type == MsgVote || m.Type == MsgPreVote) && m.LogTerm > m.Term:
		return fmt.Errorf("%w: %v in term %d, but the log ends in term %d", ErrBadMessage, m.Type, m.Term, m.LogTerm)
	case m.Type == MsgApp:
		return m.checkEntries()
	case m.Type == MsgSnap:
		return m.checkSnapshot()
	case m.Type == MsgProp:
		return m.checkProposal()
	}
	return nil
}

// checkEntries requires contiguous indexes after Index, and terms that never decrease or exceed the
// message's term.
func (m *Message) checkEntries() error {
	index, term := m.Index, m.LogTerm
	if (index == 0) != (term == 0) { // only index 0, before the first entry, has term 0
		return fmt.Errorf("%w: append after entry %d of term %d", ErrBadMessage, index, term)
	}
	for i := range m.Entries {
		e := &m.Entries[i]
		indexFollows := e.Index != 0 && e.Index-1 == index // index+1 could overflow
		termFollows := e.Term != 0 && e.Term >= term
		if !indexFollows || !termFollows {
			return fmt.Errorf("%w: entry %d of term %d after entry %d of term %d",
				ErrBadMessage, e.Index, e.Term, index, term)
		}
		index, term = e.Index, e.Term
	}
	if term > m.Term {
		return fmt.Errorf("%w: entry from term %d in an append from term %d", ErrBadMessage, term, m.Term)
	}
	return nil
}

// checkProposal requires at least one entry, known entry types, and decodable configuration
// changes.
func (m *Message) checkProposal() error {
	if len(m.Entries) == 0 {
		return fmt.Errorf("%w: proposal without entries", ErrBadMessage)
	}
	for i := range m.Entries {
		e := &m.Entries[i]
		switch e.Type {
		case EntryNormal: // any data is valid
		case EntryConfChange:
			if _, err := DecodeConfChange(e.Data); err != nil {
				return fmt.Errorf("%w: %w", ErrBadMessage, err)
			}
		default:
			return fmt.Errorf("%w: entry of unknown type %d", ErrBadMessage, e.Type)
		}
	}
	return nil
}
