// The table's types and lookup functions.

package course

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Stage is an exercise that should take two to four hours and teach only a few new ideas.
type Stage struct {
	ID      string // "1a": unique; the first character is the project
	Project int    // 1 for 1a and 1b
	Title   string // a few words
	Handout string // "labs/handouts/1a.md"
	// Functions lists the entry points that the student writes, in the order of the handout's
	// tasks. Package starter finds the helpers they use. Project 1 lists its helpers here too,
	// because students get them as stubs from the start.
	Functions []Function
	TestDir   string // "labs/tests/1a": the package with the graded tests
	SuiteDir  string // a package of tests that TestDir merely calls; empty if none
	Tests     []Test // in the order a student makes them pass
	Bonus     bool   // the project is complete without this stage
	Stepwise  bool   // Tests[i] passes once Functions[0] through Functions[i] are written

	// Slow maps function names to the correct but slow bodies that a student starts from. It is nil
	// if the stubs panic.
	Slow map[string]string
}

// IsOptimization reports whether the student speeds up correct functions instead of writing them.
func (s Stage) IsOptimization() bool { return s.Slow != nil }

// InDatabase reports whether the database runs the stage's code. Project 6 builds standalone
// programs.
func (s Stage) InDatabase() bool { return s.Project != 6 }

// Play returns the command that starts a database running the stage's code. The stage must satisfy
// [Stage.InDatabase].
func (s Stage) Play() string {
	switch {
	case s.Project == 1: // clusters use Pebble
		return "make play ENGINE=badger"
	case s.ID == "5d":
		return "make play WITH=async-apply"
	}
	return "make play"
}

// OffersHunt reports whether a student who has passed the stage is offered a bug hunt in it.
func (s Stage) OffersHunt() bool { return s.ID >= "2ab" }

// Command returns the command that runs one of the stage's tests. A seed can be appended, as in
// SEED=7.
func (s Stage) Command(test string) string {
	if s.ID == Together.ID {
		return fmt.Sprintf("make soak STAGE=%s RUN=%s SEEDS=1", s.ID, test)
	}
	return fmt.Sprintf("make project%s RUN=%s", s.ID, test)
}

// Walkthroughs returns the path of the file with the stage's step-by-step solutions. The file may
// not exist.
func (s Stage) Walkthroughs() string { return "labs/walkthroughs/" + s.ID + ".md" }

// GivenCode returns the path of the stage's provided code page in the book. The page is generated,
// so no such file exists.
func (s Stage) GivenCode() string { return strings.TrimSuffix(s.Handout, ".md") + ".code.md" }

// AlwaysGuided reports whether the stage's stubs contain their walkthroughs in every workspace.
func (s Stage) AlwaysGuided() bool { return s.Project == 1 }

// Function is a function that the student gets as a stub.
type Function struct {
	File string // "kv/engine/badger/snapshot.go", relative to the tree root
	Name string // "Open" or "snapshot.Get": the receiver type without *, a dot, and the name
}

// String returns "snapshot.Get in kv/engine/badger/snapshot.go".
func (f Function) String() string { return f.Name + " in " + f.File }

// Files returns the files containing the stage's functions, sorted. Each file belongs to one stage.
func (s Stage) Files() []string {
	var files []string
	for _, f := range s.Functions {
		files = append(files, f.File)
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// Test is a graded test.
type Test struct {
	Name           string // "TestSnapshotNeverChanges"
	Points         int    // at least 1
	TimeoutSeconds int    // if 0, see Timeout
	Seeded         bool   // runs seeds: takes the -seed, -seeds and -replay flags and is run by labs soak
	Budget         bool   // measures a cost; the slow version of an optimization fails it
	RealTime       bool   // runs real processes in real time, so a failure may not reproduce

	// Repeats is the id of an earlier stage, or "". If it is set, the test has no source of its
	// own: the grader generates it from that stage's tests (see Repeated). Except is a
	// space-separated list of tests to skip because they need the optimization.
	Repeats, Except string
}

// Repeated returns the earlier stage whose tests t repeats, minus its seeded tests and those in
// t.Except. ok is false if t.Repeats doesn't name a stage in the table.
func (t Test) Repeated(table []Stage) (earlier Stage, ok bool) {
	i := index(table, t.Repeats)
	if i == len(table) {
		return Stage{}, false
	}
	earlier = table[i]
	earlier.Tests = slices.DeleteFunc(slices.Clone(earlier.Tests), func(e Test) bool {
		return e.Seeded || slices.Contains(strings.Fields(t.Except), e.Name)
	})
	return earlier, true
}

// DefaultTestTimeout is the time limit for a test; a seeded test gets three times as long. Tests
// take at most a tenth of their limit; the rest is a margin for slow machines.
const DefaultTestTimeout = 10 * time.Second

// Timeout returns the test's time limit. Time spent waiting for a CPU or the disk does not count.
func (t Test) Timeout() time.Duration {
	switch {
	case t.TimeoutSeconds > 0:
		return time.Duration(t.TimeoutSeconds) * time.Second
	case t.Seeded:
		return 3 * DefaultTestTimeout
	}
	return DefaultTestTimeout
}

// Points returns the total points for the stage's tests.
func (s Stage) Points() int {
	sum := 0
	for _, t := range s.Tests {
		sum += t.Points
	}
	return sum
}

// Stages returns all stages in order. The caller must not modify their slices and maps.
func Stages() []Stage { return slices.Clone(stages) }

// ByID returns the stage with the given id.
func ByID(id string) (Stage, bool) {
	for _, s := range stages {
		if s.ID == id {
			return s, true
		}
	}
	return Stage{}, false
}

// Select returns, in order, the stages whose ids begin with one of the words: "1" selects project
// 1, and "2a" selects 2aa, 2ab and 2ac. With no words, it returns all stages. It is an error if a
// word matches no stage.
func Select(words ...string) ([]Stage, error) { return SelectFrom(stages, words...) }

// SelectFrom is like Select but uses the given table.
func SelectFrom(table []Stage, words ...string) ([]Stage, error) {
	if len(words) == 0 {
		return slices.Clone(table), nil
	}
	wanted := make([]bool, len(table))
	for _, word := range words {
		known := false
		for i, s := range table {
			if word != "" && strings.HasPrefix(s.ID, word) {
				wanted[i] = true
				known = true
			}
		}
		if !known {
			return nil, fmt.Errorf("there is no stage %q: use one of %s", word, strings.Join(ids(table), ", "))
		}
	}
	var selected []Stage
	for i, s := range table {
		if wanted[i] {
			selected = append(selected, s)
		}
	}
	return selected, nil
}

// Before returns the stages that precede stage id, or all stages if there is no such stage.
func Before(table []Stage, id string) []Stage {
	return slices.Clone(table[:index(table, id)])
}

// From returns stage id and the stages after it, or none if there is no such stage.
func From(table []Stage, id string) []Stage {
	return slices.Clone(table[index(table, id):])
}

// After returns the stages that follow stage id, or none if there is no such stage.
func After(table []Stage, id string) []Stage {
	next := min(index(table, id)+1, len(table))
	return slices.Clone(table[next:])
}

// index returns the index of stage id, or len(table) if there is no such stage.
func index(table []Stage, id string) int {
	for i, s := range table {
		if s.ID == id {
			return i
		}
	}
	return len(table)
}

func ids(table []Stage) []string {
	var all []string
	for _, s := range table {
		all = append(all, s.ID)
	}
	return all
}
