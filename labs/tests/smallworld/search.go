// The search, and its report.

package smallworld

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/labs/tests/explain"
)

const (
	hour = 3_600_000 << 18 // as a difference of timestamps
	// maxStates ends the search of a world without a failure: another design may have far more
	// states than ours.
	maxStates = 200_000
	// maxCalls is more than any client needs for two keys.
	maxCalls = 100
)

// state is a state of a world.
type state struct {
	clients  [clients]*client
	regions  [regions]*region
	clock    uint64 // the last timestamp
	timedOut bool
	late     *Request // has timed out, and not yet arrived
	// after[i] says that the other client's commit was acknowledged when client i began.
	after [clients]bool
}

// step leads from one state to another.
type step struct {
	kind   stepKind
	client int8
}

type stepKind int8

const (
	proceed stepKind = iota // a client gets its timestamp, or the reply to its request
	retry                   // its request times out, and it sends it again
	giveUp                  // its request times out, and it doesn't
	arrive                  // that request arrives
	expire                  // an hour passes
)

var allSteps = []step{
	{proceed, 0}, {proceed, 1}, {arrive, 0}, {expire, 0}, {giveUp, 0}, {giveUp, 1}, {retry, 0}, {retry, 1},
}

type search struct {
	explain.History
	World
	start     state
	regions   map[string]*region
	requests  map[string]*Request // that have timed out
	knowledge map[knowledge]*knowledge
	finished  map[*knowledge]*client
	histories map[[regions]*region]history
}

// Check searches the worlds, and fails the test with the shortest run that breaks an invariant in
// the first such world.
func Check(t testing.TB, stage string, rule explain.Rule, worlds ...World) {
	t.Helper()
	var sizes []int
	for _, w := range worlds {
		s := &search{
			History: explain.History{
				T:     t,
				Rule:  rule,
				Notes: []string{fmt.Sprintf("replay: make project%s RUN=%s", stage, t.Name())},
			},
			World:     w,
			regions:   map[string]*region{},
			requests:  map[string]*Request{},
			knowledge: map[knowledge]*knowledge{},
			finished:  map[*knowledge]*client{},
			histories: map[[regions]*region]history{},
		}
		s.prepare()
		states, path, want, got := s.run()
		if want != "" {
			s.narrate(path)
			s.Check(false, want, "%s", got)
		}
		sizes = append(sizes, states)
	}
	t.Logf("states of the worlds: %v", sizes)
}

// prepare writes the first values.
func (s *search) prepare() {
	s.T.Helper()
	n := &alone{search: s, regions: [regions]*region{s.regionWith(), s.regionWith()}}
	var k knowledge
	s.Logf("%s: a first transaction writes old to a and b", s.Name)
	s.runProgram(n, Program{Writes: allKeys}, "old", &k)
	s.Check(k.commitTS > 0 && k.commitTS < firstTS, "it commits", "the commit timestamp %d %s", k.commitTS, k.failure)
	s.start = state{regions: n.regions, clock: firstTS}
	for i := range clients {
		s.start.clients[i] = s.newClient(i, nil)
	}
}

// run returns the number of states, and the first failure with the steps that lead to it.
func (s *search) run() (states int, path []step, want, got string) {
	type node struct {
		state
		parent int
		step
	}
	queue := []node{{state: s.start}}
	seen := map[state]bool{s.start: true}
	for i := 0; i < len(queue) && i < maxStates; i++ {
		if want, got = s.check(&queue[i].state); want != "" {
			for ; i > 0; i = queue[i].parent {
				path = append(path, queue[i].step)
			}
			slices.Reverse(path)
			break
		}
		for _, step := range allSteps {
			if next := queue[i].state; s.take(&next, step) && !seen[next] {
				seen[next] = true
				queue = append(queue, node{next, i, step})
			}
		}
	}
	return len(queue), path, want, got
}

// take takes a step, and reports whether it is possible.
func (s *search) take(st *state, step step) bool {
	c := st.clients[step.client]
	switch {
	case step.kind == expire:
		st.clock += hour
		return s.Expiry && st.clock < 2*hour
	case step.kind == arrive && st.late != nil:
		s.execute(&st.regions, *st.late)
		st.late = nil
		return true
	case step.kind == arrive, c.done:
		return false
	case step.kind == proceed && c.request == nil:
		st.clock++
		if len(c.inputs) == 0 {
			st.after[step.client] = st.clients[1-step.client].knows.commitTS > 0
		}
		c = s.advance(c, strconv.FormatUint(st.clock, 10), input{ts: st.clock})
	case step.kind == proceed:
		reply := s.execute(&st.regions, *c.request)
		c = s.advance(c, reply.ID, input{reply: reply})
	case !s.Timeout || st.timedOut || c.request == nil || !c.request.Writes:
		return false
	default:
		if s.requests[c.request.ID] == nil {
			s.requests[c.request.ID] = c.request
		}
		st.timedOut, st.late = true, s.requests[c.request.ID]
		err := ErrTimeout
		if step.kind == retry {
			err = ErrRetry
		}
		c = s.advance(c, err.Error(), input{err: err})
	}
	st.clients[step.client] = c
	return true
}

// narrate logs the steps of a run, and what the third client does afterwards.
func (s *search) narrate(path []step) {
	st := s.start
	for _, step := range path {
		before, who := st, names[step.client]
		c := before.clients[step.client]
		s.take(&st, step)
		switch {
		case step.kind == expire:
			s.Logf("an hour passes, so all locks expire")
		case step.kind == arrive:
			s.Logf("late: %s -> %s", before.late.Text, s.execute(&before.regions, *before.late).Text)
		case c.request == nil:
			s.Logf("%s: timestamp -> %s", who, TS(st.clock))
		case step.kind == proceed:
			s.Logf("%s: %s -> %s", who, c.request.Text, s.execute(&before.regions, *c.request).Text)
		default:
			s.Logf("%s: %s -> no reply in time", who, c.request.Text)
		}
		switch was, is := c.knows, st.clients[step.client].knows; {
		case is.commitTS != was.commitTS:
			s.Logf("%s: Commit returns %s", who, TS(is.commitTS))
		case is.failure != was.failure:
			s.Logf("%s: Commit fails: %s", who, is.failure)
		case is.undetermined != was.undetermined:
			s.Logf("%s: Commit returns that the outcome is undetermined", who)
		}
	}
	n := &alone{search: s, regions: st.regions, clock: endTS, trace: []string{}}
	_, _ = s.Protocol.Read(n, lastTS, strings.Split(allKeys, ""))
	if len(n.trace) > 0 {
		s.Logf("both clients die, and an hour later a third one reads:\n%s",
			strings.Join(n.trace[:min(len(n.trace), 10)], "\n"))
	}
}

// TS returns a timestamp as text: 12, or 1h+12.
func TS(ts uint64) string {
	if ts >= hour && ts < 3*hour {
		return fmt.Sprintf("%dh+%d", ts/hour, ts%hour)
	}
	return fmt.Sprint(ts)
}
