package simkit

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The event's second line looks like a decision, and the failure's looks like a header. ParseTrace
// must ignore both. The header occupies lines 1 to 4, and the event lines 6 and 7.
func TestTraceSurvivesItsText(t *testing.T) {
	trace := Trace{Test: "./kv/sim TestSeeds/three", Scenario: "three: stores", Seed: 17, Steps: []Step{
		{At: 0, Decision: "start 1", EventLog: []string{"an event\n3.0 in two lines"}},
		{At: 12*Tick + 1, Decision: "cut 1->2"},
	}, Failure: "lost\n# seed: 5"}
	parsed, err := ParseTrace(trace.Format())
	require.NoError(t, err)
	assert.Equal(t, Trace{Test: trace.Test, Scenario: trace.Scenario, Seed: 17, Steps: []Step{
		{At: 0, Decision: "start 1", line: 5},
		{At: 12*Tick + 1, Decision: "cut 1->2", line: 8},
	}}, parsed)
}

func TestDecisionWithoutATimeFollowsTheOneBefore(t *testing.T) {
	trace, err := ParseTrace(traceHeader + "\r\n2.5 heal\r\n\r\nheal\r\n")
	require.NoError(t, err)
	assert.Equal(t, Step{At: Tick * 5 / 2, Decision: "heal", line: 4}, trace.Steps[1])
}

// The trace shows the event once, whether it is only in the outcome or also in the step.
func TestTraceHasEachEventOnce(t *testing.T) {
	out := Outcome{EventLog: []string{"an event"}, Steps: []Step{{Decision: "heal"}}}
	const end = "# seed: 0\n0.000 heal\n#   an event\n"
	assert.Regexp(t, end+"$", out.Trace().Format())
	out.Steps[0].EventLog = out.EventLog
	assert.Regexp(t, end+"$", out.Trace().Format())
}

func TestInvalidHeaderIsRefused(t *testing.T) {
	for _, text := range []string{"", "start 1", "# trace of tinykv, version 1", traceHeader + "\n# seed: x"} {
		_, err := ParseTrace(text)
		assert.Error(t, err, "%q", text)
	}
}

func TestInvalidDecisionIsExplained(t *testing.T) {
	parseDelay := func(_ Time, words *Words) Time {
		words.OneOf("delay", "hold")
		words.Link()
		return words.Time()
	}
	for line, want := range map[string]string{
		"12.0":             `expected "delay" or "hold" at the end`,
		"sneeze":           `expected "delay" or "hold" instead of "sneeze"`,
		"delay 1":          `expected a link such as 1->2 instead of "1"`,
		"delay 1->x":       `expected a number instead of "x"`,
		"delay 1->2":       `expected a time in ticks at the end`,
		"delay 1->2 -1":    `expected a time in ticks instead of "-1"`,
		"delay 1->2 3 now": `expected the end of the line instead of "now"`,
	} {
		trace, err := ParseTrace(traceHeader + "\n" + line)
		require.NoError(t, err)
		_, err = ParseDecisions(trace, parseDelay)
		assert.ErrorContains(t, err, "line 2")
		assert.ErrorContains(t, err, want)
	}
}
