// storePlayer's report and balance commands, which run the scheduler's logic alongside the stores.

package main

import (
	"fmt"
	"maps"
	"slices"

	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// All regions report the same size, and all stores report the same capacity.
const regionBytes, storeBytes = 96 << 20, 1 << 40

// scheduler is the scheduler's state. It is created on the first heartbeat.
type scheduler struct {
	view     *cluster.Cluster // what the scheduler knows about stores and regions
	balancer *balance.Balancer
	now      int64                // in milliseconds; each report takes a second
	late     []cluster.RegionInfo // delayed region heartbeats
}

// startScheduler creates the scheduler's cluster view and registers all stores in it.
func (p *storePlayer) startScheduler() {
	var err error
	p.view, err = cluster.New(cluster.Meta{ClusterID: storetest.ClusterID, Bootstrapped: true}, nil)
	must(err)
	for _, s := range p.Stores {
		change, err := p.view.PutStore(cluster.Store{ID: s.ID, Address: fmt.Sprintf("store%d:1", s.ID)})
		must(err)
		p.view.Commit(change)
	}
}

// report sends heartbeats for a store and the regions it leads. With --region=R, R is the only
// region that sends one. With --late, region heartbeats are delayed.
func (p *storePlayer) report(s *storetest.Store, options map[string]string) {
	if p.view == nil { // this is the first report
		p.startScheduler()
	}

	p.now += 1000
	stats := cluster.StoreStats{StoreID: s.ID, Capacity: storeBytes, Available: storeBytes}
	must(p.view.StoreHeartbeat(stats, p.now))
	for _, id := range slices.Sorted(maps.Keys(s.Views)) {
		v := s.Views[id]
		if !v.ShouldReport() || v.Removed {
			continue
		}
		if options["region"] != "" && number(options["region"]) != id {
			continue
		}
		info := cluster.RegionInfo{Region: v.Region, Leader: v.Peer, Term: v.Term, Learners: v.Learners,
			Pending: v.Pending, ApproximateSize: regionBytes}
		if options["late"] != "" {
			p.late = append(p.late, info)
			p.sendReport(info, "delayed")
		} else {
			p.sendReport(info, "")
		}
	}
}

// sendReport shows a region heartbeat as a message. If fate is empty, the heartbeat arrives and the
// scheduler handles it.
func (p *storePlayer) sendReport(info cluster.RegionInfo, fate string) {
	r := info.Region
	p.send(storeName(info.Leader.StoreID), "scheduler", fmt.Sprintf("region %d has epoch %v", r.ID, r.Epoch), fate)
	if fate == "" {
		if _, err := p.view.RegionHeartbeat(info); err != nil {
			p.event("scheduler", "refuses it")
		}
	}
}

// deliverReports delivers the delayed heartbeats.
func (p *storePlayer) deliverReports() {
	for _, info := range p.late {
		p.sendReport(info, "")
	}
	p.late = nil
}

// balance makes all stores report and then executes each operator's next order.
func (p *storePlayer) balance() {
	for _, s := range p.Stores {
		p.report(s, nil)
	}
	if p.balancer == nil {
		const startTime = 0
		p.balancer = balance.New(balance.Options{AddLimit: 1}, startTime)
	}
	p.balancer.Patrol(p.view, p.now)
	for _, o := range p.balancer.Operators() {
		// The scheduler may not know yet that the region was merged. No store could carry out such
		// an order.
		if !slices.ContainsFunc(p.Regions(), func(r region.Region) bool { return r.ID == o.RegionID }) {
			continue
		}
		order, ok := p.balancer.Order(p.view, o.RegionID, p.now)
		if !ok {
			continue
		}
		r, _ := p.view.RegionByID(o.RegionID)
		leader := p.Store(r.Leader.StoreID)
		p.send("scheduler", storeName(leader.ID), fmt.Sprintf("region %d: %v", o.RegionID, order), "")
		if order.Kind == balance.TransferLeader {
			leader.TransferLeader(p.Store(order.Store), o.RegionID)
		} else {
			signs := map[balance.StepKind]byte{balance.AddLearner: '~', balance.Promote: '+', balance.Remove: '-'}
			p.change(leader, o.RegionID, signs[order.Kind], order.Store)
		}
	}

	// Give the stores three ticks to carry out the orders.
	p.Run()
	for range 3 {
		p.Tick(1)
		p.settle()
	}
}
