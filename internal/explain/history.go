// History: what a test has done so far, shown in the first part of a failure.

package explain

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const lastSteps = 30 // the number of steps that a failure prints

// History records what a test does. Its checks include the latest steps when they report a failure.
type History struct {
	T     testing.TB
	Rule  Rule     // the rule that Check reports; a test may change it between checks
	Notes []string // extra lines for a failure, such as a replay command
	list  []string // the recorded steps, oldest first
}

// Logf records a step.
func (h *History) Logf(format string, args ...any) {
	h.list = append(h.list, fmt.Sprintf(format, args...))
	if c, ok := h.T.(*Case); ok {
		c.logged = append(c.logged, h.list[len(h.list)-1])
	}
}

// Steps returns the number of recorded steps.
func (h *History) Steps() int { return len(h.list) }

// LastStep returns the latest recorded step. There must be one.
func (h *History) LastStep() string { return h.list[len(h.list)-1] }

// ForgetSteps removes all but the first n steps.
func (h *History) ForgetSteps(n int) { h.list = h.list[:n] }

// Citing returns a copy of the history for one check that is about another rule than its test.
func (h *History) Citing(rule Rule) *History {
	other := *h
	other.Rule = rule
	return &other
}

// Check does nothing if ok is true. Otherwise it ends the test, naming h.Rule as its subject. want
// describes what should be true; format and args describe what is true instead.
func (h *History) Check(ok bool, want, format string, args ...any) {
	h.T.Helper()
	if ok {
		return
	}
	h.Rule.Failed(h.T, h.done(), want, fmt.Sprintf(format, args...), h.Notes...)
}

// Broken ends the test because a check has observed a violation of the rule. See [Rule.Broken].
func (h *History) Broken(rule Rule, want, got string) {
	h.T.Helper()
	rule.Broken(h.T, h.done(), want, got, h.Notes...)
}

// done returns the latest steps, one per line.
func (h *History) done() string {
	steps := h.list
	if n := len(steps); n > lastSteps {
		omitted := n - lastSteps
		heading := fmt.Sprintf("(%d earlier steps)", omitted)
		steps = slices.Concat([]string{heading}, steps[omitted:])
	}
	return strings.Join(steps, "\n")
}

// Must ends the test if an operation that the test relies on has failed.
func (h *History) Must(what string, err error) {
	h.T.Helper()
	if err != nil {
		h.T.Fatal(message("A call fails.", h.done(), what+" succeeds", Error(err), h.Notes...))
	}
}
