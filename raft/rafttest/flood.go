package rafttest

import (
	"fmt"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// The simulation's budget: a node may send the same request floodLimit times in floodTicks. Correct
// code repeats a request once per tick or per response, which is far below the limit.
const (
	floodLimit = 1000
	floodTicks = 10
)

// Flood detects a request that repeats endlessly. Such a run would continue until the test timed
// out, and reveal nothing. The zero value is ready to use.
type Flood struct {
	window int64           // the number of the current window of floodTicks ticks
	counts map[request]int // how many times each request was sent in that window
}

// request holds the fields that distinguish one request from another.
type request struct {
	region, from, to, term, index, commit, context uint64
	entries                                        int
	kind                                           raft.MessageType
}

// Count counts a message sent by a region member at the given tick and reports whether the message
// has exceeded the budget. Responses don't count, because a response repeats only if its request
// does.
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

// Failure returns the failure for a run in which message has exceeded the budget.
func (f *Flood) Failure(message string) simkit.Failure {
	text := fmt.Sprintf("this message was sent more than %d times in %d ticks: %s", floodLimit, floodTicks, message)
	return simkit.Failure{Invariant: "flood", Text: text}
}
