// The reference completes a student's tree with the stages listed by [starter.Supplied].
//
// The tested stage may rely on the student's own design for those stages, such as a changed
// signature or a map that a later stage creates. So if it panics or doesn't compile, it gets a
// second attempt, in which the reference replaces only the stubs and the optimizations. Any other
// failure stands, because the student's later code may merely hide the mistake.

package grade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// compile compiles a stage's tests and sets s.changes.
func (r *runner) compile(ctx context.Context, s *stageRun, out string) (b *binary, buildErr string, err error) {
	s.changes = r.opts.Overlay(s.ID)
	if r.opts.Reference == nil {
		return compile(ctx, r.opts, s, out)
	}
	if s.student, err = starter.Read(r.opts.Root, r.opts.Table...); err != nil {
		return nil, "", err
	}
	s.supplied = starter.Supplied(s.student, r.opts.Table, AboutStage(s.ID))
	b, buildErr, err = r.compileReplaced(ctx, s, out)
	if err != nil || buildErr == "" {
		return b, buildErr, err
	}

	buildErr = explainBuild(buildErr, s)
	own, err := r.compileOwnDesign(ctx, s, out)
	if err != nil || own.binary == nil {
		return nil, buildErr, err
	}
	s.adopt(own, "does not compile")
	return own.binary, "", nil
}

// compileReplaced adds the reference's code for s.supplied to s.changes and compiles the result. If
// files that the student has added don't compile, it tries again without them, because the tested
// stage may not need them.
func (r *runner) compileReplaced(ctx context.Context, s *stageRun, out string) (*binary, string, error) {
	changes := s.changes // compileAdapted adds to s.changes
	b, buildErr, err := r.compileAdapted(ctx, s, out)
	broken := r.addedFilesIn(buildErr, s.student)
	if len(broken) == 0 {
		return b, buildErr, err
	}

	// The compiler doesn't report all errors at once, so this attempt may find more broken files.
	rest := &stageRun{
		Stage: s.Stage, changes: broken.Over(changes), student: broken.Over(s.student), supplied: s.supplied,
	}
	if b, _, err = r.compileReplaced(ctx, rest, out); b == nil {
		return nil, buildErr, err
	}
	s.changes = rest.changes
	s.student = rest.student
	s.isAdapted = rest.isAdapted
	s.leftOut = append(broken.Paths(), rest.leftOut...)
	return b, "", nil
}

// addedFilesIn returns changes that delete each file that the student has added and that the
// compiler's messages mention.
func (r *runner) addedFilesIn(messages string, student overlay.Files) overlay.Files {
	deletions := overlay.Files{}
	for name := range student {
		isAdded := student.Has(name) && !r.opts.Reference.Has(name)
		if isAdded && strings.Contains(messages, name+":") {
			deletions.Delete(name)
		}
	}
	return deletions
}

// compileAdapted is like compileReplaced, but keeps all the files that the student has added.
func (r *runner) compileAdapted(ctx context.Context, s *stageRun, out string) (*binary, string, error) {
	adapted, err := starter.Replace(s.student, r.opts.Reference, s.supplied)
	if err != nil {
		return nil, "", err
	}
	files := starter.ReplaceFiles(s.student, r.opts.Reference, s.supplied)
	plain := &stageRun{Stage: s.Stage, changes: files.Over(s.changes)}
	s.changes = adapted.Over(s.changes)
	s.isAdapted = len(adapted.Changes(files)) > 0
	b, buildErr, err := compile(ctx, r.opts, s, out)
	if err != nil || buildErr == "" || !s.isAdapted {
		return b, buildErr, err
	}

	// The error may be in a declaration that Replace kept unnecessarily.
	if b, _, err = compile(ctx, r.opts, plain, out); b == nil {
		return nil, buildErr, err
	}
	s.changes = plain.changes
	s.isAdapted = false
	return b, "", nil
}

// compileOwnDesign compiles the second attempt. The result has no binary if the code doesn't
// compile or is the same as in the first attempt.
func (r *runner) compileOwnDesign(ctx context.Context, s *stageRun, out string) (*stageRun, error) {
	changes, err := starter.ReplaceStubs(s.student, r.opts.Reference, s.supplied)
	if err != nil {
		return nil, err
	}
	own := &stageRun{Stage: s.Stage, changes: changes.Over(r.opts.Overlay(s.ID))}
	if slices.ContainsFunc(own.changes.Changes(s.changes).Paths(), r.importedBy(s)) {
		// For example, one slow stub defers every message, which would hide a missing wait.
		isExercise := func(other course.Stage) bool { return !other.IsOptimization() }
		own.supplied = slices.DeleteFunc(slices.Clone(s.supplied), isExercise)
		own.student = changes.Over(s.student)
		own.binary, own.buildErr, err = r.compileReplaced(ctx, own, out)
	}
	return own, err
}

// adopt makes the second attempt the one that counts. trouble says what went wrong in the first.
func (s *stageRun) adopt(own *stageRun, trouble string) {
	s.binary, s.changes = own.binary, own.changes
	s.leftOut = own.leftOut
	s.supplied = slices.DeleteFunc(s.supplied, func(other course.Stage) bool {
		return !other.IsOptimization() && len(starter.Unimplemented(s.student, other)) < len(other.Functions)
	})
	s.note = fmt.Sprintf("stage %s was tested with your own code for the later stages, because it %s with the "+
		"reference's. A bug in a later stage may therefore cost it points.", s.ID, trouble)
}

// hasCrashed reports whether a test crashed or its simulator caught a panic.
func hasCrashed(t TestResult) bool {
	return t.Outcome == Crashed || t.Seeded && strings.Contains(t.Message, "panic: ")
}

// tryOwnDesign makes the second attempt after tests have crashed, and adopts it if it scores
// higher.
func (r *runner) tryOwnDesign(ctx context.Context, s *stageRun) error {
	first := slices.IndexFunc(s.results, hasCrashed)
	if first < 0 {
		return nil
	}
	own, err := r.compileOwnDesign(ctx, s, s.binary.path+".own")
	if err != nil || own.binary == nil {
		return err
	}
	// Usually the tested stage is wrong, and one test is enough to show that.
	in := r.newInvestigation(s)
	if in.runner.runTest(ctx, own, s.tests[first]).Outcome == s.results[first].Outcome {
		return nil
	}

	gain := 0
	var cured course.Test
	for i, test := range s.tests {
		result := s.results[i]
		// A few hand-written tests also catch panics.
		if result.Outcome == Passed || hasCrashed(result) || strings.Contains(result.Message, "panic: ") {
			result = in.runner.runTest(ctx, own, test)
		}
		own.results = append(own.results, result)
		gain += result.Points - s.results[i].Points
		if result.Outcome == NotRun {
			return errors.New(result.Message)
		}
		if result.Points > s.results[i].Points {
			cured = test
		}
	}
	if gain > 0 && in.isRepeatable(ctx, own, cured) {
		s.results = own.results
		s.adopt(own, "crashes")
	}
	return in.fault
}

// explainBuild adds a hint to the compiler's messages if a replaced file may have caused them. The
// hint comes first because a long list of messages is truncated.
func explainBuild(messages string, s *stageRun) string {
	for _, stage := range s.supplied {
		for _, file := range stage.Files() {
			// The declarations after a syntax error are missing from the build.
			_, err := parse(file, s.student[file], 0)
			if err != nil && s.student.Has(file) && strings.Contains(messages, "undefined") {
				return err.Error() + "\n" + messages
			}
			if s.changes.Has(file) && strings.Contains(messages, file+":") {
				return fmt.Sprintf("%s comes from the reference while stage %s is being tested, except for the parts "+
					"your other code uses: keep the provided declarations unchanged\n%s", file, s.ID, messages)
			}
		}
	}
	return messages
}
