// Requests, and the refusals that the contracts require for them.

package storemodel

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

// request is a client request plus the check for its answer.
type request struct {
	*storetest.Request
	node     *node
	starts   int // node.starts when the request was sent, or -1 if the store was down
	regionID uint64
	refusal  *refusal                // the error required if the answer arrives before the next tick, or nil
	at       time.Duration           // the store's clock when the request was sent
	answered func(a *replica.Answer) // checks the answer

	write      *write // nil for other requests
	leaderOnly bool   // a read that only a leader serves
	cancelled  bool
	waitsIn    uint64 // the peer's term when its store first became idle after the request
}

// pending returns the requests waiting for an answer, oldest first. A request stops waiting once
// its store has restarted.
func (w *world) pending() []*request {
	w.open = slices.DeleteFunc(w.open, func(r *request) bool { return r.Answered() || r.starts != r.node.starts })
	return slices.Clone(w.open)
}

func (r *request) cancel() {
	r.cancelled = true
	r.node.Cancel(r.Request, r.regionID)
}

// refusal is an error that a contract requires.
type refusal struct {
	rules, name string // the rules that require the error, and its name in reports
	matches     func(error) bool
}

// refuseAs requires an error of type E.
func refuseAs[E error](rules string) *refusal {
	return refuseAsIf(rules, func(E) bool { return true })
}

// refuseAsIf requires an error of type E that satisfies a condition.
func refuseAsIf[E error](rules string, condition func(E) bool) *refusal {
	var e E
	matches := func(err error) bool { return errors.As(err, &e) && condition(e) }
	return &refusal{rules: rules, name: fmt.Sprintf("%T", e), matches: matches}
}

// refuseWith requires a specific error.
func refuseWith(rules string, want error) *refusal {
	matches := func(err error) bool { return errors.Is(err, want) }
	return &refusal{rules: rules, name: want.Error(), matches: matches}
}

// question describes a request before it is sent.
type question struct {
	name       string
	context    store.RequestContext
	anyPeer    bool     // a follower may serve it
	impossible *refusal // what even a leader must answer; nil if the request is possible
}

// request sends a request. event builds the store event from the request id. If the store is idle,
// its view determines which refusal is required.
func (n *node) request(q question, event func(id uint64) store.Event) *request {
	r := &request{
		Request:  n.Request(q.name, event),
		node:     n,
		starts:   n.starts,
		regionID: q.context.RegionID,
		at:       n.Clock(),
		answered: func(*replica.Answer) {},
	}
	n.requests[r.ID] = r
	n.open = append(n.open, r)
	n.sayf("store %d: %s", n.ID, r.Name)
	if !n.Running() {
		r.starts = -1
	}
	if n.idle {
		r.refusal = n.dueRefusal(q)
	}
	n.idle = false
	return r
}

// dueRefusal returns the refusal that the store's view requires for a request, or nil.
func (n *node) dueRefusal(q question) *refusal {
	const wrongPeer = "2bb.1 2bc.6 5c.5" // the rules for a request that names the wrong peer or epoch
	rc := q.context
	v := n.View(rc.RegionID)
	frozen := n.records[rc.RegionID].Merging != nil && !v.Installing
	switch {
	case v.Peer.ID == 0 || destroyed(&v):
		return nil // the store has no peer for the region, and the model requires no specific error
	case len(v.Region.Peers) == 0 || v.Removed:
		return refuseAs[*region.NotFoundError](wrongPeer)
	case frozen && v.Leads():
		return refuseAs[*region.BusyError]("3bc.2")
	case frozen:
		return refuseAs[*region.NotLeaderError]("3bc.2")
	case rc.PeerID != 0 && rc.PeerID != v.Peer.ID:
		return refuseAs[*region.PeerNotMatchError](wrongPeer)
	case rc.Epoch != region.Epoch{} && rc.Epoch != v.Region.Epoch:
		return refuseAsIf(wrongPeer, func(e *region.EpochNotMatchError) bool {
			return len(e.Current) > 0 && e.Current[0].Epoch == v.Region.Epoch
		})
	case v.Installing:
		return refuseAs[*region.BusyError]("2cc.9")
	case !v.Leads() && (!q.anyPeer || v.Leader.ID == 0):
		return refuseAsIf("2bb.2 2bc.6 5c.5", func(e *region.NotLeaderError) bool { return e.Leader == v.Leader })
	}
	return q.impossible
}

// isUndetermined reports whether err leaves it unknown whether the request will take effect.
func isUndetermined(err error) bool { return errors.As(err, new(*region.UndeterminedError)) }

// known returns the region as it appears in the store's view. If the store has no data for the
// region, known returns the model's latest state.
func (n *node) known(h *regionmodel.History) region.Region {
	if r := n.View(h.ID).Region; len(r.Peers) > 0 {
		return r
	}
	return h.Last().Region
}

// context returns the context of a client that knows what the store knows.
func (n *node) context(h *regionmodel.History) store.RequestContext {
	rc := n.Context(h.ID)
	rc.Epoch = n.known(h).Epoch
	return rc
}

// asked draws the store to send a request to, usually the leader.
func (w *world) asked(h *regionmodel.History) *node {
	if n := w.leader(h); !w.c.OneIn(6) && n != nil {
		return n
	}
	return w.victim
}

// oddContext draws a request context. One third of the time, the context may be wrong: it names a
// random peer, an earlier epoch, or a future epoch. The second result describes this for the story
// and is empty for a normal context.
func (n *node) oddContext(h *regionmodel.History) (store.RequestContext, string) {
	rc := n.context(h)
	switch n.c.IntN(12) {
	case 8:
		rc.PeerID = explain.Pick(n.c, h.Last().Peers...).ID
		return rc, fmt.Sprint(", for peer ", rc.PeerID)
	case 9:
		rc.Epoch = explain.Pick(n.c, h.States...).Epoch
	case 10:
		rc.Epoch.ConfVer++
	case 11:
		rc.Epoch.Version++
	default:
		return rc, ""
	}
	return rc, fmt.Sprint(", at epoch ", rc.Epoch)
}
