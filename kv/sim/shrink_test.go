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
// same invariant on stores with the bug, and no invariant on correct stores.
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

// Stores that don't vote fail without any fault or call. Clients still make calls after the end of
// the trace, to check liveness.
func TestCallsThatCheckLivenessAreNoCauses(t *testing.T) {
	bug := injectedBugNamed("no store votes")
	res := bug.detect(t)
	shrunk := shrink(res.Seed, res.Decisions, bug.cluster, neverStop)
	assert.Empty(t, shrunk.Causes)
}

// A student has repaired a failure of liveness, and replays its trace. A call after the end of the
// trace then meets another bug.
func TestCallThatBreaksSafetyAfterTheEndIsACause(t *testing.T) {
	repaired := injectedBugNamed("no store votes")
	res := repaired.detect(t)
	withoutCalls := slices.DeleteFunc(res.Decisions, isClientCall)

	shrunk := shrink(res.Seed, withoutCalls, injectedBugNamed("answers precede the data").cluster, neverStop)
	require.Error(t, shrunk.Err)
	assert.NotEmpty(t, shrunk.Causes)
}
