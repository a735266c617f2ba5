package explain

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// grown returns what has grown in each case of n seeds.
func grown(t *testing.T, n int) (all []string) {
	t.Helper()
	if testing.Short() {
		t.Skip("there are no large cases under -short")
	}
	Generate(t, "1a", n, func(c *Case) { all = append(all, Grows(c, "keys", "log")) })
	return all
}

func TestOneCaseInTwentyIsLargeAndComesLast(t *testing.T) {
	require.Equal(t, append(make([]string, 57), "keys", "log", "keys"), grown(t, 57))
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
	c := &Case{TB: t, large: 1, given: []choices{{}, {true, []int{0}}, {true, []int{3}}}}
	require.True(t, c.fails(atMost64))
	require.Equal(t, []string{"append 69"}, c.shrink(atMost64, 500).logged)
}
