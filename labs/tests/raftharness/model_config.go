// The model of configurations, as sets of node ids.

package raftharness

import (
	"math/bits"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// maxNodes is greater than any node id in a generated case.
const maxNodes = 12

// set is a set of node ids. Bit i indicates whether node i is in the set.
type set uint16

func setOf(ids ...uint64) (s set) {
	for _, id := range ids {
		s |= 1 << id
	}
	return s
}

// setWhere returns the ids that satisfy a condition.
func setWhere(holds func(id uint64) bool) (s set) {
	for id := range uint64(maxNodes) {
		if holds(id) {
			s |= 1 << id
		}
	}
	return s
}

func (s set) has(id uint64) bool { return s&(1<<id) != 0 }
func (s set) count() int         { return bits.OnesCount16(uint16(s)) }

func (s set) ids() (ids []uint64) {
	for id := range uint64(maxNodes) {
		if s.has(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// String lists the ids.
func (s set) String() string { return rafttest.FormatConf(raft.ConfState{Voters: s.ids()}) }

// config is a raft.ConfState with sets instead of lists, so that configurations can be compared
// with ==.
type config struct {
	voters, outgoing, learners, learnersNext set
	autoLeave                                bool
}

func configOf(c raft.ConfState) config {
	return config{
		voters:       setOf(c.Voters...),
		outgoing:     setOf(c.VotersOutgoing...),
		learners:     setOf(c.Learners...),
		learnersNext: setOf(c.LearnersNext...),
		autoLeave:    c.AutoLeave,
	}
}

func (c config) String() string {
	text := rafttest.FormatConf(raft.ConfState{
		Voters:         c.voters.ids(),
		VotersOutgoing: c.outgoing.ids(),
		Learners:       c.learners.ids(),
		LearnersNext:   c.learnersNext.ids(),
	})
	if c.autoLeave {
		text += ", left automatically"
	}
	return text
}

func (c config) members() set           { return c.voters | c.outgoing | c.learners }
func (c config) isVoter(id uint64) bool { return (c.voters | c.outgoing).has(id) }

// quorum reports whether s contains a majority of the voters, and of the outgoing voters if there
// are any.
func (c config) quorum(s set) bool {
	return s.isMajorityOf(c.voters) && (c.outgoing == 0 || s.isMajorityOf(c.outgoing))
}

func (s set) isMajorityOf(voters set) bool { return 2*(s&voters).count() > voters.count() }

// after returns the configuration after a change, and whether the change is possible.
func (c config) after(cc raft.ConfChange) (config, bool) {
	if len(cc.Changes) == 0 { // an empty change ends the joint configuration
		return config{voters: c.voters, learners: c.learners | c.learnersNext}, c.outgoing != 0
	}
	next := c
	for _, change := range cc.Changes {
		node := setOf(change.NodeID)
		next.voters = next.voters &^ node
		next.learners = next.learners &^ node
		switch change.Type {
		case raft.ConfChangeAddNode:
			next.voters |= node
		case raft.ConfChangeAddLearner:
			next.learners |= node
		}
	}
	changedVoters := c.voters ^ next.voters // added or removed
	joint := cc.Transition != raft.ConfChangeAuto || changedVoters.count() > 1
	if joint {
		// A demoted voter keeps its vote until the joint configuration ends.
		next = config{
			voters:       next.voters,
			outgoing:     c.voters,
			learners:     next.learners &^ c.voters,
			learnersNext: next.learners & c.voters,
			autoLeave:    cc.Transition != raft.ConfChangeJointExplicit,
		}
	}
	possible := c.outgoing == 0 && next.voters != 0 // c is not joint, and a voter remains
	return next, possible
}
