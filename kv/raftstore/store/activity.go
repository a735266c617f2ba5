// Which peers are ticked. A peer has exactly one activity, and only setActivity changes it.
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
// A request or a message wakes any peer (wake). The bottom three states occur only on an overloaded
// store. Peers in these states wait in the backlog, and a few of them wake up on each tick
// (pace.go). wakeSoon treats waitingAfterSilence like hibernating.

package store

// activity says whether a peer is ticked and, if not, what it is waiting for.
type activity uint8

const (
	inactive             activity = iota // the peer isn't running
	awake                                // it is ticked
	hibernating                          // it relies on the heartbeats between stores
	waitingAfterSilence                  // it is still hibernating but will wake up if a store stays silent
	waitingAsLeader                      // it is still hibernating but will wake up
	waitingWithoutLeader                 // it doesn't rely on any store and will wake up
)

func (a activity) hibernates() bool {
	return a == hibernating || a == waitingAfterSilence || a == waitingAsLeader
}

func (a activity) isInBacklog() bool {
	return a == waitingAfterSilence || a == waitingAsLeader || a == waitingWithoutLeader
}

// setActivity changes a peer's activity and keeps s.awake, s.backlog and the counts in s.remotes up
// to date. The caller must set p.leaderStore before hibernation begins.
func (s *Store) setActivity(p *peer, to activity) {
	from := p.activity
	p.activity = to

	if from == awake {
		last := s.awake[len(s.awake)-1] // takes p's place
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

// countRemotePeers adds n to the count for each store that hosts the leader or a follower of the
// hibernating peer p. A region's peers don't change while it hibernates.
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
