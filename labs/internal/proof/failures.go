// The check of failing runs. It grades wrong programs (mutants) and follows the output as a student
// would: each printed path must exist, and each printed command must work.

package proof

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// wrongPrograms is how many mutants of a stage this check grades at most.
const wrongPrograms = 3

var (
	// printedPath matches the path of a file in the tree or in a temporary directory, such as
	// "labs/handouts/1a.md" or "$TMPDIR/traces/run.txt".
	printedPath = regexp.MustCompile(`(?:^|[\s=(])((?:\$TMPDIR)?[\w./-]*/[\w.-]+\.(?:go|md|txt|trace|html))\b`)
	// printedCommand matches a command after its label, and without a remark in parentheses. In
	// "again:  make project1a  (a remark)" its group is "make project1a".
	printedCommand = regexp.MustCompile(`(?:: +|  )((?:make|go run|go test) \S.*?)(?:  +\(.*)?$`)
	// repeatsFailure matches the commands that must show the same failure again.
	repeatsFailure = regexp.MustCompile(`^(make project|make replay|go test)`)
	// interactive matches the commands that don't end by themselves. They are run with
	// --dry-run, so that make only prints their recipes.
	interactive = regexp.MustCompile(`^make (watch|debug) `)
	// The grader shows one failure in full, and only names the others. shownFailure matches the row
	// "  ✗ TestGet ..." of that failure. Its group is the next line, which begins the message.
	shownFailure = regexp.MustCompile(`(?m)^  ✗ Test\w+ .*\n +(?:crashed: )?(.*)`)
	// varying matches the parts of such a first line that may differ between two runs: a leading
	// word with a colon, such as the name of a subtest, and all numbers.
	varying = regexp.MustCompile(`^\S+: |\d+`)
	// copyPrefix matches a prefix such as "mutant2_". mutant.Combine puts it before the file name
	// in the positions of a mutant's functions. The real file has no such prefix.
	copyPrefix = regexp.MustCompile(`\bmutant\d+_`)
)

// checkFailures grades wrong programs in a workspace, and follows each path and command of the
// output. One build has all the programs, and a variable of the environment selects one.
func checkFailures(ctx context.Context, p *prover, s course.Stage) (problems []string, err error) {
	entries, err := mutant.Load(p.root, mutant.Mutants, s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	entries = sample(p.Reference, s, slices.DeleteFunc(entries, mutant.Entry.InVariant))
	if len(entries) == 0 {
		return []string{mutant.Mutants.File(s) + " needs a mutant that changes only functions"}, nil
	}

	dir := filepath.Join(p.dir, "workspace-failures")
	defer os.RemoveAll(dir)
	if err := p.writeWrongPrograms(dir, s, entries); err != nil {
		return nil, err
	}
	f := &follower{dir: dir, done: map[string]bool{}}
	for i, e := range entries {
		f.environment = mutant.Selection(i)
		f.problems = nil
		f.grade(ctx, "make project"+s.ID)
		if err := f.gradeSeededTests(ctx, s); err != nil {
			return nil, err
		}
		for _, problem := range f.problems {
			problems = append(problems, "with the mutant "+e.Name+", "+problem)
		}
	}
	return problems, ctx.Err()
}

// sample returns mutants from the beginning, the middle and the end of a corpus, which are usually
// in different functions. It takes none that edits a file outside the stage's own, because the
// grader may rightly send the student to an earlier stage.
func sample(reference overlay.Files, s course.Stage, entries []mutant.Entry) (chosen []mutant.Entry) {
	isForeign := func(edit overlay.Edit) bool { return !slices.Contains(s.Files(), edit.File) }
	for part := range wrongPrograms {
		// Take the first mutant of this part that a test kills, and that fits into one program with
		// the mutants chosen so far.
		from := part * len(entries) / wrongPrograms
		to := (part + 1) * len(entries) / wrongPrograms
		for _, e := range entries[from:to] {
			if slices.ContainsFunc(e.Edits, isForeign) {
				continue
			}
			with := append(slices.Clone(chosen), e)
			if _, err := mutant.Combine(reference, with); err == nil && e.Survives == "" {
				chosen = with
				break
			}
		}
	}
	return chosen
}

// writeWrongPrograms writes a workspace that begins at the stage, with the mutants as its solution.
func (p *prover) writeWrongPrograms(dir string, s course.Stage, entries []mutant.Entry) error {
	files, err := workspace.Files(p.Reference, p.Table, p.setup(s))
	if err != nil {
		return err
	}
	for _, name := range s.Files() {
		files[name] = p.Reference[name]
	}
	changes, err := mutant.Combine(p.Reference, entries)
	if err != nil {
		return err
	}
	return changes.Over(files).WriteTo(dir)
}

// follower runs commands in a workspace, and then the commands that they print.
type follower struct {
	dir         string
	environment string          // selects the wrong program
	done        map[string]bool // the commands, and the kinds of seeded tests, that have run
	problems    []string
}

// gradeSeededTests runs failed tests that use a random seed, each with a command of its own. Such a
// test prints further paths and commands. A run of all tests doesn't show these, because it shows a
// simpler failure.
//
// There are two kinds of seeded tests: generated tests, which the name of the test marks, and
// simulations. Only one test of each kind is run, over all mutants of the stage.
func (f *follower) gradeSeededTests(ctx context.Context, s course.Stage) error {
	last, err := report.ReadLast(f.dir)
	if err != nil {
		return err
	}
	for _, t := range s.Tests {
		if !t.Seeded || !last.Failed(s.ID, t.Name) {
			continue
		}
		generated := strings.HasPrefix(t.Name, "TestGenerated")
		kind := fmt.Sprint("generated: ", generated) // a key of f.done
		timedOut := last.Tests[s.ID][t.Name].Outcome == grade.TimedOut
		switch {
		case timedOut && !generated: // only a generated test may time out: its goroutines can deadlock
			f.problems = append(f.problems, t.Name+" reaches its time limit: give it an event budget")
		case !timedOut && !f.done[kind]:
			f.done[kind] = true
			f.grade(ctx, fmt.Sprintf("make project%s RUN=%s", s.ID, t.Name))
		}
	}
	return nil
}

// grade runs a command that must show a failure, and follows its output.
func (f *follower) grade(ctx context.Context, command string) {
	output, _ := f.run(ctx, command)
	m := shownFailure.FindStringSubmatch(output)
	if m == nil {
		f.report(command, "shows no failure", output)
		return
	}
	f.follow(ctx, command, output, m[1])
}

// follow checks the output of a failing command, and runs each command that the output names. The
// argument failure is the first line of the failure's message. A command that repeats the test must
// show the same failure, and its output is followed in turn. Any other command must succeed.
func (f *follower) follow(ctx context.Context, command, output, failure string) {
	if n := strings.Count(output, "\n"); n > report.ScreenLines {
		f.report(command, fmt.Sprintf("prints %d lines, more than %d", n, report.ScreenLines), output)
	}
	for _, next := range f.read(command, output) {
		// A command that repeats the test runs once for each mutant. Any other runs only once.
		repeatsTest := repeatsFailure.MatchString(next)
		key := next
		if repeatsTest {
			key = f.environment + " " + next
		}
		if f.done[key] {
			continue
		}
		f.done[key] = true

		// An interactive command would never end, so make only checks that it has such a target.
		terminating := interactive.ReplaceAllString(next, "make --dry-run $1 ")
		again, failed := f.run(ctx, terminating)
		switch {
		case !repeatsTest:
			if failed {
				f.report(command, "prints "+next+", which fails", again)
			}
		case !failed || !shows(again, failure):
			f.report(command, fmt.Sprintf("prints %s, which does not show %q", next, failure), again)
		default:
			f.follow(ctx, next, again, failure)
		}
	}
}

// read checks that the paths of an output exist. It returns the commands of the output, and the
// command that replays each of its traces.
func (f *follower) read(command, output string) (commands []string) {
	for _, line := range strings.Split(output, "\n") {
		for _, m := range printedPath.FindAllStringSubmatch(line, -1) {
			file := copyPrefix.ReplaceAllString(m[1], "")
			if _, err := os.Stat(filepath.Join(f.dir, file)); err != nil {
				f.report(command, "names "+file+", which does not exist", output)
			} else if strings.HasSuffix(file, ".trace") && !strings.HasPrefix(command, "make replay") {
				commands = append(commands, "make replay FILE="+file)
			}
		}
		if m := printedCommand.FindStringSubmatch(line); m != nil {
			commands = append(commands, m[1])
		}
	}
	return commands
}

// shows reports whether an output has the first line of a failure, apart from its varying parts.
func shows(output, failure string) bool {
	for _, part := range varying.Split(failure, -1) {
		if !strings.Contains(output, strings.TrimSuffix(part, "…")) {
			return false
		}
	}
	// The loop has ignored all numbers, but the number of a violated invariant must be the same.
	rule := regexp.MustCompile(`INV-\w+\.\d+ `).FindString(failure)
	return strings.Contains(output, rule)
}

// run returns the output of a command, and whether the command has failed.
func (f *follower) run(ctx context.Context, command string) (output string, failed bool) {
	f.done[f.environment+" "+command] = true
	printed, err := runScript(ctx, f.dir, f.environment+" "+command, "")
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		f.report(command, err.Error(), string(printed))
	}
	return string(printed), err != nil
}

// report records a problem with a command, together with the end of an output.
func (f *follower) report(command, what, output string) {
	f.problems = append(f.problems, fmt.Sprintf("%s %s:\n%s", command, what, tail([]byte(output))))
}
