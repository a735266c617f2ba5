package flaky

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/labs/internal/jsonfile"
)

// Dir is the directory of the records and of the output of failures, relative to the root of the tree.
const Dir = ".labs/flaky"

// timeout stops a package whose tests hang. The slowest package needs a tenth of it on an idle machine.
const timeout = "40m"

// Options describe a run. All fields but Jobs and Progress are required.
type Options struct {
	Root     string   // of the tree
	Patterns []string // packages, as the go command takes them
	Runs     int      // per package, including the runs already recorded
	Loops    int      // busy loops beside the tests
	Jobs     int      // packages at a time; 0: one for each processor
	// Progress is called when a package has been built or its tests have run, one call at a time; may be nil.
	Progress func(Step)
}

// Step is the progress of a run.
type Step struct {
	Round       int // 0: building
	Done, Total int // packages in this round
	Package     string
	Failed      []string // tests of Package
}

// Record is the result of all runs of a package's tests.
type Record struct {
	Package  string         `json:"package"`
	Program  string         `json:"program"` // hash of the test binary
	Runs     int            `json:"runs"`
	Seconds  float64        `json:"seconds"` // of the last run
	Failures map[string]int `json:"failures"`

	dir    string // of the package
	binary string
}

// Output returns the name of the file with the output of the first run in which the test failed, relative to the root.
func (r *Record) Output(test string) string {
	return filepath.Join(filepath.FromSlash(Dir), strings.ReplaceAll(r.Package, "/", "_")+"-"+test+".txt")
}

// runner is the state of Run.
type runner struct {
	Options
	stored map[string]*Record // by package; also of packages that this run does not select

	mu sync.Mutex // guards stored and its records, and calls of Progress
}

// Run runs the tests until each package has Options.Runs runs, and returns the records of the packages, sorted. If ctx
// is cancelled, the next call continues.
func Run(ctx context.Context, opts Options) ([]*Record, error) {
	r := &runner{Options: opts, stored: map[string]*Record{}}
	if _, err := jsonfile.Read(r.path("records.json"), &r.stored); err != nil {
		return nil, fmt.Errorf("read the records of earlier runs: %w: remove %s", err, Dir)
	}
	packages, err := r.list(ctx)
	if err != nil {
		return nil, err
	}
	// The go command doesn't relink an up-to-date binary, so an interrupted run resumes quickly.
	programs := r.path("programs")
	if err := os.MkdirAll(programs, 0o755); err != nil {
		return nil, err
	}
	jobs := opts.Jobs
	if jobs <= 0 {
		jobs = runtime.GOMAXPROCS(0)
	}
	if err := r.each(ctx, jobs, 0, packages, r.build); err != nil {
		return packages, err
	}
	defer busy(opts.Loops)()
	for round := 1; round <= opts.Runs; round++ {
		next := slices.DeleteFunc(slices.Clone(packages), func(p *Record) bool { return p.Runs >= round })
		slices.SortStableFunc(next, func(a, b *Record) int { return int(b.Seconds - a.Seconds) }) // slowest first
		if err := r.each(ctx, jobs, round, next, r.test); err != nil {
			return packages, err
		}
	}
	return packages, os.RemoveAll(programs)
}

func (r *runner) path(name string) string {
	return filepath.Join(r.Root, filepath.FromSlash(Dir), name)
}

// each calls do for all packages, some at a time, and reports progress. It returns the first error, or ctx.Err().
func (r *runner) each(ctx context.Context, jobs, round int, packages []*Record,
	do func(context.Context, *Record) ([]string, error),
) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(jobs)
	done := 0
	for _, p := range packages {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			failed, err := do(ctx, p)
			if err != nil {
				return err
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			done++
			if r.Progress != nil {
				r.Progress(Step{Round: round, Done: done, Total: len(packages), Package: p.Package, Failed: failed})
			}
			return jsonfile.Write(r.path("records.json"), r.stored)
		})
	}
	return group.Wait()
}

// list returns the packages that have tests, with their records.
func (r *runner) list(ctx context.Context) ([]*Record, error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}"
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-f", format}, r.Patterns...)...)
	cmd.Dir = r.Root
	var messages strings.Builder
	cmd.Stderr = &messages
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages: %w\n%s", err, messages.String())
	}
	var packages []*Record
	for line := range strings.Lines(string(output)) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		if r.stored[name] == nil {
			r.stored[name] = &Record{Package: name}
		}
		r.stored[name].dir = dir
		packages = append(packages, r.stored[name])
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("no package of %s has tests", strings.Join(r.Patterns, " "))
	}
	return packages, nil
}

// build compiles the tests of a package. If the program differs from the one in the record, the record begins again.
func (r *runner) build(ctx context.Context, p *Record) ([]string, error) {
	p.binary = filepath.Join(r.path("programs"), strings.ReplaceAll(p.Package, "/", "_")+".test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", p.binary, p.Package)
	cmd.Dir = r.Root
	if output, err := cmd.CombinedOutput(); err != nil {
		return nil, errors.Join(ctx.Err(), fmt.Errorf("build the tests of %s: %w\n%s", p.Package, err, output))
	}
	file, err := os.Open(p.binary)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return nil, err
	}
	program := hex.EncodeToString(hash.Sum(nil))
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Program != program {
		for test := range p.Failures {
			os.Remove(filepath.Join(r.Root, p.Output(test)))
		}
		p.Program, p.Runs, p.Failures = program, 0, map[string]int{}
	}
	return nil, nil
}

// test runs the tests of a package once and returns those that failed.
func (r *runner) test(ctx context.Context, p *Record) ([]string, error) {
	output, err := os.Create(p.binary + ".txt") // not a pipe, which a leftover process would keep open
	if err != nil {
		return nil, err
	}
	defer output.Close()
	cmd := exec.CommandContext(ctx, p.binary, "-test.short", "-test.timeout="+timeout, "-test.paniconexit0")
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, output, output
	start := time.Now()
	err = cmd.Run()
	seconds := time.Since(start).Seconds()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil && !errors.As(err, &exit):
		return nil, err
	case exit != nil && exit.String() == "signal: interrupt": // ctrl-C: ctx will be cancelled soon
		return nil, context.Canceled
	}
	var failed []string
	var text []byte
	if err != nil {
		if text, err = os.ReadFile(output.Name()); err != nil {
			return nil, err
		}
		failed = failedTests(string(text))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p.Runs, p.Seconds = p.Runs+1, seconds
	for _, test := range failed {
		if p.Failures[test]++; p.Failures[test] == 1 {
			if err := os.WriteFile(filepath.Join(r.Root, p.Output(test)), text, 0o644); err != nil {
				return nil, err
			}
		}
	}
	return failed, nil
}

var (
	failLine  = regexp.MustCompile(`(?m)^--- FAIL: (\S+)`)
	testFrame = regexp.MustCompile(`\.(Test\w+)[.(]`)
)

// noTest stands for a failure that can't be attributed to a test.
const noTest = "process"

// failedTests returns the tests that failed, from the output of a package. A crash prints no FAIL line for its test, so in that
// case it returns the first test in the stack traces.
func failedTests(output string) []string {
	failed := map[string]bool{}
	for _, m := range failLine.FindAllStringSubmatch(output, -1) {
		failed[m[1]] = true
	}
	if len(failed) == 0 {
		failed[noTest] = true
		if m := testFrame.FindStringSubmatch(output); m != nil {
			failed = map[string]bool{m[1]: true}
		}
	}
	return slices.Sorted(maps.Keys(failed))
}

// busy starts loops that each occupy a processor, and returns a function that ends them.
func busy(loops int) (stop func()) {
	before := runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + loops)
	var over atomic.Bool
	for range loops {
		go func() {
			for !over.Load() {
			}
		}()
	}
	return func() {
		over.Store(true)
		runtime.GOMAXPROCS(before)
	}
}
