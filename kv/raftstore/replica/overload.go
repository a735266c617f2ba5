// How a peer makes room when too many peers of its store need ticks: see pace.go in package store.

package replica

import (
	"slices"
	"time"
)

// fruitlessElections is the number of election timeouts after which a peer without a leader lets
// other peers go first. That is time for at least one campaign and its responses.
const fruitlessElections = 3

// HastenHibernation is called once in each tick of a store with many awake peers. A leader then
// counts as idle for Config.HibernateTicks. Raft has had no time to miss a member, so each member
// must have sent a message since the tick before the region's last use, or be down.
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

// FindsNoLeader reports whether this peer has neither heard from a leader nor had a request for
// several election timeouts since it woke up.
func (r *Replica) FindsNoLeader() bool {
	ticks := min(r.silence.ticks, r.idle.ticks)
	return !r.node.IsLeader() && ticks >= fruitlessElections*r.cfg.Raft.ElectionTicks
}

// MissTick replaces a Tick for which the store has no time. The lease runs on, and timeouts wait.
func (r *Replica) MissTick(at time.Duration) {
	r.tickedAt = at
	r.node.MissTick()
}
