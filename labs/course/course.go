// The types of the table, and lookups in it.

package course

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Stage is an exercise of two to four hours with at most three new ideas.
type Stage struct {
	ID      string // "1a": unique, and its first character is the project
	Project int    // 1 for 1a and 1b
	Title   string // a few words
	Handout string // "labs/handouts/1a.md"
	// Functions has the entry points that the student writes, in the order of the handout's tasks.
	// Package starter finds the helpers that they use. Project 1 lists its helpers here too,
	// because its students get them as stubs from the start.
	Functions []Function
	TestDir   string // "labs/tests/1a": the package of the graded tests
	SuiteDir  string // a package with tests that TestDir only calls; empty if there is none
	Tests     []Test // in the order in which a student makes them pass
	Bonus     bool   // its project is complete without it
	Stepwise  bool   // Tests[i] passes as soon as Functions[0] to Functions[i] are written

	// Slow maps function names to the correct but slow bodies that a student starts from. It is nil
	// if the stubs panic.
	Slow map[string]string
}

// IsOptimization reports whether the student makes correct functions faster, instead of writing
// them.
func (s Stage) IsOptimization() bool { return s.Slow != nil }

// InDatabase reports whether the database runs the stage's code. Project 6 writes programs of its
// own.
func (s Stage) InDatabase() bool { return s.Project != 6 }

// Play returns the command that starts a database which runs the stage's code. The stage must be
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

// OffersHunt reports whether a student who has passed the stage is led to a bug hunt in it.
func (s Stage) OffersHunt() bool { return s.ID >= "2ab" }

// Command returns the command that runs one test of the stage. A seed can be appended as SEED=7.
func (s Stage) Command(test string) string {
	if s.ID == Together.ID {
		return fmt.Sprintf("make soak STAGE=%s RUN=%s SEEDS=1", s.ID, test)
	}
	return fmt.Sprintf("make project%s RUN=%s", s.ID, test)
}

// Walkthroughs returns the path of the file with the steps of the stage's solutions. A stage need
// not have one.
func (s Stage) Walkthroughs() string { return "labs/walkthroughs/" + s.ID + ".md" }

// GivenCode returns the path that the page of the stage's given code has in the book. The page is
// generated, so there is no such file.
func (s Stage) GivenCode() string { return strings.TrimSuffix(s.Handout, ".md") + ".code.md" }

// AlwaysGuided reports whether the stage's stubs contain their walkthroughs in every workspace.
func (s Stage) AlwaysGuided() bool { return s.Project == 1 }

// Function is a function of which the student gets a stub.
type Function struct {
	File string // "kv/engine/badger/snapshot.go", from the root of the tree
	Name string // "Open", or "snapshot.Get": the receiver's type without *, a dot, the name
}

// String returns "snapshot.Get in kv/engine/badger/snapshot.go".
func (f Function) String() string { return f.Name + " in " + f.File }

// Files returns the files of the stage's functions, sorted. A file belongs to one stage.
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
	TimeoutSeconds int    // 0: see Timeout
	Seeded         bool   // it runs seeds: it has the flags -seed, -seeds and -replay, and labs soak runs it
	Budget         bool   // it measures a cost, and the slow version of an optimization fails it
	RealTime       bool   // it runs real processes in real time, so its failure may not repeat

	// Repeats is the id of an earlier stage, or "". Such a test has no source of its own: the
	// grader generates it from that stage's tests (see Repeated). Except lists the tests to skip
	// because they need the optimization, separated by spaces.
	Repeats, Except string
}

// Repeated returns the earlier stage whose tests t repeats, without its seeded tests and without
// the tests in t.Except. ok is false if t.Repeats names no stage of the table.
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

// DefaultTestTimeout is the time limit of a test; a seeded test gets three times as long. Tests
// take at most a tenth of their limit; the rest is for slow machines.
const DefaultTestTimeout = 10 * time.Second

// Timeout returns the time limit of the test. The time in which it waits for a CPU or the
// disk does not count.
func (t Test) Timeout() time.Duration {
	switch {
	case t.TimeoutSeconds > 0:
		return time.Duration(t.TimeoutSeconds) * time.Second
	case t.Seeded:
		return 3 * DefaultTestTimeout
	}
	return DefaultTestTimeout
}

// Points returns the sum of the points of the stage's tests.
func (s Stage) Points() int {
	sum := 0
	for _, t := range s.Tests {
		sum += t.Points
	}
	return sum
}

// Stages returns all stages in order. The caller must not modify their slices and maps.
func Stages() []Stage { return slices.Clone(stages) }

// ByID returns the stage with this id.
func ByID(id string) (Stage, bool) {
	for _, s := range stages {
		if s.ID == id {
			return s, true
		}
	}
	return Stage{}, false
}

// Select returns the stages whose ids begin with one of the words, in order: "1" selects project 1,
// "2a" selects 2aa, 2ab and 2ac. Without words it returns all stages. It is an error if a word
// selects none.
func Select(words ...string) ([]Stage, error) { return SelectFrom(stages, words...) }

// SelectFrom is like Select with another table.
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

// Before returns the stages before the one with this id, or all if there is no such stage.
func Before(table []Stage, id string) []Stage {
	return slices.Clone(table[:index(table, id)])
}

// From returns the stage with this id and those after it, or none if there is no such stage.
func From(table []Stage, id string) []Stage {
	return slices.Clone(table[index(table, id):])
}

// After returns the stages after the one with this id, or none if there is no such stage.
func After(table []Stage, id string) []Stage {
	next := min(index(table, id)+1, len(table))
	return slices.Clone(table[next:])
}

// index returns the index of the stage with this id, or len(table) if there is no such stage.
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
