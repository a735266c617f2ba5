package report

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const headline = "INV-2ab.1 is broken: a rule.\n"

// part returns a labelled part of a message. The part ends with the given number of extra lines.
func part(label string, further int) string {
	return "    " + label + " first\n" + strings.Repeat("              a further line\n", further)
}

// lastRows returns what remains on a screen of the given height.
func lastRows(message string, rows int) string {
	lines := strings.Split(arrange(strings.TrimSuffix(message, "\n"), 80, rows), "\n")
	return strings.Join(lines[max(len(lines)-rows, 0):], "\n") + "\n"
}

func TestFailureThatFitsKeepsItsOrder(t *testing.T) {
	message := headline + part("done:", 3) + part("expected:", 0) + part("got:", 0)
	assert.Equal(t, message, lastRows(message, 7))
}

func TestLongStepsMoveAboveTheRule(t *testing.T) {
	steps := part("steps:", 30) + part("at last:", 5)
	verdict := headline + part("got:", 1)
	assert.Equal(t, steps+verdict+"at a.go:1", arrange(verdict+steps+"at a.go:1", 80, 10))
}

func TestRuleExpectedAndGotStayOnTheScreen(t *testing.T) {
	const rows = 13
	for _, lines := range [][3]int{{40, 0, 0}, {0, 40, 0}, {0, 0, 40}, {40, 40, 40}} {
		message := headline + part("done:", lines[0]) + part("expected:", lines[1]) + part("got:", lines[2]) +
			part("replay:", 0)
		assert.Regexp(t, `(?s)is broken.*expected: first.*got: first.*replay: first`, lastRows(message, rows), lines)
	}
}

func TestLongStackKeepsItsBeginning(t *testing.T) {
	message := "crashed: index out of range\n" + strings.Repeat("a frame\n", 30)
	assert.Equal(t, "crashed: index out of range\na frame\na frame\n…\n", lastRows(message, 4))
}

// A message is first shortened for output and then arranged for the screen.
func TestExpectedAndGotOfAnyReportAreOnTheScreen(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	labels := []string{"done:", "expected:", "got:", "note:", "when:", "steps:", "trace:", "replay:"}
	for range 100 {
		message := headline
		for _, label := range labels {
			further := []int{0, 2, 70}[random.IntN(3)]
			words := strings.Repeat(" word", 30*random.IntN(2))
			message += strings.Replace(part(label, further), "first", "first"+words, 1)
		}
		lines := 30 + random.IntN(20)
		short := Shorten(message+"at a.go:1", lines)
		require.Less(t, strings.Count(short, "\n"), lines)
		require.Regexp(t, `(?s)expected: first.*got: first`, lastRows(short, 6+random.IntN(12)))
	}
}

func TestShortenedStepsKeepTheirEnd(t *testing.T) {
	message := headline + part("done:", 70) + "              the last step\n" + part("got:", 70)
	assert.Contains(t, Shorten(message, 30), "the last step\n    got: first")
}
