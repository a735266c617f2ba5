// Joint membership changes (Raft §6), and the quorum that must remain after every change.
//
// To move a replica from store 3 to store 4, one entry promotes the learner on store 4 and demotes
// the voter on store 3:
//
//	                     store 1   store 2   store 3          store 4
//	add a learner        Voter     Voter     Voter            Learner
//	ReplaceVoter         Voter     Voter     DemotingVoter    IncomingVoter    quorum: two of {1 2 3} and two of {1 2 4}
//	raft's own entry     Voter     Voter     Learner          Voter
//	remove the learner   Voter     Voter                      Voter
//
// With two simple changes, the region would temporarily have four voters and need three for a
// quorum. If stores 3 and 4 are in the same zone and that zone fails, such a region stalls. The
// joint configuration would still have both of its majorities.
//
// As soon as the leader has applied the joint configuration, raft proposes its own entry to leave
// it, so no region depends on the scheduler for that. Raft's entry doesn't add or remove any peers,
// and ConfVer stays the same. A split copies the roles, and each new region leaves the joint
// configuration on its own.

package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/raft"
)

// ErrNoQuorum means that the responsive voters would not form a majority after the membership
// change. Retry when the other voters' stores are back. A leader that has been hibernating needs a
// heartbeat round to find out which voters are responding.
var ErrNoQuorum = errors.New("the change would not leave a majority of responsive voters")

// Role says which majorities a peer counts towards.
type Role uint8

// The roles. The last two exist only in a joint configuration.
const (
	Voter         Role = iota // counts towards every majority
	Learner                   // counts towards no majority
	IncomingVoter             // counts among the new voters; a Voter afterwards
	DemotingVoter             // counts among the old voters; a Learner afterwards
)

// Role returns the role of one of the region's peers.
func (v *View) Role(peerID uint64) Role {
	switch {
	case slices.Contains(v.Learners, peerID):
		return Learner
	case v.Joint == nil:
		return Voter
	case !slices.Contains(v.Joint.VotersOutgoing, peerID):
		return IncomingVoter
	case !slices.Contains(v.Joint.Voters, peerID):
		return DemotingVoter
	}
	return Voter
}

// ReplaceVoter proposes a joint change that promotes a learner and demotes a voter. If it returns
// nil, the request with this id is answered once this peer has entered the joint configuration. If
// it returns an error, nothing was proposed and the client gets that error. The errors are: errors
// from CheckLeader; raft.ErrBadConfChange if the voter argument is not a voter or the learner
// argument is not a learner; errors from proposeChange.
//
// The voter may be this leader, which remains a member and transfers leadership once it has lost
// its vote.
func (r *Replica) ReplaceVoter(id uint64, rc *RequestContext, voter, learner region.Peer) error {
	if err := r.CheckLeader(rc); err != nil {
		return err
	}
	switch {
	case !slices.Contains(r.region.Peers, learner) || !slices.Contains(r.conf.Learners, learner.ID):
		return fmt.Errorf("%w: peer %v is not a learner; add it as one first", raft.ErrBadConfChange, learner)
	case !slices.Contains(r.region.Peers, voter) || !slices.Contains(r.conf.Voters, voter.ID):
		return fmt.Errorf("%w: peer %v is not a voter", raft.ErrBadConfChange, voter)
	}
	promote := raft.ConfChangeSingle{Type: raft.ConfChangeAddNode, NodeID: learner.ID}
	demote := raft.ConfChangeSingle{Type: raft.ConfChangeAddLearner, NodeID: voter.ID}
	return r.proposeChange(id, learner, promote, demote)
}

// proposeChange proposes all elements of changes as a single configuration change for the request
// with this id. peer is the peer that changes[0] refers to. Errors: raft.ErrBadConfChange if peer
// has the id of a removed peer; ErrNoQuorum; BusyError while a split or a merge is pending;
// NewRegionError; errors from trackProposal.
func (r *Replica) proposeChange(id uint64, peer region.Peer, changes ...raft.ConfChangeSingle) error {
	if r.wasRemoved(peer.ID) {
		return fmt.Errorf("%w: peer %d was removed; ask the scheduler for a new id", raft.ErrBadConfChange, peer.ID)
	}
	if err := r.checkLiveQuorum(changes); err != nil {
		return err
	}
	if r.splitPending() { // the change would take effect after the split, bypassing the next check
		return &region.BusyError{Reason: "it is being split or merged"}
	}
	if err := r.checkLastSplit(); err != nil {
		return err
	}
	change := memberChange{epoch: r.region.Epoch, peer: peer}
	return r.trackProposal(id, r.node.ProposeConfChange(raft.ConfChange{Changes: changes, Context: change.encode()}))
}

// recordUsedIDs adds the current members' ids to r.usedIDs so that wasRemoved recognizes a member
// after it is removed.
func (r *Replica) recordUsedIDs() {
	for _, p := range r.region.Peers {
		if !slices.Contains(r.usedIDs, p.ID) {
			r.usedIDs = append(r.usedIDs, p.ID)
		}
	}
}

// wasRemoved reports whether this peer has seen the removal of a member with this id. It misses
// removals that happened before this peer started. In that case, the tombstone on the removed
// member's store keeps the member from being recreated.
func (r *Replica) wasRemoved(peerID uint64) bool {
	isMember := slices.ContainsFunc(r.region.Peers, func(p region.Peer) bool { return p.ID == peerID })
	return !isMember && slices.Contains(r.usedIDs, peerID)
}

// checkLiveQuorum returns ErrNoQuorum if the changes alter the voters and no majority of the new
// voters is responding. Such a region could not even commit the change that would repair it.
func (r *Replica) checkLiveQuorum(changes []raft.ConfChangeSingle) error {
	// Compute the voters after the changes.
	voters := slices.Clone(r.conf.Voters)
	for _, c := range changes {
		voters = slices.DeleteFunc(voters, func(id uint64) bool { return id == c.NodeID })
		if c.Type == raft.ConfChangeAddNode {
			voters = append(voters, c.NodeID)
		}
	}

	// The change is fine if the voters stay the same or fewer than half of the new voters are
	// silent.
	silent := slices.DeleteFunc(slices.Clone(voters), r.responds)
	if slices.Equal(voters, r.conf.Voters) || 2*len(silent) < len(voters) {
		return nil
	}
	return fmt.Errorf("%w: peers %v of %v are silent", ErrNoQuorum, silent, voters)
}

// contact is the time of the last message from a member.
type contact struct {
	peerID uint64
	at     time.Duration
}

// recordContact records that a message has arrived from a peer.
func (r *Replica) recordContact(from region.Peer) {
	for i := range r.contacts {
		if r.contacts[i].peerID == from.ID {
			r.contacts[i].at = r.tickedAt
			return
		}
	}

	// The sender has no record yet. Add one only for a member, and drop old records when doing so.
	if slices.Contains(r.region.Peers, from) {
		r.contacts = slices.DeleteFunc(r.contacts, r.isOld)
		r.contacts = append(r.contacts, contact{peerID: from.ID, at: r.tickedAt})
	}
}

// responds reports whether a peer is this one or has sent a message within the last election
// timeout.
func (r *Replica) responds(peerID uint64) bool {
	isRecent := func(c contact) bool { return c.peerID == peerID && !r.isOld(c) }
	return peerID == r.peer.ID || slices.ContainsFunc(r.contacts, isRecent)
}

// isOld reports whether the contact was more than one election timeout ago.
func (r *Replica) isOld(c contact) bool {
	return r.tickedAt-c.at > time.Duration(r.cfg.Raft.ElectionTicks)*r.cfg.TickInterval
}
