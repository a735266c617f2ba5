// A page shows only the last maxRows events in full. The tests for long timelines start with two
// events and append maxRows more to see which of the two the page keeps.

package simkit

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLongTimelineKeepsTheLastState(t *testing.T) {
	log := []string{"1.0 n1 is Candidate t1 commit 0 log from 1:", "2.0 n1 is Leader t1 commit 0 log from 1:"}
	laterEvents := slices.Repeat([]string{"3.0 heal"}, maxRows)
	timeline := Timeline{EventLog: append(log, laterEvents...)}
	page := string(timeline.HTML())
	assert.Contains(t, page, "is Leader t1")
	assert.NotContains(t, page, "is Candidate t1")
}

func TestLongTimelineKeepsEarlyFaults(t *testing.T) {
	log := []string{"1.0 n1 crashes before its first vote", "2.0 n1 is Follower t1 commit 0 log from 1:"}
	laterEvents := slices.Repeat([]string{"3.0 heal"}, maxRows)
	timeline := Timeline{EventLog: append(log, laterEvents...)}
	shown := strings.Contains(string(timeline.HTML()), "crashes before its first vote")
	assert.True(t, shown, "the page shows the fault, although a state of the same node follows it")
}

func TestTextCannotEndTheScript(t *testing.T) {
	timeline := Timeline{Failure: "</script>"}
	page := string(timeline.HTML())
	assert.Equal(t, 1, strings.Count(page, "</script>")) // only the page's own closing tag
}
