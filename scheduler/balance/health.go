// Health: what is wrong with the cluster, and what the balancer is doing about each problem or why
// it can't do anything. All cluster health reports come from here.

package balance

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

const (
	// maxClockOffset is how much a store's clock may differ from the scheduler's. The difference
	// includes the heartbeat's delay.
	maxClockOffset = 5 * time.Second
	// slowStep is how long an operator step may take before it causes a warning.
	slowStep = 20 * time.Second
)

// Health returns the cluster's problems, first for stores and then for regions. Regions with the
// same problem share an element. Health changes nothing and takes time proportional to the number
// of regions.
func (b *Balancer) Health(c *cluster.Cluster, now int64) cluster.Health {
	v := &healthView{
		Balancer: b,
		c:        c,
		all:      b.survey(c, now),
		regions:  c.ScanRegions(region.Range{}, math.MaxInt),
		now:      now,
		shared:   map[problemKey]int{},
	}
	for _, info := range c.Stores() {
		v.checkStore(&info)
	}
	for i := range v.regions {
		v.checkRegion(&v.regions[i])
	}
	if !c.CoversAllKeys() {
		v.add(0, cluster.Problem{
			Kind:     cluster.NoRegion,
			Critical: true,
			What:     "some keys have no region known to the scheduler",
			Remedy:   "start all stores so that the leaders report their regions",
		})
	}
	return v.found
}

// IsLed reports whether a region is believed to have a leader: a leader has reported recently, and
// its store is working. A leader without a majority steps down and stops reporting.
func (b *Balancer) IsLed(c *cluster.Cluster, r *cluster.RegionInfo, now int64) bool {
	if now-max(r.Reported, b.started) >= disconnectedAfter.Milliseconds() {
		return false
	}
	leaderIsUnknown := r.Leader.StoreID == 0 // for example, after a scheduler restart
	return leaderIsUnknown || !b.isFailing(c, r.Leader.StoreID, now)
}

// healthView collects the result of Health.
type healthView struct {
	*Balancer
	c       *cluster.Cluster
	all     *stores
	regions []cluster.RegionInfo
	now     int64
	found   cluster.Health
	shared  map[problemKey]int // the index of each problem in found
}

// problemKey identifies a problem. Regions whose problems have the same key share one Problem.
type problemKey struct {
	store        uint64
	what, remedy string
}

// add records a problem, which concerns a region unless regionID is 0.
func (v *healthView) add(regionID uint64, p cluster.Problem) {
	key := problemKey{p.Store, p.What, p.Remedy}
	i, known := v.shared[key]
	if !known {
		i = len(v.found)
		v.shared[key] = i
		v.found = append(v.found, p)
	}
	if regionID != 0 {
		v.found[i].Regions = append(v.found[i].Regions, regionID)
	}
}

// checkStore records a store's problems.
func (v *healthView) checkStore(s *cluster.StoreInfo) {
	const critical, warning = true, false
	id := s.Store.ID
	stats := &s.Stats
	empty := s.Load.Replicas == 0
	add := func(kind cluster.Kind, isCritical bool, what, remedy string) {
		v.add(0, cluster.Problem{Kind: kind, Critical: isCritical, Store: id, What: what, Remedy: remedy})
	}
	isDrained := s.Store.State == cluster.Offline && empty
	if s.Store.State == cluster.Tombstone || isDrained {
		return // the cluster doesn't need this store
	}

	if silence := v.silence(s, v.now); silence >= min(disconnectedAfter, v.opts.DownAfter) {
		kind := cluster.Disconnected
		if v.all.get(id).lost {
			kind = cluster.Down
		}
		isCritical := !empty
		add(kind, isCritical, "no heartbeat for "+cluster.FormatDuration(silence), v.remedyForSilence(s))
		return // the checks below need a recent heartbeat
	}

	for _, p := range stats.Problems {
		add(p.Kind, p.Critical, p.What, p.Remedy)
	}

	needed := 2 * stats.Reserve() // below this many free bytes, the store is low on space
	// The store has subtracted the data it has yet to write, so df shows more.
	free := fmt.Sprintf("its disk has %d MiB left after reserving space for flushes, compactions and snapshots, but "+
		"it needs %d", stats.Available>>20, needed>>20)
	switch {
	case stats.IsOutOfSpace():
		outlook := v.obstacleOnStore(id).or("its leaders and replicas will move to stores with free space")
		add(cluster.OutOfSpace, critical, free, "free up space, delete data, or add a store; it is "+
			"rejecting puts; "+outlook)
	case stats.IsLowOnSpace():
		add(cluster.LowSpace, warning, free, "free up space or add a store; it will get no more replicas")
	}

	// ClockMillis is the store's time in its last heartbeat. LastMillis is the scheduler's time
	// when that heartbeat arrived.
	offset := time.Duration(stats.ClockMillis-s.LastMillis) * time.Millisecond
	if stats.ClockMillis != 0 && offset.Abs() > maxClockOffset {
		add(cluster.ClockOffset, warning,
			"its clock differs from the scheduler's by "+cluster.FormatDuration(offset),
			"set both clocks: TTLs depend on them")
	}
}

// remedyForSilence returns the remedy for a store that isn't sending heartbeats.
func (v *healthView) remedyForSilence(s *cluster.StoreInfo) string {
	id := s.Store.ID
	blocked := v.obstacleOnStore(id)
	advice := []string{"start it, or check its log and network"}
	if blocked == noMajority { // a drain would wait forever
		return advice[0] + "; " + blocked.String()
	}
	advice = append(advice, fmt.Sprintf("if its data is lost, run tinykv shell drain %d and start a new store", id))
	isLost := v.all.get(id).lost
	switch {
	case blocked != noObstacle:
		advice = append(advice, blocked.String())
	case !isLost && s.Load.Replicas > 0:
		advice = append(advice, fmt.Sprintf("its replicas will move after %s",
			cluster.FormatDuration(v.opts.DownAfter)))
	}
	if isLost {
		advice = append(advice, fmt.Sprintf("once its replicas have moved, run tinykv shell remove-store %d", id))
	}
	return strings.Join(advice, "; ")
}

// checkRegion records problems with a region, its peers and its operator.
func (v *healthView) checkRegion(r *cluster.RegionInfo) {
	const critical, warning = true, false
	add := func(kind cluster.Kind, isCritical bool, what, remedy string) {
		v.add(r.Region.ID, cluster.Problem{Kind: kind, Critical: isCritical, What: what, Remedy: remedy})
	}

	// Without a working leader, the scheduler has no recent region report for further checks.
	voters := len(r.Region.Peers) - len(r.Learners)
	failing := v.failingVoters(r)
	switch {
	case 2*len(failing) >= voters:
		add(cluster.NoMajority, critical, "no majority without store "+strings.Join(failing, ", store "),
			"start these stores; if they are permanently lost, the last resort is tinykv remove-failed-stores "+
				strings.Join(failing, ","))
		return
	case !v.IsLed(v.c, r, v.now):
		add(cluster.NoLeader, critical, "no working leader has reported for "+cluster.FormatDuration(disconnectedAfter),
			v.remedyForNoLeader(r))
		return
	case r.Reported == 0 && r.Term == 0:
		add(cluster.Unreported, warning, "no leader has reported to this scheduler yet", "wait for the next heartbeat")
		return
	}

	for _, p := range r.Region.Peers {
		v.checkPeer(r, p)
	}
	v.checkOperator(r.Region.ID)

	// Check the replica count. For a missing replica, the remedy depends on whether a learner is
	// being added or some store can take one.
	if voters == v.opts.Replicas {
		return
	}
	what := fmt.Sprintf("%d of %d replicas", voters, v.opts.Replicas)
	switch {
	case voters > v.opts.Replicas && v.running[r.Region.ID] == nil:
		remedy := "the scheduler will remove one; it waits a minute after an election or a manual change"
		if v.IsPaused(v.now) {
			remedy = "balancing is paused; when it resumes, the scheduler will remove one"
		}
		add(cluster.ExtraPeer, warning, what, remedy)
	case voters < v.opts.Replicas && v.lacksMajority(r):
		add(cluster.MissPeer, warning, what, noMajority.String())
	case voters < v.opts.Replicas && (len(r.Learners) > 0 || v.all.lacksReplica(v.all.peersOf(r))):
		add(cluster.MissPeer, warning, what, "the scheduler will add one")
	case voters < v.opts.Replicas:
		add(cluster.MissPeer, warning, what,
			"too few stores can take a replica: add stores, repair them, or lower max-replicas with "+
				`curl -L SCHEDULER/pd/api/v1/config -d '{"max-replicas": N}'`)
	}
}

// awaitOverload is the remedy for a region problem explained by an overloaded store.
const awaitOverload = "wait for the overloaded stores"

// remedyForNoLeader returns the remedy for a region that has working stores but no leader.
func (v *healthView) remedyForNoLeader(r *cluster.RegionInfo) string {
	if slices.ContainsFunc(r.Region.Peers, v.isOverloaded) {
		return awaitOverload
	}
	return "a majority of the replicas must be able to reach each other, and their leader must reach the scheduler: " +
		"check the network"
}

// isOverloaded reports whether a peer's store has recently reported being overloaded.
func (v *healthView) isOverloaded(p region.Peer) bool { return v.all.get(p.StoreID).overloaded }

// failingVoters returns the store ids of the voters that can't contribute to a majority, as strings
// in ascending order. A voter whose store appears silent to the scheduler still counts as working
// if the region has a working leader and the voter is responding to it.
func (v *healthView) failingVoters(r *cluster.RegionInfo) (names []string) {
	led := v.IsLed(v.c, r, v.now)
	var ids []uint64
	for _, p := range r.Region.Peers {
		heardByLeader := led && !slices.Contains(r.Down, p.ID)
		if isVoter(r, p) && !heardByLeader && v.isFailing(v.c, p.StoreID, v.now) {
			ids = append(ids, p.StoreID)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		names = append(names, fmt.Sprint(id))
	}
	return names
}

// checkPeer records problems with one replica of a region.
func (v *healthView) checkPeer(r *cluster.RegionInfo, p region.Peer) {
	const critical, warning = true, false
	add := func(kind cluster.Kind, isCritical bool, what, remedy string) {
		v.add(r.Region.ID, cluster.Problem{
			Kind:     kind,
			Critical: isCritical,
			Store:    p.StoreID,
			What:     fmt.Sprintf("the replica on store %d %s", p.StoreID, what),
			Remedy:   remedy,
		})
	}
	s := v.all.get(p.StoreID)
	votes := isVoter(r, p)
	if s.lost || s.outOfSpace {
		add(cluster.OfflinePeer, warning, "must leave", v.remedyForLeaving(r, p))
	}
	switch {
	case !votes: // a learner may lag; checkOperator reports it if it takes too long
	case slices.Contains(r.Down, p.ID) && v.isOverloaded(p):
		add(cluster.DownPeer, critical, "doesn't respond to the leader", awaitOverload)
	case slices.Contains(r.Down, p.ID):
		promise := fmt.Sprintf("the scheduler will replace the replica after %s",
			cluster.FormatDuration(v.opts.DownAfter))
		add(cluster.DownPeer, critical, "doesn't respond to the leader",
			"check that store and its network; "+v.obstacleTo(r, p).or(promise))
	case slices.Contains(r.Pending, p.ID):
		add(cluster.PendingPeer, warning, "is behind", "wait until the leader has sent it the missing data")
	}
}

// remedyForLeaving returns the remedy for r's replica p, which must leave its store.
func (v *healthView) remedyForLeaving(r *cluster.RegionInfo, p region.Peer) string {
	blocked := v.obstacleTo(r, p)
	if blocked != noRoom {
		return blocked.or("the scheduler will move it")
	}
	remedy := "no other store can take it: add a store"
	if info, err := v.c.Store(p.StoreID); err == nil && info.Store.State == cluster.Offline {
		remedy += fmt.Sprintf(", or run tinykv shell undrain %d", p.StoreID)
	}
	return remedy
}

// checkOperator records a problem if the region has an operator and either it is slow or a step for
// the region recently timed out.
func (v *healthView) checkOperator(regionID uint64) {
	add := func(what, remedy string) {
		v.add(regionID, cluster.Problem{Kind: cluster.SlowOperator, What: what, Remedy: remedy})
	}
	o := v.running[regionID]
	if o == nil {
		return
	}
	stepBegan := o.deadline - o.Steps[0].timeout().Milliseconds()
	t, timedOut := v.timeouts[regionID]
	switch {
	case v.now-stepBegan >= slowStep.Milliseconds():
		add(fmt.Sprintf("step %q is taking longer than %s", o.Steps[0], cluster.FormatDuration(slowStep)),
			"the scheduler is retrying it; the leader's log may say why")
	case timedOut:
		add(fmt.Sprintf("step %q timed out", t.step),
			"the scheduler will retry; the leader's log may say why")
	}
}
