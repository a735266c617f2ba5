// Hibernation: the peers of an idle region get no ticks, so they send no heartbeats and use no CPU
// time. Package store decides when a peer hibernates.
//
//	the leader    has had no request for HibernateTicks, and every member has the whole log
//	                ──► it hibernates, and sends a last append with the incarnation of its store (Hibernate)
//	a follower    gets that append, has the same log, and has applied all of it (CanFollow)
//	                ──► it hibernates
//	any peer      gets a request, or another message
//	                ──► it wakes up (Wake)
//
// The incarnation is a random number that a store chooses each time it starts.
//
// It does no harm if the last append is lost. The follower then goes on ticking, misses the
// leader's heartbeats, and asks for votes. The vote request wakes the other members, and the leader
// sends heartbeats again. A learner can't ask for votes, so it wakes the other members with another
// message (wakeMembers).

package replica

import (
	"slices"
	"time"

	"tinykv/raft"
)

// idleness is how long a leader had nothing to do.
type idleness struct {
	ticks       int    // ticks since the log last grew, or since the region was last used (Touch)
	last        uint64 // the end of its log at the last tick
	incarnation uint64 // the incarnation of its store, while it hibernates
}

// tickIdleness counts one idle tick. The count starts again if the last index of the log has
// changed.
func (r *Replica) tickIdleness() {
	r.idle.ticks++
	if last := r.node.LastIndex(); last != r.idle.last {
		r.idle.ticks = 0
		r.idle.last = last
	}
}

// wakeMembers makes a learner that misses its leader's heartbeats wake the region, once per
// election timeout. The learner sends every other member a MsgAppResp with Reject, as if it had
// missed the entry after the end of its log. Such a rejection wakes a peer (see IsWokenBy).
func (r *Replica) wakeMembers(w *Work) {
	if r.cfg.HibernateTicks == 0 || !r.silence.timeout || !slices.Contains(r.conf.Learners, r.peer.ID) {
		return
	}
	r.silence.timeout = false
	status := r.node.Status()
	var messages []raft.Message
	for _, p := range r.region.Peers {
		if p != r.peer {
			messages = append(messages, raft.Message{
				Type:    raft.MsgAppResp,
				From:    r.peer.ID,
				To:      p.ID,
				Term:    status.HardState.Term,
				Reject:  true,
				Index:   status.LastIndex + 1,
				Hint:    status.LastIndex,
				LogTerm: status.LastTerm,
			})
		}
	}
	w.Deferred = r.buildMessages(w.Deferred, messages, w)
}

// Touch reports that a client uses the region. The count of idle ticks starts again, which
// postpones the hibernation of a leader.
func (r *Replica) Touch() { r.idle.ticks = 0 }

// CanHibernate reports whether this peer is a leader that needs no more ticks. The result is true
// if all these conditions hold:
//   - Hibernation is on: Config.HibernateTicks is not 0.
//   - This peer is the leader.
//   - The region has been idle long enough: r.idle.ticks >= HibernateTicks.
//   - This peer has no work left (isSettled).
//   - The log has not grown since the last tick: the log's last index equals r.idle.last.
//   - Every other member, voter or learner, is active and has the whole log. raft.Status has the
//     progress of each member. For a member that is silent or lags, the leader needs ticks to
//     repeat its messages.
//   - r.followers.down and r.followers.pending are empty. Only ticks take members off these lists.
//   - No leadership transfer is in progress. Only ticks end a transfer that fails.
//   - No compaction is due. A compaction is due if logTooLong is true and compactionIndex is not 0.
//     Only a tick starts a compaction.
func (r *Replica) CanHibernate() bool {
	idleLongEnough := r.cfg.HibernateTicks != 0 && r.idle.ticks >= r.cfg.HibernateTicks
	if !idleLongEnough || !r.node.IsLeader() || !r.isSettled() {
		return false
	}
	status := r.node.Status()
	if status.LastIndex != r.idle.last { // an entry is so new that a follower may not have applied it
		return false
	}
	for i := range status.Progress {
		p := &status.Progress[i]
		caughtUp := p.Active && p.Match == status.LastIndex
		if p.ID != r.peer.ID && !caughtUp {
			return false
		}
	}
	if len(r.followers.down)+len(r.followers.pending) > 0 { // only ticks take members off these lists
		return false
	}
	needsCompaction := r.logTooLong() && r.compactionIndex() > 0 // only a tick starts a compaction
	return status.Transferee == raft.None && !needsCompaction
}

// isSettled reports whether this peer has applied its whole log and has nothing else to do.
func (r *Replica) isSettled() bool {
	serving := r.Initialized() && r.removed == nil && !r.installing()
	changing := r.merging != nil || len(r.conf.VotersOutgoing) > 0
	waitedFor := r.proposals.len() > 0 || r.reads.waits()
	return serving && !changing && !waitedFor && r.applied.Index == r.node.LastIndex()
}

// Hibernate makes the leader send its last append to all members in the next turn. Then it gets no
// ticks until Wake. incarnation is the incarnation of the leader's store.
func (r *Replica) Hibernate(incarnation uint64) {
	r.idle.incarnation = incarnation
	r.node.BroadcastCommit()
}

// addIncarnation sets Message.Incarnation in the appends of a leader that hibernates. That field
// tells the followers to hibernate, too.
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

// CanFollow reports whether this peer, as a follower, can hibernate after the message m. A leader
// that begins to hibernate sends one last append. Only that append allows a follower to hibernate.
//
// You may assume that the peer has just processed m.
//
// The result is true if all these conditions hold:
//   - m.Raft is a MsgApp of the current term.
//   - m comes from this peer's present leader.
//   - m.Incarnation is not 0. That marks the last append: in other appends the field is 0.
//   - The last index of the peer's log equals m.Raft.Index. A hibernating leader sends nothing, so
//     missing entries would never arrive.
//   - The peer has no work left (isSettled).
func (r *Replica) CanFollow(m *Message) bool {
	isLastAppend := m.Incarnation != 0 && m.Raft.Type == raft.MsgApp
	fromLeader := m.Raft.Term == r.node.Term() && r.node.Lead() == m.From.ID
	return isLastAppend && fromLeader && m.Raft.Index == r.node.LastIndex() && r.isSettled()
}

// IsWokenBy reports whether the message m ends the hibernation of this peer. Every message does,
// with two exceptions.
//
// The result is false if checkMessage returns an error for m. The peer refuses such a message.
//
// The result is also false if m is an expected response, which means that all these conditions
// hold:
//   - This peer is the leader.
//   - m.Raft has the current term.
//   - m.Raft is one of these two: a MsgHeartbeatResp, or a MsgAppResp with Reject = false.
//
// Followers always send such responses to the leader's last messages before the hibernation. If
// these responses woke the leader, no region could hibernate for long.
func (r *Replica) IsWokenBy(m *Message) bool {
	response := m.Raft.Type == raft.MsgHeartbeatResp || m.Raft.Type == raft.MsgAppResp && !m.Raft.Reject
	expected := response && r.node.IsLeader() && m.Raft.Term == r.node.Term()
	return !expected && r.checkMessage(m) == nil
}

// Wake ends the hibernation of this peer. The store has gone on ticking while the peer got no
// ticks, so Wake tells raft how much time has passed.
//
// You may assume that Wake runs before the peer processes anything else, and that
// latestTickAt >= r.tickedAt.
//
// Wake uses three values:
//   - r.tickedAt is the time of the last tick that the peer got before it hibernated.
//   - latestTickAt is the time of the store's latest tick.
//   - silentTicks is the number of ticks since the leader's store last gave a sign of life.
//
// The number of ticks that the peer has missed is:
//
//	missed = (latestTickAt - r.tickedAt) / Config.TickInterval
//
// Tell raft that n ticks have passed, with SkipTicks(n):
//   - On a leader, n = missed. With a smaller n the leader would trust an old lease.
//   - On any other peer, n = min(silentTicks, missed). A follower's timeouts start when its
//     leader's store becomes silent.
//
// Example: missed is 100, and silentTicks is 3. A leader skips 100 ticks, and a follower skips 3.
//
// Afterwards r.tickedAt is latestTickAt, and both r.idle.ticks and r.idle.incarnation are 0. The
// incarnation must be cleared, because otherwise each later append of a leader would tell the
// followers to hibernate.
func (r *Replica) Wake(latestTickAt time.Duration, silentTicks int) {
	missed := int((latestTickAt - r.tickedAt) / r.cfg.TickInterval)
	if !r.node.IsLeader() {
		missed = min(missed, silentTicks)
	}
	r.node.SkipTicks(missed)
	r.tickedAt = latestTickAt
	r.idle = idleness{last: r.idle.last}
}
