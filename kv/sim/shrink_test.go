package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShrunkTraceFailsOnlyWithTheBug(t *testing.T) {
	i := slices.IndexFunc(injectedBugs, func(b injectedBug) bool { return b.name == "answers precede the data" })
	bug := &injectedBugs[i]
	res := bug.detect(t)
	shrunk := shrink(res.Seed, res.Decisions, bug.cluster, func() bool { return false })
	assert.Less(t, len(shrunk.Causes), shrunk.CausesBefore)

	decisions, err := ParseDecisions(shrunk.Trace())
	require.NoError(t, err)
	assert.Equal(t, brokenInvariant(res), brokenInvariant(bug.cluster(shrunk.Seed).replay(decisions)))
	assert.NoError(t, Replay(shrunk.Seed, decisions, bug.opts).Err)
}
