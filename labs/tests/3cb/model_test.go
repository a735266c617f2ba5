// A model of what the contracts require of an operator (a list of steps that changes one region).
// The tests in generated_test.go use it.
//
// Correct balancers may weigh loads differently, so the model doesn't predict an operator. Instead,
// it lists what an operator must not do (see forbid) and considers only clear differences in load.

package stage3cb_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// clearly is a threshold: every balancer must notice when two loads, or two leader counts, differ
// by more than this factor.
const clearly = 1.1

// silentMillis is how long a store can go without a heartbeat before it counts as unresponsive.
const silentMillis = 20_000

// The provided code postpones a leadership transfer while this many are in progress to the same
// store or from the same store, respectively (B6 in package balance).
const maxTransfersTo, maxTransfersFrom = 32, 64

// model is a cluster under test, along with the state its stores will be in once the running
// operators finish.
type model struct {
	harness
	opts   balance.Options
	paused bool // the test has paused the balancer, so only repairs are allowed
	stores map[uint64]*store
}

// store is what the model knows about a store.
type store struct {
	id              uint64
	location        []string // its values for Options.LocationLabels: zone, then rack
	bytes, capacity float64
	leaders         int
	adding          int  // the number of replicas being added to the store
	responds        bool // its last heartbeat is less than silentMillis old
	lost            bool // it is drained or has been silent for Options.DownAfter
	accepts         bool // it can receive replicas: it is up, responsive and not busy

	transfersTo, transfersFrom int // operators whose next step is a leadership transfer
}

func (s *store) load() float64 { return s.bytes / s.capacity }

func (s *store) String() string {
	var state string
	switch {
	case s.lost:
		state = ", lost"
	case !s.responds:
		state = ", silent"
	case !s.accepts:
		state = ", busy"
	}
	return fmt.Sprintf("store %d in %v: %.0f MiB of %.0f GiB, leading %d, receiving %d%s",
		s.id, s.location, s.bytes/(1<<20), s.capacity/(1<<30), s.leaders, s.adding, state)
}

// when returns text if ok is true, and "" otherwise.
func when(ok bool, text string) string {
	if ok {
		return text
	}
	return ""
}

func describe(r cluster.RegionInfo) string {
	var peers []string
	for _, p := range r.Region.Peers {
		text := fmt.Sprint(p.StoreID)
		text += when(p == r.Leader, " (leader)")
		text += when(slices.Contains(r.Learners, p.ID), " (learner)")
		text += when(slices.Contains(r.Pending, p.ID), " (pending)")
		text += when(slices.Contains(r.Down, p.ID), " (down)")
		peers = append(peers, text)
	}
	return fmt.Sprintf("region of %d MiB on stores %s%s",
		r.ApproximateSize>>20, strings.Join(peers, ", "), when(r.Term == 0, ", in term 0"))
}

// cost is the number of bytes a replica adds to its store's load: the region's size plus 1 MiB. The
// balancer adds the extra MiB so that empty regions count too.
func cost(r cluster.RegionInfo) float64 { return float64(r.ApproximateSize + 1<<20) }

// survey rebuilds m.stores from the scheduler's view.
func (m *model) survey() {
	m.stores = map[uint64]*store{}
	for _, info := range m.View.Stores() {
		silence := m.Now - info.LastMillis
		isUp := info.Store.State == cluster.Up
		extraBytes := int64(info.Load.Replicas) << 20 // 1 MiB per replica, as in cost
		s := &store{
			id:       info.Store.ID,
			capacity: float64(info.Stats.Capacity),
			bytes:    float64(info.Load.Bytes + extraBytes),
			leaders:  info.Load.Leaders,
			responds: silence < silentMillis,
			lost:     !isUp || silence >= m.opts.DownAfter.Milliseconds(),
		}
		s.accepts = isUp && s.responds && !info.Stats.Busy
		for i := range m.opts.LocationLabels {
			s.location = append(s.location, info.Store.Labels[i].Value)
		}
		m.stores[s.id] = s
	}
}

// plan updates the model's stores as if the operator had already finished.
func (m *model) plan(o balance.Operator) {
	r, _ := m.View.RegionByID(o.RegionID)
	if len(o.Steps) > 0 && o.Steps[0].Kind == balance.TransferLeader {
		m.stores[r.Leader.StoreID].transfersFrom++
		m.stores[o.Steps[0].Store].transfersTo++
	}
	for _, step := range o.Steps {
		s := m.stores[step.Store]
		_, has := r.Region.PeerOn(s.id)
		switch {
		case step.Kind == balance.AddLearner:
			s.adding++
			if !has {
				s.bytes += cost(r)
			}
		case step.Kind == balance.Remove && has:
			s.bytes -= cost(r)
		case step.Kind == balance.TransferLeader:
			m.stores[r.Leader.StoreID].leaders--
			s.leaders++
		}
	}
}

// patrol runs a patrol and checks its operators. If thorough is true, it also checks the regions
// that have no operator.
func (m *model) patrol(thorough bool) {
	started := m.Balancer.Patrol(m.View, m.Now)
	if len(started) == 0 && !thorough {
		return
	}

	// Account for the older operators first. Then check each new operator against the state that
	// the preceding operators will leave behind.
	m.survey()
	running := m.Balancer.Operators()
	for _, o := range running {
		isNew := slices.ContainsFunc(started, func(s balance.Operator) bool { return s.RegionID == o.RegionID })
		if !isNew {
			m.plan(o)
		}
	}
	for _, o := range started {
		m.placement(o.RegionID).checkOperator(o.Steps)
		m.plan(o)
	}
	if !thorough {
		return
	}

	for _, s := range m.stores {
		if s.adding >= m.opts.AddLimit {
			return // a region may be waiting for a store that is at its limit
		}
	}
	for _, r := range m.Regions() {
		if _, has := m.Balancer.Operator(r.Region.ID); !has && !m.mayWaitForTransfers(r) {
			atRest := len(running) == 0
			m.placement(r.Region.ID).checkNoNeed(atRest)
		}
	}
}

// mayWaitForTransfers reports whether the provided code may have postponed a transfer for this
// region.
func (m *model) mayWaitForTransfers(r cluster.RegionInfo) bool {
	for _, s := range m.placement(r.Region.ID).canLead {
		if s.transfersTo >= maxTransfersTo || m.stores[r.Leader.StoreID].transfersFrom >= maxTransfersFrom {
			return true
		}
	}
	return false
}

// placement is a region, with the stores grouped by what they can do for it.
type placement struct {
	*model
	r        cluster.RegionInfo
	leader   *store
	peers    []*store       // have a voter
	learners []*store       // have a learner
	canLead  []*store       // have a voter that could become the leader
	targets  []*store       // could receive a new replica now
	missing  bool           // the region is missing a replica
	got      []balance.Step // the steps of the operator being checked
}

// placement groups the stores for the region with the given id.
func (m *model) placement(id uint64) *placement {
	r, _ := m.View.RegionByID(id)
	p := &placement{model: m, r: r, leader: m.stores[r.Leader.StoreID]}
	possible := len(r.Region.Peers) // counts the stores that have a replica or could get one
	for _, id := range slices.Sorted(maps.Keys(m.stores)) {
		s := m.stores[id]
		peer, has := r.Region.PeerOn(id)
		switch {
		case has && slices.Contains(r.Learners, peer.ID):
			p.learners = append(p.learners, s)
		case has:
			p.peers = append(p.peers, s)
			if s != p.leader && p.works(s) && !s.lost {
				p.canLead = append(p.canLead, s)
			}
		case s.accepts:
			possible++
			if s.adding < m.opts.AddLimit {
				p.targets = append(p.targets, s)
			}
		}
	}

	wanted := min(possible, m.opts.Replicas)
	if wanted%2 == 0 { // an even number of replicas tolerates no more failures than one replica fewer
		wanted--
	}
	p.missing = len(p.peers) < wanted
	return p
}

// forbid fails the test if broken is true. want describes the correct behaviour, not the broken
// one. It is a format string with one %d per store.
func (p *placement) forbid(rule explain.Rule, broken bool, want string, stores ...*store) {
	if !broken {
		return
	}
	var ids []any
	for _, s := range stores {
		ids = append(ids, s.id)
	}
	p.Logf("a patrol finds a %s", describe(p.r))
	for _, id := range slices.Sorted(maps.Keys(p.stores)) {
		p.Logf("  %v", p.stores[id])
	}
	got := "no operator"
	if p.got != nil {
		got = fmt.Sprintf("%q", p.got)
	}
	p.require(rule, false, fmt.Sprintf(want, ids...), "%s", got)
}

// crowding measures how close the region's replicas are to store s. Each replica in the same zone
// adds 100, plus 1 if it is also in the same rack. Replicas on lost stores don't count, nor does
// the replica on the store passed as ignored.
func (p *placement) crowding(s, ignored *store) (n int) {
	weights := []int{100, 1} // same zone, same rack
	for _, other := range p.peers {
		if other == ignored || other.lost {
			continue
		}
		for i, label := range s.location {
			if label != other.location[i] {
				break
			}
			n += weights[i]
		}
	}
	return n
}

// move describes what moving a replica would achieve.
type move struct {
	from, to *store
	apart    int     // how much the move reduces the replica's crowding; negative if it increases it
	ratio    float64 // the source's load divided by the target's load, after the move
}

func (p *placement) move(from, to *store) move {
	fromLoad := (from.bytes - cost(p.r)) / from.capacity
	toLoad := (to.bytes + cost(p.r)) / to.capacity
	return move{
		from:  from,
		to:    to,
		apart: p.crowding(from, from) - p.crowding(to, from),
		ratio: fromLoad / toLoad,
	}
}

// useful reports whether a move improves the placement: it takes a replica off a lost store,
// separates the replicas, or evens out the loads. A move evens out the loads if the source is still
// the fuller store afterwards, meaning that v.ratio exceeds ratio.
func (v move) useful(ratio float64) bool {
	evensLoads := v.apart == 0 && v.from.responds && v.ratio > ratio
	return v.from.lost || v.apart > 0 || evensLoads
}

// usefulMoves returns the moves that every balancer must consider.
func (p *placement) usefulMoves() (moves []move) {
	for _, from := range p.peers {
		for _, to := range p.targets {
			if v := p.move(from, to); v.useful(clearly) {
				moves = append(moves, v)
			}
		}
	}
	return moves
}

// checkOperator checks the steps of an operator that has just started for the region.
func (p *placement) checkOperator(steps []balance.Step) {
	p.got = steps
	// Find out which stores the operator involves.
	var storeOf [balance.Merge + 1]*store // the store for each kind of step, or nil
	for i, step := range steps {
		outOfOrder := i > 0 && step.Kind <= steps[i-1].Kind
		p.forbid(safe, outOfOrder, "steps in this order: add, promote, transfer, remove")
		storeOf[step.Kind] = p.stores[step.Store]
	}
	to := storeOf[balance.Promote]          // gains a voter
	next := storeOf[balance.TransferLeader] // becomes the leader
	from := storeOf[balance.Remove]         // loses its replica
	p.forbid(safe, p.r.Term == 0 || !p.leader.responds, "no operator, because no leader could execute it")
	added := storeOf[balance.AddLearner]
	p.forbid(complete, added != nil && added != to, "the new learner is promoted")
	if len(p.learners) > 0 {
		p.checkLearner(from, to, next)
		return
	}

	// Each individual step must be possible and sensible.
	if to != nil {
		p.forbid(limited, to.adding >= p.opts.AddLimit, "no more replicas for store %d", to)
		p.forbid(complete, !slices.Contains(p.targets, to),
			"a new replica goes to a store that accepts replicas and has none for this region")
		p.canLead = append(p.canLead, to)
	}
	if from != nil {
		leads := from == p.leader
		transfers := next != nil
		p.forbid(safe, !slices.Contains(p.peers, from) || leads != transfers,
			"the removed replica exists, and a transfer comes first if and only if it is the leader")
	}
	p.forbid(safe, next != nil && !slices.Contains(p.canLead, next),
		"the next leader is responsive, has the data, and is not on a lost store")
	for _, s := range p.canLead {
		p.forbid(even, next != nil && float64(s.leaders)*clearly < float64(next.leaders),
			"store %d leads next: it leads fewer regions", s)
	}
	if to != nil && from != nil && p.isDead(from) && slices.ContainsFunc(p.peers, isLost) {
		return // the provided code uses a lost replica's target to replace a dead replica instead
	}
	repairs := to != nil && (from == nil || from.lost)
	p.forbid(settled, p.paused && !repairs, "only a missing or lost replica is replaced while a region isn't settled")

	// The operator as a whole must do what the region needs most.
	switch {
	case len(p.peers) > p.opts.Replicas:
		p.forbid(complete, from == nil || to != nil, "an extra replica is removed")
		p.checkRemoval(from)
	case p.missing:
		onlyAdds := to != nil && from == nil && next == nil
		p.forbid(complete, !onlyAdds,
			"a missing replica is added, or nothing happens if no store can take it")
		p.checkTarget(to)
	case to != nil || from != nil:
		p.forbid(complete, to == nil || from == nil, "the replica count is unchanged")
		p.checkMove(p.move(from, to))
	default: // only a leadership transfer
		p.forbid(rests, p.leader.leaders-1 < next.leaders+1,
			"no transfer that leaves the new store leading more regions than the old one")
	}
}

// checkLearner checks the operator for a region that has a learner. The operator must either
// promote the learner (in which case to is the learner's store) or remove it (in which case from
// is).
func (p *placement) checkLearner(from, to, next *store) {
	const want = "a learner is promoted, or removed if its store is lost"
	s := cmp.Or(to, from)
	p.forbid(complete, !slices.Contains(p.learners, s), want)
	p.forbid(complete, to != nil && from != nil, want)
	p.forbid(complete, next != nil, want)

	// A learner on a store that is silent but not lost may be either promoted or removed.
	removed := s == from
	p.forbid(complete, s.lost && !removed, want)
	p.forbid(complete, !s.lost && s.responds && removed, want)
}

// works reports whether the replica on a store is responsive and neither down nor pending.
func (p *placement) works(s *store) bool {
	peer, _ := p.r.Region.PeerOn(s.id)
	return s.responds && !slices.Contains(p.r.Down, peer.ID) && !slices.Contains(p.r.Pending, peer.ID)
}

// isDead reports whether both the scheduler and the region's leader have lost contact with the
// replica on a store.
func (p *placement) isDead(s *store) bool {
	peer, _ := p.r.Region.PeerOn(s.id)
	return !s.responds && slices.Contains(p.r.Down, peer.ID)
}

func isLost(s *store) bool { return s.lost }

// checkRemoval checks that from is the best store to remove an extra replica from. A replica that
// isn't working comes first, then a lost store, then the store with the highest crowding, and then
// the fullest store. The leader's replica is not a candidate if no other replica can lead.
func (p *placement) checkRemoval(from *store) {
	if !p.works(from) {
		return
	}
	for _, s := range p.peers {
		p.forbid(complete, !p.works(s), "the replica on store %d is removed: it isn't working", s)
	}
	for _, s := range p.peers {
		if s == p.leader && len(p.canLead) == 0 {
			continue
		}
		p.forbid(complete, s.lost && !from.lost, "the replica on lost store %d is removed", s)
		if !from.lost {
			extraCrowding := p.crowding(s, s) - p.crowding(from, from)
			p.forbid(apart, extraCrowding > 0, "the replica on store %d is removed: it shares more of its location", s)
			p.forbid(even, extraCrowding == 0 && s.load() > from.load()*clearly,
				"the replica on store %d is removed: that store is fuller", s)
		}
	}
}

// checkTarget checks that to is the best store for a missing replica: the one with the lowest
// crowding and, in case of a tie, the emptiest.
func (p *placement) checkTarget(to *store) {
	for _, s := range p.targets {
		savedCrowding := p.crowding(to, nil) - p.crowding(s, nil)
		p.forbid(apart, savedCrowding > 0, "store %d gets the replica: it shares less of its location", s)
		clearlyEmptier := s.adding <= to.adding && s.load()*clearly < to.load()
		p.forbid(even, savedCrowding == 0 && clearlyEmptier,
			"store %d gets the replica: it is emptier", s)
	}
}

// checkMove checks that got, the balancer's move, is useful and that no other move is clearly
// better. A move off a lost store comes first, then the move that best separates the replicas, and
// then the move with the largest difference in load.
func (p *placement) checkMove(got move) {
	p.forbid(apart, !got.useful(1) && got.apart < 0, "no move that brings replicas closer together")
	p.forbid(rests, !got.useful(1), "a balancing move is from a store that is responsive and remains the fuller one")
	for _, other := range p.usefulMoves() {
		p.forbid(complete, other.from.lost && !got.from.lost,
			"the replica on lost store %d moves first", other.from)
		// Any replica on a lost store may move first. In that case, only its target is judged.
		if other.from == got.from || !other.from.lost && !got.from.lost {
			p.forbid(apart, other.apart > got.apart,
				"a move from store %d to store %d: it separates the replicas better", other.from, other.to)
			// gain compares the load gap between source and target for the two moves: it is the gap
			// for the other move minus the gap for the balancer's move.
			gain := other.from.load() - other.to.load() - got.from.load() + got.to.load()
			clearGain := (clearly - 1) * max(other.from.load(), got.to.load())
			p.forbid(even, other.apart == got.apart && gain > clearGain,
				"a move from store %d to store %d: their loads differ more", other.from, other.to)
		}
	}
}

// checkNoNeed checks that a region without an operator doesn't need one. atRest means that no
// operator is running. Uneven loads count only then, because a running operator changes the loads.
func (p *placement) checkNoNeed(atRest bool) {
	if p.r.Term == 0 || !p.leader.responds {
		return
	}
	p.forbid(complete, len(p.learners) > 0, "a learner is promoted, or removed if its store is lost")
	if len(p.peers) > p.opts.Replicas {
		p.forbid(complete, !p.paused && len(p.canLead) > 0, "an extra replica is removed")
		return
	}
	p.forbid(complete, p.missing, "a missing replica is added")
	moves := p.usefulMoves()
	for _, v := range moves {
		p.forbid(complete, v.from.lost, "the replica on lost store %d moves", v.from)
	}
	if slices.ContainsFunc(p.peers, p.isDead) {
		return // the provided code postpones the other moves
	}
	for _, v := range moves {
		p.forbid(apart, !p.paused && v.apart > 0,
			"a move that separates the replicas, e.g. from store %d to store %d", v.from, v.to)
		p.forbid(even, !p.paused && atRest, "a move, e.g. from store %d to the emptier store %d", v.from, v.to)
	}
	for _, s := range p.canLead {
		leadsFewer := float64(p.leader.leaders-1) > float64(s.leaders)*clearly
		p.forbid(even, !p.paused && atRest && leadsFewer, "leadership moves to store %d", s)
	}
}
