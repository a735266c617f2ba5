// Measurements: runs in which the caller chooses the delays and the faults. Invariants are checked
// at each step, as in any other run, except that a run with arrivals compares fewer pairs.

package sim

import (
	"cmp"
	"slices"
	"time"

	"tinykv/internal/load"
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
	running int // how many coroutines are running: clients and their background work

	arrivals []time.Duration // when each request is due; nil in a closed loop

	requestsTo map[uint64]int // by store

	readsByLog []bool          // by client: whether its current call is a put that represents a get
	logReads   map[uint32]bool // the values of such puts

	served map[int]servedCall // with Workload.Record: the successful puts and gets, by number
}

// Measure runs a workload. The same workload gives the same results on every machine. An error
// means that an invariant was violated, or that a part of the workload can't take effect.
func Measure(w Workload) (Measurement, error) {
	w.Stores = cmp.Or(w.Stores, 3)
	if err := w.check(); err != nil {
		return Measurement{}, err
	}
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
		arrivals:   w.Starts,
		requestsTo: map[uint64]int{},
		readsByLog: make([]bool, w.Clients),
		logReads:   map[uint32]bool{},
		served:     map[int]servedCall{},
	}
	if w.Rate > 0 {
		m.arrivals = w.Arrivals(c.seed)
		// As in one application, the clients share a region cache. Otherwise each of them would
		// have to find a new leader by itself.
		for i := range c.clients {
			c.clients[i].cache = c.clients[0].cache
		}
	}
	c.meter = m
	c.replaying = true // as in a replay, a crashed store stays down until a decision starts it
	res := c.catch(func() {
		m.prepare()
		m.run()
		m.result.Traces = m.traces()
	})
	m.result.Counts = res.Counts
	slices.Sort(m.result.Latencies)
	return m.result, cmp.Or(res.Err, m.checkFaultsHappened())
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
	c.network.lossPerMille = m.LossPerMille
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
		if m.Grace > 0 && m.now() > m.graceFrom()+m.Grace {
			m.giveUp()
			return
		}
		if m.Grace == 0 && m.sinceLastAnswer() > stallTimeout {
			c.fail("liveness", "no operation has succeeded for %v", stallTimeout)
		}
	}
	settled := c.now + m.RoundTrip + 2*m.Sync // allow time for the slower follower, whose work also counts
	c.runUntil(max(settled, measureFrom+m.Duration))
}

// sinceLastAnswer returns the time since the last successful operation.
func (m *meter) sinceLastAnswer() time.Duration { return m.c.now - measureFrom - m.result.Elapsed }

// graceFrom returns the time of the last arrival or, in a closed loop, of the last response.
func (m *meter) graceFrom() time.Duration {
	if len(m.arrivals) == 0 {
		return m.result.Elapsed
	}
	return m.arrivals[len(m.arrivals)-1]
}

// giveUp ends a run in which requests are still waiting, some perhaps for a free client.
func (m *meter) giveUp() {
	r := &m.result
	for n := len(r.Samples); n < len(m.arrivals); n++ {
		r.Samples = append(r.Samples, load.Sample{Number: n, Start: m.arrivals[n]})
	}
	for n, s := range r.Samples {
		if !s.Answered {
			r.Samples[n].Latency = m.now() - s.Start
		}
	}
	r.LongestStall = max(r.LongestStall, m.sinceLastAnswer())
}

// wantsMore reports whether a client should start another operation.
func (m *meter) wantsMore() bool {
	started := len(m.result.Samples)
	if m.arrivals != nil {
		return started < len(m.arrivals)
	}
	if m.Operations > 0 {
		return started < m.Operations
	}
	return m.result.Elapsed < m.Duration
}

// spawn runs body as a coroutine. The measurement continues until body returns.
func (m *meter) spawn(body func(*transactor)) {
	m.running++
	t := m.c.newTransactor(func(t *transactor) {
		t.deadline = never
		if m.Rate > 0 {
			t.cache = m.c.clients[0].cache
		}
		body(t)
		m.running--
	})
	m.c.at(m.c.now, event{kind: evTransactor, transactor: t})
}

// runClient runs the i-th client's operations.
func (m *meter) runClient(t *transactor, i int) {
	r := &m.result
	for !t.stopped && m.wantsMore() {
		n := len(r.Samples)
		due := m.nextDue(t, n)
		r.Samples = append(r.Samples, load.Sample{Number: n, Start: due})
		if due > m.now() {
			t.wait(due - m.now())
		}
		switch m.Operation {
		case OpTransaction:
			m.insert(t)
		case OpUpdate:
			m.update(t)
		default:
			m.call(t, i, n)
		}
		if t.stopped {
			return
		}
		latency := m.now() - due
		r.Samples[n].Latency = latency
		r.Samples[n].Answered = true
		r.Latencies = append(r.Latencies, latency)
		r.LongestStall = max(r.LongestStall, m.sinceLastAnswer())
		r.Elapsed = m.now()
	}
}

// nextDue returns when the n-th request is due. If all clients were busy, that is in the past.
func (m *meter) nextDue(t *transactor, n int) time.Duration {
	switch {
	case m.arrivals != nil:
		return m.arrivals[n] + 1 // after the faults at the same time
	case m.Think > 0:
		return m.now() + t.upTo(m.Think)
	}
	return m.now()
}

// call runs the n-th request, a put or a get, for the i-th client. After each timeout it tries the
// next store, until it succeeds.
func (m *meter) call(t *transactor, i, n int) {
	c := m.c
	isGet := m.OperationName(n) == "get"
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
	for attempts := 0; !t.stopped; d.Store = m.storeAfter(d.Store, 1) {
		d.Value = c.lastCall + 1
		call := c.startCall(&d)
		t.wait(0) // until the call ends
		attempts += call.tries
		if call.err != nil || t.stopped {
			continue
		}
		if d.What == "get" && call.attempt.process.id == leader {
			m.countLeaderGet(call.attempt)
		}
		if m.Record {
			m.served[n] = servedCall{call.attempt, attempts}
		}
		return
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
