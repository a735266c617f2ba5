package simkit

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
)

// Failure is a violated invariant. A check panics with it, which ends the run.
type Failure struct {
	Invariant string // its name in doc.go
	Text      string // how it was violated
}

func (f Failure) Error() string { return fmt.Sprintf("%s: %s", f.Invariant, f.Text) }

// Invariant returns the name of the invariant that an error is about, or "".
func Invariant(err error) string {
	var f Failure
	errors.As(err, &f)
	return f.Invariant
}

// Recovered returns the failure for what a deferred function has recovered: a broken invariant, or
// a panic with the calls that led to it.
func Recovered(value any) Failure {
	if f, ok := value.(Failure); ok {
		return f
	}
	const maxCalls = 4
	lines := []string{fmt.Sprint(value)}
	stack := make([]uintptr, 32)
	frames := runtime.CallersFrames(stack[:runtime.Callers(3, stack)]) // from the panic on
	for more := true; more && len(lines) <= maxCalls; {
		var frame runtime.Frame
		if frame, more = frames.Next(); strings.HasPrefix(frame.Function, "tinykv/") {
			lines = append(lines, fmt.Sprintf("at %s:%d", strings.TrimPrefix(frame.File, "tinykv/"), frame.Line))
		}
	}
	return Failure{Invariant: "panic", Text: strings.Join(lines, "\n")}
}
