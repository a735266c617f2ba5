// The simulated scheduler: the real view of the cluster, fed by reports of leaders that may be late or lost. Clients ask it for
// the region of a key, and stores ask it whether a silent peer is still a member.

package sim

import (
	"errors"
	"math"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

type scheduler struct {
	*cluster.Cluster
	c       *Cluster
	lastID  uint64 // of regions and peers
	reports uint64

	oracle      *tso.Oracle
	savedBound  int64         // of the timestamps
	clockOffset time.Duration // of the machine on which the scheduler runs
}

// firstNewID is greater than the ids of the initial regions and peers.
const firstNewID = 100_000

// reportTicks is the time between two reports of a leader.
const reportTicks = 10

func newScheduler(c *Cluster) scheduler {
	view, err := cluster.New(cluster.Meta{ClusterID: clusterID, Bootstrapped: true}, c.initialRegions())
	if err != nil {
		panic(err)
	}
	return scheduler{Cluster: view, c: c, lastID: firstNewID, oracle: tso.New(0, tso.Options{})}
}

// began is the time at the start of a run, in milliseconds since 1970.
const began = 1_000_000_000_000

// millis returns the time on the clock of a client.
func (s *scheduler) millis() int64 { return began + s.c.now.Milliseconds() }

// timestamp allocates a timestamp.
func (s *scheduler) timestamp() (ts uint64) {
	now := s.millis() + s.clockOffset.Milliseconds()
	for effects := s.oracle.Request(now, 0, 1); len(effects) > 0; {
		var following []tso.Effect
		for _, e := range effects {
			switch e := e.(type) {
			case tso.Grant:
				ts = e.Last.Uint64()
			case tso.Persist:
				s.savedBound = e.UpTo
				following = s.oracle.Persisted(now)
			}
		}
		effects = following
	}
	if ts == 0 {
		s.c.fail("liveness", "the scheduler grants no timestamp")
	}
	return ts
}

// changeLeader lets another scheduler lead, whose clock is different.
func (s *scheduler) changeLeader(chance uint64) {
	s.c.cover("scheduler changes")
	s.oracle = tso.New(s.savedBound, tso.Options{})
	s.clockOffset = time.Duration(chance%uint64(20*tick)) - 10*tick
}

// newIDs returns the first of n new ids.
func (s *scheduler) newIDs(n int) uint64 {
	s.lastID += uint64(n)
	return s.lastID + 1 - uint64(n)
}

// report sends the reports of all leaders, and tells peers what the scheduler knows about their regions: silent peers every time,
// the other peers every eighth time. Not every removed peer notices the silence: it may hibernate, or lead without checking its
// quorum.
func (c *Cluster) report() {
	turn := uint64(c.now / (reportTicks * tick))
	if chance := c.draw(drawScheduler, turn); c.faults && chance%8 == 0 {
		c.scheduler.changeLeader(chance >> 8)
	}
	for _, p := range c.processes {
		if p.core == nil || p.paused() {
			continue
		}
		for _, r := range p.replicas {
			v := &r.view
			if v.Leads() && !v.Removed {
				c.reportLeader(v)
			}
			if v.Peer.ID != 0 && !v.Removed && (v.Leaderless || (turn+r.id)%8 == 0) {
				p.receive(c.scheduler.lookUp(v.Region))
			}
		}
	}
	c.at(c.now+reportTicks*tick, event{kind: evReports})
}

func (c *Cluster) reportLeader(v *replica.View) {
	c.scheduler.reports++
	if delay, lost := c.network.clientLink(drawReport, c.scheduler.reports); !lost {
		info := cluster.RegionInfo{Region: v.Region, Leader: v.Leader, Term: v.Term}
		c.at(c.now+delay, event{kind: evReport, report: &info})
	}
}

// lookUp returns what the scheduler tells a store about a region.
func (s *scheduler) lookUp(r region.Region) store.Event {
	if known, ok := s.RegionByID(r.ID); ok {
		return store.CurrentRegion{Region: known.Region}
	}
	unknown := store.UnknownRegion{RegionID: r.ID}
	for _, holder := range s.ScanRegions(r.Range, math.MaxInt) {
		unknown.Holders = append(unknown.Holders, holder.Region)
	}
	return unknown
}

func (c *Cluster) receiveReport(info *cluster.RegionInfo) {
	if _, err := c.scheduler.RegionHeartbeat(*info); errors.Is(err, cluster.ErrInvalid) {
		c.fail("epoch", "the scheduler refuses a report: %v", err)
	}
}
