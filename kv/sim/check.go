// Invariants that are checked after every step. doc.go lists them.

package sim

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/kv/sim/simkit"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// fail ends the run.
func (c *Cluster) fail(invariant, format string, args ...any) {
	panic(simkit.Failure{Invariant: invariant, Text: fmt.Sprintf(format, args...)})
}

// checkTimePasses detects a store that always has something to do. Turns take no time, so virtual
// time would stand still.
func (c *Cluster) checkTimePasses() {
	const limit = 100_000 // a busy cluster has a few hundred steps at once
	if c.stepsAtOnce > limit {
		c.fail("rest", "%d steps without any progress of time", c.stepsAtOnce)
	}
}

// checkSent checks that a message promises nothing that a crash could undo.
func (p *process) checkSent(m *replica.Message) {
	if p.Failed() {
		p.c.fail("fail-stop", "store %d sends %s after its disk has failed", p.id, p.c.describeMessage(m))
	}
	if m.IsStoreHeartbeat() {
		p.c.cover("regions hibernate")
		return
	}
	if p.c.model.regions[m.RegionID] == nil {
		p.c.fail("address", "store %d sends a message of the unknown region %d", p.id, m.RegionID)
	}
	r := p.replica(m.RegionID)
	r.checkNotRemoved(m.From.ID, "sends a message")
	msg, hard := &m.Raft, r.durable.hard
	if msg.Type == raft.MsgPreVote || msg.Type == raft.MsgPreVoteResp {
		return // it promises nothing, so its sender may have no log yet
	}
	r.peer = m.From.ID
	if msg.Type == raft.MsgVoteResp && !msg.Reject {
		r.model().recordVote(r, msg)
	}
	promise := !msg.Reject && hard.Term == msg.Term
	switch {
	case hard.Term < msg.Term,
		promise && msg.Type == raft.MsgVoteResp && hard.Vote != msg.To,
		promise && msg.Type == raft.MsgAppResp && r.durable.last.Index < msg.Index:
		r.fail("persist-before-send", "sends %s, but durable are %+v and the log up to %v",
			p.c.describeMessage(m), hard, r.durable.last)
	}
}

// checkAfterFailure checks that a store whose disk has failed only answers requests and stops.
func (p *process) checkAfterFailure(e store.Effect) {
	switch e.(type) {
	case store.Publish, store.Answer, store.Stopped:
	default:
		p.c.fail("fail-stop", "store %d returns %s after its disk has failed", p.id, simstore.Name(e))
	}
}

func (p *process) checkAnswer(a *attempt, ans *replica.Answer) {
	c := p.c
	switch {
	case ans.Err != nil && !documented(ans.Err):
		c.fail("answers", "store %d answers request %d with an undocumented error: %v", p.id, ans.ID, ans.Err)
	case a.call == nil:
		if ans.Err == nil {
			c.cover("operator served")
		}
		return
	case ans.Read != a.reads:
		c.fail("answers", "store %d answers request %d as another kind of request", p.id, ans.ID)
	case ans.Err == nil && p.Failed():
		c.fail("fail-stop", "store %d acknowledges %s after its disk has failed", p.id, c.describeCall(a))
	}
	c.hashEvent(p, "answer", ans.ID, ans.Term)
	if c.opts.LogEvents {
		c.logf(p, "answers %s: %v", c.describeCall(a), errText(ans.Err))
	}
	if !a.reads && (a.call.kind == callPut || a.call.kind == callSwap) {
		p.replica(a.region).checkWriteAnswer(a, ans.Err)
	}
}

// checkWriteAnswer compares the answer to a write with what the model knows about it.
func (r *replicaState) checkWriteAnswer(a *attempt, err error) {
	c := r.p.c
	w := c.model.writes[a.value]
	var undetermined *region.UndeterminedError
	switch {
	case err == nil && (w.at.region != r.id || !r.hasApplied(w.at.index)):
		r.fail("acknowledged-applied", "acknowledges %s, but has not applied it", c.describeCall(a))
	case err == nil:
		r.model().acked = max(r.model().acked, w.at.index)
		r.model().checkLeases()
	case errors.As(err, &undetermined):
	case w.at.index != 0:
		r.fail("refused-applied", "answers that %s will never take effect (%v), but it was applied at %d",
			c.describeCall(a), err,
			w.at.index)
	default:
		w.refused = true
	}
	c.model.writes[a.value] = w
}

func errText(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}

// Publish checks the views that the store publishes, and shows them to readers.
func (p *process) Publish(views []replica.View) {
	for i := range views {
		v := &views[i]
		if slices.ContainsFunc(views[i+1:], func(later replica.View) bool { return later.Region.ID == v.Region.ID }) {
			continue // readers find the last one
		}
		if p.c.model.regions[v.Region.ID] == nil {
			p.c.fail("address", "store %d publishes a view of the unknown region %d", p.id, v.Region.ID)
		}
		p.replica(v.Region.ID).publish(v)
	}
}

func (r *replicaState) publish(v *replica.View) {
	c, last := r.p.c, &r.view
	samePeer := last.Peer == v.Peer
	back := v.Installs == last.Installs && v.Applied.Index < last.Applied.Index
	if samePeer && !v.Removed && (v.Term < last.Term || back) {
		r.fail("monotone", "published term %d and applied %v, and now term %d and applied %v",
			last.Term, last.Applied, v.Term, v.Applied)
	}
	if samePeer && v.Region.Epoch.OlderThan(last.Region.Epoch) {
		r.fail("epoch", "published epoch %v, and now %v", last.Region.Epoch, v.Region.Epoch)
	}
	if v.Retired != nil && !r.p.corrupted {
		r.fail("durable", "retires although its disk has lost nothing: %v", v.Retired)
	}
	if !r.hasApplied(v.Applied.Index) && !v.Installing {
		r.fail("published-applied", "publishes that it has applied %d, but it has applied %d",
			v.Applied.Index, r.applied)
	}
	if v.Peer.ID != 0 && v.Peer.ID <= r.tombstone && !v.Removed {
		r.fail("data-removed", "has peer %d, but has destroyed peer %d before", v.Peer.ID, r.tombstone)
	}
	elected := v.Leads() && !(samePeer && last.Leads() && last.Term == v.Term)
	changed := elected || v.Region.Epoch != last.Region.Epoch || len(v.Pending) != len(last.Pending) ||
		v.Reports() != last.Reports()
	if r.view = *v; v.LeaseUntil > 0 {
		r.leased = *v
	}
	if changed && c.opts.SpareStores > 0 { // the next step of a move waits for it
		r.report()
	}
	if c.opts.LogEvents {
		c.logf(r.p, "publishes region %d: %s", r.id, describeView(v))
	}
	if elected {
		c.cover("elected")
		r.model().recordLeader(r, v.Term)
		r.checkVotes(v.Term)
		c.annotate("store %d leads region %d in term %d", r.p.id, r.id, v.Term)
	}
	r.checkLease()
	r.checkLeaseFresh()
}

// holdsLease reports whether readers may rely on the published view now.
func (r *replicaState) holdsLease() bool {
	return r.p.Running() && r.published() != nil && r.view.Serves(replica.RequestContext{}, clusterID, 0, r.p.Now())
}

// checkLease checks that a region has at most one lease.
func (r *replicaState) checkLease() {
	if !r.holdsLease() {
		return
	}
	for _, p := range r.p.c.processes {
		if other := p.replica(r.id); other != r && other.holdsLease() {
			r.fail("one-lease", "the lease of term %d overlaps that of store %d in term %d",
				r.view.Term, p.id, other.view.Term)
		}
	}
}

// checkLeases checks every store that has a lease of the region, because readers may read there
// now.
func (g *regionModel) checkLeases() {
	for _, p := range g.c.processes {
		p.replica(g.id).checkLeaseFresh()
	}
}

// checkLeaseFresh checks that a store with a lease has applied every acknowledged write, and that
// the region still has all keys of the store's view: after a split or merge, another store may
// change them.
func (r *replicaState) checkLeaseFresh() {
	if !r.holdsLease() || r.p.paused() {
		return
	}
	g, view := r.model(), &r.view
	if r.applied < g.acked {
		r.fail("fresh", "holds a lease in term %d and has applied %d, but %d is acknowledged",
			view.Term, r.applied, g.acked)
	}
	keys, now := view.Region.Range, g.state()
	if now.merging != nil || !now.region.Range.Intersect(keys).Equal(keys) {
		r.fail("fresh", "holds a lease in term %d for the keys %v, but the region has %v and is being merged: %v",
			view.Term, keys,
			now.region.Range, now.merging != nil)
	}
}

// checkFresh checks that a read sees every write that was acknowledged before the read arrived. The
// store must have applied these writes in the regions that had the keys at that time.
func (p *process) checkFresh(a *attempt) {
	for _, acked := range a.ackedBefore {
		if r := p.replica(acked.region); !r.hasApplied(acked.index) || r.installing {
			r.fail("fresh", "serves %s at %d, but %d was acknowledged before",
				p.c.describeCall(a), r.applied, acked.index)
		}
	}
	if r := p.replica(a.region); a.anyReplica() && a.term == 0 {
		// later reads must see what a follower read has returned
		r.model().acked = max(r.model().acked, r.applied)
		r.model().checkLeases()
	}
}

// checkIdle checks the requests that wait when a store has nothing to do. A cancelled request may
// only wait if it is a write and the store still leads, because its outcome will be known soon.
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
		if leads := view.Leads() || view.Removed; a.reads || !leads {
			// a removed peer may lead until a successor is elected
			p.c.fail("one-answer", "store %d has nothing to do, but the cancelled request %d still waits", p.id, id)
		}
	}
	p.cancelled = slices.DeleteFunc(p.cancelled, func(id uint64) bool { return p.waiting[id] == nil })
	if len(p.waiting) > min(p.c.limits.MaxReads, p.c.limits.MaxWrites) {
		for _, r := range p.replicas {
			r.checkWaiting()
		}
	}
}

// checkWaiting checks the limits of waiting requests.
func (r *replicaState) checkWaiting() {
	limits := &r.p.c.limits
	reads, writes := 0, 0
	for _, a := range r.p.waiting {
		switch {
		case a.call == nil || a.atServer || a.region != r.id:
		case a.reads:
			reads++
		default:
			writes++
		}
	}
	if reads > limits.MaxReads || writes > limits.MaxWrites {
		r.fail("bounded", "%d reads and %d writes wait", reads, writes)
	}
}

// checkLogEngine checks that the log's engine contains the entries of the logs and two records for
// each region.
func (p *process) checkLogEngine() {
	if p.OtherLog != nil {
		return
	}
	s, err := p.LogEngine.Snapshot()
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer s.Close()
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer it.Close()
	records, limit := 0, 0
	for ok := it.First(); ok; ok = it.Next() {
		records++
	}
	for _, r := range p.replicas {
		limit += int(r.logLength()) + 2
	}
	if records > limit && it.Err() == nil {
		p.c.fail("bounded", "store %d has %d records in its log engine, its logs need %d", p.id, records, limit)
	}
}

// checkStreams checks the limit of snapshots that are sent. Each keeps old data of the engine
// alive.
func (p *process) checkStreams() {
	if n, limit := p.snapshotsInUse(), p.c.limits.MaxSnapshots; n > limit {
		p.c.fail("bounded", "store %d sends %d snapshots at once, the limit is %d", p.id, n, limit)
	}
}

// documented reports whether the contract of the store contains an error, so that clients can
// handle it.
func documented(err error) bool {
	var (
		notLeader    *region.NotLeaderError
		notFound     *region.NotFoundError
		epoch        *region.EpochNotMatchError
		otherStore   *region.StoreNotMatchError
		otherPeer    *region.PeerNotMatchError
		outside      *region.KeyNotInRegionError
		busy         *region.BusyError
		stale        *region.StaleCommandError
		undetermined *region.UndeterminedError
		otherCluster *store.ClusterError
	)
	return errors.As(err, &notLeader) || errors.As(err, &notFound) || errors.As(err, &epoch) ||
		errors.As(err, &otherStore) || errors.As(err, &otherPeer) || errors.As(err, &outside) ||
		errors.As(err, &busy) || errors.As(err, &stale) || errors.As(err, &undetermined) ||
		errors.As(err, &otherCluster) || errors.Is(err, store.ErrCancelled) ||
		errors.Is(err, raft.ErrConfChangePending) || errors.Is(err, raft.ErrBadConfChange) ||
		errors.Is(err, store.ErrNoQuorum) ||
		errors.Is(err, raft.ErrBadTransfer) || errors.Is(err, store.ErrBadSplit) || errors.Is(err, store.ErrBadMerge)
}
