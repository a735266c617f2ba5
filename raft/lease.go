package raft

// Lease reads (dissertation §6.4.1): while a leader holds a lease, it serves reads without a
// heartbeat round.

// inLease reports whether the leader may serve reads without a heartbeat round because no other
// node could have been elected. The node must be the leader.
//
// A lease expires once Config.LeaseTicks ticks have passed, and is not used during a leadership
// transfer. See [readRounds], which has a lease only with ReadLease.
func (r *raft) inLease() bool {
	q := &r.leader.reads
	unexpired := r.now-q.leaseFrom < uint64(r.cfg.LeaseTicks)
	return q.hasLease && unexpired && !q.leaseRevoked && r.leader.transferee == None
}

// renewLease makes the lease run from the start of the latest confirmed round. It removes the
// confirmed rounds from the begun list.
func (r *raft) renewLease() {
	q := &r.leader.reads
	n := 0
	for n < len(q.begun) && q.begun[n].round <= q.confirmed {
		q.leaseFrom = q.begun[n].tick
		q.hasLease = true
		n++
	}
	q.begun = append(q.begun[:0], q.begun[n:]...)
}

// dropLease ends the lease and forgets the rounds that could renew it. The leader calls it after a
// configuration change, because the lease was granted by a quorum of the old configuration.
func (q *readRounds) dropLease() {
	q.begun = q.begun[:0]
	q.hasLease = false
}
