// Measurements: runs in which the caller chooses the delays and the faults. The invariants of each
// step are checked as in any run.

package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

const (
	// measureFrom is when clients start. Leaders are in place by then, and the scheduler knows
	// them. It lies between two ticks, so a short measurement counts no heartbeats.
	measureFrom = 72*tick + tick/2

	measuredKeys    = 64
	measuredBackoff = 10 * time.Millisecond // the pause of a client whose request was refused
	maxPause        = 100 * tick            // without a successful operation; then the measurement fails
)

// meter is the state of a measurement.
type meter struct {
	Workload
	c       *Cluster
	result  Measurement
	started int // how many operations have started
	running int // how many coroutines are running: clients, and their background work
}

// Measure runs a workload. Equal workloads give equal results on every machine. The error is a
// broken invariant.
func Measure(w Workload) (Measurement, error) {
	const seed = 1
	c := newCluster(seed, Options{
		Regions:  w.Regions,
		Clients:  w.Clients,
		Keys:     measuredKeys,
		Raft:     w.Raft,
		NoFaults: true,
	})
	m := &meter{Workload: w, c: c}
	c.meter = m
	c.replaying = true // as in a replay, a crashed store stays down until a decision starts it
	res := c.catch(func() {
		m.prepare()
		m.run()
	})
	m.result.Counts = res.Counts
	m.result.EventLog = res.EventLog
	slices.Sort(m.result.Latencies)
	return m.result, res.Err
}

// prepare starts the stores and places the leaders.
func (m *meter) prepare() {
	c := m.c
	for _, p := range c.processes {
		p.start()
	}

	// After the first elections, move the leaders of regions 1, 2, 3, 4, ... to the stores
	// 1, 2, 3, 1, ... A transfer may fail, so try several times.
	for at := 25 * tick; at < 60*tick; at += 10 * tick {
		c.runUntil(at)
		for i := range uint64(m.Regions) {
			regionID := i + 1
			to := i%3 + 1
			if leader := c.leader(regionID); leader != nil && leader.p.id != to {
				c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: to})
			}
		}
	}
	c.runUntil(measureFrom)

	// The preparation is not part of the measurement.
	c.counts = Counts{}
	m.result = Measurement{}
	c.opts.LogEvents = m.LogEvents
	if m.LogEvents {
		c.states = map[*replicaState]string{}
		for _, p := range c.processes {
			p.logStates()
		}
	}
}

// runUntil processes the events before a time.
func (c *Cluster) runUntil(end time.Duration) {
	c.at(end, event{kind: evReplayed}) // time only advances to events
	for c.now < end {
		c.step()
	}
}

// run schedules the workload's faults, and runs its clients until they have finished.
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
		if m.sinceLastAnswer() > maxPause {
			c.fail("liveness", "no operation has succeeded for %v", maxPause)
		}
	}
	c.runUntil(c.now + m.RoundTrip + 2*m.Sync) // time for the slower follower, whose work counts too
}

// sinceLastAnswer returns the time since the last operation has succeeded.
func (m *meter) sinceLastAnswer() time.Duration { return m.c.now - measureFrom - m.result.Elapsed }

// wantsMore reports whether a client is to start another operation.
func (m *meter) wantsMore() bool {
	if m.Operations > 0 {
		return m.started < m.Operations
	}
	return m.result.Elapsed < m.Duration
}

// spawn runs body as a coroutine. The measurement lasts until it has returned.
func (m *meter) spawn(body func(*transactor)) {
	m.running++
	t := m.c.newTransactor(func(t *transactor) {
		t.deadline = never
		body(t)
		m.running--
	})
	m.c.at(m.c.now, event{kind: evTransactor, transactor: t})
}

// runClient runs the operations of the i-th client.
func (m *meter) runClient(t *transactor, i int) {
	c := m.c
	for !t.stopped && m.wantsMore() {
		m.started++
		if m.Think > 0 {
			t.wait(t.upTo(m.Think))
		}
		began := c.now
		if m.Operation == OpTransaction {
			m.transact(t)
		} else {
			m.call(t, i)
		}
		r := &m.result
		r.Latencies = append(r.Latencies, c.now-began)
		r.LongestPause = max(r.LongestPause, m.sinceLastAnswer())
		r.Elapsed = c.now - measureFrom
	}
}

// keyIn returns the first key of the i-th region, counted from 0. The formula is the same as in
// keyspace.boundary.
func (m *meter) keyIn(i int) int { return i*(measuredKeys+1)/m.Regions + 1 }

// call puts or gets a key for the i-th client. After a timeout it tries the next store, until it
// succeeds.
func (m *meter) call(t *transactor, i int) {
	c := m.c
	d := Decision{Verb: VerbCall, Client: i, What: "get", Keys: []int{m.keyIn(i % m.Regions)}, For: maxPause}
	if m.Operation == OpPut {
		d.What = "put"
	}
	if len(m.Faults) > 0 { // a short timeout, so that the client soon leaves a failed store
		d.For = 2*tick + 4*(m.RoundTrip+m.Sync)
	}
	known, _ := c.locate(&c.clients[i], c.keyspace.name(d.Keys[0]))
	d.Store = max(1, known.Peer.StoreID) // the leader's store, or store 1 if no leader is known
	if m.FollowerReads && m.Operation == OpGet {
		c.clients[i].followerReads = true
		d.Store = (d.Store+uint64(i%2))%3 + 1 // one of the two stores after the leader's
	}
	for !t.stopped {
		d.Value = c.lastCall + 1
		call := c.startCall(&d)
		t.wait(0) // until the call ends
		if call.err == nil {
			return
		}
		d.Store = d.Store%3 + 1 // the next of the three stores
	}
}

// transact commits a transaction. As in a real client, the remaining locks are released in the
// background.
func (m *meter) transact(t *transactor) {
	check := func(err error) {
		if err != nil {
			m.c.fail("liveness", "a transaction without conflicts fails: %v", err)
		}
	}
	ctx := context.Background()
	core, err := percolator.Begin(ctx, t.cluster)
	if t.stopped {
		return
	}
	check(err)
	for i := range m.Regions {
		// The start timestamp makes the key new, so transactions never conflict.
		inRegion := m.c.keyspace.name(m.keyIn(i))
		key := fmt.Appendf(nil, "%s %d", inRegion, core.TS)
		check(core.Set(key, []byte("value")))
	}
	_, err = core.Commit(ctx, m.Commit)
	if !t.stopped { // the error of a stopped client means nothing
		check(err)
	}
	if core.Unfinished() {
		m.spawn(func(background *transactor) {
			core.Cluster = background.cluster
			err := core.Finish(ctx)
			if !background.stopped {
				check(err)
			}
		})
	}
}

// charge returns how long an effect blocks the loop, and counts the frames that it sends. A frame
// carries one or more Raft messages to another store.
func (m *meter) charge(e store.Effect) (d time.Duration) {
	switch e := e.(type) {
	case store.WriteLog:
		if e.Durability == engine.Synced {
			// A random time from Sync-Jitter to Sync+Jitter.
			extra := time.Duration(m.c.rnd.Int64N(int64(2*m.Jitter) + 1))
			d = m.Sync - m.Jitter + extra
		}
	case store.WriteData:
		d = m.Apply
	case store.Answer:
		for i := range e.Answers {
			if e.Answers[i].Read {
				d += m.Read
			}
		}
	case store.Send:
		for _, frame := range m.frames(e.Messages) {
			d += m.Frame + time.Duration(len(frame))*m.Message
			m.result.Frames++
			if m.FrameBytes != nil {
				m.result.Bytes += m.FrameBytes(frame)
			}
		}
	}
	return d
}

// frames divides messages into frames: one frame for each receiving store, or one for each message.
func (m *meter) frames(messages []replica.Message) (frames [][]replica.Message) {
	if m.OneMessagePerFrame {
		return slices.Collect(slices.Chunk(messages, 1))
	}
	for _, msg := range messages {
		i := slices.IndexFunc(frames, func(f []replica.Message) bool { return f[0].To.StoreID == msg.To.StoreID })
		if i < 0 {
			i = len(frames)
			frames = append(frames, nil)
		}
		frames[i] = append(frames[i], msg)
	}
	return frames
}
