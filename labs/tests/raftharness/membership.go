// Configuration changes.

package raftharness

import (
	"fmt"

	"tinykv/raft"
)

// AddVoter returns the change that makes a node a voter.
func AddVoter(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeAddNode, NodeID: id}
}

// AddLearner returns the change that makes a node a learner.
func AddLearner(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeAddLearner, NodeID: id}
}

// Remove returns the change that removes a node.
func Remove(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeRemoveNode, NodeID: id}
}

// Change returns a configuration change with the given steps.
func Change(steps ...raft.ConfChangeSingle) raft.ConfChange { return raft.ConfChange{Changes: steps} }

// MustChange proposes a configuration change and fails the test if the node rejects it.
func (n *Node) MustChange(steps ...raft.ConfChangeSingle) {
	n.Cluster.T.Helper()
	n.Must(fmt.Sprintf("ProposeConfChange(%v)", steps), n.ProposeConfChange(Change(steps...)))
}
