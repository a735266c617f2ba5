// Where a request spends its time. For each request, this file finds the spans that carried it: its
// own two messages, the exchange with the follower that completed the quorum, the syncs of its
// entry, and the batch that applied it.

package sim

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"tinykv/raft"
)

// Trace says how a put or get was served.
type Trace struct {
	Breakdown
	Attempts int // how many times the client tried
}

// Breakdown splits up a latency. When several things happen at once for a request, the time counts
// toward the first field that applies.
type Breakdown struct {
	Network time.Duration // a message that the request needs is in flight
	Sync    time.Duration // the leader, or the follower that completes the quorum, is syncing the request's entry
	Apply   time.Duration // the leader is writing the batch with that entry
	Queue   time.Duration // the rest: waiting behind other work, failed attempts, and CPU time
}

// journey holds the timings of an attempt.
type journey struct {
	request, reply Interval
	admitted       time.Duration // when the server passed the request on
	readInLoop     bool          // the server had no lease for the read
}

// servedCall is the last of a request's attempts.
type servedCall struct {
	*attempt
	attempts int
}

// traces returns a trace for each sample, or nil without Workload.Record.
func (m *meter) traces() []Trace {
	if !m.Record {
		return nil
	}
	spans := slices.DeleteFunc(slices.Clone(m.result.Spans), func(s Span) bool {
		return s.Lost || s.Kind == SpanRequest || s.Kind == SpanReply
	})
	slices.SortStableFunc(spans, func(a, b Span) int { return cmp.Compare(a.Start, b.Start) })
	traces := make([]Trace, len(m.result.Samples))
	for n, sample := range m.result.Samples {
		if served, ok := m.served[n]; ok {
			traces[n] = Trace{m.breakdown(served.attempt, sample.Latency, spans), served.attempts}
		}
	}
	return traces
}

// breakdown splits up the latency of a request, given the attempt that succeeded.
func (m *meter) breakdown(a *attempt, latency time.Duration, spans []Span) Breakdown {
	j := &a.journey
	path := requestPath{
		spans:     spans,
		region:    a.region,
		end:       j.reply.Start,
		followers: m.Stores / 2,
		network:   []Interval{j.request, j.reply},
	}
	if a.call.kind == callPut {
		path.addWrite(a.process.id, j.admitted, m.c.model.outcome(a.value).Applied.Entry.Index)
	} else if j.readInLoop {
		path.addRead(a.process.id, j.admitted, m.Raft.ReadMode)
	}
	network := covered(path.network)
	withSync := covered(path.network, path.syncs)
	withApply := covered(path.network, path.syncs, path.applies)
	return Breakdown{
		Network: network,
		Sync:    withSync - network,
		Apply:   withApply - withSync,
		Queue:   latency - withApply,
	}
}

// requestPath collects the intervals during which work was done for one request.
type requestPath struct {
	spans  []Span // the stores' spans, sorted by start time
	region uint64
	end    time.Duration // when the store replied

	followers int // how many must respond for a quorum

	network, syncs, applies []Interval
}

// first returns the first matching span that starts no earlier than from and ends before the reply.
// It returns the zero Span if there is none.
func (p *requestPath) first(from time.Duration, matches func(*Span) bool) Span {
	i := sort.Search(len(p.spans), func(i int) bool { return p.spans[i].Start >= from })
	for ; i < len(p.spans) && p.spans[i].Start <= p.end; i++ {
		if s := &p.spans[i]; s.End <= p.end && matches(s) {
			return *s
		}
	}
	return Span{}
}

// addMessage adds the first frame containing a matching message of the given type and returns both.
func (p *requestPath) addMessage(
	from time.Duration, kind raft.MessageType, matches func(*Span, *raft.Message) bool,
) (frame Span, found raft.Message) {
	frame = p.first(from, func(s *Span) bool {
		for i := range s.Messages {
			m := &s.Messages[i].Raft
			if s.Messages[i].RegionID == p.region && m.Type == kind && !m.Reject && matches(s, m) {
				found = *m
				return true
			}
		}
		return false
	})
	p.network = append(p.network, frame.Interval)
	return frame, found
}

// completing narrows matches to the message that brings the number of distinct senders to n.
func completing(n int, matches func(*Span, *raft.Message) bool) func(*Span, *raft.Message) bool {
	senders := map[uint64]bool{}
	return func(s *Span, m *raft.Message) bool {
		if matches(s, m) {
			senders[s.From] = true
		}
		return len(senders) == n
	}
}

// addWrite adds the replication of the entry at the given index.
func (p *requestPath) addWrite(leader uint64, from time.Duration, index uint64) {
	acknowledges := func(_ *Span, m *raft.Message) bool { return m.Index >= index }
	ack, _ := p.addMessage(from, raft.MsgAppResp, completing(p.followers, acknowledges))
	p.addMessage(from, raft.MsgApp, func(s *Span, m *raft.Message) bool {
		return s.To == ack.From && m.Index+uint64(len(m.Entries)) >= index
	})
	covering := func(kind SpanKind, store uint64) Interval {
		covers := func(s *Span) bool { return s.Kind == kind && s.From == store && s.indexes[p.region] >= index }
		return p.first(from, covers).Interval
	}
	p.syncs = append(p.syncs, covering(SpanSync, leader), covering(SpanSync, ack.From))
	p.applies = append(p.applies, covering(SpanApply, leader))
}

// addRead adds the messages that confirm a read: a follower's query to the leader, and the leader's
// heartbeat round if it has no lease.
func (p *requestPath) addRead(store uint64, from time.Duration, mode raft.ReadMode) {
	question := p.addExchange(store, from, raft.MsgReadIndex, raft.MsgReadIndexResp, 1)
	if question.Kind != 0 {
		if mode == raft.ReadLease {
			return
		}
		store, from = question.To, question.End
	}
	p.addExchange(store, from, raft.MsgHeartbeat, raft.MsgHeartbeatResp, p.followers)
}

// addExchange adds a store's next request and the n-th store's response. It returns the request.
func (p *requestPath) addExchange(store uint64, from time.Duration, request, response raft.MessageType, n int) Span {
	frame, sent := p.addMessage(from, request, func(s *Span, _ *raft.Message) bool { return s.From == store })
	if frame.Kind != 0 {
		p.addMessage(frame.End, response, completing(n, func(s *Span, m *raft.Message) bool {
			return s.To == store && m.Context >= sent.Context
		}))
	}
	return frame
}

// covered returns the length of the union of the intervals.
func covered(lists ...[]Interval) (total time.Duration) {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b Interval) int { return cmp.Compare(a.Start, b.Start) })
	var reached time.Duration
	for _, in := range all {
		total += max(0, in.End-max(in.Start, reached))
		reached = max(reached, in.End)
	}
	return total
}
