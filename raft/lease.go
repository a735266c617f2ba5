package raft

// Lease reads (dissertation §6.4.1): while a leader holds a lease, it serves reads without a round
// of heartbeats.

// inLease reports whether the leader is allowed to serve reads now without a round of heartbeats.
//
// You may assume that this node is the leader.
//
// The result is true if all these conditions hold. hasLease, leaseFrom and leaseRevoked are fields
// of r.leader.reads.
//   - hasLease is true: a quorum has answered a round of heartbeats. You don't have to check the
//     ReadMode, because given code sets hasLease only in the mode ReadLease.
//   - r.now - leaseFrom < Config.LeaseTicks. r.now is the present tick, and leaseFrom is the tick
//     at which that round began.
//   - No leadership transfer is in progress: r.leader.transferee is None.
//   - leaseRevoked is false. The field is true if the leader has sent a MsgTimeoutNow in this term.
//     The receiver of that message can win an election before the lease ends.
func (r *raft) inLease() bool {
	q := &r.leader.reads
	unexpired := r.now-q.leaseFrom < uint64(r.cfg.LeaseTicks)
	return q.hasLease && unexpired && !q.leaseRevoked && r.leader.transferee == None
}

// renewLease lets the lease count from the start of the newest confirmed round. It removes the
// confirmed rounds from the list begun.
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

// dropLease ends the lease, and forgets the rounds that could renew it. The leader calls it after a
// configuration change, because a quorum of the old configuration granted the lease.
func (q *readRounds) dropLease() {
	q.begun = q.begun[:0]
	q.hasLease = false
}
