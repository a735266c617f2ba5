// History: what a test has done so far, for the first part of a failure.

package explain

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const lastSteps = 30 // printed when a rule is broken

// History records what a test does. Its checks report a broken rule together with the last steps.
type History struct {
	T     testing.TB
	Rule  Rule     // a test may change it
	Notes []string // further lines of a failure, such as a replay command
	list  []string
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

// Check ends the test unless ok: the rule is broken. want says what should hold, format and args
// what holds instead.
func (h *History) Check(ok bool, want, format string, args ...any) {
	h.T.Helper()
	if ok {
		return
	}
	h.Rule.Broken(h.T, h.done(), want, fmt.Sprintf(format, args...), h.Notes...)
}

// done returns the last steps, one on each line.
func (h *History) done() string {
	steps := h.list
	if n := len(steps); n > lastSteps {
		steps = slices.Concat([]string{fmt.Sprintf("(%d earlier steps)", n-lastSteps)}, steps[n-lastSteps:])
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
