// Overlay: the student's code completed by the reference, for programs other than graded tests.

package grade

import (
	"context"
	"os"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
)

// LastRun returns StageResult.Fallback from a stage's last run, and the Fingerprint of what was
// tested. Both are empty if there was no such run.
type LastRun func(stage string) (counted Fallback, fingerprint string)

// Overlay returns the changes that put the reference's exercises in place of the supplied stages',
// and notices about any of the student's code that they leave out. opts must have Root, Table and
// Reference. Errors in the student's other code are left for the caller's build to report.
func Overlay(ctx context.Context, opts Options, supplied []course.Stage,
	lastRun LastRun) (overlay.Files, []string, error) {
	r, err := newRunner(opts)
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(r.scratch)
	program, err := r.code.Plan(supplied).Combine()
	if err != nil {
		return nil, nil, err
	}

	// The caller may need only one package, so an error in another must not stand in its way.
	var notices []string
	for _, dir := range program.DirsWithExtraCode() {
		inDir := func(s course.Stage) bool { return StageDirs([]course.Stage{s})[dir] }
		plans := map[Fallback]combine.Plan{
			"":        program.Plan,
			Reset:     program.Reset(filter(supplied, inDir)...),
			OwnDesign: program.OwnDesignIn(filter(supplied, inDir)...),
		}
		best, err := r.bestFallback(ctx, program, dir, plans[Reset], lastRun)
		if err != nil {
			return nil, nil, err
		}
		for _, f := range slices.Compact([]Fallback{best, "", Reset}) {
			mended, messages, err := plans[f].Compile(r.packageCompiler(ctx, dir))
			if err != nil {
				return nil, nil, err
			}
			if messages != "" {
				continue
			}
			program = mended
			switch f {
			case Reset:
				notices = append(notices, "built without your edits to the files of unfinished stages in "+dir)
			case OwnDesign:
				notices = append(notices, "built with your own code for the later and unfinished stages in "+dir)
			}
			break
		}
	}
	return program.Changes, append(notices, Notice("built without "+brokenCode, program.LeftOut())...), ctx.Err()
}

// bestFallback returns the combination that counts for the student's last stage in a package. Only
// the stage's tests can tell whether it needs the student's edits to later code or is broken by
// them. So they are run if the code is new to them, and if a reset would make a difference or their
// last run needed the student's own design.
func (r *runner) bestFallback(ctx context.Context, program *combine.Program, dir string, reset combine.Plan,
	lastRun LastRun) (Fallback, error) {
	own := filter(r.opts.Table, func(s course.Stage) bool {
		return StageDirs([]course.Stage{s})[dir] && r.code.IsEdited(s) && !program.Supplies(s)
	})
	if len(own) == 0 {
		return "", nil
	}
	opts := r.opts
	opts.Stages = own[len(own)-1:]
	counted, tested := lastRun(opts.Stages[0].ID)
	if tested != "" && tested == Fingerprint(opts.Root, r.code, opts.Stages[0], counted) {
		return counted, nil
	}
	if differs, err := program.DiffersFrom(reset, []string{dir}); err != nil || !differs && counted != OwnDesign {
		return "", err
	}
	report, err := Run(ctx, opts)
	if err != nil {
		return "", err
	}
	return report.Stages[0].Fallback, nil
}

// packageCompiler returns a compiler for one package. It also starts the package if later code
// runs at startup.
func (r *runner) packageCompiler(ctx context.Context, dir string) combine.Compiler {
	return func(p *combine.Program) (string, error) {
		if p.RunsExtraCodeAtStartup(append(r.code.OwnDirs(), dir)) {
			return r.start(ctx, p, []string{dir})
		}
		_, messages, err := r.goBuild(ctx, p.Changes, []string{"build"}, dir)
		return messages, err
	}
}
