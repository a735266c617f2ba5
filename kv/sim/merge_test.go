package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
)

// No injected bug can make a store propose such commands, so this test passes them to the model
// directly.
func TestModelDetectsImpossibleMerges(t *testing.T) {
	c := newCluster(1, Options{})
	source, target := c.model.regions[1], c.model.regions[2]
	epoch := target.state().region.Epoch
	detect := func(merge func()) string { return brokenInvariant(c.catch(merge)) }
	commit := command.CommitMerge{Epoch: epoch, Source: 1, Index: 6, Term: 6}
	assert.Equal(t, "coverage", detect(func() { target.commitMerge(&commit, 6) }), "the source still serves")

	frozen := source.prepareMerge(&command.PrepareMerge{Target: 2, TargetEpoch: epoch},
		raftlog.Position{Index: 6, Term: 6})
	source.entries = append(source.entries, modelEntry{state: frozen})
	assert.Empty(t, detect(func() { target.commitMerge(&commit, 6) }))
	assert.Equal(t, "coverage", detect(func() { target.commitMerge(&commit, 7) }), "merged twice")
	assert.Equal(t, "coverage", detect(func() { source.rollbackMerge(&command.RollbackMerge{Index: 6, Term: 6}) }),
		"both serve")
}
