// The Harness calls an engine and records each call as a line of text, called a step. When a check
// fails, the report shows the last few steps.

package enginetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// Harness is an engine under test, with a record of the calls made to it. It belongs to its test's
// goroutine.
type Harness struct {
	Engine engine.Engine // nil while the engine is closed
	Rule   explain.Rule  // the rule named in a failure report
	Dir    string        // the engine's directory

	t         testing.TB
	suite     Suite
	steps     []string // the recorded calls
	snapshots int      // counts the snapshots, to name them
	iterators int      // counts the iterators, to name them
}

// start opens the engine and closes it when the test ends.
func (h *Harness) start() {
	h.t.Helper()
	h.Reopen()
	h.t.Cleanup(func() {
		// After a failure, a snapshot may still be open, and Close would wait for it.
		if h.Engine != nil && !h.t.Failed() {
			h.closeAtEnd("Close()", h.Engine.Close)
		}
	})
}

// Copy returns a harness for dir, which holds a copy of this engine's files. The new harness's
// record contains the calls so far, followed by the given steps. Its engine is closed: the caller
// opens it with Reopen and later closes it.
func (h *Harness) Copy(dir string, steps ...string) *Harness {
	return &Harness{Rule: h.Rule, Dir: dir, t: h.t, suite: h.suite, steps: slices.Concat(h.steps, steps)}
}

// Reopen opens the engine after Close. A test has only one engine open at a time, because
// badger.Open writes a global variable that an open badger reads, which the race detector would
// report.
func (h *Harness) Reopen() {
	h.t.Helper()
	e, err := h.suite.Open(h.t, h.Dir)
	if err != nil {
		h.Fail("an engine", explain.Error(err),
			"the engine could not be opened: was it closed, or is its data corrupt?")
	}
	h.Engine = e
}

// Close closes the engine, which must succeed.
func (h *Harness) Close() {
	h.t.Helper()
	h.Step("Close()")
	h.awaitClose(h.startClose())
}

// Restart closes and reopens the engine.
func (h *Harness) Restart() {
	h.t.Helper()
	h.Close()
	h.Step("reopen the directory")
	h.Reopen()
}

// startClose closes the engine in another goroutine. The channel receives the result.
func (h *Harness) startClose() <-chan error {
	e := h.Engine
	h.Engine = nil
	return inBackground(e.Close)
}

// awaitClose waits for the result of startClose. All snapshots must be closed.
func (h *Harness) awaitClose(result <-chan error) {
	h.t.Helper()
	if err := h.await(result); errors.Is(err, errBlocked) {
		h.Rule = SnapshotHoldsEngine
		h.Fail("Close returns: every snapshot is closed", err.Error())
	} else {
		h.wantNoError(err)
	}
}

// closeAtEnd calls closeIt for an engine or snapshot that the test left open. It runs in a cleanup
// function, possibly during a panic, so it reports failures with Error: Fatal would hide the panic.
func (h *Harness) closeAtEnd(step string, closeIt func() error) {
	h.t.Helper()
	h.Step("%s", step)
	if err := h.await(inBackground(closeIt)); errors.Is(err, errBlocked) {
		h.t.Error(SnapshotHoldsEngine.Message(h.lastSteps(), "it returns", err.Error()))
	} else if err != nil {
		h.t.Error(explain.NoRule.Message(h.lastSteps(), "no error", explain.Error(err)))
	}
}

// Step records a call.
func (h *Harness) Step(format string, args ...any) {
	step := fmt.Sprintf(format, args...)
	h.steps = append(h.steps, step)
	if c, generated := h.t.(*explain.Case); generated {
		c.Logf("%s", step)
	}
}

// Fail ends the test and names h.Rule as the rule under test. want and got describe the expected
// and actual results.
func (h *Harness) Fail(want, got string, notes ...string) {
	h.t.Helper()
	h.Rule.Failed(h.t, h.lastSteps(), want, got, notes...)
}

// lastSteps formats the last few steps. Earlier ones rarely matter.
func (h *Harness) lastSteps() string {
	const shown = 14
	hidden := len(h.steps) - shown
	if hidden <= 0 {
		return strings.Join(h.steps, "\n")
	}
	return fmt.Sprintf("(%d earlier steps)\n%s", hidden, strings.Join(h.steps[hidden:], "\n"))
}

// errorNames holds the names of the errors that a test may expect.
var errorNames = map[error]string{
	engine.ErrClosed:    "engine.ErrClosed",
	engine.ErrEmptyKey:  "engine.ErrEmptyKey",
	engine.ErrTooLarge:  "engine.ErrTooLarge",
	engine.ErrUnknownCF: "engine.ErrUnknownCF",
}

// WantError checks the error from the last call. want is an error from package engine.
func (h *Harness) WantError(got, want error) {
	h.t.Helper()
	if !errors.Is(got, want) {
		h.Fail("an error matching "+errorNames[want], explain.Error(got))
	}
}

// wantNoError checks the error from the last call.
func (h *Harness) wantNoError(err error) {
	h.t.Helper()
	if err != nil {
		h.Rule = explain.NoRule
		h.Fail("no error", explain.Error(err))
	}
}

// Write writes one batch with engine.Buffered, which must succeed.
func (h *Harness) Write(ops ...engine.Op) {
	h.t.Helper()
	if err := h.TryWrite(engine.Buffered, ops...); err != nil {
		h.Rule = explain.NoRule
		h.Fail("no error: the batch is valid", explain.Error(err))
	}
}

// WriteSynced writes one batch with engine.Synced, which must succeed.
func (h *Harness) WriteSynced(ops ...engine.Op) {
	h.t.Helper()
	h.wantNoError(h.TryWrite(engine.Synced, ops...))
}

// TryWrite writes one batch and returns the engine's error.
func (h *Harness) TryWrite(durability engine.Durability, ops ...engine.Op) error {
	if durability == engine.Synced {
		h.Step("Write{%s}, Synced", formatOps(ops))
	} else {
		h.Step("Write{%s}", formatOps(ops))
	}
	return h.Engine.Write(batchOf(ops...), durability)
}

// ApproximateSize returns the engine's estimate for a range. The call must succeed.
func (h *Harness) ApproximateSize(cf engine.CF, start, end string) uint64 {
	h.t.Helper()
	h.Step("ApproximateSize(%v, [%q, %q))", cf, start, end)
	size, err := h.Engine.ApproximateSize(cf, []byte(start), []byte(end))
	h.wantNoError(err)
	return size
}
