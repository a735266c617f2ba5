package mutant

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// A busy machine can make a test fail, so a doubtful run is repeated. A run is doubtful if it fails
// after a long wait for the machine ("late"), or is stopped before it has used up its time limit
// ("starved"). Each case lists the results of the successive runs, and the outcome that must count.
func TestBusyMachineKillsNoMutant(t *testing.T) {
	type runs = []grade.TestResult
	var (
		passed  = grade.TestResult{Outcome: grade.Passed}
		failed  = grade.TestResult{Outcome: grade.Failed}
		late    = grade.TestResult{Outcome: grade.Failed, Delayed: time.Minute}
		hung    = grade.TestResult{Outcome: grade.TimedOut, Delayed: time.Minute}
		starved = grade.TestResult{Outcome: grade.TimedOut, Delayed: time.Minute, Starved: true}
	)
	for name, tt := range map[string]struct {
		runs runs
		want grade.Outcome
	}{
		"a prompt failure":        {runs{failed}, grade.Failed},
		"its own time is used up": {runs{hung}, grade.TimedOut},
		"starved once":            {runs{starved, passed}, grade.Passed},
		"starved twice":           {runs{starved, starved}, grade.NotRun},
		"one late failure":        {runs{late, passed}, grade.Passed},
		"two late failures":       {runs{late, late}, grade.Failed},
	} {
		calls := 0
		got := confirmed(course.Test{}, func() grade.TestResult {
			calls++
			return tt.runs[calls-1]
		})
		assert.Equal(t, tt.want, got.Outcome, name)
		assert.Len(t, tt.runs, calls, name)
	}
}
