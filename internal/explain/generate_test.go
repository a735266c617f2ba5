package explain

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// smallest returns the shrunk case for the first failing seed. budget limits how many times the
// shrinker runs the test.
func smallest(t *testing.T, budget int, test func(*Case)) *Case {
	t.Helper()
	for seed := range uint64(100) {
		if c := (&Case{TB: t, rng: rand.New(rand.NewPCG(seed, 0))}); c.fails(test) {
			return c.shrink(test, budget)
		}
	}
	t.Fatal("no seed fails")
	return nil
}

// putThenDelete fails if a key other than a is deleted after a put.
func putThenDelete(c *Case) {
	h, has := History{T: c}, map[string]bool{}
	for range c.Steps(100) {
		op := Pick(c, "get", "put", "delete")
		key := Pick(c, "a", "b")
		h.Logf("%s %s %d", op, key, c.IntN(1000))
		hitsBug := op == "delete" && key != "a" && has[key]
		h.Check(!hitsBug, "ok", "lost")
		has[key] = has[key] || op == "put"
	}
}

func TestFailureIsShrunkToItsStepsAndPlainestChoices(t *testing.T) {
	require.Equal(t, []string{"put b 0", "delete b 0"}, smallest(t, 500, putThenDelete).logged)
}

// The generated test has two loops, each followed by one more choice. It fails if the last step
// draws 4 and the last choice is 1. Shrinking must remove steps without moving a choice into or out
// of a loop.
func TestChoicesAroundLoopsKeepTheirPlace(t *testing.T) {
	c := smallest(t, 500, func(c *Case) {
		h := History{T: c}
		for range 2 {
			for range c.Steps(9) {
				h.Logf("step %d", c.IntN(5))
			}
			h.Logf("end %d", c.IntN(2))
		}
		hitsBug := strings.HasSuffix(strings.Join(h.list, ","), "step 4,end 1")
		h.Check(!hitsBug, "ok", "lost")
	})
	require.Equal(t, []string{"end 0", "step 4", "end 1"}, c.logged)
}

func TestPanicIsShrunk(t *testing.T) {
	c := smallest(t, 500, func(c *Case) {
		for range c.Steps(50) {
			i := c.IntN(4)
			(&History{T: c}).Logf("index %d", i)
			_ = make([]int, 3)[i] // panics for 3
		}
	})
	require.Equal(t, []string{"index 3"}, c.logged)
	require.Contains(t, fmt.Sprint(c.panicked), "out of range")
}

func TestShrinkingStopsAtItsBudgetAndCleansUp(t *testing.T) {
	const budget = 3
	cleaned := 0
	smallest(t, budget, func(c *Case) {
		c.Cleanup(func() { cleaned++ })
		putThenDelete(c)
	})
	require.Equal(t, 1+budget, cleaned) // the first run plus the shrinker's runs
}

func TestShrinkingAbandonsACaseWithALivelock(t *testing.T) {
	c := smallest(t, 500, func(c *Case) {
		steps := 0
		for range c.Steps(20) {
			steps++
		}
		for steps < 3 {
			c.Spend(1)
		}
		c.Fatalf("%d steps", steps)
	})
	require.Equal(t, "3 steps\n", c.failure)
}

func TestShrinkingStopsAtItsBudgetOfEvents(t *testing.T) {
	runs := 0
	smallest(t, 500, func(c *Case) {
		runs++
		c.Spend(shrinkEvents / 2)
		putThenDelete(c)
	})
	require.Equal(t, 1+2, runs)
}

func TestLongReportKeepsItsEnds(t *testing.T) {
	const seed = 7
	failure := "rule\n" + strings.Repeat("step\n", 500) + "got"
	lines := strings.Split(report(failure, t, "1a", seed), "\n")
	require.Len(t, lines, maxReportLines+1) // the replay command adds one line
	require.Equal(t, "rule", lines[0])
	require.Equal(t, "got", lines[maxReportLines-1])
	require.Contains(t, lines[maxReportLines], "SEED=7")
}

func TestLongResultsKeepTheirLabels(t *testing.T) {
	long := strings.Repeat("a line\n", 500)
	require.Regexp(t, `(?s)expected: a line.*got: +a line`, report(message("rule", long, long, long), t, "1a", 1))
}

func TestUnchangedNoticesWrites(t *testing.T) {
	type request struct{ Keys [][]byte }
	for name, write := range InOrder(map[string]func(r *request){
		"none":         func(*request) {},
		"a byte":       func(r *request) { r.Keys[0][0]++ },
		"behind a key": func(r *request) { _ = append(r.Keys[0], 0) },
		"the order":    func(r *request) { r.Keys[0], r.Keys[1] = r.Keys[1], r.Keys[0] },
	}) {
		failed := (&Case{TB: t}).fails(func(c *Case) {
			r := &request{Keys: [][]byte{Input("a"), Input("b")}}
			unchanged := (&History{T: c}).Unchanged("the request", r)
			write(r)
			unchanged()
		})
		require.Equal(t, name != "none", failed, name)
	}
}

func TestFailureNamesOnlyARuleThatItIsAbout(t *testing.T) {
	rules := []Rule{{ID: "INV-2ab.1"}, {ID: "INV-2ab.2"}}
	failure := func(test func(*Case)) string {
		c := &Case{TB: t}
		require.True(t, c.fails(test))
		return c.failure
	}
	citesOwnRule := func(c *Case) { Find(rules, "2aa.7 2ab.1").Failed(c, "", "", "") }
	citesOtherStage := func(c *Case) { Find(rules, "2aa.7").Failed(c, "", "", "") }
	isInterrupted := func(c *Case) { rules[0].Interrupted(c, "It hangs", "", "", "") }
	callFails := func(c *Case) { (&History{T: c, Rule: rules[0]}).Must("Open", io.EOF) }

	require.Contains(t, failure(citesOwnRule), "A step fails in a test of INV-2ab.1")
	require.NotContains(t, failure(citesOtherStage), "INV-")
	require.NotContains(t, failure(isInterrupted), "INV-2ab")
	require.NotContains(t, failure(callFails), "INV-2ab")
}
