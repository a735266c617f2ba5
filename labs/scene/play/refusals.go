// Why a node refused to vote for a candidate. The reply doesn't say, so the board compares the two
// nodes.

package main

import (
	"cmp"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// voter is the state that determines how a node votes.
type voter struct {
	term                uint64
	votedFor            string // "itself" or a row name; empty if it hasn't voted
	lastIndex, lastTerm uint64
	knowsLeader         bool
}

// whyRefuses returns the rule that keeps v from voting for a candidate, as a phrase to follow v's
// name. It returns "" if no rule applies, as when a buggy solution refuses.
func (v voter) whyRefuses(reply raft.MessageType, candidate voter, name string) string {
	isAhead := cmp.Or(cmp.Compare(v.lastTerm, candidate.lastTerm), cmp.Compare(v.lastIndex, candidate.lastIndex)) > 0
	switch {
	case v.term > candidate.term:
		return "is in a later term"
	case reply == raft.MsgVoteResp && v.votedFor != "" && v.votedFor != name:
		return "has voted for " + v.votedFor
	case isAhead:
		return "has a more up-to-date log"
	case v.knowsLeader:
		return "knows of a leader"
	}
	return ""
}

// isRefusal reports whether m refuses a vote or a pre-vote.
func isRefusal(m *raft.Message) bool {
	return m.Reject && (m.Type == raft.MsgVoteResp || m.Type == raft.MsgPreVoteResp)
}

// keepReasons restores the original reason of each packet that was already in flight, because the
// sender's state may have changed since. It returns the packets.
func keepReasons(packets, before []packet) []packet {
	for i, p := range packets {
		for _, old := range before {
			if old.from == p.from && old.to == p.to && old.content == p.content {
				packets[i].reason = old.reason
			}
		}
	}
	return packets
}

// whyRefused returns packet.reason for a message m between two nodes.
func whyRefused(m *raft.Message, from, to rafttest.ScriptNode) string {
	if !isRefusal(m) {
		return ""
	}
	return voterOf(from).whyRefuses(m.Type, voterOf(to), nodeName(to.ID))
}

// voterOf returns a node's state. It reads the disk, which is available even if the node is down.
func voterOf(n rafttest.ScriptNode) voter {
	hard, _, err := n.Disk.InitialState()
	must(err)
	v := voter{term: hard.Term, knowsLeader: n.Node != nil && n.Node.Status().SoftState.Lead != raft.None}
	v.lastIndex, err = n.Disk.LastIndex()
	must(err)
	v.lastTerm, err = n.Disk.Term(v.lastIndex)
	must(err)
	switch hard.Vote {
	case raft.None:
	case n.ID:
		v.votedFor = "itself"
	default:
		v.votedFor = nodeName(hard.Vote)
	}
	return v
}

// whyRefused returns packet.reason for a message between two stores.
func (p *storePlayer) whyRefused(m *replica.Message) string {
	if !isRefusal(&m.Raft) {
		return ""
	}
	from, fromRuns := p.voterOf(m.From.StoreID, m.RegionID)
	to, toRuns := p.voterOf(m.To.StoreID, m.RegionID)
	if !fromRuns || !toRuns {
		return ""
	}
	return from.whyRefuses(m.Raft.Type, to, storeName(m.To.StoreID))
}

// voterOf returns the state of a region's peer on a store, or false if no such peer is running.
func (p *storePlayer) voterOf(storeID, regionID uint64) (v voter, runs bool) {
	s := p.Store(storeID)
	view, exists := s.Views[regionID]
	if !s.Running() || !exists || view.Removed {
		return voter{}, false
	}
	log := s.LogState(regionID)
	v = voter{term: log.Hard.Term, lastIndex: log.Last.Index, lastTerm: log.Last.Term, knowsLeader: view.Leader.ID != 0}
	for _, peer := range view.Region.Peers {
		if peer.ID == log.Hard.Vote {
			v.votedFor = storeName(peer.StoreID)
		}
	}
	if v.votedFor == storeName(storeID) {
		v.votedFor = "itself"
	}
	return v, true
}
