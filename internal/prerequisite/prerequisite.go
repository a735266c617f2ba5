// The verdict for a test that can't run.

package prerequisite

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// variable is the environment variable set by .ci/setup. We don't use the usual CI variable, which
// is also set in the pipelines of people who never run that script.
const variable = "TINYKV_CI"

// Missing ends a test because the machine is missing what the message names. The test fails in CI
// and is skipped elsewhere.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	if os.Getenv(variable) == "" {
		t.Skip(message)
	} else {
		t.Fatal(message, "(failing because "+variable+" is set)")
	}
}

// longVariable is the environment variable that make sets to request the long tests.
const longVariable = "TINYKV_LONG"

// HasTime reports whether make or the -run flag has requested the long tests and the large sizes
// for the other tests. It returns false with -short.
func HasTime() bool {
	asked := os.Getenv(longVariable) != "" || flag.Lookup("test.run").Value.String() != ""
	return asked && !testing.Short()
}

// Long skips a long-running test unless [HasTime] is true. The skip message names the command that
// runs the test.
func Long(t testing.TB, command string) {
	t.Helper()
	if !HasTime() {
		t.Skip("slow test: run " + command)
	}
}

// Size returns full if [HasTime] is true, and short otherwise. Tests use it to choose their seed
// count or data size.
func Size[T any](short, full T) T {
	if HasTime() {
		return full
	}
	return short
}
