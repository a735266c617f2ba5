// Env: the session in which expressions are evaluated, and the errors and warnings they produce.

package expr

import (
	"errors"
	"fmt"
	"time"
)

// The bits of Env.Flags that we use. TiDB sets them per statement. A truncation is a conversion
// that loses part of the value, such as converting '1x' to the number 1.
const (
	ignoreTruncation    = 1 << 0
	truncationIsWarning = 1 << 1
	divisionIsWarning   = 1 << 8 // division by zero is a warning
)

// MySQL error codes.
const (
	codeDataTruncated  = 1265
	codeTruncatedValue = 1292
	codeDivisionByZero = 1365
	codeOutOfRange     = 1690
)

// bytesPerStep is explained under Env.Work.
const bytesPerStep = 16

// maxWarnings limits the number of warnings per request. Any more are dropped.
const maxWarnings = 1024

var (
	// ErrUnsupported means that we don't implement part of a plan.
	ErrUnsupported = errors.New("the store's coprocessor does not support")
	// ErrInvalid indicates a plan that TiDB never generates.
	ErrInvalid = errors.New("invalid plan")
)

// errUnknownZone refuses a result that depends on the rules of an unknown time zone.
var errUnknownZone = fmt.Errorf("%w TIMESTAMP values in a time zone that TiDB hasn't named: "+
	"name yours, as in SET GLOBAL time_zone = 'Europe/Berlin', and reconnect", ErrUnsupported)

// notEvaluated returns the error for a function we don't implement. TiDB would not have sent the
// function if the operator had installed our Blacklist, so the error explains how to install it.
func notEvaluated(what string) error {
	return fmt.Errorf(`%w %s: run the SQL that "tinykv blacklist" prints, so that TiDB evaluates it`,
		ErrUnsupported, what)
}

// Error is a SQL error or warning. TiDB's client receives it along with its code.
type Error struct {
	Code    int32
	Message string
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

func outOfRange(sqlType, expression string) *Error {
	return &Error{codeOutOfRange, fmt.Sprintf("%s value is out of range in '%s'", sqlType, expression)}
}

// Env is the session for one request. Its expressions must be used from a single goroutine.
type Env struct {
	Flags    uint64         // the statement's flags
	Zone     *time.Location // the session's time zone, or nil if its rules are unknown
	Warnings []*Error       // the warnings so far

	// Work counts the steps taken so far, so that the caller can limit how long a request runs.
	// Each of these is one step: reading a column, converting an argument, processing bytesPerStep
	// bytes of a string, and examining a character in LIKE.
	Work int
}

// report returns e as an error, unless the isWarning bit is set in env.Flags, in which case it
// records e as a warning and returns nil. For example, an UPDATE in strict mode fails where a
// SELECT only warns.
func (env *Env) report(e *Error, isWarning uint64) error {
	if env.Flags&isWarning == 0 {
		return e
	}
	if len(env.Warnings) < maxWarnings {
		env.Warnings = append(env.Warnings, e)
	}
	return nil
}

// truncated handles a truncation according to env.Flags: it ignores e, records it as a warning, or
// returns it.
func (env *Env) truncated(e *Error) error {
	if env.Flags&ignoreTruncation != 0 {
		return nil
	}
	return env.report(e, truncationIsWarning)
}

func (env *Env) dividedByZero() error {
	return env.report(&Error{codeDivisionByZero, "Division by 0"}, divisionIsWarning)
}
