// Package script runs the scripts of graded tests: commands of transactions, each with its expected result.
//
//	prewrite 10 a=1      -> ok
//	get 20 a             -> KeyIsLocked(10)
//
// Package scripttest defines the commands. A failure shows the lines up to the first one with an unexpected result.
package script

import (
	"cmp"
	"strings"
	"testing"

	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/explain"
)

// Play runs a script on an empty store. Empty lines and those that begin with # are skipped.
func Play(t *testing.T, rule explain.Rule, script string) {
	t.Helper()
	h := explain.History{T: t, Rule: rule}
	s := scripttest.New(t)
	// t.Helper doesn't cover the body of a loop over an iterator: a failure would name this file instead of the test.
	for _, line := range strings.Split(script, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		command, want, _ := strings.Cut(line, "->")
		command, want = strings.Join(strings.Fields(command), " "), strings.TrimSpace(want)
		h.Logf("%s", command)
		got := s.Do(command)
		h.Check(got == want, cmp.Or(want, "nothing"), "%s", cmp.Or(got, "nothing"))
	}
}
