package explain

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// smallest returns the shrunk case of the first seed that fails.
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

func TestChoicesAroundLoopsKeepTheirPlace(t *testing.T) {
	c := smallest(t, 500, func(c *Case) {
		h := History{T: c}
		for range 2 {
			for range c.Steps(9) {
				h.Logf("step %d", c.IntN(5))
			}
			h.Logf("end %d", c.IntN(2))
		}
		h.Check(!strings.HasSuffix(strings.Join(h.list, ","), "step 4,end 1"), "ok", "lost")
	})
	require.Equal(t, []string{"end 0", "step 4", "end 1"}, c.logged)
}

func TestPanicIsShrunk(t *testing.T) {
	c := smallest(t, 500, func(c *Case) {
		for range c.Steps(50) {
			i := c.IntN(4)
			(&History{T: c}).Logf("index %d", i)
			_ = make([]int, 3)[i]
		}
	})
	require.Equal(t, []string{"index 3"}, c.logged)
	require.Contains(t, fmt.Sprint(c.panicked), "out of range")
}

func TestShrinkingStopsAtItsBudgetAndCleansUp(t *testing.T) {
	cleaned := 0
	smallest(t, 3, func(c *Case) {
		c.Cleanup(func() { cleaned++ })
		putThenDelete(c)
	})
	require.Equal(t, 1+3, cleaned)
}

func TestLongReportKeepsItsEnds(t *testing.T) {
	lines := strings.Split(report("rule\n"+strings.Repeat("step\n", 500)+"got", t, "1a", 7), "\n")
	require.Len(t, lines, maxReportLines+1)
	require.Equal(t, "rule", lines[0])
	require.Equal(t, "got", lines[maxReportLines-1])
	require.Contains(t, lines[maxReportLines], "SEED=7")
}

func TestUnchangedNoticesWrites(t *testing.T) {
	type request struct{ Keys [][]byte }
	for name, write := range map[string]func(r *request){
		"none":         func(*request) {},
		"a byte":       func(r *request) { r.Keys[0][0]++ },
		"behind a key": func(r *request) { _ = append(r.Keys[0], 0) },
		"the order":    func(r *request) { r.Keys[0], r.Keys[1] = r.Keys[1], r.Keys[0] },
	} {
		failed := (&Case{TB: t}).fails(func(c *Case) {
			r := &request{Keys: [][]byte{Input("a"), Input("b")}}
			unchanged := (&History{T: c}).Unchanged("the request", r)
			write(r)
			unchanged()
		})
		require.Equal(t, name != "none", failed, name)
	}
}

func TestFailureNamesOnlyARuleThatIsBroken(t *testing.T) {
	rules := []Rule{{ID: "INV-2ab.1"}, {ID: "INV-2ab.2"}}
	failure := func(test func(*Case)) string {
		c := &Case{TB: t}
		require.True(t, c.fails(test))
		return c.failure
	}
	require.Contains(t, failure(func(c *Case) { Cite(c, rules, "2aa.7 2ab.1", "", "", "") }), "INV-2ab.1 is broken")
	require.NotContains(t, failure(func(c *Case) { Cite(c, rules, "2aa.7", "", "", "") }), "INV-2ab")
	require.NotContains(t, failure(func(c *Case) { rules[0].Interrupted(c, "It hangs", "", "", "") }), "INV-2ab")
	require.NotContains(t, failure(func(c *Case) { (&History{T: c, Rule: rules[0]}).Must("Open", io.EOF) }), "INV-2ab")
}
