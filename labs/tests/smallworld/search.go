// The search and its report.

package smallworld

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/internal/explain"
)

const (
	// hour is a difference between timestamps. A timestamp stores milliseconds above its lowest 18
	// bits.
	hour = 3_600_000 << 18
	// maxStates limits the search of one world. Reaching the limit is not a failure, because a
	// correct design may have far more states than the reference.
	maxStates = 200_000
	// maxCalls is more than any client needs for two keys.
	maxCalls = 100
)

// state is one state of a world.
type state struct {
	clients  [clients]*client
	regions  [regions]*region
	clock    uint64 // the latest timestamp
	timedOut bool
	late     *Request // a request that timed out and hasn't arrived yet
	// after[i] is true if the other client's commit had been acknowledged when client i began.
	after [clients]bool
}

// step leads from one state to another.
type step struct {
	kind   stepKind
	client int8 // 0 or 1; unused by arrive and expire
}

type stepKind int8

const (
	proceed stepKind = iota // a client receives its timestamp or the reply to its request
	retry                   // a client's request times out, and the client resends it
	giveUp                  // a client's request times out, and the client gives up
	arrive                  // the timed-out request arrives late
	expire                  // an hour passes
)

// allSteps lists the steps the search tries in each state.
var allSteps = []step{
	{proceed, 0}, {proceed, 1}, {arrive, 0}, {expire, 0}, {giveUp, 0}, {giveUp, 1}, {retry, 0}, {retry, 1},
}

// search is the search of one world. Its maps either cache results or give equal values a single
// pointer so that states can be compared with ==.
type search struct {
	explain.History
	World
	rules     Rules
	start     state
	regions   map[string]*region  // by their encoded pairs
	requests  map[string]*Request // the timed-out requests, by ID
	knowledge map[knowledge]*knowledge
	finished  map[*knowledge]*client       // the state of a client that finished with this knowledge
	histories map[[regions]*region]history // the results of historyOf
}

// Rules holds the rule that a failure cites for each of the package's invariants.
type Rules struct {
	Ends, Atomic, Acknowledged, LostUpdate, Snapshot explain.Rule
	// Other is used for any of these that the stage doesn't set.
	Other explain.Rule
}

// Check searches the worlds. At the first one that violates an invariant, it fails the test with
// the shortest run that does so.
func Check(t testing.TB, stage string, rules Rules, worlds ...World) {
	t.Helper()
	var sizes []int
	for _, w := range worlds {
		s := &search{
			History: explain.History{
				T:     t,
				Rule:  cmp.Or(rules.Ends, rules.Other),
				Notes: []string{fmt.Sprintf("replay: make project%s RUN=%s", stage, t.Name())},
			},
			World:     w,
			rules:     rules,
			regions:   map[string]*region{},
			requests:  map[string]*Request{},
			knowledge: map[knowledge]*knowledge{},
			finished:  map[*knowledge]*client{},
			histories: map[[regions]*region]history{},
		}
		s.prepare()
		states, path, broken := s.run()
		if broken != nil {
			s.narrate(path)
			if broken.rule.ID != "" {
				s.Broken(broken.rule, broken.want, broken.got)
			}
			s.Rule = rules.Other
			s.Check(false, broken.want, "%s", broken.got)
		}
		sizes = append(sizes, states)
	}
	t.Logf("states per world: %v", sizes)
}

// prepare writes the initial values.
func (s *search) prepare() {
	s.T.Helper()
	n := &alone{search: s, regions: [regions]*region{s.regionWith(), s.regionWith()}}
	var k knowledge
	s.Logf("%s: an initial transaction writes old to a and b", s.Name)
	s.runProgram(n, Program{Writes: allKeys}, "old", &k)
	s.Check(k.commitTS > 0 && k.commitTS < firstTS, "it commits", "commit timestamp %d %s", k.commitTS, k.failure)
	s.start = state{regions: n.regions, clock: firstTS}
	for i := range clients {
		s.start.clients[i] = s.newClient(i, nil)
	}
}

// run returns the number of states and the first failure, with the steps leading to it.
func (s *search) run() (states int, path []step, broken *violation) {
	type node struct {
		state
		parent int // the previous state's index in the queue
		step       // the step from that state to this one
	}
	queue := []node{{state: s.start}}
	pathTo := func(i int) (steps []step) { // from the start to the state at index i
		for at := i; at > 0; at = queue[at].parent {
			steps = append(steps, queue[at].step)
		}
		slices.Reverse(steps)
		return steps
	}

	// Search breadth-first so that the path to a failure is as short as possible.
	seen := map[state]bool{s.start: true}
	for i := 0; i < len(queue) && i < maxStates; i++ {
		if broken = s.check(&queue[i].state); broken != nil {
			path = pathTo(i)
			break
		}
		for _, step := range allSteps {
			next := queue[i].state
			possible := s.take(&next, step)
			if possible && !seen[next] {
				seen[next] = true
				queue = append(queue, node{state: next, parent: i, step: step})
			}
		}
	}
	return len(queue), path, broken
}

// take applies a step to st and reports whether the step is possible. If it isn't, the caller must
// discard st.
func (s *search) take(st *state, step step) bool {
	switch step.kind {
	case expire:
		st.clock += hour
		return s.Expiry && st.clock < 2*hour // the hour passes only once
	case arrive:
		if st.late == nil {
			return false
		}
		s.execute(&st.regions, *st.late)
		st.late = nil
		return true
	case proceed:
		return s.proceed(st, step.client)
	case retry:
		return s.timeOut(st, step.client, ErrRetry)
	default:
		return s.timeOut(st, step.client, ErrTimeout)
	}
}

// proceed gives a client its timestamp or reply and reports whether the client wanted one.
func (s *search) proceed(st *state, client int8) bool {
	c := st.clients[client]
	if c.done {
		return false
	}
	if c.request != nil {
		reply := s.execute(&st.regions, *c.request)
		st.clients[client] = s.advance(c, reply.ID, input{reply: reply})
		return true
	}
	st.clock++
	if len(c.inputs) == 0 { // this is the client's start timestamp
		st.after[client] = st.clients[1-client].knows.commitTS > 0
	}
	st.clients[client] = s.advance(c, strconv.FormatUint(st.clock, 10), input{ts: st.clock})
	return true
}

// timeOut fails a client's request with an error and reports whether the world allows that.
func (s *search) timeOut(st *state, client int8, err error) bool {
	c := st.clients[client]
	timeoutLeft := s.Timeout && !st.timedOut
	sendsWrite := !c.done && c.request != nil && c.request.Writes
	if !timeoutLeft || !sendsWrite {
		return false
	}
	if s.requests[c.request.ID] == nil {
		s.requests[c.request.ID] = c.request
	}
	st.timedOut = true
	st.late = s.requests[c.request.ID]
	st.clients[client] = s.advance(c, err.Error(), input{err: err})
	return true
}

// narrate logs the steps of a run and what the third client does afterwards.
func (s *search) narrate(path []step) {
	st := s.start
	for _, step := range path {
		before := st
		who := names[step.client]
		c := before.clients[step.client]
		s.take(&st, step)

		// Log the step. To get the reply's text, execute the request again on the previous state.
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

		// Log what the client learned from the step.
		was := c.knows
		is := st.clients[step.client].knows
		switch {
		case is.commitTS != was.commitTS:
			s.Logf("%s: Commit returns %s", who, TS(is.commitTS))
		case is.failure != was.failure:
			s.Logf("%s: Commit fails: %s", who, is.failure)
		case is.undetermined != was.undetermined:
			s.Logf("%s: Commit reports that the outcome is undetermined", who)
		}
	}

	// Log the first requests that the third client sends to resolve the remaining locks.
	n := &alone{search: s, regions: st.regions, clock: endTS, trace: []string{}}
	_, _ = s.Protocol.Read(n, lastTS, strings.Split(allKeys, ""))
	if len(n.trace) > 0 {
		s.Logf("both clients die, and an hour later a third one reads:\n%s",
			strings.Join(n.trace[:min(len(n.trace), 10)], "\n"))
	}
}

// TS formats a timestamp, for example as 12 or 1h+12.
func TS(ts uint64) string {
	if ts >= hour && ts < 3*hour {
		return fmt.Sprintf("%dh+%d", ts/hour, ts%hour)
	}
	return fmt.Sprint(ts)
}
