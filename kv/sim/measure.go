// Measurements: runs in which the caller chooses the delays and the faults. Invariants are checked
// at each step, as in any other run.

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// measureFrom is when clients start. By then, leaders are in place and known to the scheduler.
	// It falls between two ticks, so a short measurement doesn't count any heartbeats.
	measureFrom = 72*tick + tick/2

	// maxHibernateTicks lets idle regions hibernate before measureFrom. Their leaders are in place
	// after 30 ticks.
	maxHibernateTicks = int(measureFrom/tick) - 30

	measuredBackoff = 10 * time.Millisecond // how long a client waits after its request is rejected
	stallTimeout    = 100 * tick            // the measurement fails if no operation succeeds for this long
)

// meter is the state of a measurement.
type meter struct {
	Workload
	c       *Cluster
	result  Measurement
	started int // how many operations have started
	running int // how many coroutines are running: clients and their background work

	requestsTo map[uint64]int // by store

	readsByLog []bool          // by client: whether its current call is a put that represents a get
	logReads   map[uint32]bool // the values of such puts

	served []*attempt // with Workload.Record: the successful puts and gets
}

// Measure runs a workload. The same workload gives the same results on every machine. An error
// means that an invariant was violated or that HibernateTicks is too high.
func Measure(w Workload) (Measurement, error) {
	if w.HibernateTicks > maxHibernateTicks {
		return Measurement{}, fmt.Errorf("idle regions would still be awake: with HibernateTicks above %d, "+
			"raise measureFrom in kv/sim/measure.go", maxHibernateTicks)
	}
	w.Stores = cmp.Or(w.Stores, 3)
	c := newCluster(cmp.Or(w.Seed, 1), Options{
		Stores:   w.Stores,
		Regions:  w.Regions,
		Clients:  w.Clients,
		Keys:     w.keyCount(),
		Raft:     w.Raft,
		Limits:   w.Limits,
		NoFaults: true,
		replicas: w.Replicas,
	})
	m := &meter{
		Workload:   w,
		c:          c,
		requestsTo: map[uint64]int{},
		readsByLog: make([]bool, w.Clients),
		logReads:   map[uint32]bool{},
	}
	c.meter = m
	c.replaying = true // as in a replay, a crashed store stays down until a decision starts it
	res := c.catch(func() {
		m.prepare()
		m.run()
		m.result.Breakdown = m.breakdown()
	})
	m.result.Counts = res.Counts
	slices.Sort(m.result.Latencies)
	slices.Sort(m.result.Gets)
	slices.Sort(m.result.Puts)
	return m.result, res.Err
}

// prepare starts the stores and places the leaders.
func (m *meter) prepare() {
	c := m.c
	for _, p := range c.processes {
		p.start()
	}

	// After the first elections, move the leaders of regions 1, 2, 3, 4, ... to stores 1, 2, 3, 1,
	// ... A transfer may fail, so try several times.
	for at := 25 * tick; at < 60*tick; at += 10 * tick {
		c.runUntil(at)
		for i := range uint64(m.Regions) {
			regionID := i + 1
			to := i%uint64(m.Stores) + 1
			if m.OneLeader {
				to = 1
			}
			if leader := c.leader(regionID); leader != nil && leader.p.id != to {
				c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: to})
			}
		}
	}
	c.runUntil(measureFrom)

	// Setup is not part of the measurement.
	c.counts = Counts{}
	m.result = Measurement{}
}

// runUntil processes the events scheduled before end.
func (c *Cluster) runUntil(end time.Duration) {
	c.at(end, event{kind: evReplayed}) // time advances only from event to event
	for c.now < end {
		c.step()
	}
}

// run schedules the workload's faults and runs its clients until they finish.
func (m *meter) run() {
	c := m.c
	c.list = m.Faults
	for i := range m.Faults {
		c.at(c.now+m.Faults[i].At, event{kind: evDecision})
	}
	for i := range m.Clients {
		m.spawn(func(t *transactor) { m.runClient(t, i) })
	}
	for m.running > 0 {
		c.step()
		if m.sinceLastAnswer() > stallTimeout {
			c.fail("liveness", "no operation has succeeded for %v", stallTimeout)
		}
	}
	settled := c.now + m.RoundTrip + 2*m.Sync // allow time for the slower follower, whose work also counts
	c.runUntil(max(settled, measureFrom+m.Duration))
}

// sinceLastAnswer returns the time since the last successful operation.
func (m *meter) sinceLastAnswer() time.Duration { return m.c.now - measureFrom - m.result.Elapsed }

// wantsMore reports whether a client should start another operation.
func (m *meter) wantsMore() bool {
	if m.Starts != nil {
		return m.started < len(m.Starts)
	}
	if m.Operations > 0 {
		return m.started < m.Operations
	}
	return m.result.Elapsed < m.Duration
}

// spawn runs body as a coroutine. The measurement continues until body returns.
func (m *meter) spawn(body func(*transactor)) {
	m.running++
	t := m.c.newTransactor(func(t *transactor) {
		t.deadline = never
		body(t)
		m.running--
	})
	m.c.at(m.c.now, event{kind: evTransactor, transactor: t})
}

// runClient runs the i-th client's operations.
func (m *meter) runClient(t *transactor, i int) {
	c := m.c
	for !t.stopped && m.wantsMore() {
		isGet := m.Operation == OpGet && !IsWrite(m.started, m.WritePercent)
		m.started++
		if m.Starts != nil {
			t.wait(1 + m.Starts[i]) // never 0, which would wait for a round
		} else if m.Think > 0 {
			t.wait(t.upTo(m.Think))
		}
		began := c.now
		switch m.Operation {
		case OpTransaction:
			m.insert(t)
		case OpUpdate:
			m.update(t)
		default:
			m.call(t, i, isGet)
		}
		r := &m.result
		r.Latencies = append(r.Latencies, c.now-began)
		if m.WritePercent > 0 && isGet {
			r.Gets = append(r.Gets, c.now-began)
		} else if m.WritePercent > 0 {
			r.Puts = append(r.Puts, c.now-began)
		}
		r.LongestStall = max(r.LongestStall, m.sinceLastAnswer())
		r.Elapsed = c.now - measureFrom
	}
}

// IsWrite reports whether the n-th operation (counting from 0) in a mixed workload is a put. Puts
// are spread evenly, so even a short run gets its exact share.
func IsWrite(n, percent int) bool { return n*percent%100 < percent }

// call puts or gets a key for the i-th client. After each timeout it tries the next store, until it
// succeeds.
func (m *meter) call(t *transactor, i int, isGet bool) {
	c := m.c
	d := Decision{Verb: VerbCall, Client: i, What: "get", Keys: []int{m.chooseKey(t, i)}, For: stallTimeout}
	m.readsByLog[i] = isGet && m.LogReads
	if !isGet || m.LogReads {
		d.What = "put"
	}
	if len(m.Faults) > 0 { // a short timeout, so that the client quickly gives up on a failed store
		d.For = 2*tick + 4*(m.RoundTrip+m.Sync)
	}
	known, _ := c.locate(&c.clients[i], c.keyspace.name(d.Keys[0]))
	d.Store = max(1, known.Peer.StoreID) // the leader's store, or store 1 if no leader is known
	leader := d.Store
	c.clients[i].followerReads = m.FollowerReads && d.What == "get"
	if c.clients[i].followerReads {
		d.Store = m.replicaFor(i, d.Store)
	}
	for !t.stopped {
		d.Value = c.lastCall + 1
		call := c.startCall(&d)
		t.wait(0) // until the call ends
		if call.err == nil {
			if d.What == "get" && call.attempt.process.id == leader {
				m.countLeaderGet(call.attempt)
			}
			if m.Record {
				m.served = append(m.served, call.attempt)
			}
			return
		}
		d.Store = m.storeAfter(d.Store, 1)
	}
}

func (m *meter) countLeaderGet(a *attempt) {
	m.result.LeaderGets++
	if a.journey.readInLoop {
		m.result.LoopGets++
	}
}

// storeAfter returns the n-th store after the given one, wrapping around to store 1.
func (m *meter) storeAfter(id uint64, n int) uint64 { return (id-1+uint64(n))%uint64(m.Stores) + 1 }

// replicaFor returns the store that receives the i-th client's follower reads.
func (m *meter) replicaFor(i int, leader uint64) uint64 {
	if m.RoundTrips == nil {
		readers := m.Stores - 1 // the followers come first
		if m.WritePercent > 0 {
			readers = m.Stores
		}
		return m.storeAfter(leader, 1+i%readers)
	}
	nearest := leader
	for _, p := range m.c.processes {
		if m.oneWay(Clients, p.id) < m.oneWay(Clients, nearest) {
			nearest = p.id
		}
	}
	return nearest
}
