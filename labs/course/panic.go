// The panic of a stub. Package starter generates it; the grader looks for it in the output of a
// test.

package course

import (
	"regexp"
)

// PanicText returns what the stub of a function panics with: "1a: snapshot.Get is not implemented".
func PanicText(stageID, function string) string {
	return stageID + ": " + function + " is not implemented"
}

// StubPanic matches a PanicText. Its groups are the stage and the function.
var StubPanic = regexp.MustCompile(`\b([0-9][0-9a-z]*): ([\pL_][\pL\pN_]*(?:\.[\pL_][\pL\pN_]*)?) is not implemented`)
