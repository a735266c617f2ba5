package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShrunkTraceFailsOnlyWithTheBug(t *testing.T) {
	bug := &injectedBugs[slices.IndexFunc(injectedBugs, func(b injectedBug) bool {
		return b.name == "answers precede the data"
	})]
	res := bug.detect(t)
	shrunk := shrink(&Trace{Seed: res.Seed, Decisions: res.Decisions}, bug.cluster, func() bool { return false })
	assert.Less(t, len(shrunk.Causes), shrunk.Before)

	trace, err := ParseTrace(shrunk.Trace("x", ""))
	require.NoError(t, err)
	assert.Equal(t, brokenInvariant(res), brokenInvariant(bug.cluster(trace.Seed).replay(trace.Decisions).Result))
	assert.NoError(t, Replay(trace.Seed, trace.Decisions, bug.opts).Err)
}
