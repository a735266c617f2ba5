// labs mutants and labs variants: tests for the graded tests. A mutant is a buggy solution, and is
// "killed" if it fails a test. A variant is a correct solution with a different design, and must
// pass all tests. The corpus is the set of mutants or variants, and an entry is one of them.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(corpusCommand("mutants", mutant.Mutants, "Run mutants against the tests: each must be killed",
		`Run the mutants in labs/mutants against their stage's graded tests: each must make a test fail.

A surviving mutant means that a test is missing. The exit status is 0 if all were killed, except
those whose corpus entry explains why no test can kill them.`))
	register(corpusCommand("variants", mutant.Variants,
		"Run correct solutions with a different design: each must pass",
		`Run the correct programs in labs/variants against their stage's graded tests: all tests must pass.
One more variant is generated: in wrapped_errors, every function that students write wraps the
errors that it returns.

A rejected variant means that a test demands more than the contract does.`))
}

// corpusCommand returns the labs mutants or labs variants command.
func corpusCommand(name string, kind mutant.Kind, short, long string) *cobra.Command {
	run := corpusRun{kind: kind}
	var jsonFile string
	command := &cobra.Command{
		Use: name + " [STAGE...]", Short: short, Long: long,
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			if here.Student {
				return fmt.Errorf(
					"a workspace has no %s, because they contain solutions: run this in a clone of TinyKV",
					name)
			}
			run.cmd, run.root = cmd, here.Root
			run.killers = readKillers(here.Root)
			results, err := run.all(stages)
			if err != nil {
				return err
			}
			run.killers.write(here.Root)
			tableErr := mutant.Table(cmd.OutOrStdout(), results)
			var jsonErr error
			if jsonFile != "" { // write the file even if the table could not be printed
				jsonErr = writeCorpusJSON(jsonFile, kind, results)
			}
			if err := cmp.Or(tableErr, jsonErr); err != nil {
				return err
			}
			if !mutant.Good(results) {
				return errSilent
			}
			return nil
		}),
	}
	command.Flags().StringVar(&run.only, "name", "", "run only the entry with this `name`")
	command.Flags().StringVar(&run.tests, "run", "",
		"run only the tests whose names begin with one of these `prefixes`, such as TestGenerated")
	command.Flags().BoolVar(&run.allTests, "all", false,
		"run all tests against each entry, and list tests that never fail")
	command.Flags().IntVar(&run.runs, "runs", 1, "run each unseeded test this often: its points must not vary")
	command.Flags().IntVar(&run.jobs, "jobs", 2, "number of programs to build and test at a time")
	command.Flags().StringVar(&jsonFile, "json", "", "write the results to this `file`")
	return command
}

// corpusRun is a run of labs mutants or labs variants.
type corpusRun struct {
	cmd      *cobra.Command
	root     string
	kind     mutant.Kind
	only     string // the name of the only entry to run; "" means all
	tests    string // the comma-separated name prefixes of the tests to run
	jobs     int
	runs     int  // of each test
	allTests bool // run all tests against each entry
	killers  killers
}

// all runs the selected entries for each stage and returns their results.
func (c corpusRun) all(stages []course.Stage) ([]mutant.Result, error) {
	var all []mutant.Result
	found := false // whether c.only selects an entry in any stage
	for _, s := range stages {
		entries, err := c.entries(s)
		if err != nil {
			return nil, err
		}
		s.Tests = slices.DeleteFunc(slices.Clone(s.Tests), c.skips)
		if len(s.Tests) == 0 {
			return nil, fmt.Errorf("stage %s has no test whose name begins with %q", s.ID, c.tests)
		}
		entries = slices.DeleteFunc(entries, func(e mutant.Entry) bool { return c.only != "" && e.Name != c.only })
		found = found || len(entries) > 0
		results, err := c.stage(s, entries)
		if err != nil {
			return nil, err
		}
		all = append(all, results...)

		ranEverything := c.allTests && c.only == "" && len(entries) > 0
		unused := mutant.UnusedTests(s, results)
		if ranEverything && len(unused) > 0 {
			fmt.Fprintf(c.cmd.OutOrStdout(), "tests in %s that never failed: %s\n", s.ID, strings.Join(unused, ", "))
		}
	}
	if !found && c.only != "" {
		return nil, fmt.Errorf("there is no entry %q", c.only)
	}
	if !found {
		return nil, errors.New("these stages have no entries")
	}
	return all, nil
}

// entries returns all programs of the run's kind for a stage.
func (c corpusRun) entries(s course.Stage) ([]mutant.Entry, error) {
	entries, err := mutant.Load(c.root, c.kind, s)
	if err != nil {
		return nil, err
	}
	if c.kind != mutant.Variants {
		return entries, nil
	}
	wrapped, err := mutant.WrappedErrors(c.root, course.Stages())
	if err != nil {
		return nil, err
	}
	wrapped.Stage = s.ID
	return append(entries, wrapped), nil
}

// skips reports whether the run omits a test.
func (c corpusRun) skips(t course.Test) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(t.Name, prefix) }
	return !slices.ContainsFunc(strings.Split(c.tests, ","), begins)
}

// stage runs a stage's entries and prints progress to stderr.
func (c corpusRun) stage(s course.Stage, entries []mutant.Entry) ([]mutant.Result, error) {
	out := c.cmd.ErrOrStderr()
	var mu sync.Mutex
	done := 0
	lastRun := maps.Clone(c.killers) // a copy, because Done modifies c.killers while Run is reading
	return mutant.Run(c.cmd.Context(), mutant.Options{
		Root: c.root, Stage: s, Entries: entries, Runs: c.runs, Jobs: c.jobs, All: c.allTests, LastKill: lastRun.of,
		Done: func(r mutant.Result) {
			mu.Lock()
			defer mu.Unlock()
			done++
			c.killers.note(r)
			line := fmt.Sprintf("%s %d/%d  %s: %s %s", s.ID, done, len(entries), r.Entry.Name, r.Status, r.Test)
			c.progress(out, line, done == len(entries))
		},
	})
}

// progress prints a progress line. On a terminal it overwrites the previous line, and the last call
// just clears it.
func (c corpusRun) progress(out io.Writer, line string, last bool) {
	switch {
	case !canMoveCursor(out):
		fmt.Fprintln(out, line)
	case last:
		fmt.Fprint(out, clearLine)
	default:
		fmt.Fprint(out, clearLine+line)
	}
}

func writeCorpusJSON(file string, kind mutant.Kind, results []mutant.Result) error {
	out, err := os.Create(file)
	if err != nil {
		return fmt.Errorf("write the results: %w", err)
	}
	return cmp.Or(mutant.JSON(out, kind, results), out.Close())
}

// killers maps a mutant's "STAGE NAME" to the test that killed it in the last run, so that test can
// run first next time. It is only a cache, so file errors are ignored.
type killers map[string]string

const killersFile = ".labs/killers.json"

func readKillers(root string) killers {
	k := killers{}
	_, err := jsonfile.Read(filepath.Join(root, filepath.FromSlash(killersFile)), &k)
	if err != nil || k == nil {
		return killers{}
	}
	return k
}

func (k killers) of(e mutant.Entry) string { return k[e.Stage+" "+e.Name] }

// note records which test an entry failed, or forgets the entry if no test failed.
func (k killers) note(r mutant.Result) {
	if r.Outcome != "" && r.Outcome != grade.NotRun {
		k[r.Entry.Stage+" "+r.Entry.Name] = r.Test
	} else {
		delete(k, r.Entry.Stage+" "+r.Entry.Name)
	}
}

func (k killers) write(root string) {
	_ = jsonfile.Write(filepath.Join(root, filepath.FromSlash(killersFile)), k)
}
