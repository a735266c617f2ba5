// A run's options and its progress events.

package grade

import (
	"cmp"
	"regexp"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
)

// Limits for a test.
const (
	DefaultMemoryBytes = 3 << 29 // 1.5 GiB in total for all of a test's processes
	DefaultJobs        = 2       // more would make slow tests time out on a small machine
	// DefaultStartTimeout is generous because the machine may be busy.
	DefaultStartTimeout = 10 * time.Second
	// retryStartTimeout applies once a test binary has hung at startup, because the other binaries
	// probably import the package that hung.
	retryStartTimeout = 3 * time.Second
)

// Options describe a run. Root and Stages are required.
type Options struct {
	Root    string                           // the tree to grade
	Stages  []course.Stage                   // in report order
	Only    *regexp.Regexp                   // selects tests by name; nil means all
	First   func(stage, test string) bool    // selects tests to run first; does not affect the report order
	Jobs    int                              // concurrent tests; 0 means DefaultJobs
	Overlay func(stage string) overlay.Files // changes overlaid on the tree for a stage; nil means none
	// Table is the whole course, and Reference holds the reference's Go files and go.mod. If they
	// are set, the reference completes the tree, and after a failure Run searches for the stage at
	// fault. Both may be nil.
	Table     []course.Stage
	Reference overlay.Files
	Code      *combine.Code // the result of combine.Collect for these, if the caller has it; may be nil
	// Debugging makes Run build each stage once, without searching for the causes of failures. A
	// failure that the search might have excused is Unexplained.
	Debugging bool
	// Failed reports whether a stage failed its last run. The search tries such stages first.
	// Failed may be nil.
	Failed       func(stage string) bool
	Race         bool                    // build with the race detector, which needs a C compiler
	MemoryBytes  int64                   // 0: DefaultMemoryBytes
	HeadBytes    int                     // bytes to keep from the start of a test's output; 0 means 192 KiB
	StartTimeout time.Duration           // a test must begin within this time; 0 means DefaultStartTimeout
	Hidden       func(stage string) bool // reports whether the stage is from a hidden pack; nil means none is
	Env          []string                // added to the environment for go build and the tests
	// Untrusted hides the environment (except PATH, LANG and TZ) from the tests, because it may
	// contain secrets. If the system allows it, it also hides other processes and all files but
	// the test's own.
	Untrusted bool
	Cache     Cache                           // may be zero; not for use with Only, Race, Args or TraceDir
	Args      []string                        // added to the arguments of each test's process, for example -seed=7
	TraceDir  string                          // directory in the tree for traces of failed runs; "" means none
	Replay    func(stage, test string) string // returns a command that reruns the test; nil means make project…
	Observe   func(Event)                     // receives progress events, one call at a time; may be nil
}

// Event is a step in a run. One of Building, Built, Hangs, Started, Done and Blaming is set.
type Event struct {
	Stage    string
	Building bool        // the tests are about to be compiled
	Built    bool        // compilation has finished; Err is set if it failed
	Err      string      // with Built: the compiler's messages
	Hangs    string      // the program hangs before its first test, so the stage's remaining tests are not run
	Started  string      // the named test is starting
	Done     *TestResult // a test has finished; do not modify the result
	Open     bool        // with Done: the stage's points may still change because of this result
	Blaming  bool        // the search for the stage at fault takes a step
}

func (o Options) withDefaults() Options {
	if o.Jobs <= 0 {
		o.Jobs = DefaultJobs
	}
	o.MemoryBytes = cmp.Or(o.MemoryBytes, DefaultMemoryBytes)
	o.HeadBytes = cmp.Or(o.HeadBytes, outputHeadBytes)
	o.StartTimeout = cmp.Or(o.StartTimeout, DefaultStartTimeout)
	if o.Overlay == nil {
		o.Overlay = func(string) overlay.Files { return nil }
	}
	if o.Hidden == nil {
		o.Hidden = func(string) bool { return false }
	}
	if o.First == nil {
		o.First = func(_, _ string) bool { return false }
	}
	if o.Failed == nil {
		o.Failed = func(string) bool { return false }
	}
	if o.Replay == nil {
		o.Replay = func(stage, test string) string { return course.Stage{ID: stage}.Command(test) }
	}
	return o
}
