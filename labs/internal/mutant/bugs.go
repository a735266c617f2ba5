// Real bugs that TinyKV once had. When the fix for one is reverted, a test that generates random
// faults must find the bug again.

package mutant

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"tinykv/labs/internal/overlay"
)

// Bug is a mutant that reintroduces a real bug, along with the test that should find it. The test
// must not have been written specifically for this bug.
type Bug struct {
	Entry
	Package string   `toml:"package"` // such as "./kv/sim"
	Test    string   `toml:"test"`    // a pattern for go test -run
	Flags   []string `toml:"flags"`   // flags for the test binary, such as the number of seeds
}

// LoadBugs reads and validates the files in labs/bugs. It doesn't check that the edits apply to the
// reference.
func LoadBugs(root string) (bugs []Bug, err error) {
	names, err := filepath.Glob(filepath.Join(root, "labs", "bugs", "*.toml"))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		var file struct{ Bug []Bug }
		meta, err := toml.DecodeFile(name, &file)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if unknown := meta.Undecoded(); len(unknown) > 0 {
			return nil, fmt.Errorf("%s: unknown key %s", name, unknown[0])
		}
		for _, b := range file.Bug {
			b.Kind = Mutants
			problem := b.check()
			namesItsTest := b.Package != "" && b.Test != ""
			if b.Survives == "" && !namesItsTest {
				problem = "it needs a package and a test"
			}
			if problem != "" {
				return nil, fmt.Errorf("%s: bug %q: %s", name, b.Name, problem)
			}
			bugs = append(bugs, b)
		}
	}
	return bugs, nil
}

// Finding is the result of searching for a bug.
type Finding struct {
	Found   bool
	Seed    string        // the first seed named in the failure, or "" if there is none
	CPU     time.Duration // the test's CPU time, excluding the build
	Message string        // the output, starting at the failure
}

var (
	// failure matches the first line of a failure in a test binary's output.
	failure = regexp.MustCompile(`(?m)^\s*(--- FAIL|panic:)`)
	// failedSeed matches "seed 7", "seed=7", and the "SEED=7" in a stage's replay command.
	failedSeed = regexp.MustCompile(`(?i)seed[ =](\d+)`)
)

// Search builds the test with the bug applied and runs it until it fails, passes or reaches
// timeout. It returns an error if the edits don't apply or don't compile.
func (b *Bug) Search(ctx context.Context, root string, timeout time.Duration) (Finding, error) {
	dir, err := os.MkdirTemp("", "bug")
	if err != nil {
		return Finding{}, err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "search.exe")
	if err := b.build(ctx, root, program); err != nil {
		return Finding{}, fmt.Errorf("bug %s: %w", b.Name, err)
	}

	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	args := append([]string{"-test.run", b.Test, "-test.failfast"}, b.Flags...)
	test := exec.CommandContext(limited, program, args...)
	test.Dir = filepath.Join(root, b.Package)
	test.WaitDelay = time.Second
	test.Env = append(os.Environ(), "TMPDIR="+dir) // for its traces
	output, err := test.CombinedOutput()
	if test.ProcessState == nil || ctx.Err() != nil {
		return Finding{}, errors.Join(err, ctx.Err())
	}

	f := Finding{CPU: test.ProcessState.UserTime() + test.ProcessState.SystemTime()}
	if err == nil || limited.Err() != nil {
		return f, nil // the test passed or timed out
	}
	at := failure.FindIndex(output)
	if at == nil {
		return f, fmt.Errorf("bug %s: its test does not run: %w\n%s", b.Name, err, output)
	}
	f.Found = true
	f.Message = strings.TrimSpace(string(output[at[0]:]))
	if m := failedSeed.FindStringSubmatch(f.Message); m != nil {
		f.Seed = m[1]
	}
	return f, nil
}

// build compiles the tests in b.Package with the bug applied. program is the output file.
func (b *Bug) build(ctx context.Context, root, program string) error {
	tree, err := overlay.Read(root)
	if err != nil {
		return err
	}
	changes, err := overlay.Apply(tree, b.Edits)
	if err != nil {
		return err
	}
	messages, err := overlay.Go(ctx, root, changes, "test", "-c", "-vet=off", "-o", program, b.Package)
	if messages != "" {
		return fmt.Errorf("build %s:\n%s", b.Package, messages)
	}
	return err
}
