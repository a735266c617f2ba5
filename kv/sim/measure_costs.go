// The cost model for measurements: how long requests, effects and frames take. Each of a store's
// resources does one thing at a time, so the store saturates when one of them is always busy.
//
//	request ──► server's core ──► loop's core ⇄ disk
//	                                 ▲    └──► network card ──► half a round trip ──► another store
//	                      frame ─────┘

package sim

import (
	"cmp"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// resource does its work in arrival order.
type resource struct{ freeAt time.Duration }

// use queues work that arrives now and takes time d. It returns the time until that work completes.
func (r *resource) use(now, d time.Duration) time.Duration {
	if d == 0 {
		return 0
	}
	r.freeAt = max(r.freeAt, now) + d
	return r.freeAt - now
}

// threads holds a store's resources and its work in progress.
type threads struct {
	server, loop, card resource

	effectTime time.Duration // how long the loop's current effect takes, excluding the wait for the core
	applyKeys  int           // number of keys in the last batch written by asynchronous apply
}

// oneWay returns a message's travel time between two stores, or between Clients and a store.
func (m *meter) oneWay(a, b uint64) time.Duration {
	roundTrip := m.RoundTrip
	if m.RoundTrips != nil {
		roundTrip = m.RoundTrips(a, b)
	}
	return (roundTrip + max(m.SlowLinks[a], m.SlowLinks[b])) / 2
}

// transfer returns how long it takes for bytes that a store sends now to arrive.
func (m *meter) transfer(p *process, to uint64, bytes int) time.Duration {
	if m.Bandwidth == 0 {
		return m.oneWay(p.id, to)
	}
	sending := time.Duration(bytes) * time.Second / time.Duration(m.Bandwidth)
	return p.threads.card.use(m.c.now, sending) + m.oneWay(p.id, to)
}

// arrive waits for delay, charges cost to one of the store's cores, and then calls handle. If the
// store is down, the work takes no time.
func (p *process) arrive(delay time.Duration, core *resource, cost time.Duration, handle oneStep) {
	work := func() {
		if cost == 0 || !p.Running() {
			handle()
			return
		}
		p.later(core.use(p.c.now, cost), handle)
	}
	p.c.at(p.c.now+delay, event{kind: evJob, process: p, job: oneStep(work)})
}

// sendRequest carries a request to its store.
func (m *meter) sendRequest(a *attempt) {
	p := a.process
	delay := m.oneWay(Clients, p.id)
	m.result.Requests++
	m.requestsTo[p.id]++
	m.result.MostRequests = max(m.result.MostRequests, m.requestsTo[p.id])
	if m.readsByLog[m.clientOf(a)] {
		m.logReads[a.value] = true
	}
	m.recordRequest(a, delay)
	p.arrive(delay, &p.threads.server, m.Request, func() {
		a.journey.admitted = m.now()
		m.c.receiveRequest(a)
	})
}

// sendReply carries a reply to its client.
func (m *meter) sendReply(a *attempt) {
	bytes := 0
	if a.call.kind == callGet || m.logReads[a.value] {
		bytes = m.ValueBytes
	}
	delay := m.transfer(a.process, Clients, bytes)
	m.recordReply(a, delay)
	m.c.at(m.c.now+delay, event{kind: evReply, attempt: a})
}

// chargeLoop returns how long an effect blocks the loop.
func (m *meter) chargeLoop(p *process, e store.Effect) time.Duration {
	var cpu time.Duration
	switch e := e.(type) {
	case store.WriteLog:
		if e.Durability == engine.Synced {
			p.threads.effectTime = m.syncTime(p)
			return p.threads.effectTime
		}
	case store.WriteData:
		cpu = m.Apply + time.Duration(clientKeys(e.Batch))*m.Write
	case store.Answer:
		for i := range e.Answers {
			if e.Answers[i].Read {
				cpu += m.Read
			}
		}
	case store.Send:
		for _, frame := range m.frames(e.Messages) {
			cpu += m.frameTime(frame)
		}
	}
	p.threads.effectTime = cpu
	return p.threads.loop.use(m.c.now, cpu)
}

// carriedOut runs after each of the loop's effects.
func (m *meter) carriedOut(p *process, e store.Effect) {
	took := Interval{m.now() - p.threads.effectTime, m.now()}
	switch e := e.(type) {
	case store.WriteLog:
		if e.Durability == engine.Synced {
			m.recordSync(p, took)
		}
	case store.WriteData:
		m.recordApply(p, took)
	case store.Send:
		for _, frame := range m.frames(e.Messages) {
			m.send(p, frame)
		}
	}
}

// chargeJob returns the time until the next step of a background sync or of asynchronous apply.
func (m *meter) chargeJob(j *writeJob) (d time.Duration) {
	p := j.p
	if j.disk == &p.log {
		if !j.done {
			d = m.syncTime(p)
			m.recordSync(p, Interval{m.now(), m.now() + d})
		}
		return d
	}

	// A batch's keys aren't known until it is written, so their time is charged after the write.
	if keys := p.threads.applyKeys; keys > 0 {
		d = time.Duration(keys) * m.Write
		m.recordApply(p, Interval{m.now() - m.Apply, m.now() + d})
		p.threads.applyKeys = 0
	}
	if !j.done {
		d += m.Apply
	}
	return d
}

// syncTime returns a random duration from Sync-Jitter to Sync+Jitter, or longer on a slow disk.
func (m *meter) syncTime(p *process) time.Duration {
	extra := time.Duration(m.c.rnd.Int64N(int64(2*m.Jitter) + 1))
	factor := time.Duration(cmp.Or(m.SlowDisks[p.id], 1))
	return factor * (m.Sync - m.Jitter + extra)
}

// clientKeys counts the operations in a batch, excluding the store's own records.
func clientKeys(b *engine.Batch) (n int) {
	for op := range b.Ops() {
		if op.CF != engine.Meta {
			n++
		}
	}
	return n
}

func (m *meter) frameTime(frame []replica.Message) time.Duration {
	return m.Frame + time.Duration(len(frame))*m.Message
}

// frames copies messages into frames: one per receiving store, or one per message.
func (m *meter) frames(messages []replica.Message) (frames [][]replica.Message) {
	if m.OneMessagePerFrame {
		return slices.Collect(slices.Chunk(slices.Clone(messages), 1))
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

// send carries a frame to its store, whose loop receives all of the frame's messages together.
func (m *meter) send(p *process, frame []replica.Message) {
	target := m.c.process(frame[0].To.StoreID)
	bytes := 0
	if m.FrameBytes != nil {
		bytes = m.FrameBytes(frame)
	}
	m.result.Frames++
	m.result.Bytes += bytes

	l := m.c.network.link(p.id, target.id)
	l.sent++
	dropped := m.c.draw(drawMessage, p.id, target.id, l.sent).below(1000) < m.c.network.lossPerMille
	lost := dropped || l.cut || !target.Running()
	delay := m.transfer(p, target.id, bytes) + l.delay
	m.record(Span{Kind: SpanFrame, Interval: m.next(delay), From: p.id, To: target.id, Messages: frame, Lost: lost})
	if lost {
		return
	}
	target.arrive(delay, &target.threads.loop, m.frameTime(frame), func() {
		if !target.Running() {
			return
		}
		for i := range frame {
			target.Deliver(store.Receive{Message: &frame[i]})
		}
		target.turn()
	})
}
