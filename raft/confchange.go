package raft

import (
	"encoding/binary"
	"fmt"
)

// Configuration changes, as values and as log entry data. membership.go implements their effects.

// ConfChangeType says what happens to one node.
type ConfChangeType uint8

const (
	// ConfChangeAddNode makes the node a voter, promoting it if it is a learner.
	ConfChangeAddNode ConfChangeType = iota + 1
	// ConfChangeAddLearner makes the node a learner, demoting it if it is a voter.
	ConfChangeAddLearner
	// ConfChangeRemoveNode removes the node. A node with a different log must never reuse its id.
	ConfChangeRemoveNode
)

// String returns the name used in traces.
func (t ConfChangeType) String() string {
	switch t {
	case ConfChangeAddNode:
		return "add"
	case ConfChangeAddLearner:
		return "learner"
	case ConfChangeRemoveNode:
		return "remove"
	}
	return "unknown"
}

// ConfChangeSingle changes one node.
type ConfChangeSingle struct {
	Type   ConfChangeType
	NodeID uint64
}

// ConfChangeTransition says whether a change uses joint consensus (§6; dissertation §4.3).
type ConfChangeTransition uint8

const (
	// ConfChangeAuto makes a simple change (dissertation §4.1) if at most one voter is added or
	// removed. Otherwise it uses joint consensus, and the leader leaves the joint configuration
	// automatically.
	ConfChangeAuto ConfChangeTransition = iota
	// ConfChangeJointImplicit enters a joint configuration that the leader leaves automatically.
	ConfChangeJointImplicit
	// ConfChangeJointExplicit enters a joint configuration that lasts until a client proposes an
	// empty change.
	ConfChangeJointExplicit
)

// ConfChange is one step from one configuration to the next. A ConfChange with no Changes ends the
// joint configuration.
type ConfChange struct {
	Transition ConfChangeTransition
	Changes    []ConfChangeSingle
	Context    []byte // opaque to this package
}

// leavesJoint reports whether the change ends a joint configuration.
func (cc *ConfChange) leavesJoint() bool { return len(cc.Changes) == 0 }

// Encode returns the change as the Data of an entry:
//
//	transition u8 | number of changes uvarint | (type u8, node id uvarint)* |
//	context: the rest
//
// The change that leaves a joint configuration encodes to zero bytes if it has no context and its
// Transition is ConfChangeAuto.
func (cc ConfChange) Encode() []byte {
	if cc.leavesJoint() && cc.Transition == ConfChangeAuto && len(cc.Context) == 0 {
		return nil
	}
	b := []byte{byte(cc.Transition)}
	b = binary.AppendUvarint(b, uint64(len(cc.Changes)))
	for _, c := range cc.Changes {
		b = append(b, byte(c.Type))
		b = binary.AppendUvarint(b, c.NodeID)
	}
	return append(b, cc.Context...)
}

// DecodeConfChange parses the output of Encode. It returns ErrBadConfChange for malformed input.
func DecodeConfChange(b []byte) (ConfChange, error) {
	if len(b) == 0 {
		return ConfChange{}, nil
	}
	cc := ConfChange{Transition: ConfChangeTransition(b[0])}
	n, rest, ok := takeUvarint(b[1:])
	unknownTransition := cc.Transition > ConfChangeJointExplicit
	tooManyChanges := n > uint64(len(rest)) // each of the n changes takes at least one byte
	if !ok || unknownTransition || tooManyChanges {
		return ConfChange{}, fmt.Errorf("%w: invalid encoding", ErrBadConfChange)
	}
	for range n {
		var c ConfChangeSingle
		if len(rest) == 0 {
			return ConfChange{}, fmt.Errorf("%w: truncated encoding", ErrBadConfChange)
		}
		c.Type = ConfChangeType(rest[0])
		c.NodeID, rest, ok = takeUvarint(rest[1:])
		if !ok {
			return ConfChange{}, fmt.Errorf("%w: truncated encoding", ErrBadConfChange)
		}
		cc.Changes = append(cc.Changes, c)
	}
	if len(rest) > 0 {
		cc.Context = append([]byte(nil), rest...)
	}
	return cc, nil
}

// takeUvarint decodes the number at the start of b and also returns the remaining bytes.
func takeUvarint(b []byte) (v uint64, rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, nil, false
	}
	return v, b[n:], true
}
