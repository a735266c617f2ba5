package txntest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
)

// Random runs of the real code must break none of the invariants in doc.go. MustCover makes sure
// that the runs reach the rare situations, too.
func TestSnapshotIsolation(t *testing.T) {
	for _, s := range []Scenario{
		{Name: "few keys", MustCover: []string{
			"crash", "late command", "rollback", "async commit", "async commit resolved", "commit in one phase",
			"commit timestamp expired", "garbage collected", "too old", "unknown outcome", "unchecked key",
			"key that is only checked", "merge", "woken get", "woken scan", "woken prewrite", "woken lock", "deadlock",
			"commit wait",
		}},
		{Name: "one key", Options: Options{Keys: 1}},
		{Name: "many clients", Options: Options{Keys: 8, Clients: 10, Steps: 2000}},
	} {
		t.Run(s.Name, func(t *testing.T) {
			s.Seeds = 50
			RunSeeds(t, s)
		})
	}
}

func TestTraceReplaysTheRun(t *testing.T) {
	options := Options{Steps: 100}
	run := runSeed(7 /* any seed */, options, true /* withLog */)
	trace, err := simkit.ParseTrace(run.Trace().Format())
	require.NoError(t, err)
	again, err := replayTrace(trace, options)
	require.NoError(t, err)
	assert.Equal(t, run.EventLog, again.EventLog)
}
