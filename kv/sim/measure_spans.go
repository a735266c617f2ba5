// The spans of a measurement: what happened where, and for how long. Package study draws them.

package sim

import (
	"fmt"
	"time"

	"tinykv/kv/raftstore/replica"
)

// Interval is a pair of times relative to the start of the measurement.
type Interval struct{ Start, End time.Duration }

// SpanKind says what a Span represents.
type SpanKind uint8

// The kinds of spans.
const (
	SpanRequest SpanKind = iota + 1 // a request travels to a store
	SpanReply                       // a reply travels to a client
	SpanFrame                       // a frame travels between two stores
	SpanSync                        // a store syncs its raft log
	SpanApply                       // a store writes a batch of data
	SpanNote                        // the leader changes, a request waits, or a transaction has committed
)

// Span is something that happened during a measurement.
type Span struct {
	Interval
	Kind     SpanKind
	From, To uint64 // stores, or Clients; equal unless something is being sent

	Text     string            // a request's name, a reply's outcome, or a note
	Client   int               // the sender of a request, or the receiver of a reply
	Messages []replica.Message // the contents of a frame
	Lost     bool              // the frame never arrives

	indexes map[uint64]uint64 // by region: the last entry covered by a sync or batch
}

// now returns the time since the start of the measurement.
func (m *meter) now() time.Duration { return m.c.now - measureFrom }

// next returns the interval that starts now and lasts for d.
func (m *meter) next(d time.Duration) Interval { return Interval{m.now(), m.now() + d} }

func (m *meter) record(s Span) {
	if m.Record && s.Start >= 0 {
		m.result.Spans = append(m.result.Spans, s)
	}
}

func (m *meter) recordRequest(a *attempt, delay time.Duration) {
	a.journey.request = m.next(delay)
	name := a.call.kind.String()
	if a.call.command != nil {
		name = a.call.command.Name()
	} else if m.logReads[a.value] {
		name = callGet.String()
	}
	m.record(Span{Kind: SpanRequest, Interval: m.next(delay), To: a.process.id, Text: name, Client: m.clientOf(a)})
}

func (m *meter) recordReply(a *attempt, delay time.Duration) {
	a.journey.reply = m.next(delay)
	text := a.outcome()
	m.record(Span{Kind: SpanReply, Interval: m.next(delay), From: a.process.id, Text: text, Client: m.clientOf(a)})
}

// clientOf returns the number of the workload client that sent a request. The clients' transactors
// are numbered after the clients themselves.
func (m *meter) clientOf(a *attempt) int { return a.call.client.number % m.Clients }

// outcome describes the reply in one word.
func (a *attempt) outcome() string {
	result, isCommand := a.reply.result.(commandResult)
	switch {
	case a.reply.lost || a.reply.err != nil || result.err != nil:
		return "error"
	case isCommand && a.call.command.Awaits(result.value) != nil:
		return "locked"
	}
	return "ok"
}

// recordSync records a sync that covers the current contents of the store's log.
func (m *meter) recordSync(p *process, took Interval) {
	if !m.Record {
		return
	}
	indexes := map[uint64]uint64{}
	for _, r := range p.replicas {
		log, _, _ := p.Log.State(r.id) // disks don't fail in a measurement
		indexes[r.id] = log.Last.Index
	}
	m.record(Span{Kind: SpanSync, Interval: took, From: p.id, To: p.id, indexes: indexes})
}

// recordApply records the batch that the store has just written.
func (m *meter) recordApply(p *process, took Interval) {
	if !m.Record {
		return
	}
	indexes := map[uint64]uint64{}
	for _, r := range p.replicas {
		indexes[r.id] = r.applied
	}
	m.record(Span{Kind: SpanApply, Interval: took, From: p.id, To: p.id, indexes: indexes})
}

func (m *meter) note(at uint64, text string) {
	m.record(Span{Kind: SpanNote, Interval: m.next(0), From: at, To: at, Text: text})
}

// published notes a leader change. It is called before v replaces the replica's view.
func (m *meter) published(r *replicaState, v *replica.View) {
	switch {
	case v.Leads() && !r.view.Leads():
		m.note(r.p.id, fmt.Sprint("leads t", v.Term))
		m.result.Elections = append(m.result.Elections, Election{At: m.now(), Store: r.p.id})
	case !v.Leads() && r.view.Leads():
		m.note(r.p.id, "steps down")
	}
}
