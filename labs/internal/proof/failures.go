// The check for failing runs. It grades buggy solutions (mutants) and follows the output as a
// student would: every printed path must exist, and every printed command must work.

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

// wrongPrograms is the maximum number of mutants this check grades per stage.
const wrongPrograms = 3

var (
	// printedPath matches the path of a file in the tree or in a temporary directory, such as
	// "labs/handouts/1a.md" or "$TMPDIR/traces/run.txt".
	printedPath = regexp.MustCompile(`(?:^|[\s=(])((?:\$TMPDIR)?[\w./-]*/[\w.-]+\.(?:go|md|txt|trace|html))\b`)
	// printedCommand matches the command after a label, excluding any remark in parentheses. In
	// "again: make project1a (a remark)" it captures "make project1a".
	printedCommand = regexp.MustCompile(`(?:: +|  )((?:make|go run|go test) \S.*?)(?:  +\(.*)?$`)
	// repeatsFailure matches the commands that must reproduce the failure.
	repeatsFailure = regexp.MustCompile(`^(make project|make replay|go test)`)
	// interactive matches the commands that don't exit on their own. They are run with --dry-run so
	// that make only prints their recipes.
	interactive = regexp.MustCompile(`^make (watch|debug) `)
	// The grader shows one failure in full and only names the others. shownFailure matches that
	// failure's " ✗ TestGet ..." row. It captures the next line, which is the first line of the
	// message.
	shownFailure = regexp.MustCompile(`(?m)^  ✗ Test\w+ .*\n +(?:crashed: )?(.*)`)
	// varying matches the parts of that first line that may differ between runs: a leading word
	// ending in a colon, such as a subtest name, and all numbers.
	varying = regexp.MustCompile(`^\S+: |\d+`)
	// copyPrefix matches a prefix such as "mutant2_". mutant.Combine prepends it to the file name
	// in positions within a mutant's functions. The real file has no such prefix.
	copyPrefix = regexp.MustCompile(`\bmutant\d+_`)
)

// checkFailures grades mutants in a workspace and follows each path and command in the output. A
// single build contains all the mutants, and an environment variable selects one.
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

// sample returns mutants from the beginning, middle and end of a corpus; these are usually in
// different functions. It skips any that edit a file outside the stage, because the grader may
// correctly send the student to an earlier stage.
func sample(reference overlay.Files, s course.Stage, entries []mutant.Entry) (chosen []mutant.Entry) {
	isForeign := func(edit overlay.Edit) bool { return !slices.Contains(s.Files(), edit.File) }
	for part := range wrongPrograms {
		// Take the first mutant in this part that is killed by a test and can be combined with the
		// mutants chosen so far.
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

// writeWrongPrograms writes a workspace that starts at the stage, with the mutants as its solution.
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

// follower runs commands in a workspace, and then runs the commands they print.
type follower struct {
	dir         string
	environment string          // selects the mutant
	done        map[string]bool // the commands, and the kinds of seeded tests, that have already run
	problems    []string
}

// gradeSeededTests reruns failed tests that use a random seed, each with a separate command. Such a
// test prints additional paths and commands. A full test run doesn't show these, because it shows a
// simpler failure instead.
//
// There are two kinds of seeded tests: generated tests, which are identified by name, and
// simulations. Only one test of each kind is run per stage, not one per mutant.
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
		kind := fmt.Sprint("generated: ", generated) // a key in f.done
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

// follow checks the output of a failing command and runs each command named in it. failure is the
// first line of the failure message. A command that reruns the test must show the same failure, and
// its output is followed in turn. Any other command must succeed.
func (f *follower) follow(ctx context.Context, command, output, failure string) {
	if n := strings.Count(output, "\n"); n > report.ScreenLines {
		f.report(command, fmt.Sprintf("prints %d lines, more than %d", n, report.ScreenLines), output)
	}
	for _, next := range f.read(command, output) {
		// A command that reruns the test runs once per mutant. Any other command runs only once.
		repeatsTest := repeatsFailure.MatchString(next)
		key := next
		if repeatsTest {
			key = f.environment + " " + next
		}
		if f.done[key] {
			continue
		}
		f.done[key] = true

		// An interactive command would never exit, so make only checks that the target exists.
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

// read checks that the paths in output exist. It returns the commands in output, plus a command to
// replay each trace mentioned there.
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

// shows reports whether output contains the first line of a failure, ignoring the parts that vary.
func shows(output, failure string) bool {
	for _, part := range varying.Split(failure, -1) {
		if !strings.Contains(output, strings.TrimSuffix(part, "…")) {
			return false
		}
	}
	// The loop ignores all numbers, but the number of a violated invariant must match.
	rule := regexp.MustCompile(`INV-\w+\.\d+ `).FindString(failure)
	return strings.Contains(output, rule)
}

// run returns a command's output and whether the command failed.
func (f *follower) run(ctx context.Context, command string) (output string, failed bool) {
	f.done[f.environment+" "+command] = true
	printed, err := runScript(ctx, f.dir, f.environment+" "+command, "")
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		f.report(command, err.Error(), string(printed))
	}
	return string(printed), err != nil
}

// report records a problem with a command, along with the end of the output.
func (f *follower) report(command, what, output string) {
	f.problems = append(f.problems, fmt.Sprintf("%s %s:\n%s", command, what, tail([]byte(output))))
}
