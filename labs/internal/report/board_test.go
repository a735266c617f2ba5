package report

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// draw returns the board for a terminal of the given width.
func draw(t *testing.T, lines []Line, columns int) string {
	t.Helper()
	var out bytes.Buffer
	require.NoError(t, boardWithin(&out, lines, columns))
	return out.String()
}

func TestBoardFitsTheTerminal(t *testing.T) {
	lines := []Line{
		{
			Stage:     "1a",
			Title:     "The engine: column families, batch, snapshot, iterator",
			Points:    97,
			MaxPoints: 100,
			Passed:    31,
			Tests:     32,
			State:     "31 of 32 tests",
			Note:      "edited since",
		},
		{
			Stage:     "1b",
			Title:     "The raw service, nöch länger äls die Spalte ist",
			MaxPoints: 100,
			Tests:     32,
			State:     "not run yet",
		},
	}
	for _, columns := range []int{200, 100, 80, 70} {
		board := draw(t, lines, columns)
		for line := range strings.Lines(board) {
			n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))
			if !assert.LessOrEqual(t, n, columns, n) {
				break
			}
		}
		// Only the widest terminal has room for the full titles. Other columns are never truncated.
		cut := strings.Contains(board, "…")
		assert.Equal(t, columns < 200, cut)
		assert.Contains(t, board, "31 of 32 tests, edited since")
		assert.Contains(t, board, "97/200")
	}
	// Even with no room, a title keeps leastTitle characters, including the ellipsis.
	assert.Contains(t, draw(t, lines, 5), "The engin")
}

func TestGivenStageCountsOnlyEarnedPoints(t *testing.T) {
	lines := func() []Line {
		return []Line{
			{Stage: "1a", Title: "The engine", MaxPoints: 100, Tests: 32, State: "not run yet", Note: "edited since"},
			{Stage: "1b", Title: "The raw service", MaxPoints: 100, Tests: 32, State: "not run yet"},
		}
	}
	given := func(stage string) bool { return stage == "1a" }

	// The student was given the solution to 1a. If 1a has earned no points, the total excludes it.
	never := lines()
	MarkGiven(never, given)
	board := draw(t, never, 80)
	assert.Contains(t, board, "from the reference")
	assert.NotContains(t, board, "200")
	assert.NotContains(t, board, "edited")
	assert.Contains(t, board, "0/100")
	assert.False(t, never[0].Open(), "what is to be done next")
	assert.True(t, never[1].Open(), "what is to be done next")

	// If it has earned points, the total includes it.
	earned := lines()
	earned[0].Points, earned[0].Passed = 30, 9
	MarkGiven(earned, given)
	board = draw(t, earned, 80)
	assert.Contains(t, board, "30/100")
	assert.Contains(t, board, "30/200")
}
