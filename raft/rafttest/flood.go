package rafttest

import (
	"fmt"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// The budget of a simulation: a node may send the same request floodLimit times in floodTicks.
// Correct code repeats a request for each tick or each response, and stays far below the limit.
const (
	floodLimit = 1000
	floodTicks = 10
)

// Flood detects a request that repeats without end. Such a run would last until the time limit of
// its test, and tell nothing. The zero value is ready for use.
type Flood struct {
	window int64           // the number of the current window of floodTicks ticks
	counts map[request]int // how often each request was sent in that window
}

// request has the fields that tell two requests apart.
type request struct {
	region, from, to, term, index, commit, context uint64
	entries                                        int
	kind                                           raft.MessageType
}

// Count counts a message that a member of a region sends at a tick. It reports whether the message
// has exceeded the budget. Responses don't count: a response repeats only if its request repeats.
func (f *Flood) Count(tick int64, region uint64, m *raft.Message) (exceeded bool) {
	switch m.Type {
	case raft.MsgApp, raft.MsgHeartbeat, raft.MsgSnap, raft.MsgVote, raft.MsgPreVote, raft.MsgTimeoutNow:
		// These are the requests that count.
	default:
		return false
	}
	if f.counts == nil {
		f.counts = map[request]int{}
	}
	if window := tick / floodTicks; window != f.window {
		f.window = window
		clear(f.counts)
	}
	r := request{
		region:  region,
		from:    m.From,
		to:      m.To,
		term:    m.Term,
		index:   m.Index,
		commit:  m.Commit,
		context: m.Context,
		entries: len(m.Entries),
		kind:    m.Type,
	}
	f.counts[r]++
	return f.counts[r] > floodLimit
}

// Failure returns the failure of a run in which this message has exceeded the budget.
func (f *Flood) Failure(message string) simkit.Failure {
	text := fmt.Sprintf("this message was sent more than %d times in %d ticks: %s", floodLimit, floodTicks, message)
	return simkit.Failure{Invariant: "flood", Text: text}
}
