package prerequisite

import (
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recorder is a fake test that only records its verdict.
type recorder struct {
	testing.TB
	verdict string
}

func (r *recorder) Skip(...any)  { r.verdict = "skipped" }
func (r *recorder) Fatal(...any) { r.verdict = "failed" }

func TestMissingPrerequisiteFailsOnlyInCI(t *testing.T) {
	for value, want := range map[string]string{"": "skipped", "1": "failed"} {
		t.Setenv(variable, value)
		test := &recorder{TB: t}
		Missing(test, "needs Chromium")
		assert.Equal(t, want, test.verdict)
	}
}

func TestCISetsTheVariable(t *testing.T) {
	setup, err := os.ReadFile("../../.ci/setup")
	require.NoError(t, err)
	assert.Contains(t, string(setup), "\nexport "+variable+"=1\n")
}

// setFlag sets a flag for the duration of the test.
func setFlag(t *testing.T, name, value string) {
	before := flag.Lookup(name).Value.String()
	require.NoError(t, flag.Set(name, value))
	t.Cleanup(func() { assert.NoError(t, flag.Set(name, before)) })
}

func TestLongTestRunsOnlyOnRequest(t *testing.T) {
	for _, c := range []struct{ variable, run, short, verdict string }{
		{short: "false", verdict: "skipped"},
		{short: "false", variable: "1"},
		{short: "false", run: "TestChaos"},
		{short: "true", variable: "1", run: "TestChaos", verdict: "skipped"},
	} {
		t.Setenv(longVariable, c.variable)
		setFlag(t, "test.run", c.run)
		setFlag(t, "test.short", c.short)
		test := &recorder{TB: t}
		Long(test, "make sim")
		assert.Equal(t, c.verdict, test.verdict, "%+v", c)
	}
}

func TestMakeAsksForTheLongTests(t *testing.T) {
	rules, err := os.ReadFile("../../.ci/checks.mk")
	require.NoError(t, err)
	assert.Contains(t, string(rules), "\nexport "+longVariable+" = 1\n")
}
