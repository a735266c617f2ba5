// How a peer makes room when too many peers of its store need ticks: see pace.go in package store.

package replica

// fruitlessElections is the number of election timeouts after which a peer without a leader lets
// other peers go first. That is time for at least one campaign and its responses.
const fruitlessElections = 3

// HastenHibernation is called once in each tick of a crowded store. A leader that has been idle for
// an election timeout then counts as idle for Config.HibernateTicks. A shorter time would not
// reveal a member that has stopped responding.
func (r *Replica) HastenHibernation() {
	if r.node.IsLeader() && r.idle.ticks >= r.cfg.Raft.ElectionTicks {
		r.idle.ticks = max(r.idle.ticks, r.cfg.HibernateTicks)
	}
}

// FindsNoLeader reports whether this peer has neither heard from a leader nor had a request for
// several election timeouts since it woke up.
func (r *Replica) FindsNoLeader() bool {
	ticks := min(r.silence.ticks, r.idle.ticks)
	return !r.node.IsLeader() && ticks >= fruitlessElections*r.cfg.Raft.ElectionTicks
}
