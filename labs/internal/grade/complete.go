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
	"io/fs"
	"maps"
	"os"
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
	// The student's own tests aren't built, so no declaration must be kept for their sake.
	maps.DeleteFunc(s.student, func(name string, _ []byte) bool { return isTestFile(name) })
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
	b, failures, err := r.compileAdapted(ctx, s, out)
	if len(failures) == 0 {
		return b, "", err
	}
	buildErr := failures[0]
	broken, err := r.firstBroken(failures, s.student)
	if len(broken) == 0 {
		return nil, buildErr, err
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

// firstBroken looks at the messages of failed builds, in order, until some mention files that the
// student has added to a package with exercises. It returns changes that delete these files.
func (r *runner) firstBroken(failures []string, student overlay.Files) (overlay.Files, error) {
	// The map student lacks the files with a build constraint, but checkCode reads them too.
	var added []string
	for dir := range stageDirs(r.opts.Table) {
		names, err := fs.Glob(os.DirFS(r.opts.Root), dir+"/*.go")
		if err != nil {
			return nil, err
		}
		added = append(added, slices.DeleteFunc(names, r.opts.Reference.Has)...)
	}

	deletions := overlay.Files{}
	for _, messages := range failures {
		for _, name := range added {
			content, isListed := student[name]
			isDeleted := isListed && content == nil
			isMentioned := strings.Contains(messages, name+":") || strings.HasPrefix(messages, name+" ")
			if !isMentioned || isDeleted {
				continue
			}
			// Every stage in the package needs an init function, even though no code calls it.
			if !slices.ContainsFunc(syntaxOf(content).Decls, isInit) {
				deletions.Delete(name)
			}
		}
		if len(deletions) > 0 {
			break
		}
	}
	return deletions, nil
}

// compileAdapted is like compileReplaced, but keeps all the files that the student has added. If
// the code doesn't compile, it returns the compiler's messages for each build that it has tried.
func (r *runner) compileAdapted(ctx context.Context, s *stageRun, out string) (*binary, []string, error) {
	adapted, err := starter.Replace(s.student, r.opts.Reference, s.supplied)
	if err != nil {
		return nil, nil, err
	}
	files := starter.ReplaceFiles(s.student, r.opts.Reference, s.supplied)
	plain := &stageRun{Stage: s.Stage, changes: files.Over(s.changes)}
	s.changes = adapted.Over(s.changes)
	s.isAdapted = len(adapted.Changes(files)) > 0
	b, buildErr, err := compile(ctx, r.opts, s, out)
	if err != nil || buildErr == "" {
		return b, nil, err
	}
	if !s.isAdapted {
		return nil, []string{buildErr}, nil
	}

	// The error may be in a declaration that Replace kept unnecessarily, or kept only for an added
	// file. In the second case, this build fails in that file.
	b, plainErr, err := compile(ctx, r.opts, plain, out)
	if err != nil {
		return nil, nil, err
	}
	if plainErr != "" {
		return nil, []string{buildErr, plainErr}, nil
	}
	s.changes = plain.changes
	s.isAdapted = false
	return b, nil, nil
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
