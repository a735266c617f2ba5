package txntest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSnapshotIsolation(t *testing.T) {
	for _, s := range []Scenario{
		{Name: "few keys", MustCover: []string{
			"crash", "late command", "rollback", "async commit", "async commit resolved", "one-phase commit",
			"commit timestamp expired", "garbage collected", "too old", "unknown outcome", "unchecked key",
			"key that is only checked", "merge", "woken get", "woken scan", "woken prewrite", "woken lock", "deadlock",
		}},
		{Name: "one key", Options: Options{Keys: 1}},
		{Name: "many clients", Options: Options{Keys: 8, Clients: 10, Steps: 2000}},
	} {
		t.Run(s.Name, func(t *testing.T) {
			s.Seeds, s.Commands = 50, Reference()
			RunSeeds(t, s)
		})
	}
}

// make replay reads these two lines to find the test of a trace.
func TestTraceHasTheHeaderOfAllTraces(t *testing.T) {
	trace := Run(1, Options{Commands: Reference(), Steps: 1}).Trace("./labs/tests/4e TestA", "")
	assert.Regexp(t, `^# trace of \w+, version \d+\n# test: ./labs/tests/4e TestA\n`, trace)
}
