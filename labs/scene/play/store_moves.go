// Moves on a cluster of stores.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/regionmodel"
	"tinykv/labs/scene"
)

// splitKey is where the reader can split a region. It lies between the client's keys a and k.
const splitKey = "g"

// Moves implements scene.Game.
func (p *storePlayer) Moves() []scene.Move {
	var m menu
	for _, s := range p.Stores {
		p.offerStore(&m, s)
	}
	if !p.showLogs { // the log view shows only one region, with fixed membership
		for _, s := range p.Stores {
			for _, v := range peersOf(s) {
				p.offerRegion(&m, &v)
			}
		}
	}
	p.offerScheduler(&m)

	var packets []packet
	for _, message := range p.Held[:min(len(p.Held), scene.MaxFlights)] {
		from, to := message.From.StoreID, message.To.StoreID
		packets = append(packets, packet{
			from:     storeName(from),
			to:       storeName(to),
			content:  p.label(&message),
			filter:   filterWords(&message),
			obstacle: obstacle(!p.Store(to).Running(), from == p.cut || to == p.cut),
			reason:   p.whyRefused(&message),
		})
	}
	p.inFlight = keepReasons(packets, p.inFlight)
	offerPackets(&m, p.inFlight)
	if len(p.delayed)+len(p.late) > 0 {
		m.about("")
		m.offer("Deliver the delayed messages", "late", "The delayed messages arrive after all the others.")
	}
	return m.moves
}

// Close implements scene.Game.
func (*storePlayer) Close() {}

// peersOf returns the views of a store's running peers that have data, sorted by region id.
func peersOf(s *storetest.Store) (views []replica.View) {
	for _, id := range slices.Sorted(maps.Keys(s.Views)) {
		if v := s.Views[id]; s.Running() && !v.Removed && len(v.Region.Peers) > 0 {
			views = append(views, v)
		}
	}
	return views
}

func (p *storePlayer) offerStore(m *menu, s *storetest.Store) {
	m.about(storeName(s.ID))
	if s.Running() {
		m.offer("Crash", line("crash", s.ID), "Store %d loses power. All its unsynced writes are lost.", s.ID)
	} else {
		m.offer("Restart", line("restart", s.ID), "Store %d restarts from its disks.", s.ID)
	}
	switch p.cut {
	case 0:
		m.offer("Cut off", line("cut", s.ID), "A partition cuts store %d off from the other stores.", s.ID)
	case s.ID:
		m.offer("Reconnect", "heal", "Store %d is reconnected.", s.ID)
	}

	// The other moves aren't always offered, so list them last.
	var leads, follows bool
	for _, v := range peersOf(s) {
		if v.Leads() {
			leads = true
			p.offerRequests(m, &v)
		} else if v.Role(v.Peer.ID) != replica.Learner {
			follows = true
		}
	}
	if leads {
		m.offer("Heartbeat", line("tick", s.ID, 1, "--hold"),
			"A tick passes on store %d, so its heartbeats are due.", s.ID)
	}
	if follows {
		m.offer("Time out", line("timeout", s.ID), "Time passes on store %d until its election timeout expires.", s.ID)
	}
	if len(s.Jobs) > 0 {
		m.offer("Disk step", line("job", s.ID, 1), "Store %d's slow disk performs one more step.", s.ID)
	}
}

// offerRequests offers client requests to a peer that believes it is the leader.
func (p *storePlayer) offerRequests(m *menu, v *replica.View) {
	keys := []string{"a", "k"}
	if p.showLogs {
		keys = []string{"a"}
		if len(p.requests) > 0 {
			keys[0] = p.requests[0].key // the key the scene is about
		}
	}
	at := v.Peer.StoreID
	for _, key := range keys {
		if v.Region.Range.Contains([]byte(key)) {
			m.offer("Write "+key, line("write", at, key), "The client sends a put for %s to store %d.", key, at)
			m.offer("Read "+key, line("get", at, key), "The client sends a get for %s to store %d.", key, at)
		}
	}
}

// offerRegion offers an operator's requests to a leader that knows its region's latest state.
func (p *storePlayer) offerRegion(m *menu, v *replica.View) {
	r, at := v.Region, v.Peer.StoreID
	history := p.model.Region(r.ID)
	if !v.Leads() || history == nil || history.IsMerged() || history.Last().Epoch != r.Epoch {
		return
	}
	m.about(storeName(at))
	key := cmp.Or(p.options["splits"], splitKey)
	if r.Range.Contains([]byte(key)) && string(r.Range.Start) != key {
		m.offer(fmt.Sprintf("Split region %d at %s", r.ID, key), line("split", at, r.ID, key),
			"Store %d is asked to split region %d at key %s.", at, r.ID, key)
	}
	for _, target := range p.Regions() {
		if target.ID != r.ID && regionmodel.CanMerge(&r, &target) {
			m.offer(fmt.Sprintf("Merge region %d into %d", r.ID, target.ID), line("merge", at, r.ID, target.ID),
				"Store %d is asked to merge region %d into region %d.", at, r.ID, target.ID)
		}
	}
	for _, other := range p.Others(p.Store(at)) {
		offerPlacement(m, v, other.ID)
	}
}

// offerPlacement offers the steps that move a region to or from another store.
func offerPlacement(m *menu, v *replica.View, other uint64) {
	id, at := v.Region.ID, v.Peer.StoreID
	change := func(label, sign, action string) {
		m.offer(fmt.Sprintf("Region %d: %s %d", id, label, other), line("change", at, id, fmt.Sprint(sign, other)),
			"Store %d is asked to %s of region %d on store %d.", at, action, id, other)
	}
	peer, exists := v.Region.PeerOn(other)
	switch {
	case !exists:
		change("add learner on", "~", "add a learner")
		return
	case v.Role(peer.ID) == replica.Learner:
		change("promote", "+", "promote the learner")
	default:
		m.offer(fmt.Sprintf("Region %d: let store %d lead", id, other), line("transfer", at, id, other),
			"Store %d is asked to transfer leadership of region %d to store %d.", at, id, other)
	}
	change("remove from", "-", "remove the peer")
}

// offerScheduler offers the moves for a scene with a scheduler.
func (p *storePlayer) offerScheduler(m *menu) {
	if p.view == nil {
		return
	}
	m.about("scheduler")
	reachesAll := true
	for _, s := range p.Stores {
		if !s.Running() || s.ID == p.cut {
			reachesAll = false
			continue
		}
		m.offer(fmt.Sprint("Hear store ", s.ID), line("report", s.ID), "Store %d reports to the scheduler.", s.ID)
	}
	if reachesAll {
		m.offer("Balance", "balance 1", "All stores report and carry out the scheduler's next orders.")
	}
}
