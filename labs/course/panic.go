// A stub's panic. Package starter generates it, and the grader looks for it in test output.

package course

import (
	"regexp"
)

// PanicText returns the message a function's stub panics with: "1a: snapshot.Get is not
// implemented".
func PanicText(stageID, function string) string {
	return stageID + ": " + function + " is not implemented"
}

// StubPanic matches a PanicText. It captures the stage and the function.
var StubPanic = regexp.MustCompile(`\b([0-9][0-9a-z]*): ([\pL_][\pL\pN_]*(?:\.[\pL_][\pL\pN_]*)?) is not implemented`)
