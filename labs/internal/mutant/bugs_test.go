package mutant

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The search itself takes minutes: make bugs.
func TestEditsOfBugsFitTheReference(t *testing.T) {
	const root = "../../.."
	bugs, err := LoadBugs(root)
	require.NoError(t, err)
	require.NotEmpty(t, bugs)
	for _, b := range bugs {
		_, err := b.changes(root)
		assert.NoError(t, err, b.Name)
	}
}
