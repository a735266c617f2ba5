// The reference completes a learner's tree with the stages that [starter.Supplied] names.
//
// The tested stage may rely on the learner's own design of those stages: on a changed signature, or
// on a field that a later stage keeps up to date. So if it doesn't compile or fails, it gets a second
// attempt, in which the reference replaces only the stubs.

package grade

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/internal/starter"
)

// ownDesign is the notice about a second attempt. Its arguments are the stage and the reason.
const ownDesign = "stage %s was tested with your own code for the later stages, because it %s with the " +
	"reference's. So a mistake in a later stage can cost its points"

// compile compiles a stage's tests, and sets s.changes.
func (r *runner) compile(ctx context.Context, s *stageRun, out string) (b *binary, buildErr string, err error) {
	s.changes = r.opts.Overlay(s.ID)
	if r.opts.Reference == nil {
		return compile(ctx, r.opts, s, out)
	}
	if s.learner, err = starter.Read(r.opts.Root, r.opts.Table...); err != nil {
		return nil, "", err
	}
	s.supplied = starter.Supplied(s.learner, r.opts.Table, AboutStage(s.ID))
	b, buildErr, err = r.compileReplaced(ctx, s, out)
	if err != nil || buildErr == "" {
		return b, buildErr, err
	}

	buildErr = explainBuild(buildErr, s)
	own, err := r.compileOwnDesign(ctx, s, out)
	if err != nil || own.binary == nil {
		return nil, buildErr, err
	}
	s.changes = own.changes
	s.note = fmt.Sprintf(ownDesign, s.ID, "does not compile")
	return own.binary, "", nil
}

// compileReplaced adds the reference's code for s.supplied to s.changes, and compiles the result.
func (r *runner) compileReplaced(ctx context.Context, s *stageRun, out string) (*binary, string, error) {
	adapted, err := starter.Replace(s.learner, r.opts.Reference, s.supplied)
	if err != nil {
		return nil, "", err
	}
	files := starter.ReplaceFiles(s.learner, r.opts.Reference, s.supplied)
	plain := &stageRun{Stage: s.Stage, changes: files.Over(s.changes)}
	s.changes = adapted.Over(s.changes)
	s.isAdapted = len(adapted.Changes(files)) > 0
	b, buildErr, err := compile(ctx, r.opts, s, out)
	if err != nil || buildErr == "" || !s.isAdapted {
		return b, buildErr, err
	}

	// The error may be in a declaration that Replace has kept without need.
	if b, _, err = compile(ctx, r.opts, plain, out); b == nil {
		return nil, buildErr, err
	}
	s.changes = plain.changes
	s.isAdapted = false
	return b, "", nil
}

// compileOwnDesign compiles the second attempt. The result has no binary if the code doesn't
// compile, or is the same as in the first attempt.
func (r *runner) compileOwnDesign(ctx context.Context, s *stageRun, out string) (*stageRun, error) {
	changes, err := starter.ReplaceStubs(s.learner, r.opts.Reference, s.supplied)
	if err != nil {
		return nil, err
	}
	own := &stageRun{Stage: s.Stage, changes: changes.Over(r.opts.Overlay(s.ID))}
	if slices.ContainsFunc(own.changes.Changes(s.changes).Paths(), r.importedBy(s)) {
		own.binary, own.buildErr, err = compile(ctx, r.opts, own, out)
	}
	return own, err
}

// passesWithOwnDesign makes the second attempt after tests have failed. If all tests pass in it, it
// replaces their results.
func (in *investigation) passesWithOwnDesign(ctx context.Context) bool {
	r, s := in.runner, in.stage
	own, err := r.compileOwnDesign(ctx, s, filepath.Join(r.scratch, "own.test"))
	in.fault = err
	if err != nil || own.binary == nil {
		return false
	}
	failed := slices.IndexFunc(s.results, s.isSuspicious)
	if !in.isRepeatable(ctx, own, s.tests[failed]) {
		return false
	}
	var results []TestResult
	for _, test := range s.tests {
		result := r.runTest(ctx, own, test)
		if result.Outcome != Passed || !own.binary.unchanged() {
			return false
		}
		results = append(results, result)
	}
	s.results = results
	s.note = fmt.Sprintf(ownDesign, s.ID, "fails")
	return true
}

// explainBuild adds a hint to the compiler's messages if a replaced file may have caused them. The
// hint comes first, because a long list of messages is cut.
func explainBuild(messages string, s *stageRun) string {
	for _, stage := range s.supplied {
		for _, file := range stage.Files() {
			// The declarations after a syntax error are missing from the build.
			_, err := parse(file, s.learner[file], 0)
			if err != nil && s.learner.Has(file) && strings.Contains(messages, "undefined") {
				return err.Error() + "\n" + messages
			}
			if s.changes.Has(file) && strings.Contains(messages, file+":") {
				return fmt.Sprintf("%s comes from the reference while stage %s is tested, except for what your "+
					"other code uses: keep the given declarations as they were\n%s", file, s.ID, messages)
			}
		}
	}
	return messages
}
