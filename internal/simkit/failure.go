// Broken invariants.

package simkit

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
)

// Failure is a broken invariant. A check may panic with it, which ends the run: see Catch.
type Failure struct {
	Invariant string // its name in the simulator's doc.go
	Text      string // how it was broken
}

// Error implements error.
func (f Failure) Error() string { return fmt.Sprintf("%s: %s", f.Invariant, f.Text) }

// Invariant returns the name of the invariant that an error refers to, or "".
func Invariant(err error) string {
	failure, _ := errors.AsType[Failure](err)
	return failure.Invariant
}

// Catch calls run and returns the Failure it panics with, or nil. Any other panic becomes a Failure
// named "panic" that lists the calls leading up to it.
func Catch(run func()) (err error) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case Failure:
			err = value
		default:
			err = Failure{Invariant: "panic", Text: fmt.Sprint(value) + panickingCalls()}
		}
	}()
	run()
	return nil
}

// panickingCalls returns the file and line of the innermost TinyKV calls on the stack, one call per
// line. It must be called directly from the deferred function that recovered.
func panickingCalls() string {
	const (
		maxCalls = 4
		skipped  = 3 // runtime.Callers, this function, and the deferred function
	)
	stack := make([]uintptr, 32)
	depth := runtime.Callers(skipped, stack)
	frames := runtime.CallersFrames(stack[:depth])
	module := strings.TrimSuffix(reflect.TypeFor[Failure]().PkgPath(), "internal/simkit")
	var lines []string
	for len(lines) < maxCalls {
		frame, more := frames.Next()
		if strings.HasPrefix(frame.Function, module) {
			lines = append(lines, fmt.Sprintf("\nat %s:%d", strings.TrimPrefix(frame.File, module), frame.Line))
		}
		if !more {
			break
		}
	}
	return strings.Join(lines, "")
}
