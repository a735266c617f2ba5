// The verdict of a test that can't run.

package prerequisite

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// variable is the environment variable that .ci/setup sets. It is not the usual CI, which is also
// set in the pipelines of people who never run that script.
const variable = "TINYKV_CI"

// Missing ends a test because the machine lacks what the message names. The test fails in CI, and
// is skipped elsewhere.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	if os.Getenv(variable) == "" {
		t.Skip(message)
	} else {
		t.Fatal(message, "(failing because "+variable+" is set)")
	}
}

// longVariable is the environment variable by which make asks for the long tests.
const longVariable = "TINYKV_LONG"

// HasTime reports whether make or the flag -run has asked for the long tests, and for the large
// sizes of the others. It is false with -short.
func HasTime() bool {
	asked := os.Getenv(longVariable) != "" || flag.Lookup("test.run").Value.String() != ""
	return asked && !testing.Short()
}

// Long skips a test that takes long, unless [HasTime]. The reason names the command that runs the
// test.
func Long(t testing.TB, command string) {
	t.Helper()
	if !HasTime() {
		t.Skip("slow test: run " + command)
	}
}

// Size returns full if [HasTime], and otherwise short. A test takes its number of seeds or the size
// of its data from it.
func Size[T any](short, full T) T {
	if HasTime() {
		return full
	}
	return short
}
