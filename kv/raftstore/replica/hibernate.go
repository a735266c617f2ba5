// Hibernation: the peers of an idle region get no ticks, so they send no heartbeats and use no CPU
// time. Package store decides when a peer hibernates.
//
//	the leader    has had no requests for HibernateTicks, and every member has the whole log
//	                ──► it hibernates and sends a final append with its store's incarnation (Hibernate)
//	a follower    gets that append, has the same log, and has applied all of it (CanFollow)
//	                ──► it hibernates
//	any peer      gets a request or another message
//	                ──► it wakes up (Wake)
//
// The leader doesn't have to wait for a member whose whole store is down (canHibernateWithout).
//
// The incarnation is a random number that a store chooses each time it starts.
//
// Losing the last append is safe. The follower keeps ticking, notices that the leader's heartbeats
// have stopped, and requests votes. The vote request wakes the other members, and the leader
// resumes its heartbeats. If a majority missed the append, they may elect a new leader first. A
// learner can't request votes, so it sends a wake-up (wakeMembers).

package replica

import (
	"slices"
	"time"

	"tinykv/raft"
)

// idleness tracks how long a leader has been idle.
type idleness struct {
	ticks       int    // ticks since the log last grew or the region was last used (Touch)
	last        uint64 // its last log index as of the last tick
	incarnation uint64 // its store's incarnation, while hibernating
}

// tickIdleness counts one idle tick. It resets the count if the last log index has changed.
func (r *Replica) tickIdleness() {
	r.idle.ticks++
	if last := r.node.LastIndex(); last != r.idle.last {
		r.idle.ticks = 0
		r.idle.last = last
	}
}

// wakeMembers makes a learner wake the region, once per election timeout, if it isn't receiving its
// leader's heartbeats.
func (r *Replica) wakeMembers(w *Work) {
	if r.cfg.HibernateTicks == 0 || !r.silence.timeout || !slices.Contains(r.conf.Learners, r.peer.ID) {
		return
	}
	r.silence.timeout = false
	for _, p := range r.region.Peers {
		if p != r.peer {
			wakeUp := Message{Kind: KindWakeUp, RegionID: r.id, From: r.peer, To: p, Epoch: r.region.Epoch}
			w.Immediate = append(w.Immediate, wakeUp)
		}
	}
}

// Touch records that a client is using the region. It resets the idle tick count, which postpones a
// leader's hibernation.
func (r *Replica) Touch() { r.idle.ticks = 0 }

// CanHibernate reports whether this peer is a leader that no longer needs ticks. It returns false
// if Config.HibernateTicks is 0.
//
// The region must have been idle for that many ticks, and also since the last tick ([idleness]).
// The peer must have no work left ([Replica.isSettled]). There must be nothing outstanding that
// only a tick would retry, end or start: replication to a silent or lagging member, a member
// reported as down or pending, a transfer, or a compaction. Every condition on members may skip
// those for which [Replica.canHibernateWithout] is true.
func (r *Replica) CanHibernate() bool {
	idleLongEnough := r.cfg.HibernateTicks != 0 && r.idle.ticks >= r.cfg.HibernateTicks
	if !idleLongEnough || !r.node.IsLeader() || !r.isSettled() {
		return false
	}
	status := r.node.Status()
	if status.LastIndex != r.idle.last { // a follower may not have applied such a recent entry yet
		return false
	}
	for i := range status.Progress {
		p := &status.Progress[i]
		caughtUp := p.Active && p.Match == status.LastIndex
		if p.ID != r.peer.ID && !caughtUp && !r.canHibernateWithout(p.ID) {
			return false
		}
	}
	for _, id := range slices.Concat(r.followers.down, r.followers.pending) {
		if !r.canHibernateWithout(id) { // only ticks take members off these lists
			return false
		}
	}
	needsCompaction := r.logTooLong() && r.compactionIndex() > 0 // only a tick starts a compaction
	return status.Transferee == raft.None && !needsCompaction
}

// isSettled reports whether this peer has applied its whole log and has nothing else to do.
func (r *Replica) isSettled() bool {
	serving := r.Initialized() && r.removed == nil && !r.installing()
	changing := r.merging != nil || len(r.conf.VotersOutgoing) > 0
	waitedFor := r.proposals.len() > 0 || r.reads.waits()
	// A leader reports a new learner as pending until a tick has examined it.
	hasNewLearner := len(r.pendingPeers()) > len(r.followers.pending)
	return serving && !changing && !waitedFor && !hasNewLearner && r.applied.Index == r.node.LastIndex()
}

// Hibernate makes the leader send its last append to all members in the next turn. After that, it
// gets no ticks until Wake. incarnation is the incarnation of the leader's store.
func (r *Replica) Hibernate(incarnation uint64) {
	r.idle.incarnation = incarnation
	r.reportDownStores()
	r.node.BroadcastCommit()
}

// addIncarnation sets Message.Incarnation on a hibernating leader's appends. That field tells the
// followers to hibernate too.
func (r *Replica) addIncarnation(messages []Message) {
	if r.idle.incarnation == 0 {
		return
	}
	for i := range messages {
		if messages[i].Raft.Type == raft.MsgApp {
			messages[i].Incarnation = r.idle.incarnation
		}
	}
}

// CanFollow reports whether this follower can hibernate now that raft has stepped m. For that, m
// must come from the follower's leader in the current term and be that leader's last append before
// hibernation. Message.Incarnation marks such an append. The follower must not need anything more
// from that leader and must have no work left ([Replica.isSettled]). If the result is false, the
// store may ask again in a later turn.
func (r *Replica) CanFollow(m *Message) bool {
	isLastAppend := m.Incarnation != 0 && m.Raft.Type == raft.MsgApp
	fromLeader := m.Raft.Term == r.node.Term() && r.node.Lead() == m.From.ID
	return isLastAppend && fromLeader && m.Raft.Index == r.node.LastIndex() && r.isSettled()
}

// IsWokenBy reports whether the raft message m wakes this peer from hibernation. Every message
// does, with two exceptions. One is a message that the peer rejects ([Replica.checkMessage]). The
// other is a response to this leader's last appends and heartbeats that requires no action from the
// leader.
func (r *Replica) IsWokenBy(m *Message) bool {
	response := m.Raft.Type == raft.MsgHeartbeatResp || m.Raft.Type == raft.MsgAppResp && !m.Raft.Reject
	// If these responses woke the leader, no region could hibernate for long.
	expected := response && r.node.IsLeader() && m.Raft.Term == r.node.Term()
	return !expected && r.checkMessage(m) == nil
}

// Wake brings this peer out of hibernation and advances its clock to latestTickAt, the time of the
// store's latest tick. silentTicks is the number of ticks since the leader's store was last known
// to be alive.
//
// A leader's lease expires as if the leader had ticked. For any other peer, a missed tick counts
// only if the leader's store was silent. The idle time is reset, and appends no longer tell
// followers to hibernate.
//
// See [raft.RawNode.SkipTicks].
func (r *Replica) Wake(latestTickAt time.Duration, silentTicks int) {
	missed := int((latestTickAt - r.tickedAt) / r.cfg.TickInterval)
	if !r.node.IsLeader() {
		missed = min(missed, silentTicks)
	}
	r.node.SkipTicks(missed)
	r.tickedAt = latestTickAt
	r.idle = idleness{last: r.idle.last}
}
