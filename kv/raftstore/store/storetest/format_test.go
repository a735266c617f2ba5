// Tests of the text that a failed test shows for a batch.

package storetest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The keys of the last split and of the safe point both begin with 's'.
func TestStepsTellTheLastSplitFromTheSafePoint(t *testing.T) {
	c := New(t, Options{})
	leader := c.Elect(1)
	c.MustSucceed(leader.Split(1, "g"))
	steps := strings.Join(c.Recorded(), "\n")
	assert.Contains(t, steps, "last split")
	assert.NotContains(t, steps, "safe point")

	batch := PutBatch("a", "1")
	batch.RaiseSafePoint(7)
	assert.Equal(t, "{a=1 safe point}", FormatBatch(batch))
}
