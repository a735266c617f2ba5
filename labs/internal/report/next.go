// The next function that a student should write.

package report

import (
	"fmt"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// NextFunction returns a line naming a stage's first stub and the command that tests it. If the
// student ran a single test, the line names the stub where that test stopped, unless the stage
// prescribes the order of its functions. The result is "" if the stage has no stubs, or if a test
// failed, because the failure takes priority.
func NextFunction(s grade.StageResult) string {
	if !hasStubs(s) || HasFailure(s) {
		return ""
	}
	stub := s.Unimplemented[0]
	if len(s.Tests) == 1 && len(s.Tests[0].Unimplemented) > 0 && !s.Stage.Stepwise {
		stub = s.Tests[0].Unimplemented[0]
	}
	i := slices.IndexFunc(s.Stage.Functions, func(f course.Function) bool { return f.String() == stub })
	if i < 0 {
		return ""
	}
	command := "make project" + s.Stage.ID
	// Only a stepwise stage has a test that is known to need no later function. A test that called
	// this stub may well call another one next.
	if s.Stage.Stepwise {
		command += " RUN=" + s.Stage.Tests[i].Name
	}
	return fmt.Sprintf("next: write %s, then run %s", s.Stage.Functions[i].Name, command)
}
