package rafttest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReportOfALongRunFitsOneScreen(t *testing.T) {
	out := Outcome{Err: Failure{"durable", "store 2, region 7: lost" + strings.Repeat("\nmore", 100)}, State: strings.Repeat("a store\n", 100),
		Causes: []string{"1.0 store 2 is killed"}, EventLog: []string{"2.0 s2 creates region 7 by a split"}}
	for i := range 1000 {
		out.Causes = append(out.Causes, fmt.Sprint(i, " client 1 asks store 1 to put a"))
		out.EventLog = append(out.EventLog, "3.0 s2 sends region 7: 2->1 HeartbeatResp", "3.0 s2 sends region 8: 2->1 AppResp")
	}
	report := new(Simulation).failureText(out, "now")
	assert.LessOrEqual(t, strings.Count(report, "\n"), 50)
	assert.Contains(t, report, "store 2 is killed")
	assert.Contains(t, report, "store 2 creates region 7")
	assert.NotContains(t, report, "Heartbeat")
}

func TestEveryCauseHasASentence(t *testing.T) {
	for verb := VerbStart; verb <= VerbRecover; verb++ {
		if d := (Decision{Verb: verb}); isCause(d) && verb != VerbCrash {
			assert.NotEqual(t, d.String(), d.sentence())
		}
	}
}
