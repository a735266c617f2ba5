// State: a region after an entry, and how a replica is compared against it.

package regionmodel

import (
	"cmp"
	"fmt"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// State is the state of a region after an entry.
type State struct {
	region.Region
	Conf    raft.ConfState
	Merging *replica.Merging // set while the region is being merged into another one
	Pairs   Pairs

	Entry     raft.Entry
	Command   command.Command // the contents of Entry; nil for a no-op or a membership change
	Effective bool            // Entry is a request that took effect; false for a stale one

	// The model numbers writes across all regions, starting at 1. The state includes a write to one
	// of its keys if and only if the write's number is at most LastWrite.
	LastWrite int
	// BeforeChange is the state before the last membership change, or nil if there was none.
	BeforeChange *State

	// recordedPeers is Peers in the order used by the first replica compared against this state.
	recordedPeers []region.Peer
}

// IsJoint reports whether decisions need two majorities.
func (s *State) IsJoint() bool { return isJoint(&s.Conf) }

func isJoint(conf *raft.ConfState) bool { return len(conf.VotersOutgoing) > 0 }

// Quorum reports whether more than half of the voters satisfy a condition. In a joint
// configuration, that must hold for both sets of voters.
func (s *State) Quorum(condition func(region.Peer) bool) bool {
	majority := func(voters []uint64) bool {
		n := 0
		for _, p := range s.Peers {
			if slices.Contains(voters, p.ID) && condition(p) {
				n++
			}
		}
		return n > len(voters)/2
	}
	return majority(s.Conf.Voters) && (!s.IsJoint() || majority(s.Conf.VotersOutgoing))
}

// IsRegion reports whether r describes the state. The order of the peers doesn't matter.
func (s *State) IsRegion(r *region.Region) bool {
	samePeers := slices.Equal(s.Peers, r.Peers) || slices.Equal(sorted(s.Peers), sorted(r.Peers))
	return samePeers &&
		s.ID == r.ID &&
		s.Epoch == r.Epoch &&
		s.Range.Equal(r.Range) &&
		slices.Equal(s.Merged, r.Merged)
}

// HasConf reports whether conf is the state's configuration.
func (s *State) HasConf(conf *raft.ConfState) bool {
	return slices.Equal(s.Conf.Voters, conf.Voters) &&
		slices.Equal(s.Conf.VotersOutgoing, conf.VotersOutgoing) &&
		slices.Equal(s.Conf.Learners, conf.Learners) &&
		slices.Equal(s.Conf.LearnersNext, conf.LearnersNext) &&
		s.Conf.AutoLeave == conf.AutoLeave
}

func (s *State) hasMerging(m *replica.Merging) bool {
	if s.Merging == nil || m == nil {
		return s.Merging == m
	}
	return *s.Merging == *m
}

// CheckRecord compares a replica's record with the state at its applied index.
//
// A store may list a region's peers in any order, but all replicas must use the same order.
func (h *History) CheckRecord(applied uint64, record *replica.Record) *Violation {
	s := h.At(applied)
	if s.IsRegion(&record.Region) && s.HasConf(&record.ConfState) && s.hasMerging(record.Merging) {
		return h.checkPeerOrder(s, record.Region.Peers)
	}

	// The record differs from the state. The kind of difference determines the invariant.
	want := fmt.Sprintf("after entry %d/%d: %v", s.Entry.Index, s.Entry.Term, s)
	got := &State{Region: record.Region, Conf: record.ConfState, Merging: record.Merging}
	switch {
	case !s.Range.Equal(got.Range):
		return violation("coverage", want, "%v", got)
	case s.IsJoint() != got.IsJoint():
		return violation("joint", want, "%v", got)
	}
	return violation("replicas-equal", want, "%v", got)
}

// checkPeerOrder compares a replica's peer order with the order other replicas had in the same
// state. A split assigns the new peer ids in this order, so replicas that disagree would create
// different regions. The model must assign ids the same way the replicas do, so if s is the
// region's last state, s adopts the replica's order.
func (h *History) checkPeerOrder(s *State, peers []region.Peer) *Violation {
	if s.recordedPeers == nil {
		s.recordedPeers = slices.Clone(peers)
	}
	if !slices.Equal(s.recordedPeers, peers) {
		want := fmt.Sprintf("after entry %d/%d, all replicas of region %d list the peers in the same order: %v",
			s.Entry.Index, s.Entry.Term, s.ID, s.recordedPeers)
		return violation("replicas-equal", want, "%v", peers)
	}
	if s == h.Last() {
		s.Peers = s.recordedPeers
	}
	return nil
}

// CheckPairs compares a store's pairs with the state. It ignores keys outside the region and keys
// in the excluded ranges.
func (s *State) CheckPairs(store Pairs, except ...region.Range) *Violation {
	want := s.Pairs.Without(except...)
	got := store.In(s.Range).Without(except...)
	differing := firstDifference(want, got)
	if differing == nil {
		return nil
	}
	cf, key := differing.CF, differing.Key
	expected := fmt.Sprintf("after entry %d/%d of region %d, key %q in %v has %s",
		s.Entry.Index, s.Entry.Term, s.ID, key, cf, want.describeValue(cf, key))
	return violation("replicas-equal", expected, "%s", got.describeValue(cf, key))
}

// String shows the region and its configuration, but not its pairs or the order of its peers.
func (s *State) String() string {
	text := fmt.Sprintf("region %d %v, epoch %v, peers %v, voters %v",
		s.ID, s.Range, s.Epoch, sorted(s.Peers), s.Conf.Voters)
	if s.IsJoint() {
		text += fmt.Sprint(", outgoing ", s.Conf.VotersOutgoing)
	}
	if len(s.Conf.Learners) > 0 {
		text += fmt.Sprint(", learners ", s.Conf.Learners)
	}
	if len(s.Merged) > 0 {
		text += fmt.Sprint(", merged ", s.Merged)
	}
	if s.Merging != nil {
		text += fmt.Sprint(", merging into ", s.Merging.Target)
	}
	return text
}

func sorted(peers []region.Peer) []region.Peer {
	return slices.SortedFunc(slices.Values(peers), func(a, b region.Peer) int { return cmp.Compare(a.ID, b.ID) })
}
