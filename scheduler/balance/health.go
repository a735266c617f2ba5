// The view of health: what is wrong with the cluster, and what the balancer does about it, or why
// it can't. All reports of the cluster's health come from here.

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
	// maxClockOffset is by how much the clocks of a store and the scheduler may differ. The
	// difference includes the delay of a heartbeat.
	maxClockOffset = 5 * time.Second
	// slowStep is how long a step of an operator may take without a warning.
	slowStep = 20 * time.Second
)

// Health returns the problems of the cluster, first for stores and then for regions. Regions with
// the same problem share an element. It changes nothing, and takes time in proportion to the number
// of regions.
func (b *Balancer) Health(c *cluster.Cluster, now int64) cluster.Health {
	v := &healthView{Balancer: b, c: c, all: b.survey(c, now), now: now, shared: map[problemKey]int{}}
	for _, info := range c.Stores() {
		v.checkStore(&info)
	}
	regions := c.ScanRegions(region.Range{}, math.MaxInt)
	for i := range regions {
		v.checkRegion(&regions[i])
	}
	if !c.CoversAllKeys() {
		v.add(0, cluster.Problem{
			Kind:     cluster.NoRegion,
			Critical: true,
			What:     "the scheduler knows no region for some keys",
			Remedy:   "start all stores: the leaders report their regions",
		})
	}
	return v.found
}

// IsLed reports whether a region is believed to have a leader: one has reported recently, and its
// store works. A leader without a majority steps down, and stops reporting.
func (b *Balancer) IsLed(c *cluster.Cluster, r *cluster.RegionInfo, now int64) bool {
	if now-max(r.Reported, b.started) >= disconnectedAfter.Milliseconds() {
		return false
	}
	return r.Leader.StoreID == 0 || !b.isFailing(c, r.Leader.StoreID, now)
}

// healthView collects the result of Health.
type healthView struct {
	*Balancer
	c      *cluster.Cluster
	all    *stores
	now    int64
	found  cluster.Health
	shared map[problemKey]int // indexes of found
}

type problemKey struct {
	store        uint64
	what, remedy string
}

// add adds a problem. It concerns a region unless regionID is 0.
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

func (v *healthView) checkStore(s *cluster.StoreInfo) {
	id := s.Store.ID
	stats := &s.Stats
	empty := s.Load.Replicas == 0
	add := func(kind cluster.Kind, critical bool, what, remedy string) {
		v.add(0, cluster.Problem{Kind: kind, Critical: critical, Store: id, What: what, Remedy: remedy})
	}
	if s.Store.State == cluster.Tombstone || (s.Store.State == cluster.Offline && empty) {
		return // the cluster doesn't need it
	}
	if silence := v.silence(s, v.now); silence >= min(disconnectedAfter, v.opts.DownAfter) {
		replace := fmt.Sprintf("if its data is lost, run kv shell drain %d and start a new store", id)
		kind := cluster.Disconnected
		remedy := fmt.Sprintf("start it, or look at its log and its network; %s; after %v its replicas move",
			replace, v.opts.DownAfter)
		if v.all.get(id).lost {
			kind = cluster.Down
			remedy = fmt.Sprintf("start it; %s; when its replicas have moved, run kv shell remove-store %d",
				replace, id)
		}
		add(kind, !empty, fmt.Sprintf("no heartbeat for %v", silence.Round(time.Second)), remedy)
		return // its last report is old
	}
	for _, p := range stats.Problems {
		add(p.Kind, p.Critical, p.What, p.Remedy)
	}
	free := fmt.Sprintf("its disk has %d MiB free, and it needs %d", stats.Available>>20, 2*stats.Reserve()>>20)
	switch {
	case stats.IsOutOfSpace():
		add(cluster.OutOfSpace, true, free, "make room, delete data, or add a store; "+
			"it refuses puts, and its leaders and replicas move to stores that have room")
	case stats.IsLowOnSpace():
		add(cluster.LowSpace, false, free, "make room, or add a store; it gets no more replicas")
	}
	offset := time.Duration(stats.ClockMillis-s.LastMillis) * time.Millisecond
	if stats.ClockMillis != 0 && offset.Abs() > maxClockOffset {
		add(cluster.ClockOffset, false,
			fmt.Sprintf("its clock differs from the scheduler's by %v", offset.Round(time.Second)),
			"set both clocks: times to live depend on them")
	}
}

func (v *healthView) checkRegion(r *cluster.RegionInfo) {
	add := func(kind cluster.Kind, critical bool, what, remedy string) {
		v.add(r.Region.ID, cluster.Problem{Kind: kind, Critical: critical, What: what, Remedy: remedy})
	}
	voters := len(r.Region.Peers) - len(r.Learners)
	failing := v.failingVoters(r)
	switch {
	case 2*len(failing) >= voters:
		add(cluster.NoMajority, true, "no majority without store "+strings.Join(failing, ", store "),
			"start these stores; if they are lost for good, the last resort is kv remove-failed-stores "+
				strings.Join(failing, ","))
		return
	case !v.IsLed(v.c, r, v.now):
		add(cluster.NoLeader, true, fmt.Sprintf("no working leader has reported for %v", disconnectedAfter),
			"a majority of the replicas must reach each other, and their leader must reach the scheduler: "+
				"check the network")
		return
	case r.Reported == 0 && r.Term == 0:
		add(cluster.Unreported, false, "no leader has reported to this scheduler yet", "wait for the next heartbeat")
		return
	}
	for _, p := range r.Region.Peers {
		v.checkPeer(r, p)
	}
	v.checkOperator(r.Region.ID)
	if voters == v.opts.Replicas {
		return
	}
	what := fmt.Sprintf("%d of %d replicas", voters, v.opts.Replicas)
	switch {
	case voters > v.opts.Replicas && v.running[r.Region.ID] == nil:
		add(cluster.ExtraPeer, false, what,
			"the scheduler removes one; after an election or a change by hand it waits a minute")
	case voters < v.opts.Replicas && (len(r.Learners) > 0 || v.all.lacksReplica(v.all.peersOf(r))):
		add(cluster.MissPeer, false, what, "the scheduler adds one")
	case voters < v.opts.Replicas:
		add(cluster.MissPeer, false, what,
			"too few stores can take a replica: add stores, repair them, or lower max-replicas")
	}
}

// failingVoters returns the stores of the voters that can't take part in a majority, in ascending
// order. A store that the scheduler doesn't hear counts as working while a working leader hears it.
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

func (v *healthView) checkPeer(r *cluster.RegionInfo, p region.Peer) {
	add := func(kind cluster.Kind, critical bool, what, remedy string) {
		v.add(r.Region.ID, cluster.Problem{
			Kind:     kind,
			Critical: critical,
			Store:    p.StoreID,
			What:     fmt.Sprintf("the replica on store %d %s", p.StoreID, what),
			Remedy:   remedy,
		})
	}
	s := v.all.get(p.StoreID)
	votes := isVoter(r, p)
	if s.lost || s.outOfSpace {
		remedy := "the scheduler moves it"
		if votes && len(r.Region.Peers) <= v.opts.Replicas && !v.all.hasSpare(r) {
			remedy = "no other store can take it: add a store"
		}
		add(cluster.OfflinePeer, false, "must leave", remedy)
	}
	switch {
	case !votes: // it catches up, or checkOperator reports it
	case slices.Contains(r.Down, p.ID):
		add(cluster.DownPeer, true, "doesn't respond to the leader",
			fmt.Sprintf("check that store and its network; after %v the scheduler replaces the replica",
				v.opts.DownAfter))
	case slices.Contains(r.Pending, p.ID):
		add(cluster.PendingPeer, false, "is behind", "the leader sends it a snapshot")
	}
}

func (v *healthView) checkOperator(regionID uint64) {
	add := func(what, remedy string) {
		v.add(regionID, cluster.Problem{Kind: cluster.SlowOperator, What: what, Remedy: remedy})
	}
	o := v.running[regionID]
	if o == nil {
		return
	}
	stepBegan := o.deadline - o.Steps[0].limit().Milliseconds()
	t, timedOut := v.timeouts[regionID]
	switch {
	case v.now-stepBegan >= slowStep.Milliseconds():
		add(fmt.Sprintf("the step %q takes longer than %v", o.Steps[0], slowStep),
			"the scheduler repeats it; the log of the leader may say why")
	case timedOut:
		add(fmt.Sprintf("the step %q has timed out", t.step),
			"the scheduler tries again; the log of the leader may say why")
	}
}
