// These tests run Check on small, hand-written histories.

package isolation

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// script parses a history with one transaction per line, such as:
//
//	T1 @1-2 r(x)=none w(x)=1 a(y)=2 aborted
//
// A line contains the transaction's name, optionally its times as "@begin-end", and its reads (r),
// writes (w) and appends (a). It ends with "aborted" or "unknown" if the transaction isn't
// committed. A transaction without times runs from 0 to 100, so all such transactions are
// concurrent.
func script(t *testing.T, text string) []Transaction {
	t.Helper()
	// In "r(x)=1,2" the three groups are "r", "x" and "1,2".
	operation := regexp.MustCompile(`^([rwa])\((\w+)\)=([\d,]+|none)$`)
	kinds := map[string]Kind{"r": Read, "w": Write, "a": Append}
	var history []Transaction
	for line := range strings.Lines(strings.TrimSpace(text)) {
		words := strings.Fields(line)
		txn := Transaction{Name: words[0], End: 100, Outcome: Committed}
		for _, word := range words[1:] {
			if word == "aborted" {
				txn.Outcome = Aborted
				continue
			}
			if word == "unknown" {
				txn.Outcome = Unknown
				continue
			}
			if begin, end, timed := strings.Cut(strings.TrimPrefix(word, "@"), "-"); timed {
				txn.Begin = int64(number(t, begin))
				txn.End = int64(number(t, end))
				continue
			}
			parts := operation.FindStringSubmatch(word)
			require.NotNil(t, parts, word)
			op := Op{Kind: kinds[parts[1]], Key: parts[2]}
			for value := range strings.SplitSeq(parts[3], ",") {
				if value != "none" {
					op.Values = append(op.Values, number(t, value))
				}
			}
			txn.Ops = append(txn.Ops, op)
		}
		history = append(history, txn)
	}
	return history
}

func number(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	require.NoError(t, err)
	return n
}

func TestAnomaliesHaveTheirNames(t *testing.T) {
	for _, x := range []struct{ name, history string }{
		{"unknown value", `
			T1 r(x)=7`},
		{"aborted read", `
			T1 w(x)=1 aborted
			T2 r(x)=1`},
		{"intermediate read", `
			T1 w(x)=1 w(x)=2
			T2 r(x)=1`},
		{"unrepeatable read", `
			T1 w(x)=1
			T2 r(x)=none r(x)=1`},
		{"unrepeatable read", `
			T1 a(x)=1
			T2 a(x)=2 r(x)=1`},
		{"lost update", `
			T1 r(x)=none w(x)=1
			T2 r(x)=none w(x)=2`},
		{"lost update", `
			T1 r(x)=none a(x)=1
			T2 r(x)=none a(x)=2
			T3 r(x)=1,2`},
		{"forked list", `
			T1 a(x)=1
			T2 a(x)=2
			T3 r(x)=1
			T4 r(x)=2`},
		{"dirty write", `
			T1 a(x)=1 a(y)=1
			T2 a(x)=2 a(y)=2
			T3 r(x)=1,2 r(y)=2,1`},
		{"circular information flow", `
			T1 w(x)=1 r(y)=1
			T2 w(y)=1 r(x)=1`},
		{"fractured read", `
			T1 w(x)=1 w(y)=1
			T2 r(x)=1 r(y)=none`},
		{"fractured read", `
			T1 w(x)=1 w(y)=1
			T2 r(x)=none r(y)=1 w(x)=2 aborted`},
		{"aborted read", `
			T1 w(x)=1 aborted
			T2 r(x)=1 unknown`},
		{"stale read", `
			T1 @1-2 w(x)=1
			T2 @3-4 r(x)=none aborted
			T3 @5-6 r(x)=1`},
		{"read skew", `
			T1 w(x)=1
			T2 r(x)=1 w(y)=1
			T3 r(y)=1 r(x)=none`},
		{"long fork", `
			T1 w(x)=1
			T2 w(y)=1
			T3 r(x)=1 r(y)=none
			T4 r(x)=none r(y)=1`},
		{"stale read", `
			T1 @1-2 w(x)=1
			T2 @3-4 r(x)=none
			T3 @5-6 r(x)=1`},
		{"stale read", `
			T1 @1-2 w(x)=1
			T2 @3-4 w(x)=2
			T3 @5-6 r(x)=1
			T4 @7-8 r(x)=2`},
		{"lost write", `
			T1 @1-2 a(x)=1
			T2 @3-4 a(x)=2
			T3 @5-6 r(x)=1`},
		{"lost write", `
			T1 @1-2 w(x)=1
			T2 @3-4 r(x)=none`},
		{"reversed order", `
			T1 @1-2 r(x)=1
			T2 @3-4 w(x)=1`},
		{"write skew", `
			T1 r(x)=none w(y)=1
			T2 r(y)=none w(x)=1`},
	} {
		anomalies := Check(script(t, x.history))
		require.Len(t, anomalies, 1, "%s:%s", x.name, x.history)
		assert.Equal(t, x.name, anomalies[0].Name, x.history)
		assert.Equal(t, x.name == "write skew", anomalies[0].Allowed, x.history)
	}
}

func TestHistoriesWithoutAnomalies(t *testing.T) {
	for name, history := range map[string]string{
		"one after another": `
			T1 @1-2 r(x)=none w(x)=1
			T2 @3-4 r(x)=1 w(x)=2 r(x)=2
			T3 @5-6 r(x)=2`,
		"concurrent reader of the old state": `
			T1 @1-5 w(x)=1 w(y)=1
			T2 @2-6 r(x)=none r(y)=none`,
		"blind writes in any order": `
			T1 w(x)=1
			T2 w(x)=2
			T3 r(x)=1
			T4 r(x)=2`,
		"unknown outcome, committed": `
			T1 @1-2 w(x)=1 w(y)=1 unknown
			T2 @3-4 r(x)=none
			T3 @5-6 r(x)=1 r(y)=1`,
		"unknown outcome, not committed": `
			T1 @1-2 w(x)=1 unknown
			T2 @3-4 r(x)=none`,
		"own appends": `
			T1 @1-2 a(x)=1
			T2 @3-4 a(x)=2 r(x)=1,2 a(x)=3 r(x)=1,2,3
			T3 @5-6 r(x)=1,2,3`,
		"rolled back": `
			T1 @1-2 r(x)=none w(x)=1 aborted
			T2 @1-2 r(x)=none w(x)=2
			T3 @3-4 r(x)=2`,
	} {
		assert.Empty(t, Check(script(t, history)), name)
	}
}

func TestUnknownOutcomeCountsAsCommittedIfItsWriteWasRead(t *testing.T) {
	anomalies := Check(script(t, `
		T1 w(x)=1 w(y)=1 unknown
		T2 r(x)=1 r(y)=none`))
	require.Len(t, anomalies, 1)
	assert.Equal(t, "fractured read", anomalies[0].Name)
}

func TestLockingReadsAreASnapshotOnlyIfTheyCommit(t *testing.T) {
	history := script(t, `
		T1 w(x)=1 w(y)=1
		T2 r(x)=none r(y)=1`)
	history[1].Locking = true
	assert.Len(t, Check(history), 1)
	history[1].Outcome = Aborted
	assert.Empty(t, Check(history))
}

func TestAnomalyIsExplained(t *testing.T) {
	anomalies := Check(script(t, `
		T1 @1-2 w(x)=1
		T2 @3-4 r(x)=none
		T3 @5-6 r(x)=1`))
	require.Len(t, anomalies, 1)
	assert.Equal(t, `stale read: a transaction misses a write that had been committed when it began
    T1  w(x)=1
    T2  r(x)=none
  T1 ──rt──► T2  T1 was committed before T2 began
  T2 ──rw──► T1  T2 read x before T1 wrote x=1
`, anomalies[0].String())
}

// Each code block in doc/architecture/isolation.md contains a history, a blank line, and the
// anomaly that Check finds in that history. The anomaly must be printed exactly as the guide shows
// it.
func TestExamplesOfTheGuide(t *testing.T) {
	const name = "../../../doc/architecture/isolation.md"
	page, err := os.ReadFile(name)
	require.NoError(t, err)
	// Splitting at the fences puts the code blocks at the odd indexes.
	blocks := strings.Split(string(page), "```\n")
	require.Greater(t, len(blocks), 10)
	for i := 1; i < len(blocks); i += 2 {
		history, output, _ := strings.Cut(blocks[i], "\n\n")
		anomalies := Check(script(t, history))
		require.Len(t, anomalies, 1, history)
		assert.Equal(t, anomalies[0].String(), output, "correct %s", name)
	}
}
