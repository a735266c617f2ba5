// History: what a test has done so far, for the first part of a failure.

package explain

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const lastSteps = 30 // the number of steps that a failure prints

// History records what a test does. Its checks report a failure together with the last steps.
type History struct {
	T     testing.TB
	Rule  Rule     // the rule that Check reports; a test may change it between checks
	Notes []string // further lines of a failure, such as a replay command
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

// ForgetSteps removes all steps but the first n.
func (h *History) ForgetSteps(n int) { h.list = h.list[:n] }

// Check does nothing if ok is true. Otherwise it ends the test, and names h.Rule as its subject.
// want says what should hold. format and args say what holds instead.
func (h *History) Check(ok bool, want, format string, args ...any) {
	h.T.Helper()
	if ok {
		return
	}
	h.Rule.Failed(h.T, h.done(), want, fmt.Sprintf(format, args...), h.Notes...)
}

// Broken ends the test, because a check has seen a violation of the rule: see [Rule.Broken].
func (h *History) Broken(rule Rule, want, got string) {
	h.T.Helper()
	rule.Broken(h.T, h.done(), want, got, h.Notes...)
}

// done returns the last steps, one on each line.
func (h *History) done() string {
	steps := h.list
	if n := len(steps); n > lastSteps {
		omitted := n - lastSteps
		heading := fmt.Sprintf("(%d earlier steps)", omitted)
		steps = slices.Concat([]string{heading}, steps[omitted:])
	}
	return strings.Join(steps, "\n")
}

// Must ends the test if an operation failed that the test relies on.
func (h *History) Must(what string, err error) {
	h.T.Helper()
	if err != nil {
		h.T.Fatal(message("A call fails.", h.done(), what+" succeeds", Error(err), h.Notes...))
	}
}
