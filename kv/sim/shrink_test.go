package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func injectedBugNamed(name string) *injectedBug {
	i := slices.IndexFunc(injectedBugs, func(b injectedBug) bool { return b.name == name })
	return &injectedBugs[i]
}

func neverStop() bool { return false }

// The test shrinks a run that fails because of an injected bug. The shorter trace must break the
// same invariant on stores with the bug and must not break any on correct stores.
func TestShrunkTraceFailsOnlyWithTheBug(t *testing.T) {
	bug := injectedBugNamed("answers precede the data")
	res := bug.detect(t)
	shrunk := shrink(res.Seed, res.Decisions, bug.cluster, neverStop)
	assert.Less(t, len(shrunk.Causes), shrunk.CausesBefore)

	decisions, err := ParseDecisions(shrunk.Trace())
	require.NoError(t, err)
	assert.Equal(t, brokenInvariant(res), brokenInvariant(bug.cluster(shrunk.Seed).replay(decisions)))
	assert.NoError(t, Replay(shrunk.Seed, decisions, bug.opts).Err)
}

// Stores that don't vote fail even without faults or calls. Clients still make calls after the
// trace ends, to check liveness.
func TestCallsThatCheckLivenessAreNoCauses(t *testing.T) {
	bug := injectedBugNamed("no store votes")
	res := bug.detect(t)
	shrunk := shrink(res.Seed, res.Decisions, bug.cluster, neverStop)
	assert.Empty(t, shrunk.Causes)
}

// A student has fixed a liveness failure and replays its trace. A call made after the trace ends
// then hits another bug.
func TestCallThatBreaksSafetyAfterTheEndIsACause(t *testing.T) {
	repaired := injectedBugNamed("no store votes")
	res := repaired.detect(t)
	withoutCalls := slices.DeleteFunc(res.Decisions, isClientCall)

	shrunk := shrink(res.Seed, withoutCalls, injectedBugNamed("answers precede the data").cluster, neverStop)
	require.Error(t, shrunk.Err)
	assert.NotEmpty(t, shrunk.Causes)
}
