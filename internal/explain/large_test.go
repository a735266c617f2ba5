package explain

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// grown runs the cases for n seeds and returns the result of Grows for each case.
func grown(t *testing.T, n int) (all []string) {
	t.Helper()
	if testing.Short() {
		t.Skip("there are no large cases under -short")
	}
	Generate(t, "1a", n, func(c *Case) { all = append(all, Grows(c, "keys", "log")) })
	return all
}

// Of seeds 1 to 57, seeds 1, 20 and 39 also have a large case, so 3 of the 60 cases are large.
func TestOneCaseInTwentyIsLargeAndComesLast(t *testing.T) {
	small := make([]string, 57) // nothing grows in a small case
	want := append(small, "keys", "log", "keys")
	require.Equal(t, want, grown(t, 57))
}

func TestNoLargeCaseRunsUnlessTheTestAsks(t *testing.T) {
	runs := 0
	Generate(t, "1a", 57, func(*Case) { runs++ })
	require.Equal(t, 57, runs)
}

func TestLargeCaseShrinksToTheSmallestSizeThatFails(t *testing.T) {
	atMost64 := func(c *Case) {
		h := History{T: c}
		for range c.Steps(20) {
			n := c.Scale(1, 1100)
			h.Logf("append %d", n)
			h.Check(n <= 64, "ok", "lost")
		}
	}
	// Scale(1, 1100) returns 1, 69, 276 or 1101 for choices 0 to 3, so the first step appends 1 and
	// the second 1101. The smallest size above 64 is 69.
	given := []choices{{}, {step: true, values: []int{0}}, {step: true, values: []int{3}}}
	c := &Case{TB: t, large: 1, given: given}
	require.True(t, c.fails(atMost64))
	require.Equal(t, []string{"append 69"}, c.shrink(atMost64, 500).logged)
}
