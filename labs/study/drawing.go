// Drawings: the smallest run in which an optimization makes a difference, with and without it.

package study

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"tinykv/internal/load"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
	"tinykv/raft"
)

// Sketch says how to make an experiment's workload small enough to draw. The zero value is suitable
// for a few puts.
type Sketch struct {
	// Starts lists the operations' start times. The drawing uses as few as it can. The default is
	// one every quarter of a sync.
	Starts []time.Duration
	Change change // applies to both sides; may be nil

	Lanes []uint64           // default: the clients and stores 1 and 2
	From  time.Duration      // earlier events are omitted
	Only  []raft.MessageType // if not nil, other messages and the disks are omitted

	LastGets bool // the last client does a get; its arrows stand out, and the heading shows how long it waits
}

// drawing holds the events for both sides.
type drawing struct {
	off, on    []chart.Event
	operations int
	workload   sim.Workload
}

func (d *drawing) differs() bool { return !reflect.DeepEqual(d.off, d.on) }

// smallestRun adds operations until the two sides differ or the sketch has no more.
func (e *Experiment) smallestRun(s request.Setting) (d drawing, err error) {
	off, on := e.Variants(s)
	d.workload = on.Workload
	starts := e.Sketch.Starts
	if starts == nil {
		starts = []time.Duration{0, on.Sync / 4, on.Sync / 2, on.Sync * 3 / 4}
	}
	for !d.differs() && d.operations < len(starts) {
		d.operations++
		if d.off, err = e.Sketch.run(off.Workload, starts[:d.operations]); err != nil {
			return d, err
		}
		if d.on, err = e.Sketch.run(on.Workload, starts[:d.operations]); err != nil {
			return d, err
		}
	}
	return d, nil
}

// draw returns the picture of the smallest run.
func (e *Experiment) draw(s request.Setting) (*chart.Picture, error) {
	d, err := e.smallestRun(s)
	if err != nil {
		return nil, err
	}
	caption := fmt.Sprintf("simulated; network %v, disk %v%s. There are three stores; store 1 is the initial leader.",
		d.workload.RoundTrip, d.workload.Sync, describeSwitches(s))
	if !d.differs() {
		caption += " With this code and these flags, the optimization changes nothing in a small run."
	}
	return chart.Sequences(e.Name, caption, e.Sketch.diagram("without", d.off), e.Sketch.diagram("with", d.on)), nil
}

// diagram returns the events of a run as a sequence diagram.
func (k *Sketch) diagram(name string, events []chart.Event) chart.Diagram {
	d := chart.Diagram{Name: name, Events: events}
	gets := slices.DeleteFunc(slices.Clone(events), func(e chart.Event) bool { return e.Shape != chart.Get })
	if len(gets) > 0 {
		took := gets[len(gets)-1].End - gets[0].Start
		d.Name += fmt.Sprintf(": get in %s ms", chart.Number(millis(took)))
	}
	for _, id := range k.lanes() {
		d.Lanes = append(d.Lanes, either(id == sim.Clients, "clients", fmt.Sprint("store ", id)))
	}
	return d
}

func (k *Sketch) lanes() []uint64 {
	if k.Lanes == nil {
		return []uint64{sim.Clients, 1, 2}
	}
	return k.Lanes
}

// run returns the events for one side. Only the network and the disks take time, so the times in
// the drawing are round numbers.
func (k *Sketch) run(w sim.Workload, starts []time.Duration) (events []chart.Event, err error) {
	w.Costs = sim.Costs{RoundTrip: w.RoundTrip, Sync: w.Sync, Apply: max(w.Apply, w.Sync/10)}
	w.Starts = starts
	w.Pattern = load.Pattern{Clients: len(starts), Duration: w.Duration}
	w.Regions = min(w.Regions, 4)
	w.Stores = 3
	w.OneLeader = true
	w.HotKeys = 1
	w.Record = true
	if k.Change != nil {
		k.Change(&w)
	}
	m, err := sim.Measure(w)
	if err != nil {
		return nil, err
	}
	for _, d := range w.Faults {
		fault := chart.Event{Shape: chart.Fault, Start: d.At, End: d.At, Labels: []string{faultLabel(d)}}
		events = append(events, fault)
	}
	for i := range m.Spans {
		if e, shown := k.event(&m.Spans[i], w.Regions); shown {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b chart.Event) int { return cmp.Compare(a.Start, b.Start) })
	if len(w.Faults) > 0 {
		events = foldRepetitions(events)
	}
	return events, nil
}

// event converts a span and reports whether the sketch shows it.
func (k *Sketch) event(s *sim.Span, regions int) (e chart.Event, shown bool) {
	e = chart.Event{
		Start: s.Start.Round(time.Microsecond),
		End:   s.End.Round(time.Microsecond),
		From:  slices.Index(k.lanes(), s.From),
		To:    slices.Index(k.lanes(), s.To),
	}
	if e.From < 0 || e.To < 0 || e.Start < k.From {
		return e, false
	}
	switch s.Kind {
	case sim.SpanSync, sim.SpanApply:
		e.Shape = either(s.Kind == sim.SpanSync, chart.Sync, chart.Apply)
		return e, k.Only == nil
	case sim.SpanRequest, sim.SpanReply:
		isGet := k.LastGets && s.Client == len(k.Starts)-1
		e.Shape = either(isGet, chart.Get, chart.Call)
		e.Labels = []string{fmt.Sprintf("%c: %s", 'A'+s.Client, s.Text)}
	case sim.SpanNote:
		e.Shape = chart.Note
		e.Labels = []string{s.Text}
	case sim.SpanFrame:
		e.Shape = either(s.Lost, chart.Lost, chart.Message)
		for i := range s.Messages {
			if m := &s.Messages[i]; k.shows(m) {
				e.Labels = append(e.Labels, messageLabel(m, regions))
			}
		}
	}
	return e, len(e.Labels) > 0
}

// shows reports whether the drawing includes a message. Store heartbeats count as raft heartbeats.
func (k Sketch) shows(m *replica.Message) bool {
	t := m.Raft.Type
	switch m.Kind {
	case replica.KindStoreHeartbeat:
		t = raft.MsgHeartbeat
	case replica.KindStoreHeartbeatResp:
		t = raft.MsgHeartbeatResp
	}
	return k.Only == nil || slices.Contains(k.Only, t)
}

// foldRepetitions keeps the first of several identical messages and adds the count to its label. A
// fault or a note resets the count.
func foldRepetitions(events []chart.Event) (folded []chart.Event) {
	type repeated struct{ first, count int }
	seen := map[string]*repeated{}
	for _, e := range events {
		if e.Shape == chart.Fault || e.Shape == chart.Note {
			clear(seen)
		}
		key := fmt.Sprint(e.Shape, e.From, e.To, e.Labels)
		r := seen[key]
		if r == nil || len(e.Labels) == 0 {
			seen[key] = &repeated{first: len(folded), count: 1}
			folded = append(folded, e)
			continue
		}
		r.count++
		folded[r.first].Labels[0] = fmt.Sprintf("%s ×%d", e.Labels[0], r.count)
	}
	return folded
}

func faultLabel(d sim.Decision) string {
	switch d.Verb {
	case sim.VerbCut:
		return fmt.Sprintf("link %d → %d fails", d.Store, d.To)
	case sim.VerbHeal:
		return "all links recover"
	case sim.VerbTransferLeader:
		return fmt.Sprint("transfer to store ", d.To)
	case sim.VerbStart:
		return fmt.Sprintf("store %d starts", d.Store)
	}
	return fmt.Sprintf("store %d stops", d.Store)
}

// messageLabel names a message, and also its region if there are several regions.
func messageLabel(m *replica.Message, regions int) string {
	switch {
	case m.Kind == replica.KindStoreHeartbeat:
		return "store heartbeat"
	case m.Kind == replica.KindStoreHeartbeatResp:
		return "store ack"
	case m.Kind != replica.KindRaft:
		return m.Kind.String()
	case regions > 1:
		return fmt.Sprintf("r%d %s", m.RegionID, raftLabel(&m.Raft))
	}
	return raftLabel(&m.Raft)
}

// raftLabel describes a message in a word or two. A number is a log index, and t7 is a term.
func raftLabel(m *raft.Message) string {
	switch m.Type {
	case raft.MsgApp:
		return appendLabel(m)
	case raft.MsgAppResp:
		if m.Index == 0 { // the response just tells a stale leader the term
			return fmt.Sprint("I am in t", m.Term)
		}
		return fmt.Sprint(either(m.Reject, "lacks ", "has "), m.Index)
	case raft.MsgVote:
		return fmt.Sprint("vote t", m.Term, "?")
	case raft.MsgPreVote:
		return "pre-vote?"
	case raft.MsgVoteResp, raft.MsgPreVoteResp:
		return either(m.Reject, "no", "yes")
	case raft.MsgHeartbeat:
		return "heartbeat"
	case raft.MsgHeartbeatResp:
		return "ack"
	case raft.MsgReadIndex:
		return "read index?"
	case raft.MsgReadIndexResp:
		return fmt.Sprint("index ", m.Index)
	}
	return m.Type.String()
}

func appendLabel(m *raft.Message) string {
	switch n := uint64(len(m.Entries)); n {
	case 0:
		return fmt.Sprint("commit ", m.Commit)
	case 1:
		return fmt.Sprint("append ", m.Index+1)
	default:
		return fmt.Sprintf("append %d–%d", m.Index+1, m.Index+n)
	}
}
