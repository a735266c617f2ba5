// A world is the cluster for one case. This file creates it and runs its stores. A turn is one
// iteration of a store's loop.

package storemodel

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// world is one generated case.
type world struct {
	*storetest.Cluster
	c      *explain.Case
	script Script
	cfg    store.Config
	size   size
	keys   []string // the keys for all writes and splits, sorted
	nodes  []*node
	cuts   []link   // the active network faults
	serial uint64   // a counter for numbering values, store starts, regions and peers
	story  []string // one line per step, for the failure report

	changesMembers bool // a membership change has been requested

	// Most events target this store and this region. They change only occasionally (see
	// world.focus), so that several faults and requests hit the same place.
	victim *node
	region *regionmodel.History

	model    *regionmodel.Model
	writes   map[string]*write   // keyed by each write's unique value
	requests map[uint64]*request // by id
	open     []*request          // requests that may still be waiting for an answer; see pending
	writesTo [][]int             // for each key, the numbers of its writes (regionmodel.State.LastWrite)
	seen     versions            // the newest versions that clients have seen; no read may return older ones
}

// link is a network fault. It affects messages to and from one store. If region is nonzero, it
// affects only that region's messages. If kind is nonzero, it affects only messages of that type.
type link struct {
	store, region uint64
	kind          raft.MessageType
	delivery      storetest.Delivery
}

// newWorld draws a cluster and elects its leaders. A quiet cluster doesn't record effects.
func newWorld(c *explain.Case, s Script, quiet bool) *world {
	w := &world{c: c, script: s, writes: map[string]*write{}, requests: map[uint64]*request{}}
	w.size = explain.Grows(c, sizes...)
	w.serial = 10 + uint64(w.size.regions) // above the initial region ids
	w.drawConfig()
	options := w.drawOptions()
	options.Quiet = quiet
	w.sayf("%s on %s, and an empty store%s", count(options.Regions, "region"), count(options.Stores, "store"),
		describeConfig(&w.cfg))

	w.Cluster = storetest.New(c, options)
	w.Network = w.deliver
	w.ChunkBytes = explain.Pick(c, 0, 20) // the default snapshot chunk size, or a tiny one
	w.Before = func(s *storetest.Store, e store.Effect) { w.nodes[s.ID-1].before(e) }
	w.After = func(s *storetest.Store, e store.Effect) { w.nodes[s.ID-1].after(e) }

	w.keys = w.allKeys()
	w.writesTo = make([][]int, len(w.keys))
	w.seen = make(versions, len(w.keys))
	w.model = regionmodel.New(w.Regions())
	for _, s := range w.Stores {
		n := newNode(w, s)
		w.nodes = append(w.nodes, n)
		n.checkStart()
	}
	w.victim = w.nodes[options.Stores-1]
	w.region = w.model.Region(1)

	w.sayf("ticks until all regions have leaders")
	w.tickUntil("liveness", w.lacksLeader)
	if w.size.keys > 0 {
		w.fill()
	}
	return w
}

// drawConfig draws the configuration that all stores share.
func (w *world) drawConfig() {
	w.cfg.Raft.ElectionTicks = electionTicks
	if w.c.OneIn(2) && w.size.turns == 0 { // a lease would keep reads from piling up over many turns
		w.cfg.Raft.ReadMode = raft.ReadLease
	}
	if w.c.IntN(4) > 0 { // short logs, so that snapshots are frequent
		w.cfg.Limits = replica.Limits{
			CompactEntries: compactEntries,
			MaxLagEntries:  compactEntries,
			MaxSnapshots:   1 + w.c.IntN(2),
		}
	}
	w.cfg.AsyncApply = w.c.OneIn(4)
	w.cfg.AsyncLogWrites = w.c.OneIn(5)
	if w.script.Config != nil {
		w.script.Config(&w.cfg)
	}
}

// drawOptions draws the size of the cluster, which always includes one extra, empty store.
func (w *world) drawOptions() storetest.Options {
	stores := explain.Pick(w.c, 3, 3, 3, 2, 1)
	if w.c.Large() {
		stores = cmp.Or(w.size.stores, explain.Pick(w.c, 3, 3, 3, 5))
	}
	return storetest.Options{
		Stores:     stores,
		Extra:      1,
		Regions:    cmp.Or(w.size.regions, explain.Pick(w.c, 1, 2, 2, 3)),
		CacheBytes: explain.Pick[uint64](w.c, 0, 1, 150), // the default, almost no cache, or a few entries
		Rule:       reporter{w},
		Config:     w.configure,
	}
}

// configure gives a starting store the shared configuration and a new random source.
func (w *world) configure(cfg *store.Config) {
	w.serial++
	cfg.Rand = rand.New(rand.NewPCG(w.serial, 1))
	cfg.Raft = w.cfg.Raft
	cfg.Limits = w.cfg.Limits
	cfg.HibernateTicks = w.cfg.HibernateTicks
	cfg.AsyncApply = w.cfg.AsyncApply
	cfg.AsyncLogWrites = w.cfg.AsyncLogWrites
}

// focus restarts any crashed stores that don't have to stay down. It may then choose a different
// w.victim or w.region.
func (w *world) focus() {
	for _, n := range w.nodes {
		if !n.Running() && !n.down {
			n.start()
		}
	}

	otherNode := explain.Pick(w.c, w.nodes...)
	if w.c.OneIn(6) {
		w.victim = otherNode
	}
	otherRegion := explain.Pick(w.c, w.live()...)
	if w.c.OneIn(3) || w.region.IsMerged() {
		w.region = otherRegion
	}
}

// live returns the regions that haven't been merged into others, oldest first.
func (w *world) live() (list []*regionmodel.History) {
	for _, h := range w.model.All {
		if !h.IsMerged() {
			list = append(list, h)
		}
	}
	return list
}

// leader returns the running store that leads a region in the highest term, or nil.
func (w *world) leader(h *regionmodel.History) (newest *node) {
	for _, n := range w.nodes {
		if n.Leads(h.ID) && (newest == nil || n.View(h.ID).Term > newest.View(h.ID).Term) {
			newest = n
		}
	}
	return newest
}

// affects reports whether the fault applies to m.
func (l link) affects(m *replica.Message) bool {
	ofStore := m.From.StoreID == l.store || m.To.StoreID == l.store
	ofRegion := l.region == 0 || l.region == m.RegionID
	ofKind := l.kind == 0 || l.kind == m.Raft.Type
	return ofStore && ofRegion && ofKind
}

// deliver is the cluster's Network.
func (w *world) deliver(m *replica.Message) storetest.Delivery {
	for _, l := range w.cuts {
		if l.affects(m) {
			return l.delivery
		}
	}
	w.nodeOf(m.To).recordResponse(m)
	return storetest.Deliver
}

// run gives each store some turns, or runs the stores until they are idle. No time passes.
func (w *world) run(turns int) {
	for _, n := range w.nodes {
		n.idle = false
	}
	limit := turns
	if turns == untilIdle && w.c.Large() { // a store may need one turn per pair or request
		limit += 3 * (len(w.keys) + len(w.requests))
	}
	for range limit {
		w.c.Spend(len(w.nodes))
		busy := w.takeTurns()
		if !busy {
			w.checkAllIdle()
			return
		}
	}
	// The stores are still busy. That is a failure only if they were supposed to run until idle.
	if turns >= untilIdle {
		w.victim.failf("2ba.6", named("rest", "the stores become idle without time passing"),
			"they still have work after %d turns each: is the work of one turn repeated in the next?", limit)
	}
}

// takeTurns gives each store one turn and each job one step. It reports whether any of them had
// work to do.
func (w *world) takeTurns() (busy bool) {
	for _, n := range w.nodes {
		if !n.paused {
			if hasEffects := n.Turn(); hasEffects {
				n.FinishTurn()
				busy = true
			}
		}
		if stepped := n.stepJobs(n.slow); stepped {
			busy = true
		}
	}
	return busy
}

func (w *world) checkAllIdle() {
	for _, n := range w.nodes {
		n.idle = n.Running() && !n.paused
		if n.idle {
			n.handledResponses = maps.Clone(n.responses)
			n.checkIdle()
		}
	}
}

// tick advances time. All stores tick together because leases require clocks to run at the same
// rate.
func (w *world) tick(ticks int) {
	for range ticks {
		for _, n := range w.nodes {
			n.Store.Tick()
		}
		w.run(untilIdle)
	}
}

// goal returns the first unmet condition, or nil.
type goal func() *unmet

// unmet is a condition that a store has yet to meet, and the rules that it breaks if it never does.
type unmet struct {
	node        *node
	rules, want string
}

// lacks returns a condition that the store has yet to meet.
func (n *node) lacks(rules, want string, args ...any) *unmet {
	return &unmet{n, rules, fmt.Sprintf(want, args...)}
}

// tickUntil advances time until a goal is reached. After 50 election timeouts it fails the case,
// naming the given invariant.
func (w *world) tickUntil(invariant string, missing goal) {
	for ticks := 1; ; ticks++ {
		w.tick(1)
		u := missing()
		if u == nil {
			return
		}
		if ticks == 50*electionTicks {
			u.node.failInvariant(invariant, u.rules, "after %d ticks: %s", ticks, u.want)
		}
	}
}

// lacksLeader is a goal that is reached when every region has a leader.
func (w *world) lacksLeader() *unmet {
	for _, h := range w.live() {
		if w.leader(h) == nil {
			return w.victim.lacks("", "region %d has a leader", h.ID)
		}
	}
	return nil
}
