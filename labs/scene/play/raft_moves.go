// Moves on Raft nodes and on Raft messages in flight.

package main

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/labs/scene"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Moves implements scene.Game.
func (p *raftPlayer) Moves() []scene.Move {
	var m menu
	nodes := map[uint64]rafttest.ScriptNode{}
	for _, n := range p.script.Nodes() {
		nodes[n.ID] = n
		m.about(nodeName(n.ID))
		if n.Node == nil {
			m.offer("Restart", line("restart", n.ID), "Node %d restarts from its disk.", n.ID)
		} else {
			m.offer("Crash", line("crash", n.ID), "Node %d crashes. Only its disk remains.", n.ID)
		}
		if n.Cut {
			m.offer("Reconnect", line("heal", n.ID), "Node %d is reconnected.", n.ID)
		} else {
			m.offer("Cut off", line("cut", n.ID), "A partition cuts node %d off from all the others.", n.ID)
		}
		if n.Node != nil { // these moves aren't always offered, so list them last
			offerRole(&m, n.Node.Status())
		}
	}

	var packets []packet
	messages := p.script.InTransit()
	for _, message := range messages[:min(len(messages), scene.MaxFlights)] {
		from, to := nodes[message.From], nodes[message.To]
		_, text, _ := strings.Cut(rafttest.FormatMessage(&message), " ")
		packets = append(packets, packet{
			from:     nodeName(message.From),
			to:       nodeName(message.To),
			content:  parseMessage(text),
			filter:   rafttest.FilterWords(&message),
			obstacle: obstacle(to.Node == nil, from.Cut || to.Cut),
			reason:   whyRefused(&message, from, to),
		})
	}
	p.inFlight = keepReasons(packets, p.inFlight)
	offerPackets(&m, p.inFlight)
	return m.moves
}

// Close implements scene.Game.
func (*raftPlayer) Close() {}

func nodeName(id uint64) string { return fmt.Sprint("node ", id) }

// offerRole offers the moves that depend on a running node's role.
func offerRole(m *menu, status raft.Status) {
	id := status.ID
	if status.SoftState.State != raft.StateLeader {
		if slices.Contains(slices.Concat(status.ConfState.Voters, status.ConfState.VotersOutgoing), id) {
			m.offer("Time out", line("campaign", id), "Node %d's election timeout expires, and it campaigns.", id)
		}
		return
	}
	m.offer("Write", line("write", id), "A client sends a write to node %d.", id)
	m.offer("Read", line("read", id), "A client sends a read to node %d.", id)
	m.offer("Heartbeat", line("tick", id, 1), "A tick passes on node %d, so its heartbeats are due.", id)
	for _, follower := range status.Progress {
		if follower.State == raft.ProgressSnapshot { // without this report, a lost snapshot is never resent
			m.offer(fmt.Sprint("Fail snapshot to ", follower.ID), line("report", id, follower.ID, "failed"),
				"Node %d is told that its snapshot to node %d has failed.", id, follower.ID)
		}
	}
}

// packet is a message in flight.
type packet struct {
	from, to string
	content  raftMessage
	filter   []string // the words that select it: see rafttest.Select
	obstacle string   // why it can't arrive now; empty if it can
	reason   string   // see scene.Flight
}

// obstacle returns the value for packet.obstacle.
func obstacle(down, cut bool) string {
	switch {
	case down:
		return "its recipient is down"
	case cut:
		return "blocked by the partition"
	}
	return ""
}

// offerPackets offers the moves on messages. A command identifies a message by link, type and rank
// rather than by content, so the same move delivers a buggy solution's yes and the correct
// solution's no.
func offerPackets(m *menu, packets []packet) {
	if len(packets) == 0 {
		return
	}
	m.about("")
	m.offer("Let everything settle", "settle", "All messages that can arrive do so, and so do their replies.")
	m.offer("Drop all", "drop", "The network loses all messages in flight.")

	ranks := map[string]int{}
	for _, p := range packets {
		filter := strings.Join(p.filter, " ")
		ranks[filter]++
		which := fmt.Sprintf("%s #%d", filter, ranks[filter])
		m.aboutMessage(scene.Flight{
			From:     p.from,
			To:       p.to,
			Name:     p.content.name,
			Detail:   p.content.detail(),
			Obstacle: p.obstacle,
			Reason:   p.reason,
		})
		message := m.message()
		if p.obstacle == "" {
			m.offer("Deliver", line("deliver", which), "The network delivers %s.", message)
		}
		m.offer("Drop", line("drop", which), "The network loses %s.", message)
		m.offer("Duplicate", line("duplicate", which), "The network duplicates %s.", message)
	}
}
