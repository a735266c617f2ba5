// Package balancetest simulates clusters for a balancer in virtual time: stores execute the
// balancer's orders, and each order is checked.
//
//	Balancer ◄── view of the cluster ◄── heartbeats ◄── stores
//	   └───────────── orders ─────────────────────────────►┘
//
// Invariants:
//
//	orders   an order can be executed and leaves a region with a majority of voters that are alive.
//	         No patrol removes or moves a live voter while keeping one that is known to be dead
//	rest     a cluster that doesn't change eventually settles
//
// The same seed produces the same run.
package balancetest

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// Tick is the time between patrols, in milliseconds.
const Tick = int64(1000)

// twoHeartbeats is how long a store must be silent before the scheduler can know it is dead.
const twoHeartbeats = 20 * Tick

// Test is how a simulation reports to the test or program that runs it.
type Test interface {
	Logf(format string, args ...any)    // records what happens
	Broken(invariant, want, got string) // ends the test; invariant is "orders" or "rest"
	Must(operation string, err error)   // ends the test if there is an error
}

// Simulation is a cluster and its balancer.
type Simulation struct {
	Test
	Random   *rand.Rand
	View     *cluster.Cluster // the scheduler's view; the simulation also keeps its regions there
	Balancer *balance.Balancer
	Now      int64 // the virtual time, in milliseconds
	reported int64 // when the stores sent their last heartbeat
	restart  int64 // when RestartScheduler was last called; 0 means never
	lastID   uint64
	capacity map[uint64]uint64 // by store
	Dead     map[uint64]bool   // the ids of dead stores
	CutOff   map[uint64]bool   // the ids of stores that can reach all others but not the scheduler
	caughtUp map[uint64]int64  // when each learner will have the data, by peer id

	Moves     int                // counts replicas added
	Transfers int                // counts leadership transfers
	Returns   int                // counts replicas added on a store that the region had left
	left      map[placement]bool // the placements from which a replica was removed
}

// placement is a region and a store.
type placement struct{ region, store uint64 }

// New returns a cluster with no regions. It has one 1 TiB store per element of locations, which
// gives that store's zone. The stores are assigned ids 1, 2, and so on.
func New(t Test, seed uint64, opts balance.Options, locations ...string) *Simulation {
	s := &Simulation{
		Test:     t,
		Random:   rand.New(rand.NewPCG(seed, 0)),
		Now:      time.Hour.Milliseconds(),
		capacity: map[uint64]uint64{},
		Dead:     map[uint64]bool{},
		CutOff:   map[uint64]bool{},
		caughtUp: map[uint64]int64{},
		left:     map[placement]bool{},
	}
	view, err := cluster.New(cluster.Meta{ClusterID: 1, Bootstrapped: true}, nil)
	s.Must("cluster.New", err)
	s.View, s.Balancer = view, balance.New(opts, s.Now)
	for _, l := range locations {
		s.Join(l, 1<<40)
	}
	return s
}

// NewID returns an id not used by any region, peer or store.
func (s *Simulation) NewID() uint64 {
	s.lastID++
	return s.lastID
}

// Join adds a store with the given capacity in bytes and returns its id. The store has a "zone"
// label with the given value, plus any other labels the caller passes.
func (s *Simulation) Join(zone string, capacity uint64, more ...cluster.Label) (id uint64) {
	id = s.NewID()
	s.Logf("store %d joins in zone %q", id, zone)
	s.capacity[id] = capacity
	s.put(cluster.Store{
		ID:      id,
		Address: fmt.Sprintf("store-%d:1", id),
		Labels:  append([]cluster.Label{{Key: "zone", Value: zone}}, more...),
	})
	s.ReportStores()
	return id
}

func (s *Simulation) put(store cluster.Store) {
	change, err := s.View.PutStore(store)
	s.Must("PutStore", err)
	s.View.Commit(change)
}

// ReportStores delivers a heartbeat from each store that is neither dead nor cut off.
func (s *Simulation) ReportStores() {
	s.reported = s.Now
	for id, capacity := range s.capacity {
		if !s.Dead[id] && !s.CutOff[id] {
			stats := cluster.StoreStats{StoreID: id, Capacity: capacity, Available: capacity}
			s.Must("StoreHeartbeat", s.View.StoreHeartbeat(stats, s.Now))
		}
	}
}

// AddRegions divides the whole key space into count regions of 64 to 128 MiB. Each region has the
// given number of replicas, which are spread evenly across the stores.
func (s *Simulation) AddRegions(count, replicas int) {
	all := s.View.Stores()
	for i := range count {
		id := s.NewID()
		r := region.Region{
			ID:    id,
			Epoch: region.Epoch{ConfVer: 1, Version: 1},
			Range: region.Range{Start: key(i), End: key(i + 1)},
		}
		if i == 0 {
			r.Range.Start = nil
		}
		if i == count-1 {
			r.Range.End = nil
		}
		// The region goes to the stores with the fewest replicas. Ties are broken randomly.
		s.Random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		slices.SortStableFunc(all, func(a, b cluster.StoreInfo) int { return a.Load.Replicas - b.Load.Replicas })
		for j := range replicas {
			r.Peers = append(r.Peers, region.Peer{ID: s.NewID(), StoreID: all[j].Store.ID})
			all[j].Load.Replicas++
		}
		s.Report(cluster.RegionInfo{
			Region:          r,
			Leader:          r.Peers[i%replicas],
			Term:            1,
			ApproximateSize: 64<<20 + s.Random.Uint64N(64<<20),
		})
	}
}

func key(i int) []byte { return fmt.Appendf(nil, "%08d", i) }

// Report delivers a region heartbeat.
func (s *Simulation) Report(info cluster.RegionInfo) {
	_, err := s.View.RegionHeartbeat(info)
	s.Must("RegionHeartbeat", err)
}

// Regions returns all regions in key order.
func (s *Simulation) Regions() []cluster.RegionInfo { return s.View.ScanRegions(region.Range{}, 1<<30) }

// Kill stops a store permanently. The other voters elect new leaders.
func (s *Simulation) Kill(id uint64) {
	s.Logf("store %d dies", id)
	s.Dead[id] = true
	for _, r := range s.Regions() {
		if r.Leader.StoreID == id {
			next := slices.IndexFunc(r.Region.Peers, func(p region.Peer) bool {
				return !s.Dead[p.StoreID] && !slices.Contains(r.Learners, p.ID)
			})
			r.Leader = r.Region.Peers[next]
			r.Term++
			s.Report(r)
		}
	}
}

// ReportDown makes the leaders report their peers on dead stores as down. Until it is called,
// leaders don't notice that a store has died.
func (s *Simulation) ReportDown() {
	for _, r := range s.Regions() {
		r.Down = nil
		for _, p := range r.Region.Peers {
			if s.Dead[p.StoreID] {
				r.Down = append(r.Down, p.ID)
			}
		}
		if !s.CutOff[r.Leader.StoreID] {
			s.Report(r)
		}
	}
}

// RestartScheduler replaces the balancer with one that has no operators and hasn't heard from any
// store yet.
func (s *Simulation) RestartScheduler() {
	s.Logf("the scheduler restarts")
	s.Balancer = balance.New(s.Balancer.Options(), s.Now)
	s.restart = s.Now
}

// check reports a broken invariant unless ok is true. want states the rule. got is a format string
// for args that describes what happened instead.
func (s *Simulation) check(invariant string, ok bool, want, got string, args ...any) {
	if !ok {
		s.Broken(invariant, want, fmt.Sprintf(got, args...))
	}
}

// Step advances time by one second. The stores send heartbeats if ten seconds have passed since
// their last ones. Then the balancer patrols, and the leaders execute its orders.
func (s *Simulation) Step() {
	s.Now += Tick
	if s.Now >= s.reported+10*Tick {
		s.ReportStores()
	}
	for _, o := range s.Balancer.Patrol(s.View, s.Now) {
		s.checkRemoval(o)
	}
	s.CarryOut()
}

// checkRemoval checks that a new operator doesn't remove a live voter from a region while keeping
// one that the scheduler should know is dead.
func (s *Simulation) checkRemoval(o balance.Operator) {
	r, _ := s.View.RegionByID(o.RegionID)
	last := o.Steps[len(o.Steps)-1]
	if last.Kind != balance.Remove || len(r.Learners) > 0 || s.Dead[last.Store] {
		return
	}
	moves := slices.ContainsFunc(o.Steps, func(step balance.Step) bool { return step.Kind == balance.Promote })
	for _, p := range r.Region.Peers {
		if !s.isSilent(p.StoreID) {
			continue
		}
		// Without the leader's report, silence only decides between replicas that may leave anyway,
		// and only if the other store is not silent. A new scheduler must observe the silence
		// itself.
		mayLeave := !moves || s.isDrained(p.StoreID)
		silenceDecides := mayLeave && !s.isSilent(last.Store) && s.Now-s.restart >= twoHeartbeats
		isKnown := slices.Contains(r.Down, p.ID) || silenceDecides
		s.check("orders", !s.Dead[p.StoreID] || !isKnown, "a dead replica is removed before a live one",
			"%v (%s), but store %d of region %d is dead", last, o.Reason, p.StoreID, r.Region.ID)
	}
}

// isSilent reports whether a store has missed two heartbeats.
func (s *Simulation) isSilent(id uint64) bool {
	info, err := s.View.Store(id)
	s.Must("Store", err)
	return s.Now-info.LastMillis >= twoHeartbeats
}

func (s *Simulation) isDrained(id uint64) bool {
	info, err := s.View.Store(id)
	s.Must("Store", err)
	return info.Store.State != cluster.Up
}

// CarryOut makes each region with an operator send a heartbeat and execute its order.
func (s *Simulation) CarryOut() {
	for _, o := range s.Balancer.Operators() {
		r, known := s.View.RegionByID(o.RegionID)
		if !known || s.CutOff[r.Leader.StoreID] {
			continue // it has merged, or its leader can't report
		}
		// Learners that have caught up by now are no longer pending.
		r.Pending = slices.DeleteFunc(slices.Clone(r.Pending), func(id uint64) bool {
			at, known := s.caughtUp[id]
			return known && at <= s.Now
		})
		s.Report(r)
		if order, ok := s.Balancer.Order(s.View, o.RegionID, s.Now); ok {
			s.execute(r, order)
		}
	}
}

// execute acts as the region's leader. It checks that the order can be executed and that the region
// keeps a live majority.
func (s *Simulation) execute(r cluster.RegionInfo, order balance.Step) {
	if order.Kind == balance.TransferLeader && s.Dead[order.Store] {
		return // the scheduler doesn't know yet
	}
	if order.Kind == balance.Merge {
		s.merge(r)
		return
	}
	peer, has := r.Region.PeerOn(order.Store)
	minute := float64(s.Now)/60_000 - 60 // the clock starts at one hour
	s.Logf("minute %.1f, region %d on %v, led by store %d: %v",
		minute, r.Region.ID, stores(&r), r.Leader.StoreID, order)
	needsReplica := order.Kind != balance.AddLearner
	s.check("orders", has == needsReplica,
		"a replica is added where there is none, and changed where there is one", "%v", order)

	// The view shares its slices with r, so copy them before modifying them.
	r.Region.Epoch.ConfVer++
	r.Region.Peers = slices.Clone(r.Region.Peers)
	r.Learners = slices.Clone(r.Learners)
	switch order.Kind {
	case balance.AddLearner:
		peer = region.Peer{ID: s.NewID(), StoreID: order.Store}
		// The learner catches up in one to six seconds, or never if its store is dead.
		s.caughtUp[peer.ID] = s.Now + Tick + s.Random.Int64N(5*Tick)
		if s.Dead[order.Store] {
			s.caughtUp[peer.ID] = math.MaxInt64
		}
		r.Region.Peers = append(r.Region.Peers, peer)
		r.Learners = append(r.Learners, peer.ID)
		r.Pending = append(r.Pending, peer.ID)
		s.Moves++
		if s.left[placement{r.Region.ID, order.Store}] {
			s.Returns++
		}
	case balance.Promote:
		s.check("orders", !slices.Contains(r.Pending, peer.ID), "a learner is promoted once it has the data",
			"%v, without the data", order)
		r.Learners = slices.DeleteFunc(r.Learners, func(id uint64) bool { return id == peer.ID })
	case balance.TransferLeader:
		s.check("orders", !slices.Contains(r.Learners, peer.ID), "a voter becomes the leader",
			"%v, which has a learner", order)
		s.check("orders", !slices.Contains(r.Pending, peer.ID) && !slices.Contains(r.Down, peer.ID),
			"the next leader is responsive and has the data", "%v", order)
		r.Region.Epoch.ConfVer-- // a transfer doesn't change the membership
		r.Leader = peer
		r.Term++
		s.Transfers++
	case balance.Remove:
		s.check("orders", r.Leader != peer, "leadership is transferred before the leader is removed",
			"%v, which leads", order)
		r.Region.Peers = slices.DeleteFunc(r.Region.Peers, func(p region.Peer) bool { return p == peer })
		r.Learners = slices.DeleteFunc(r.Learners, func(id uint64) bool { return id == peer.ID })
		s.left[placement{r.Region.ID, order.Store}] = true
	}
	s.checkMajority(&r)
	s.Report(r)
}

// checkMajority checks that a majority of the region's voters are alive.
func (s *Simulation) checkMajority(r *cluster.RegionInfo) {
	voters, alive := 0, 0
	for _, p := range r.Region.Peers {
		if !slices.Contains(r.Learners, p.ID) {
			voters++
			if !s.Dead[p.StoreID] {
				alive++
			}
		}
	}
	s.check("orders", alive > voters/2,
		"a majority of the region's voters is alive after each order", "%d of %d", alive, voters)
}

// merge makes the target of a region's operator absorb the region.
func (s *Simulation) merge(source cluster.RegionInfo) {
	o, _ := s.Balancer.Operator(source.Region.ID)
	target, _ := s.View.RegionByID(o.Target.ID)
	s.Logf("region %d merges into region %d", source.Region.ID, target.Region.ID)
	from := slices.Sorted(slices.Values(stores(&source)))
	to := slices.Sorted(slices.Values(stores(&target)))
	s.check("orders", slices.Equal(from, to), "merging regions are on the same stores", "%v and %v", from, to)

	targetKeys, sourceKeys := &target.Region.Range, source.Region.Range
	targetIsLeft := len(targetKeys.End) > 0 && bytes.Equal(targetKeys.End, sourceKeys.Start)
	s.check("orders", targetIsLeft, "a region merges into its left neighbour", "%v into %v", sourceKeys, *targetKeys)
	targetKeys.End = sourceKeys.End
	target.Region.Epoch.Version = max(target.Region.Epoch.Version, source.Region.Epoch.Version) + 1
	target.ApproximateSize += source.ApproximateSize
	target.ApproximateKeys += source.ApproximateKeys
	s.Report(target)
}

// stores returns the stores on which a region has replicas.
func stores(r *cluster.RegionInfo) (ids []uint64) {
	for _, p := range r.Region.Peers {
		ids = append(ids, p.StoreID)
	}
	return ids
}

// Drain puts a store in the Offline state.
func (s *Simulation) Drain(id uint64) {
	s.Logf("store %d is drained", id)
	change, err := s.View.DrainStore(id)
	s.Must("DrainStore", err)
	s.View.Commit(change)
}

// Pass advances time in ten-second steps.
func (s *Simulation) Pass(d time.Duration) {
	for end := s.Now + d.Milliseconds(); s.Now < end; {
		s.Now += 9 * Tick // Step adds the tenth second
		s.Step()
	}
}

// Settle runs until more than a minute has passed with no operator running, and the patrols have
// visited every region in that time.
func (s *Simulation) Settle() {
	const (
		quietPatrols     = 7    // patrols without operators are ten seconds apart, so this exceeds a minute
		regionsPerPatrol = 1000 // as in package balance
		maxPatrols       = 20_000
	)
	patrols := max(quietPatrols, len(s.Regions())/regionsPerPatrol+1)
	quiet := 0 // the number of consecutive patrols after which no operator was running
	for ticks := 0; quiet <= patrols; ticks++ {
		s.check("rest", ticks < maxPatrols, "the cluster settles",
			"operators still running after %d patrols: %v", ticks, s.Balancer.Operators())
		s.Step()
		if len(s.Balancer.Operators()) > 0 {
			quiet = 0
			continue
		}
		quiet++
		s.Now += 9 * Tick
	}
}
