package txntest

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
)

// Random runs of the real code must not break any of the invariants in doc.go. MustCover ensures
// that the runs also reach the rare situations.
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
		{Name: "large", Seeds: 10, Options: Options{Large: true, Clients: 2}, MustCover: []string{"many keys"}},
	} {
		t.Run(s.Name, func(t *testing.T) {
			s.Seeds = cmp.Or(s.Seeds, 50)
			s.Options.CausalCommits = true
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

func TestFailureExplainsItsShortTimestamps(t *testing.T) {
	var h history
	h.fail("atomic", "transaction %d is torn", uint64(82153*millisecond))
	assert.ErrorContains(t, h.err, "transaction 82153 is torn\n(82153 is the timestamp 21535916032")
}

// The client passes its second timestamp to the stores as the MinCommitTS of a fast commit.
func TestStartTimestampIsRepeatedOnlyForCausalCommits(t *testing.T) {
	for _, causal := range []bool{false, true} {
		repeated := false
		watch := func(f *txncluster.Functions) {
			f.Prewrite = func(snap engine.Snapshot, req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
				repeated = repeated || req.MinCommitTS == req.StartTS
				return txn.Prewrite(snap, req)
			}
		}
		for seed := range uint64(10) {
			Run(seed, Options{CausalCommits: causal, injectBug: watch})
		}
		assert.Equal(t, causal, repeated)
	}
}
