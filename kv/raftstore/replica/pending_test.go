// Tests for proposalQueue: how a waiting proposal is answered when an entry is applied, a snapshot
// arrives or its caller cancels.

package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
)

// position identifies a log entry: {7, 2} is the entry with index 7 and term 2.
type position struct{ index, term uint64 }

// queueOf returns a queue of proposals with the given positions and ids 0, 1, ...
func queueOf(positions ...position) *proposalQueue {
	q := new(proposalQueue)
	for id, p := range positions {
		q.push(proposal{id: uint64(id), index: p.index, term: p.term})
	}
	return q
}

// errResult stands for the result of an applied entry.
var errResult = errors.New("the result of the entry")

// outcomes returns the outcomes of the proposals with ids 0 to n-1, separated by spaces. Each
// outcome is "result", "stale", "undetermined" or "pending".
func outcomes(w *Work, n int) string {
	all := slices.Repeat([]string{"pending"}, n)
	for _, a := range w.Answers {
		switch {
		case errors.Is(a.Err, errResult):
			all[a.ID] = "result"
		case errors.As(a.Err, new(*region.StaleCommandError)):
			all[a.ID] = "stale"
		case errors.As(a.Err, new(*region.UndeterminedError)):
			all[a.ID] = "undetermined"
		}
	}
	return strings.Join(all, " ")
}

func TestAppliedEntryDecidesProposals(t *testing.T) {
	for _, tt := range []struct {
		name      string
		proposals []position
		applied   position
		want      string
	}{
		{"its own entry", []position{{7, 2}, {8, 2}}, position{7, 2}, "result pending"},
		{"an earlier entry", []position{{7, 2}}, position{6, 2}, "pending"},
		{"a later term at its index", []position{{7, 2}}, position{7, 3}, "stale"},
		{"a later term at an earlier index", []position{{7, 2}, {9, 2}}, position{6, 3}, "stale stale"},
		{"an earlier term at its index", []position{{7, 3}}, position{7, 2}, "pending"},
		{"one of two terms at one index", []position{{7, 2}, {7, 3}}, position{7, 3}, "stale result"},
	} {
		q := queueOf(tt.proposals...)
		w := new(Work)
		q.entryApplied(tt.applied.index, tt.applied.term, errResult, w)
		assert.Equal(t, tt.want, outcomes(w, len(tt.proposals)), tt.name)
		assert.Equal(t, strings.Count(tt.want, "pending"), q.len(), tt.name)
	}
}

func TestSnapshotDecidesProposals(t *testing.T) {
	for _, tt := range []struct {
		proposal, snapshot position
		want               string
	}{
		{position{7, 2}, position{9, 2}, "undetermined"},
		{position{7, 2}, position{9, 3}, "undetermined"},
		{position{9, 2}, position{9, 2}, "undetermined"},
		{position{10, 2}, position{9, 3}, "stale"},
		{position{10, 2}, position{9, 2}, "pending"},
		{position{8, 4}, position{9, 3}, "pending"},
	} {
		q := queueOf(tt.proposal)
		w := new(Work)
		q.snapshotAccepted(raftlog.Position{Index: tt.snapshot.index, Term: tt.snapshot.term}, w)
		assert.Equal(t, tt.want, outcomes(w, 1), "proposal %v, snapshot at %v", tt.proposal, tt.snapshot)
	}
}

func TestCancelledProposalsExpire(t *testing.T) {
	q := queueOf(position{7, 2}, position{8, 2}, position{9, 4})
	w := new(Work)
	// The proposals have ids 0, 1 and 2. Proposal 0 is from term 2, and proposal 2 from term 4.
	assert.True(t, q.cancel(0))
	assert.True(t, q.cancel(2))
	assert.False(t, q.cancel(9)) // no proposal has this id

	q.expireCancelled(4, w)
	assert.Equal(t, "undetermined pending pending", outcomes(w, 3), "the peer leads in term 4")
	q.expireCancelled(0, w)
	assert.Equal(t, "undetermined pending undetermined", outcomes(w, 3), "the peer does not lead")
	q.failAll("the store stops", w)
	assert.Equal(t, "undetermined undetermined undetermined", outcomes(w, 3))
}
