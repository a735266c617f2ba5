package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The test shrinks a run that fails because of an injected bug. The shorter trace must break the
// same invariant on stores with the bug, and no invariant on correct stores.
func TestShrunkTraceFailsOnlyWithTheBug(t *testing.T) {
	i := slices.IndexFunc(injectedBugs, func(b injectedBug) bool { return b.name == "answers precede the data" })
	bug := &injectedBugs[i]
	res := bug.detect(t)
	neverStop := func() bool { return false }
	shrunk := shrink(res.Seed, res.Decisions, bug.cluster, neverStop)
	assert.Less(t, len(shrunk.Causes), shrunk.CausesBefore)

	decisions, err := ParseDecisions(shrunk.Trace())
	require.NoError(t, err)
	assert.Equal(t, brokenInvariant(res), brokenInvariant(bug.cluster(shrunk.Seed).replay(decisions)))
	assert.NoError(t, Replay(shrunk.Seed, decisions, bug.opts).Err)
}
