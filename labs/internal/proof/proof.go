// Run: the checks, and the order in which they run.

package proof

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// Problem is a mistake in the course.
type Problem struct {
	Stage string // "1a"
	Check string // "red"
	Text  string // what is wrong, where, and how to fix it
}

// String returns the problem as text, which spans several lines if it contains compiler messages.
func (p Problem) String() string { return p.Stage + " " + p.Check + ": " + p.Text }

// Options describe a run. Reference and Table are required.
type Options struct {
	Reference overlay.Files
	Table     []course.Stage                   // the whole course
	Stages    []course.Stage                   // stages to check; nil means all
	Only      []string                         // check names; nil means all
	Guided    bool                             // the checks use guided workspaces
	Pause     time.Duration                    // if positive, each session also runs with this pause
	Logf      func(format string, args ...any) // called with the result of each check; may be nil
}

// check is a check that runs on a stage. An error means that it could not run.
type check struct {
	name string
	run  func(ctx context.Context, p *prover, s course.Stage) (problems []string, err error)
}

// checks is ordered from fastest to slowest.
var checks = []check{
	{name: "table", run: checkTable},
	{name: "handout", run: checkHandout},
	{name: "guided", run: checkGuided},
	{name: "secret", run: checkSecret},
	{name: "starter", run: checkStarter},
	{name: "red", run: checkRed},
	{name: "empty", run: checkEmpty},
	{name: "first", run: checkFirst},
	{name: "steps", run: checkSteps},
	{name: "green", run: checkGreen},
	{name: "commands", run: checkCommands},
	{name: "play", run: checkPlay},
	{name: "failures", run: checkFailures},
}

// Checks returns the names of the checks in the order they run.
func Checks() []string {
	var names []string
	for _, c := range checks {
		names = append(names, c.name)
	}
	return names
}

// prover holds the state of a run.
type prover struct {
	Options
	root string // a copy of the reference on disk
	dir  string // the temporary directory that contains root

	playground *playground // for checkPlay; nil before its first stage

	// Caches. The starters for any two stages have most files in common.
	stubs  map[string]overlay.Files // by stage
	tokens map[string][]byte        // the result of tokensOf, by file content
	names  *nameTable               // the names in the starter for the whole course
}

// setup returns the setup for a workspace that starts at the stage.
func (p *prover) setup(s course.Stage) workspace.Setup {
	return workspace.Setup{From: s.ID, Guided: p.Guided}
}

// Run checks the stages and returns the problems it finds. An error means that a check could not
// run, for example because the go command is missing.
func Run(ctx context.Context, opts Options) (problems []Problem, err error) {
	if opts.Logf == nil {
		opts.Logf = func(string, ...any) {}
	}
	if opts.Stages == nil {
		opts.Stages = opts.Table
	}
	for _, name := range opts.Only {
		if !slices.Contains(Checks(), name) {
			return nil, fmt.Errorf("there is no check %q: use %s", name, strings.Join(Checks(), ", "))
		}
	}

	p, err := newProver(opts)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(p.dir)) }()
	for _, text := range course.Check(opts.Table) {
		problems = append(problems, Problem{Stage: "course", Check: "table", Text: text})
	}
	for _, c := range checks {
		if opts.Only != nil && !slices.Contains(opts.Only, c.name) {
			continue
		}
		found, err := p.runCheck(ctx, c)
		problems = append(problems, found...)
		if err != nil {
			return problems, err
		}
	}
	return problems, nil
}

// runCheck runs one check on each stage. On error, it also returns the problems from earlier
// stages.
func (p *prover) runCheck(ctx context.Context, c check) (problems []Problem, err error) {
	for _, s := range p.Stages {
		start := time.Now()
		found, err := c.run(ctx, p, s)
		if err == nil { // a cancelled check may be incomplete, even without an error
			err = ctx.Err()
		}
		if err != nil {
			return problems, fmt.Errorf("prove %s of stage %s: %w", c.name, s.ID, err)
		}
		for _, text := range found {
			problems = append(problems, Problem{Stage: s.ID, Check: c.name, Text: text})
		}
		p.Logf("%s", line(s.ID, c.name, found, time.Since(start)))
	}
	return problems, nil
}

// line formats the result of a check.
func line(stage, check string, found []string, took time.Duration) string {
	result := "ok"
	if len(found) > 0 {
		result = fmt.Sprintf("%d problem(s)", len(found))
	}
	text := fmt.Sprintf("%-4s %-9s %-13s %5.1f s", stage, check, result, took.Seconds())
	for _, f := range found {
		text += "\n     " + strings.ReplaceAll(f, "\n", "\n     ")
	}
	return text
}

// newProver copies the reference to a temporary directory, so that nothing changes during the run
// and files not tracked by git have no effect. Because of -trimpath, the two directories share the
// build cache.
func newProver(opts Options) (*prover, error) {
	dir, err := os.MkdirTemp("", "labs-proof-")
	if err != nil {
		return nil, err
	}
	p := &prover{Options: opts, dir: dir, root: filepath.Join(dir, "reference"),
		stubs: map[string]overlay.Files{}, tokens: map[string][]byte{}}
	if err := opts.Reference.WriteTo(p.root); err != nil {
		os.RemoveAll(dir)
		return nil, fmt.Errorf("copy the reference: %w", err)
	}
	return p, nil
}
