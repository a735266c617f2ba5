// Tests of which lines a failure report keeps.

package simkit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Every part of the outcome is far too long for one screen. The report must be short but still
// include the early fault and the split, which involve the store and region named in the failure.
func TestReportOfALongRunFitsOneScreen(t *testing.T) {
	out := Outcome{
		Err:      Failure{Invariant: "durable", Text: "store 2, region 7: lost" + strings.Repeat("\nmore", 100)},
		State:    strings.Repeat("a store\n", 100),
		Causes:   []string{"1.0 store 2 is killed"},
		EventLog: []string{"2.0 s2 creates region 7 by a split"},
	}
	for i := range 1000 {
		out.Causes = append(out.Causes, fmt.Sprint(i, " client 1 asks store 1 to put a"))
		out.EventLog = append(out.EventLog, "3.0 s2 sends region 7: 2->1 HeartbeatResp",
			"3.0 s2 sends region 8: 2->1 AppResp")
	}
	report := new(reporter).failureText(out, "now")
	assert.LessOrEqual(t, strings.Count(report, "\n"), 40)
	assert.Contains(t, report, "store 2 is killed")
	assert.Contains(t, report, "store 2 creates region 7")
	assert.NotContains(t, report, "Heartbeat")
}

func TestExpectedResultIsAPartOfItsOwn(t *testing.T) {
	out := Outcome{Err: Failure{Invariant: "equal", Text: "store 2: expected: a=1; got: a=2"}}
	assert.Contains(t, new(reporter).failureText(out, "now"), "    expected: a=1\n    got:      equal: store 2: a=2\n")
}

// The story has 20 lines. That is more than storyLines, but it fits on the screen, so nothing is
// cut.
func TestShrunkStoryIsWhole(t *testing.T) {
	out := Outcome{Err: Failure{Invariant: "durable", Text: "lost"}, State: strings.Repeat("a node\n", 9)}
	for i := range 20 {
		out.Causes = append(out.Causes, fmt.Sprint(i, " node 1 is killed"))
	}
	report := new(reporter).failureText(out, "now")
	assert.Equal(t, 20, strings.Count(report, "is killed"))
}

func TestLastEventsHaveTheHeartbeatsThatTellSomethingNew(t *testing.T) {
	log := []string{
		"1.0 n2 gets 1->2 Heartbeat t1 round 1 commit 0",
		"2.0 n2 gets 1->2 Heartbeat t1 round 2 commit 0",
		"3.0 n2 gets 1->2 Heartbeat t1 round 3 commit 4",
		"3.0 n2 sends 2->1 HeartbeatResp t1 round 3",
		"3.0 n2 apply [4/1]",
	}
	// log[1] differs from log[0] only in its round, and log[3] is a response.
	assert.Equal(t, []string{log[0], log[2], log[4]}, subject{}.lastEvents(log, 10))
}

func TestDefaultRuleIsNamedOnlyForSafety(t *testing.T) {
	s := reporter{rules: map[string]string{"": "no write is lost", "converge": "replicas agree"}}
	assert.Equal(t, "no write is lost", s.headline("durable"))
	assert.Equal(t, "replicas agree", s.headline("converge"))
	assert.Equal(t, "The simulation fails: liveness.", s.headline("liveness"))
}
