// Which peers get ticks. A peer has exactly one activity, and only setActivity changes it.
//
//	       its region is idle
//	awake ───────────────────► hibernating ◄──────────────────┐
//	  │                         │   │   │ a store is silent   │ that store is back
//	  │ it finds no leader      │   │   └───────────────┐     │
//	  │    ┌────────────────────┘   │ wakeSoon,         │     │
//	  │    │ wakeSoon, a follower   │ the leader        │     │
//	  ▼    ▼                        ▼                   ▼     │
//	waitingWithoutLeader     waitingAsLeader     waitingAfterSilence
//
// A request or a message makes any peer awake (wake). The three lower states exist only on an
// overloaded store. Their peers wait in the backlog, and a few of them become awake at each tick
// (pace.go). wakeSoon treats waitingAfterSilence like hibernating.

package store

// activity says whether a peer gets ticks, or else what it waits for.
type activity uint8

const (
	inactive             activity = iota // the peer doesn't run
	awake                                // it gets ticks
	hibernating                          // it relies on the heartbeats between stores
	waitingAfterSilence                  // it still hibernates, and will wake up if a store stays silent
	waitingAsLeader                      // it still hibernates, and will wake up
	waitingWithoutLeader                 // it relies on no store, and will wake up
)

func (a activity) hibernates() bool {
	return a == hibernating || a == waitingAfterSilence || a == waitingAsLeader
}

func (a activity) isInBacklog() bool {
	return a == waitingAfterSilence || a == waitingAsLeader || a == waitingWithoutLeader
}

// setActivity changes a peer's activity, and keeps s.awake, s.backlog and the counts in s.remotes
// up to date. The caller sets p.leaderStore before a hibernation begins.
func (s *Store) setActivity(p *peer, to activity) {
	from := p.activity
	p.activity = to

	if from == awake {
		last := s.awake[len(s.awake)-1] // takes the place of p
		s.awake[p.position] = last
		last.position = p.position
		s.awake = s.awake[:len(s.awake)-1]
	}
	if to == awake {
		p.position = len(s.awake)
		s.awake = append(s.awake, p)
	}

	switch {
	case to.isInBacklog() && !from.isInBacklog():
		p.place = s.backlog.PushBack(p.regionID)
	case from.isInBacklog() && !to.isInBacklog():
		s.backlog.Remove(p.place)
	}

	switch {
	case to.hibernates() && !from.hibernates():
		s.countRemotePeers(p, 1)
	case from.hibernates() && !to.hibernates():
		s.countRemotePeers(p, -1)
		p.leaderStore = 0
	}
}

// countRemotePeers adds n to the count of each store that has the leader, or a follower, of the
// hibernating peer p. The peers of a region don't change while it hibernates.
func (s *Store) countRemotePeers(p *peer, n int) {
	if p.leaderStore != s.cfg.StoreID {
		s.remote(p.leaderStore).leaders += n
		return
	}
	for _, other := range p.Region().Peers {
		if other.StoreID != s.cfg.StoreID {
			s.remote(other.StoreID).followers += n
		}
	}
}
