// How a peer makes room when too many peers on its store need ticks: see pace.go in package store.

package replica

import (
	"slices"
	"time"
)

// fruitlessElections is the number of election timeouts after which a peer without a leader yields
// to other peers. That is long enough for at least one campaign and its responses.
const fruitlessElections = 3

// HastenHibernation is called once per tick on a store with many awake peers. It makes a leader
// count as having been idle for Config.HibernateTicks. Raft hasn't had time to notice a missing
// member, so each member must either be down or have sent a message since the tick before the
// region was last used.
func (r *Replica) HastenHibernation() {
	if !r.node.IsLeader() {
		return
	}
	// After missed ticks this time is too recent, which only makes the condition stricter.
	idleSince := r.tickedAt - time.Duration(max(1, r.idle.ticks))*r.cfg.TickInterval
	for _, p := range r.region.Peers {
		heard := slices.ContainsFunc(r.contacts, func(c contact) bool { return c.peerID == p.ID && c.at >= idleSince })
		if p != r.peer && !heard && !r.canHibernateWithout(p.ID) {
			return
		}
	}
	r.idle.ticks = max(r.idle.ticks, r.cfg.HibernateTicks)
}

// FindsNoLeader reports whether this peer has neither heard from a leader nor received a request
// for several election timeouts since waking up.
func (r *Replica) FindsNoLeader() bool {
	ticks := min(r.silence.ticks, r.idle.ticks)
	return !r.node.IsLeader() && ticks >= fruitlessElections*r.cfg.Raft.ElectionTicks
}

// MissTick replaces a Tick that the store has no time for. The lease keeps running, but timeouts
// are paused.
func (r *Replica) MissTick(at time.Duration) {
	r.tickedAt = at
	r.node.MissTick()
}
