// A generated case: its options, its steps, and the progress that must follow them.

package storemodel

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/labs/tests/explain"
	"tinykv/raft"
)

// Script says what the generated test of a stage is about.
type Script struct {
	Stage string
	// Rules are the rules of the stage. A failure cites the one that its check names, or else the
	// last one.
	Rules []explain.Rule
	// Events are added to writes, ticks, crashes and faults of the network. Repeat one to make it
	// more likely.
	Events []Event
	// Config sets the options that the stage needs. The others are drawn. It may be nil.
	Config func(cfg *store.Config)
}

// Event is one step of a script. It draws its own arguments.
type Event func(*world)

const (
	electionTicks  = 4
	compactEntries = 3
	untilIdle      = 300 // turns of each store
)

// Run runs generated scripts.
func (s Script) Run(t *testing.T) {
	t.Helper()
	events := slices.Concat([]Event{Write, Write, tick, tick, cut, heal, late, crash}, s.Events)
	// Shrinking runs many cases, so they end as early as the first failure did. Only they record
	// their effects, which takes time.
	var failed, failedLate bool
	explain.Generate(t, s.Stage, explain.Cases(267), func(c *explain.Case) {
		shrinking := failed
		scriptEnded := false
		passed := false
		defer func() {
			if !shrinking && !passed {
				failed, failedLate = true, scriptEnded
			}
		}()
		w := newWorld(c, s, !shrinking)
		events, steps := events, 20
		if c.Large() {
			events = w.withLargeEvents(events)
			steps = cmp.Or(w.size.steps, largeSteps)
		}
		for range c.Steps(steps) {
			w.ForgetSteps(0)
			turns := explain.Pick(c, untilIdle, untilIdle, untilIdle, untilIdle, untilIdle, 0, 0, 1, 2, 3)
			w.focus()
			said := len(w.story)
			explain.Pick(c, events...)(w)
			if turns != untilIdle && len(w.story) > said {
				w.add("; then only " + count(turns, "turn"))
			}
			w.run(turns)
		}
		if scriptEnded = true; !shrinking || failedLate {
			w.finish()
		}
		passed = true
	})
}

// world is one generated case.
type world struct {
	*storetest.Cluster
	c      *explain.Case
	script Script
	cfg    store.Config
	size   size
	keys   []string // the keys of all writes and splits, ascending
	nodes  []*node
	cuts   []link
	serial uint64 // numbers values, starts, regions and peers
	story  []string

	changesMembers bool // a membership change has been requested

	// Most events concern the same store and the same region as the last one, so that they add up.
	victim *node
	region *history

	regions  map[uint64]*history
	ids      []uint64 // the ids of all regions, ascending
	writes   map[string]*write
	requests map[uint64]*request
	open     []*request // see pending
	seen     versions   // clients have seen these, so no read may return older ones
}

// link is a fault of the network. It affects the messages from and to one store: of one region and
// type, or of all if these are 0.
type link struct {
	store, region uint64
	kind          raft.MessageType
	delivery      storetest.Delivery
}

func newWorld(c *explain.Case, s Script, quiet bool) *world {
	w := &world{
		c:        c,
		script:   s,
		serial:   10,
		regions:  map[uint64]*history{},
		writes:   map[string]*write{},
		requests: map[uint64]*request{},
	}
	w.size = explain.Grows(c, sizes...)
	w.serial += uint64(w.size.regions)
	w.cfg.Raft.ElectionTicks = electionTicks
	if c.OneIn(2) && w.size.turns == 0 { // with a lease, no batches of reads pile up
		w.cfg.Raft.ReadMode = raft.ReadLease
	}
	if c.IntN(4) > 0 {
		w.cfg.Limits = replica.Limits{
			CompactEntries: compactEntries,
			MaxLagEntries:  compactEntries,
			MaxSnapshots:   1 + c.IntN(2),
		}
	}
	w.cfg.AsyncApply = c.OneIn(4)
	w.cfg.AsyncLogWrites = c.OneIn(5)
	if s.Config != nil {
		s.Config(&w.cfg)
	}
	stores := explain.Pick(c, 3, 3, 3, 2, 1)
	if c.Large() {
		stores = cmp.Or(w.size.stores, explain.Pick(c, 3, 3, 3, 5))
	}
	options := storetest.Options{
		Stores:     stores,
		Spares:     1,
		Regions:    cmp.Or(w.size.regions, explain.Pick(c, 1, 2, 2, 3)),
		CacheBytes: explain.Pick[uint64](c, 0, 1, 150),
		Rule:       reporter{w},
		Quiet:      quiet,
		Config: func(cfg *store.Config) {
			w.serial++
			cfg.Rand = rand.New(rand.NewPCG(w.serial, 1))
			cfg.Raft = w.cfg.Raft
			cfg.Limits = w.cfg.Limits
			cfg.HibernateTicks = w.cfg.HibernateTicks
			cfg.AsyncApply = w.cfg.AsyncApply
			cfg.AsyncLogWrites = w.cfg.AsyncLogWrites
		},
	}
	w.sayf("%s on %s, and an empty store", count(options.Regions, "region"), count(stores, "store"))
	for i, on := range []bool{
		w.cfg.Raft.ReadMode == raft.ReadLease,
		w.cfg.Limits.CompactEntries > 0,
		w.cfg.AsyncApply,
		w.cfg.AsyncLogWrites,
	} {
		if on {
			w.story[0] += [...]string{"; leases", "; short logs", "; AsyncApply", "; AsyncLogWrites"}[i]
		}
	}
	w.Cluster = storetest.New(c, options)
	w.Network = w.deliver
	w.ChunkBytes = explain.Pick(c, 0, 20)
	w.Before = func(s *storetest.Store, e store.Effect) { w.nodes[s.ID-1].before(e) }
	w.After = func(s *storetest.Store, e store.Effect) { w.nodes[s.ID-1].after(e) }
	w.keys = w.allKeys()
	w.seen = make(versions, len(w.keys))
	for _, r := range w.Regions() {
		first := state{Region: r, keys: w.keys, data: make([]cell, len(w.keys)), versions: slices.Clone(w.seen)}
		for _, p := range r.Peers {
			first.conf.Voters = append(first.conf.Voters, p.ID)
		}
		w.create(first, region.Region{})
	}
	for _, s := range w.Stores {
		w.nodes = append(w.nodes, &node{
			world:    w,
			Store:    s,
			promised: map[uint64]promise{},
			sent:     map[uint64]raftlog.Position{},
		})
		w.nodes[s.ID-1].started()
	}
	w.victim, w.region = w.nodes[stores-1], w.regions[1]
	w.sayf("ticks until all regions have leaders")
	w.tickUntil("2ba.11 2bc.10", "", w.lacksLeader)
	if w.size.keys > 0 {
		w.fill()
	}
	return w
}

func (w *world) sayf(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
	w.c.Logf("%s", w.story[len(w.story)-1])
}

// add appends a text to the last step.
func (w *world) add(text string) {
	if text != "" {
		w.story[len(w.story)-1] += text
		w.c.Logf("    %s", strings.TrimLeft(text, ",; "))
	}
}

// count returns "1 tick" or "2 ticks".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// focus restarts the stores that have just crashed, and may turn to another store or region.
func (w *world) focus() {
	for _, n := range w.nodes {
		if !n.Running() && !n.down {
			n.start()
		}
	}
	if n := explain.Pick(w.c, w.nodes...); w.c.OneIn(6) {
		w.victim = n
	}
	if h := explain.Pick(w.c, w.live()...); w.c.OneIn(3) || w.region.merged {
		w.region = h
	}
}

// live returns the regions that weren't merged into others.
func (w *world) live() (list []*history) {
	for _, id := range w.ids {
		if h := w.regions[id]; !h.merged {
			list = append(list, h)
		}
	}
	return list
}

// leader returns the running store that leads a region in the highest term, or nil.
func (w *world) leader(h *history) (newest *node) {
	id := h.last().ID
	for _, n := range w.nodes {
		if n.Leads(id) && (newest == nil || n.View(id).Term > newest.View(id).Term) {
			newest = n
		}
	}
	return newest
}

func (w *world) deliver(m *replica.Message) storetest.Delivery {
	for _, l := range w.cuts {
		if (m.From.StoreID == l.store || m.To.StoreID == l.store) && (l.region == 0 || l.region == m.RegionID) &&
			(l.kind == 0 || l.kind == m.Raft.Type) {
			return l.delivery
		}
	}
	return storetest.Deliver
}

// run gives each store some turns, or runs them until they are idle. No time passes.
func (w *world) run(turns int) {
	for _, n := range w.nodes {
		n.idle = false
	}
	limit := turns
	if turns == untilIdle && w.c.Large() { // a store may take a turn for each pair or request
		limit += 3 * (len(w.keys) + len(w.requests))
	}
	for range limit {
		busy := false
		for _, n := range w.nodes {
			if !n.paused && n.Turn() {
				n.FinishTurn()
				busy = true
			}
			busy = n.stepJobs(n.slow) || busy
		}
		if busy {
			continue
		}
		for _, n := range w.nodes {
			if n.idle = n.Running() && !n.paused; n.idle {
				n.checkIdle()
			}
		}
		return
	}
	w.victim.check(turns < untilIdle, "2ba.11", "the stores become idle while no time passes")
}

// tick lets time pass on all stores, as leases require.
func (w *world) tick(ticks int) {
	for range ticks {
		for _, n := range w.nodes {
			n.Store.Tick()
		}
		w.run(untilIdle)
	}
}

// tickUntil lets time pass until lacks returns nothing. After the step announce, the scheduler
// helps to find stale peers.
func (w *world) tickUntil(rules, announce string, lacks func() (*node, string)) {
	if announce != "" {
		w.sayf("%s", announce)
	}
	for ticks := 1; ; ticks++ {
		w.tick(1)
		n, want := lacks()
		if want == "" {
			return
		}
		n.check(ticks < 50*electionTicks, rules, "after %d ticks: %s", ticks, want)
		if announce != "" && ticks%electionTicks == 0 {
			w.reportRegions()
		}
	}
}

// reportRegions tells each store what the scheduler knows about its regions.
func (w *world) reportRegions() {
	for _, n := range w.nodes {
		for _, id := range w.ids {
			v, ok := n.Views[id]
			switch h := w.regions[id]; {
			case !ok || destroyed(&v) || !n.Running():
			case !h.merged:
				n.Store.Deliver(store.CurrentRegion{Region: h.last().Region})
			default:
				var holders []region.Region
				for _, o := range w.live() {
					if o.last().Range.Overlaps(v.Region.Range) {
						holders = append(holders, o.last().Region)
					}
				}
				slices.SortFunc(holders, func(a, b region.Region) int {
					return slices.Compare(a.Range.Start, b.Range.Start)
				})
				n.Store.Deliver(store.UnknownRegion{RegionID: id, Holders: holders})
			}
		}
	}
}

func (w *world) lacksLeader() (*node, string) {
	for _, h := range w.live() {
		if w.leader(h) == nil {
			return w.victim, fmt.Sprintf("region %d has a leader", h.last().ID)
		}
	}
	return nil, ""
}

// unfinished returns the first thing that the stores still have to do, and the store.
func (w *world) unfinished() (*node, string) {
	if n, want := w.lacksLeader(); want != "" {
		return n, want
	}
	for _, id := range w.ids {
		h := w.regions[id]
		s, leader := h.last(), w.leader(h)
		for _, n := range w.nodes {
			v, runs := n.Views[id]
			peer, member := s.PeerOn(n.ID)
			switch log := n.logs[id]; {
			case h.merged || !member:
				if runs && !destroyed(&v) && len(v.Region.Peers) > 0 || log.Last.Index > 0 {
					return n, fmt.Sprintf("its peer of region %d is destroyed, and the log is removed", id)
				}
			case v.Peer != peer || v.Applied.Index != s.entry.Index || log.Last.Index != s.entry.Index ||
				log.Install != nil ||
				v.Leader != leader.View(id).Peer || v.Term != s.entry.Term || v.Term != leader.View(id).Term:
				return n, fmt.Sprintf("peer %v follows the leader of region %d, and has applied its whole log",
					peer, id)
			case s.merging != nil || s.conf.AutoLeave:
				return n, fmt.Sprintf("the merge or the joint configuration ends: %v", s)
			case n == leader && w.cfg.Limits.CompactEntries > 0 && log.Last.Index-log.Truncated.Index > compactEntries:
				return n, fmt.Sprintf("the log of region %d is compacted", id)
			}
		}
	}
	if pending := w.pending(); len(pending) > 0 {
		return pending[0].node, pending[0].Name + " gets an answer"
	}
	return nil, ""
}

const progress = "2bb.7 2cb.4 2cc.3 3ba.12 3bc.9"

// finish ends all faults. The stores must finish their work, and then serve requests without a
// tick.
func (w *world) finish() {
	w.ForgetSteps(0)
	w.cuts = nil
	for _, n := range w.nodes {
		n.slow = nil
		n.paused = false
		n.down = false
		if n.CrashAt(storetest.Crash{Effect: math.MaxInt}); !n.Running() {
			n.start()
		}
	}
	w.tickUntil(progress, "all faults end, and time passes", w.unfinished)
	w.tickUntil(progress, "", func() (*node, string) { // until transfers have ended
		for _, h := range w.live() {
			n := w.leader(h)
			if n == nil {
				return w.lacksLeader()
			}
			if r := w.probe(n.write(h, n.context(h), 0, w.batchFor(h.last()))); !r.OK() {
				return n, "a write succeeds, but " + r.String()
			}
		}
		return nil, ""
	})
	w.tickUntil(progress, "", w.unfinished)
	live := w.live()
	if w.c.Large() {
		w.serveAll()
		live = live[max(0, len(live)-3):]
	}
	for _, h := range live {
		n, s := w.leader(h), h.last()
		w.succeeds("2bc.3", n.read(h, n.context(h), false))
		other := s.Peers[0]
		if other.StoreID == n.ID {
			other = s.Peers[len(s.Peers)-1]
		}
		if w.has("5c.1") {
			w.probe(w.nodes[other.StoreID-1].read(h, w.nodes[other.StoreID-1].context(h), true))
		}
		if w.has("3ba.4") && other.StoreID != n.ID { // this records the configuration that Raft really has
			role := raft.ConfChangeAddLearner
			if slices.Contains(s.conf.Voters, other.ID) {
				role = raft.ConfChangeAddNode
			}
			w.probe(n.changePeer(h, role, other))
		}
		if at := s.splitKeys(); w.has("3bb.11") && len(at) > 0 {
			w.succeeds("3bb.11", n.split(h, at[:1]))
			_, want := w.lacksLeader()
			n.check(want == "", "3bb.11", "without a tick: %s", want)
		}
	}
	if w.cfg.HibernateTicks > 0 {
		w.hibernate()
	}
	for _, n := range w.nodes {
		n.checkLogOnDisk()
	}
	w.ForgetSteps(0)
	for _, w.victim = range w.nodes {
		FirstMessages(w)
	}
	w.run(untilIdle)
}

// probe runs a request in a cluster without faults, where it needs no tick.
func (w *world) probe(r *request) *request {
	w.run(untilIdle)
	r.node.check(r.Answered(), "2ba.11 2bb.5 2bc.3 5c.1 5d.3 5e.5", "an answer to %s without a tick", r.Name)
	if r.OK() {
		w.story = w.story[:len(w.story)-1]
	}
	return r
}

func (w *world) succeeds(rules string, r *request) {
	r.node.check(w.probe(r).OK(), rules, "success, but %v", r.Request)
}

// hibernate lets the regions hibernate. While one of them is in use, the others must stay silent,
// and their stores must send heartbeats for them. When a store fails, its regions must elect other
// leaders.
func (w *world) hibernate() {
	// talking lets a tick pass. It returns a region that has sent a message, and the stores between
	// which heartbeats have travelled.
	talking := func(except uint64) (id uint64, beats [][2]uint64) {
		from := len(w.Sent)
		w.tick(1)
		for _, m := range w.Sent[from:] {
			if m.IsStoreHeartbeat() {
				beats = append(beats, [2]uint64{m.From.StoreID, m.To.StoreID})
			} else if m.RegionID != except {
				id = m.RegionID
			}
		}
		return id, beats
	}
	w.sayf("time passes until all regions hibernate")
	for ticks, silent := 0, 0; silent <= w.cfg.HibernateTicks; ticks++ {
		id, _ := talking(0)
		if silent++; id != 0 {
			silent = 0
		}
		if ticks > 10*electionTicks {
			w.victim.check(!slices.ContainsFunc(w.Sent, func(m replica.Message) bool { return m.Incarnation != 0 }),
				"5e.1", "region %d hibernates", id)
			return // the slow version never hibernates
		}
	}
	if w.c.OneIn(2) {
		w.silence()
		return
	}
	busy := explain.Pick(w.c, w.live()...)
	n := w.leader(busy)
	w.sayf("region %d gets a read before each tick", busy.last().ID)
	for range electionTicks + 1 {
		w.succeeds("5e.5", n.read(busy, n.context(busy), false))
		id, beats := talking(busy.last().ID)
		n.check(id == 0, "5e.7", "region %d goes on hibernating", id)
		for _, h := range w.live() {
			for _, p := range h.last().Peers {
				from := w.leader(h)
				from.check(h == busy || p.StoreID == from.ID || slices.Contains(beats, [2]uint64{from.ID, p.StoreID}),
					"5e.7",
					"a heartbeat to store %d in each tick, for region %d", p.StoreID, h.last().ID)
			}
		}
	}
	w.sayf("store %d crashes and stays down", n.ID)
	n.Crash(storetest.KeepAll)
	w.tickUntil("5e.7", "", func() (*node, string) {
		for _, h := range w.live() {
			if s := h.last(); len(s.conf.Voters) > 2 && w.leader(h) == nil {
				return w.victim, fmt.Sprintf("region %d has a new leader", s.ID)
			}
		}
		return nil, ""
	})
	n.start()
}

// silence cuts the followers of hibernating regions off from their leaders, and disturbs some of
// them. Each voter must campaign as if it had ticked since its leader's last sign of life.
// Heartbeats of stores count as such, but only while the follower hibernates.
func (w *world) silence() {
	type follower struct {
		region *history
		peer   region.Peer
		heard  int // the tick of the last sign of life
	}
	const ticks = 3 * electionTicks
	heard, lost := 0, "all messages"
	if w.c.OneIn(2) && !w.c.Large() {
		heard = ticks
		lost = "all messages but the heartbeats of stores"
	}
	var followers []*follower
	for _, h := range w.live() {
		for _, p := range h.last().Peers {
			if p.StoreID != w.leader(h).ID && slices.Contains(h.last().conf.Voters, p.ID) {
				followers = append(followers, &follower{h, p, heard})
			}
		}
	}
	w.sayf("from now on the network loses %s", lost)
	w.Network = func(m *replica.Message) storetest.Delivery {
		if heard > 0 && m.IsStoreHeartbeat() {
			return storetest.Deliver
		}
		return storetest.Drop
	}
	from := len(w.Sent)
	for now := 0; now < ticks && followers != nil; now++ {
		if f := explain.Pick(w.c, followers...); now < electionTicks && w.c.OneIn(2) {
			w.disturb(f.region, f.peer)
			w.add(", after " + count(now, "tick"))
			f.heard = min(f.heard, now)
			w.run(untilIdle)
		}
		w.tick(1)
		for _, f := range followers {
			campaigns := func(m replica.Message) bool { return m.From == f.peer && m.Raft.Type == raft.MsgPreVote }
			w.nodes[f.peer.StoreID-1].check(now+1 != f.heard+2*electionTicks ||
				slices.ContainsFunc(w.Sent[from:], campaigns), "5e.6",
				"after %d ticks, peer %d of region %d has campaigned: its timeout is over",
				now+1, f.peer.ID, f.region.last().ID)
		}
	}
	w.Network = w.deliver
}

// disturb gives a follower a request or a message that wakes it, and is no sign of life of its
// leader.
func (w *world) disturb(h *history, to region.Peer) {
	n, s := w.nodes[to.StoreID-1], h.last()
	kind := explain.Pick(w.c, 0, raft.MsgPreVote, raft.MsgPreVoteResp, raft.MsgAppResp, raft.MsgHeartbeatResp)
	if kind == 0 {
		n.read(h, n.context(h), false)
		return
	}
	from := explain.Pick(w.c, slices.DeleteFunc(slices.Clone(s.Peers), func(p region.Peer) bool { return p == to })...)
	m := replica.Message{RegionID: s.ID, From: from, To: to, Epoch: s.Epoch,
		Raft: raft.Message{Type: kind, From: from.ID, To: to.ID, Term: n.View(s.ID).Term}}
	if kind == raft.MsgPreVote {
		m.Raft.Term, m.Raft.Index, m.Raft.LogTerm = m.Raft.Term+1, s.entry.Index, s.entry.Term
	}
	w.sayf("%s", storetest.FormatMessage(&m))
	w.Deliver(m)
}

// has reports whether the stage has this rule.
func (w *world) has(id string) bool {
	return slices.ContainsFunc(w.script.Rules, func(r explain.Rule) bool { return r.ID[len("INV-"):] == id })
}

// check fails the test unless ok. rules lists the rules of all stages that demand it.
func (n *node) check(ok bool, rules, want string, args ...any) {
	if !ok {
		n.failf(rules, fmt.Sprintf(want, args...), "%s", strings.ReplaceAll(n.Store.String(), "; ", "\n    "))
	}
}

// failf reports the script, and the last effects of the store. Heartbeats are among them if the
// check is about one.
func (n *node) failf(rules, want, format string, args ...any) {
	n.report(fmt.Sprint("store ", n.ID), rules, fmt.Sprintf("store %d: %s", n.ID, want), fmt.Sprintf(format, args...))
}

func (w *world) report(about, rules, want, got string) {
	const lastEffects = 10
	steps := slices.Clone(w.story)
	if w.Cluster != nil {
		heartbeats := strings.Contains(strings.ToLower(want+got), "heartbeat")
		effects := slices.Compact(slices.DeleteFunc(w.Recorded(), func(step string) bool {
			return !heartbeats && strings.Contains(step, ": Heartbeat") || !strings.Contains(step, about)
		}))
		for _, step := range effects[max(0, len(effects)-lastEffects):] {
			steps = append(steps, "    "+step)
		}
	}
	explain.Cite(w.c, w.script.Rules, rules, strings.Join(steps, "\n"), want, got)
}

// reporter reports the failures that package storetest finds by itself.
type reporter struct{ *world }

func (r reporter) Broken(_ testing.TB, _, want, got string, _ ...string) { r.report("", "", want, got) }

func (r reporter) Interrupted(_ testing.TB, what, _, want, got string) {
	r.report("", "", want, what+": "+got)
}
