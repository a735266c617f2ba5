// These tests check the configuration that results from a change by calling ApplyConfChange on a
// single node. In the tables, add(id) makes a node a voter, learner(id) makes it a learner, and
// removal(id) removes it.

package stage3ab_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// alone starts only node 1, with the given configuration.
func alone(t testing.TB, rule explain.Rule, conf raft.ConfState, options ...raftharness.Option) *node {
	t.Helper()
	c := raftharness.New(t, rule, options...)
	c.AtApply = (*node).ApplyChange
	return c.StartEmpty(1, conf)
}

// same reports whether two configurations are equal.
func same(a, b raft.ConfState) bool {
	return slices.Equal(a.Voters, b.Voters) && slices.Equal(a.VotersOutgoing, b.VotersOutgoing) &&
		slices.Equal(a.Learners, b.Learners) && slices.Equal(a.LearnersNext, b.LearnersNext) &&
		a.AutoLeave == b.AutoLeave
}

func show(conf raft.ConfState) string {
	return fmt.Sprintf("%s auto leave %v", rafttest.FormatConf(conf), conf.AutoLeave)
}

// The last argument to leadsTo says whether the node must reject the change.
const (
	accepted = false
	rejected = true
)

// leadsTo starts a node whose configuration is from, applies cc, and checks that the new
// configuration equals want. If mustReject is true, ApplyConfChange must also return
// ErrBadConfChange.
func leadsTo(t *testing.T, from raft.ConfState, cc raft.ConfChange, want raft.ConfState, mustReject bool) {
	t.Helper()
	n := alone(t, arithmetic, from)
	n.Cluster.Logf("from %s\nApplyConfChange(%v, transition %d)", show(from), cc.Changes, cc.Transition)
	got, err := n.ApplyConfChange(cc)
	if mustReject {
		n.Cluster.Check(errors.Is(err, raft.ErrBadConfChange), "ErrBadConfChange", "%s",
			explain.Mismatch(err, raft.ErrBadConfChange))
	} else {
		n.Cluster.Check(err == nil, "no error", "%s", explain.Error(err))
	}
	needsJoint := len(want.VotersOutgoing) > 0 && !mustReject && cc.Transition == raft.ConfChangeAuto
	if needsJoint && len(got.VotersOutgoing) == 0 {
		n.Cluster.Rule = oneStep
	}
	n.Cluster.Check(same(got, want), show(want), "%s", show(got))
	n.Cluster.Check(same(n.Status().ConfState, want), "the node's status has the same configuration",
		"%s", show(n.Status().ConfState))
}

func ids(list ...uint64) []uint64 { return list }

// base is the configuration that most tests apply their changes to.
var base = raft.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}

// Simple changes: at most one voter is added or removed.
func TestSimpleChanges(t *testing.T) {
	for _, tt := range []struct {
		cc   raft.ConfChange
		want raft.ConfState
	}{
		{change(add(5)), raft.ConfState{Voters: ids(1, 2, 3, 5), Learners: ids(4)}},
		{change(add(3)), base},
		{change(add(4)), voters(1, 2, 3, 4)},
		{change(learner(3)), raft.ConfState{Voters: ids(1, 2), Learners: ids(3, 4)}},
		{change(learner(4)), base},
		{change(learner(5)), raft.ConfState{Voters: ids(1, 2, 3), Learners: ids(4, 5)}},
		{change(removal(2)), raft.ConfState{Voters: ids(1, 3), Learners: ids(4)}},
		{change(removal(4)), voters(1, 2, 3)},
		{change(removal(9)), base},
		{change(learner(5), learner(6), removal(4)), raft.ConfState{Voters: ids(1, 2, 3), Learners: ids(5, 6)}},
		{change(add(5), learner(5)), raft.ConfState{Voters: ids(1, 2, 3), Learners: ids(4, 5)}},
		{change(removal(3), add(3)), base},
	} {
		leadsTo(t, base, tt.cc, tt.want, accepted)
	}
}

// A larger change, or one with an explicit Transition, enters a joint configuration.
func TestEnterJoint(t *testing.T) {
	changeWith := func(tr raft.ConfChangeTransition, cs ...raft.ConfChangeSingle) raft.ConfChange {
		return raft.ConfChange{Transition: tr, Changes: cs}
	}
	old := ids(1, 2, 3)
	for _, tt := range []struct {
		cc   raft.ConfChange
		want raft.ConfState
	}{
		{
			change(add(5), removal(3)),
			raft.ConfState{Voters: ids(1, 2, 5), VotersOutgoing: old, Learners: ids(4), AutoLeave: true},
		},
		{
			change(add(4), add(5)),
			raft.ConfState{Voters: ids(1, 2, 3, 4, 5), VotersOutgoing: old, AutoLeave: true},
		},
		{
			change(removal(1), removal(2)),
			raft.ConfState{Voters: ids(3), VotersOutgoing: old, Learners: ids(4), AutoLeave: true},
		},
		{
			change(add(4), learner(3)),
			raft.ConfState{Voters: ids(1, 2, 4), VotersOutgoing: old, LearnersNext: ids(3), AutoLeave: true},
		},
		{
			change(learner(2), learner(3)),
			raft.ConfState{
				Voters:         ids(1),
				VotersOutgoing: old,
				Learners:       ids(4),
				LearnersNext:   ids(2, 3),
				AutoLeave:      true,
			},
		},
		{
			changeWith(raft.ConfChangeJointImplicit, add(5)),
			raft.ConfState{Voters: ids(1, 2, 3, 5), VotersOutgoing: old, Learners: ids(4), AutoLeave: true},
		},
		{
			changeWith(raft.ConfChangeJointExplicit, learner(3), learner(6)),
			raft.ConfState{Voters: ids(1, 2), VotersOutgoing: old, Learners: ids(4, 6), LearnersNext: ids(3)},
		},
	} {
		leadsTo(t, base, tt.cc, tt.want, accepted)
	}
}

// An empty change leaves the joint configuration.
func TestLeaveJoint(t *testing.T) {
	joint := raft.ConfState{Voters: []uint64{1, 2, 5}, VotersOutgoing: []uint64{1, 2, 3}, Learners: []uint64{4, 6},
		LearnersNext: []uint64{3}, AutoLeave: true}
	leadsTo(t, joint, change(),
		raft.ConfState{Voters: []uint64{1, 2, 5}, Learners: []uint64{3, 4, 6}}, accepted)
	leadsTo(t, joint, change(add(7)), joint, rejected)
	leadsTo(t, joint, change(removal(3)), joint, rejected)
	leadsTo(t, base, change(), base, rejected)
	joint = raft.ConfState{Voters: []uint64{1}, VotersOutgoing: []uint64{1, 2, 3}, LearnersNext: []uint64{2, 3}}
	leadsTo(t, joint, change(), raft.ConfState{Voters: []uint64{1}, Learners: []uint64{2, 3}}, accepted)
}

// Changes that have no valid result, and changes to an unknown configuration.
func TestInvalidChanges(t *testing.T) {
	single := voters(1)
	leadsTo(t, single, change(removal(1)), single, rejected)
	leadsTo(t, single, change(learner(1)), single, rejected)
	leadsTo(t, base, change(removal(1), removal(2), removal(3)), base, rejected)
	leadsTo(t, base, change(add(raft.None)), base, rejected)
	leadsTo(t, base, change(removal(raft.None)), base, rejected)
	unknownType := raft.ConfChangeSingle{Type: 9, NodeID: 6}
	leadsTo(t, base, change(add(5), unknownType), base, rejected)
	leadsTo(t, raft.ConfState{}, change(add(1)), raft.ConfState{}, rejected)
}

// model represents a configuration as sets of node ids. Its fields correspond to Voters,
// VotersOutgoing, Learners and LearnersNext in raft.ConfState.
type model struct{ voters, outgoing, learners, next map[uint64]bool }

// keys returns the ids in a set in ascending order.
func keys(m map[uint64]bool) []uint64 {
	var out []uint64
	for id := range m {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}

// Random changes give the same results as the model, and a configuration never changes once it has
// been returned.
func TestRandomChangesMatchModel(t *testing.T) {
	explain.Generate(t, "3ab", 60, func(c *explain.Case) {
		nodes := 7 + explain.Grows(c, 20, 270) // 7 node ids, or more in a large case
		n := alone(c, arithmetic, voters(1, 2, 3))
		current := raft.ConfState{Voters: []uint64{1, 2, 3}}
		var returned, wanted []raft.ConfState // the node's and the model's results at each step
		for range c.Steps(40) {
			// Pick one of the three transitions and up to three single changes (more in a large
			// case).
			cc := raft.ConfChange{Transition: raft.ConfChangeTransition(c.IntN(3))}
			count := c.Scale(c.IntN(4), nodes)
			for range count {
				kind := raft.ConfChangeType(1 + c.IntN(3)) // add a voter, add a learner, or remove a node
				id := uint64(1 + c.IntN(nodes))
				cc.Changes = append(cc.Changes, raft.ConfChangeSingle{Type: kind, NodeID: id})
			}

			want, ok := expect(current, cc)
			n.Cluster.Logf("ApplyConfChange(%v, transition %d)", cc.Changes, cc.Transition)
			got, err := n.ApplyConfChange(cc)
			succeeded := err == nil
			n.Cluster.Check(succeeded == ok, fmt.Sprintf("valid: %v", ok), "%s", explain.Error(err))
			n.Cluster.Check(same(got, want), show(want), "%s", show(got))
			current = want
			returned = append(returned, got)
			wanted = append(wanted, want)
		}

		// Later changes must not have modified a configuration that the node returned earlier.
		n.Cluster.Rule = frozen
		for i := range returned {
			n.Cluster.Check(same(returned[i], wanted[i]), show(wanted[i])+", unchanged", "%s", show(returned[i]))
		}
	})
}

func set(ids []uint64) map[uint64]bool {
	m := map[uint64]bool{}
	for _, id := range ids {
		m[id] = true
	}
	return m
}

// expect returns the model's result for a change and reports whether the change is valid.
func expect(conf raft.ConfState, cc raft.ConfChange) (raft.ConfState, bool) {
	m := model{
		voters:   set(conf.Voters),
		outgoing: set(conf.VotersOutgoing),
		learners: set(conf.Learners),
		next:     set(conf.LearnersNext),
	}

	// An empty change is valid only in a joint configuration. Any other change is valid only
	// outside one.
	joint := len(m.outgoing) > 0
	leavesJoint := len(cc.Changes) == 0
	if joint != leavesJoint {
		return conf, false
	}
	if joint {
		learners := set(slices.Concat(conf.Learners, conf.LearnersNext))
		return raft.ConfState{Voters: conf.Voters, Learners: keys(learners)}, true
	}

	for _, s := range cc.Changes {
		delete(m.voters, s.NodeID)
		delete(m.learners, s.NodeID)
		switch s.Type {
		case raft.ConfChangeAddNode:
			m.voters[s.NodeID] = true
		case raft.ConfChangeAddLearner:
			m.learners[s.NodeID] = true
		}
	}
	if len(m.voters) == 0 {
		return conf, false
	}
	next := raft.ConfState{Voters: keys(m.voters), Learners: keys(m.learners)}

	// The change is simple if at most one voter differs.
	differ := 0
	oldAndNewVoters := set(slices.Concat(conf.Voters, next.Voters))
	for _, id := range keys(oldAndNewVoters) {
		if slices.Contains(conf.Voters, id) != slices.Contains(next.Voters, id) {
			differ++
		}
	}
	if differ <= 1 && cc.Transition == raft.ConfChangeAuto {
		return next, true
	}

	// The change enters a joint configuration. An old voter being demoted to learner waits in
	// LearnersNext until the group leaves the joint configuration.
	next.VotersOutgoing = conf.Voters
	next.AutoLeave = cc.Transition != raft.ConfChangeJointExplicit
	next.LearnersNext = slices.DeleteFunc(slices.Clone(next.Learners), func(id uint64) bool {
		return !slices.Contains(conf.Voters, id)
	})
	next.Learners = slices.DeleteFunc(next.Learners, func(id uint64) bool { return slices.Contains(conf.Voters, id) })
	return next, true
}
