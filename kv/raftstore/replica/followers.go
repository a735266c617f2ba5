// Followers that are down or pending. The scheduler must not count on them when it removes a replica or chooses a leader.

package replica

import "slices"

// downElections is the number of election timeouts without a message after which a follower is down.
const downElections = 5

// followers is what a leader knows about the other peers, by their ids. Views share down and pending, so these are replaced, never changed.
type followers struct {
	ticks         int      // since this peer became the leader
	responded     []uint64 // since down was last computed
	down, pending []uint64
}

func (r *Replica) tickFollowers() {
	f := &r.followers
	if !r.node.IsLeader() {
		*f = followers{}
		return
	}
	f.ticks++
	due := f.ticks%(downElections*r.cfg.Raft.ElectionTicks) == 0
	if due {
		f.down = nil
		for _, p := range r.region.Peers {
			if p != r.peer && !slices.Contains(f.responded, p.ID) {
				f.down = append(f.down, p.ID)
			}
		}
		f.responded = f.responded[:0]
	}
	if f.ticks%r.cfg.Raft.ElectionTicks == 0 || len(f.pending) > 0 {
		f.pending = nil
		for _, p := range r.node.Status().Progress {
			if p.Snapshot != 0 || p.Match != 0 && p.Match < r.compact.truncated.Index { // a Match of 0 is unknown
				f.pending = append(f.pending, p.ID)
			}
		}
	}
}

// heard records a message from a peer.
func (f *followers) heard(id uint64) {
	if f.ticks == 0 || slices.Contains(f.responded, id) {
		return
	}
	f.responded = append(f.responded, id)
	f.down = slices.DeleteFunc(slices.Clone(f.down), func(down uint64) bool { return down == id })
}
