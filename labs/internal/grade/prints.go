// Output from the code under test, such as a student's debug output.

package grade

import (
	"regexp"
	"strings"
)

// A randomized test runs the code thousands of times and reports one of those runs. It prints these
// lines around that run; see simkit.Reported. The grader can't import simkit, which defines flags.
const (
	reportedRunBegins = "=== the reported run begins"
	reportedRunEnds   = "=== the reported run ends"
)

var (
	// harnessLine matches a line that comes from a test but is not a t.Log or t.Error message.
	harnessLine = regexp.MustCompile(`^(=== Test| *--- (FAIL|SKIP): |figure ")`)
	// crashLine matches the first line that the runtime prints about a crash.
	crashLine = regexp.MustCompile(`^(panic: |fatal error: |runtime: |SIG[A-Z]+: |={18}$)`)
)

// printsIn returns the lines of a test's output that come from neither the test nor the runtime.
func printsIn(output string) string {
	var prints []string
	inMessage := false
	for line := range strings.SplitSeq(output, "\n") {
		if line == reportedRunEnds || crashLine.MatchString(line) {
			break
		}
		inMessage = blockLine.MatchString(line) || inMessage && strings.HasPrefix(line, blockIndent)
		if !inMessage && !harnessLine.MatchString(line) {
			prints = append(prints, line)
		}
	}
	return strings.Trim(strings.Join(prints, "\n"), "\n")
}
