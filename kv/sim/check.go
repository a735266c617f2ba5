// Checks on messages, answers and limits. The other checks are in check_*.go, and doc.go lists all
// invariants.

package sim

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/internal/simkit"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// fail ends the run with an invariant violation. It panics, so it never returns; Cluster.catch
// recovers.
func (c *Cluster) fail(invariant, format string, args ...any) {
	panic(simkit.Failure{Invariant: invariant, Text: fmt.Sprintf(format, args...)})
}

// checkTimePasses detects a store that always has something to do. Turns take no time, so virtual
// time would stand still.
func (c *Cluster) checkTimePasses() {
	const limit = 100_000 // a busy cluster takes a few hundred steps per instant
	if c.stepsAtOnce > limit {
		c.fail("rest", "%d steps without time advancing", c.stepsAtOnce)
	}
}

// coverEarlyHibernation detects a leader that hibernates right after a write even though its store
// isn't overloaded. m is a message the peer is sending.
func (r *replicaState) coverEarlyHibernation(m *replica.Message) {
	c := r.p.c
	if len(m.Raft.Entries) > 0 {
		r.appendedAt = c.now
	}
	if m.Incarnation == 0 || r.appendedAt == 0 || c.now-r.appendedAt > 3*tick {
		return
	}
	if stats := r.p.Core.Stats(); stats.BacklogPeers == 0 && stats.AwakePeers < c.limits.MaxAwake/2 {
		c.cover("region hibernates early")
	}
}

// checkSent checks that a message doesn't promise anything a crash could undo.
func (p *process) checkSent(m *replica.Message) {
	if p.Failed() {
		p.c.fail("fail-stop", "store %d sends %s after its disk has failed", p.id, p.c.describeMessage(m))
	}
	if m.Kind == replica.KindStoreHeartbeat || m.Kind == replica.KindStoreHeartbeatResp {
		if p.Core.Stats().BacklogPeers > 0 {
			p.c.cover("waking is paced")
		}
		p.c.cover("regions hibernate")
		return
	}
	if p.c.model.Region(m.RegionID) == nil {
		p.c.fail("address", "store %d sends a message for unknown region %d", p.id, m.RegionID)
	}
	if m.Kind == replica.KindSplitNotice {
		p.checkSplitNotice(m)
		return
	}
	r := p.replica(m.RegionID)
	if m.Incarnation != 0 && len(r.view.Down) > 0 {
		p.c.cover("region hibernates without a member")
	}
	r.coverEarlyHibernation(m)
	r.checkNotRemoved(m.From.ID, "sends a message")
	if m.Kind == replica.KindWakeUp || m.Raft.Type == raft.MsgPreVote || m.Raft.Type == raft.MsgPreVoteResp {
		return // it promises nothing, so its sender may not have a log yet
	}
	r.peer = m.From.ID
	if v := r.history().RecordMessage(&m.Raft, r.durable.hard, r.durable.last.Index); v != nil {
		r.fail(v.Invariant, "sends %s, but %s", p.c.describeMessage(m), v.Got)
	}
}

// checkSplitNotice checks that a notice refers to a committed entry, because the receiver applies
// that entry.
func (p *process) checkSplitNotice(m *replica.Message) {
	p.c.cover("split notice")
	applied := p.c.model.Region(m.RegionID).At(m.Split.Index)
	if applied == nil || applied.Entry.Term != m.Split.Term {
		p.c.fail("state-machine-safety", "store %d sends %s, but no store has applied that entry",
			p.id, p.c.describeMessage(m))
	}
}

// checkAfterFailure checks that a store with a failed disk does nothing but answer requests and
// stop.
func (p *process) checkAfterFailure(e store.Effect) {
	switch e.(type) {
	case store.Publish, store.Answer, store.Stopped:
	default:
		p.c.fail("fail-stop", "store %d returns %s after its disk has failed", p.id, simstore.Name(e))
	}
}

// checkAnswer checks the store's answer to a request.
func (p *process) checkAnswer(a *attempt, ans *replica.Answer) {
	c := p.c
	if ans.Err != nil && !documented(ans.Err) {
		c.fail("answers", "store %d answers request %d with an undocumented error: %v", p.id, ans.ID, ans.Err)
	}
	if a.call == nil { // an operator's request needs no further checks
		if ans.Err == nil {
			c.cover("operator served")
		}
		return
	}
	if ans.Read != a.reads {
		c.fail("answers", "store %d answers request %d as the wrong kind of request", p.id, ans.ID)
	}
	if ans.Err == nil && p.Failed() {
		c.fail("fail-stop", "store %d acknowledges %s after its disk has failed", p.id, c.describeCall(a))
	}
	c.hashEvent(p, "answer", ans.ID, ans.Term)
	if c.opts.LogEvents {
		c.logf(p, "answers %s: %v", c.describeCall(a), errText(ans.Err))
	}
	putsValue := a.call.kind == callPut || a.call.kind == callSwap
	if putsValue && !a.reads { // a swap's first answer is for its read
		p.replica(a.region).checkWriteAnswer(a, ans.Err)
	}
}

// checkWriteAnswer compares the answer to a write with what the model knows about it.
func (r *replicaState) checkWriteAnswer(a *attempt, err error) {
	c := r.p.c
	outcome := c.model.outcome(a.value)
	if err != nil {
		if !isError[*region.UndeterminedError](err) {
			r.require(outcome.RecordRefusal(writeName(a.value), err))
		}
		return
	}
	applied := outcome.Applied
	appliedInRegion := applied != nil && applied.ID == r.id
	if !appliedInRegion || !r.hasApplied(applied.Entry.Index) {
		r.fail("acknowledged-applied", "acknowledges %s, but has not applied it", c.describeCall(a))
	}
	c.acknowledge(r.id, applied.Entry.Index)
}

func errText(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}

// checkIdle checks the requests still waiting when a store is idle. A cancelled request may keep
// waiting only if it is a write and the store is still the leader, because its outcome will be
// known soon.
func (p *process) checkIdle() {
	if now, next := p.Now(), p.Core.NextTick(); next <= now {
		p.c.fail("ticks", "store %d was called at %v, but its next tick is due at %v", p.id, now, next)
	}
	for _, id := range p.cancelled {
		a := p.waiting[id]
		if a == nil {
			continue
		}
		view := &p.replica(a.region).view
		mayLead := view.Leads() || view.Removed // a removed peer may lead until a successor is elected
		if a.reads || !mayLead {
			p.c.fail("one-answer", "store %d has nothing to do, but cancelled request %d is still waiting", p.id, id)
		}
	}
	p.cancelled = slices.DeleteFunc(p.cancelled, func(id uint64) bool { return p.waiting[id] == nil })

	// If the whole store has fewer waiting requests than this, no region can exceed a limit.
	if len(p.waiting) > min(p.c.limits.MaxReads, p.c.limits.MaxWrites) {
		for _, r := range p.replicas {
			r.checkWaiting()
		}
	}
}

// checkWaiting checks the limits on waiting requests.
func (r *replicaState) checkWaiting() {
	limits := &r.p.c.limits
	reads, writes := 0, 0
	for _, a := range r.p.waiting {
		fromOperator := a.call == nil
		waitsAtPeer := !a.atServer && a.region == r.id
		if fromOperator || !waitsAtPeer {
			continue
		}
		if a.reads {
			reads++
		} else {
			writes++
		}
	}
	if reads > limits.MaxReads || writes > limits.MaxWrites {
		r.fail("bounded", "%d reads and %d writes are waiting", reads, writes)
	}
}

// checkStreams checks that a store doesn't send too many snapshots concurrently. Each snapshot
// being sent keeps old engine data alive.
func (p *process) checkStreams() {
	if n, limit := p.snapshotsInUse(), p.c.limits.MaxSnapshots; n > limit {
		p.c.fail("bounded", "store %d sends %d snapshots concurrently, the limit is %d", p.id, n, limit)
	}
}

// documented reports whether err is one of the errors listed in the store's contract. Clients can
// handle only these.
func documented(err error) bool {
	sentinels := []error{
		store.ErrCancelled, store.ErrNoQuorum, store.ErrBadSplit, store.ErrBadMerge,
		raft.ErrConfChangePending, raft.ErrBadConfChange, raft.ErrBadTransfer,
	}
	return isError[*region.NotLeaderError](err) ||
		isError[*region.NotFoundError](err) ||
		isError[*region.EpochNotMatchError](err) ||
		isError[*region.StoreNotMatchError](err) ||
		isError[*region.PeerNotMatchError](err) ||
		isError[*region.KeyNotInRegionError](err) ||
		isError[*region.BusyError](err) ||
		isError[*region.StaleCommandError](err) ||
		isError[*region.UndeterminedError](err) ||
		isError[*store.ClusterError](err) ||
		slices.ContainsFunc(sentinels, func(sentinel error) bool { return errors.Is(err, sentinel) })
}

// isError reports whether err is, or wraps, an error of type E.
func isError[E error](err error) bool { return errors.As(err, new(E)) }
