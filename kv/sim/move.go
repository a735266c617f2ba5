// Moves of peers, and what the model expects of their joint configurations. kv/raftstore/replica/joint.go has the steps.

package sim

import (
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// move replaces a region's peer by one on another store: add a learner, let it replace the old voter, remove the old peer.
type move struct {
	region   uint64
	from, to region.Peer
	confVer  uint64 // of the region before the first step
}

// continueMove makes the next step of the current move, or starts one.
func (c *Cluster) continueMove(regionID uint64) {
	if c.move == nil || c.model.regions[c.move.region].isMerged() {
		c.startMove(regionID)
	}
	m := c.move
	if m == nil {
		return
	}
	leader := c.leader(m.region)
	if leader == nil {
		return
	}
	v := &leader.view
	switch there, taken := v.Region.PeerOn(m.to.StoreID); {
	case taken && there != m.to, !taken && v.Region.Epoch.ConfVer != m.confVer, !slices.Contains(v.Region.Peers, m.from):
		c.move = nil // done, or another change came first
		if there == m.to {
			c.cover("peer moved")
		}
	case !taken:
		c.changePeer(leader, "learner", m.to)
	case v.Role(m.to.ID) == replica.Learner && v.Role(m.from.ID) == replica.Voter:
		c.replaceVoter(leader, m)
	case leader.p.id == m.from.StoreID:
		c.do(Decision{Verb: VerbTransferLeader, Region: m.region, Store: leader.p.id, To: m.to.StoreID})
	default:
		c.changePeer(leader, "remove", m.from)
	}
}

// replaceVoter requests the joint change of a move. A joint configuration is short, so a crash is often aimed at it.
func (c *Cluster) replaceVoter(leader *replicaState, m *move) {
	switch c.rnd.IntN(4) {
	case 0:
		c.crashAt(leader.p, c.either("WriteLog", "WriteData", "Send"))
	case 1:
		c.crashDuringChange()
	}
	c.do(Decision{Verb: VerbReplaceVoter, Region: m.region, Store: leader.p.id, Value: m.from.StoreID, To: m.to.StoreID})
}

// startMove chooses a peer of a region and a store without one.
func (c *Cluster) startMove(regionID uint64) {
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	var free []uint64
	for _, p := range c.processes {
		if _, taken := leader.view.Region.PeerOn(p.id); !taken {
			free = append(free, p.id)
		}
	}
	if len(free) > 0 {
		peers := leader.view.Region.Peers
		c.move = &move{regionID, peers[c.rnd.IntN(len(peers))], c.newPeer(free[c.rnd.IntN(len(free))]), leader.view.Region.Epoch.ConfVer}
	}
}

// isJoint reports whether decisions need two majorities.
func (s *regionState) isJoint() bool { return len(s.conf.VotersOutgoing) > 0 }

// leaveJoint returns the state after a joint one.
func (s *regionState) leaveJoint() *regionState {
	learners := slices.Sorted(slices.Values(slices.Concat(s.conf.Learners, s.conf.LearnersNext)))
	return &regionState{region: s.region, conf: raft.ConfState{Voters: s.conf.Voters, Learners: learners}, previous: s}
}

// checkJoint checks that every majority after a change shares a voter with every majority before it.
func (g *regionModel) checkJoint(from, to *regionState) {
	changed := slices.DeleteFunc(slices.Concat(from.conf.Voters, to.conf.Voters), func(id uint64) bool {
		return slices.Contains(from.conf.Voters, id) == slices.Contains(to.conf.Voters, id)
	})
	if from.isJoint() || len(changed) > 1 && !slices.Equal(to.conf.VotersOutgoing, from.conf.Voters) {
		g.c.fail("joint", "one entry changes the configuration of region %d from %+v to %+v", g.id, from.conf, to.conf)
	}
	if to.isJoint() {
		g.c.cover("joint change")
	}
}
