// Suite: the engine under test, and how its cases are run.

package enginetest

import (
	"cmp"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// Suite tests one kind of engine. Each method whose name begins with Test is a test case. The cases
// must not run in parallel, because some of them measure the process's memory usage.
type Suite struct {
	// Stage is the ID of the course stage that grades the cases, such as "1a", or empty. A failure
	// report uses it to print the command that replays the failure.
	Stage string

	// Open opens the engine whose data is in dir. The first call for a directory creates the
	// engine.
	Open func(t testing.TB, dir string) (engine.Engine, error)

	// InMemory places the directories in memory if there is room (see MemoryDir).
	InMemory bool

	// WaitTimeout limits how long to wait for Close. Zero means longWait.
	WaitTimeout time.Duration
}

// longWait is long enough for a busy machine. It also exceeds the time limit of the course's
// grader, which can report the line where a goroutine is looping.
const longWait = 2 * time.Minute

// waitTimeout returns WaitTimeout, or its default.
func (suite Suite) waitTimeout() time.Duration { return cmp.Or(suite.WaitTimeout, longWait) }

// Run runs every case as a subtest. It finds the cases by reflection.
func (suite Suite) Run(t *testing.T) {
	for method, value := range reflect.ValueOf(suite).Methods() {
		if name, isCase := strings.CutPrefix(method.Name, "Test"); isCase {
			t.Run(name, value.Interface().(func(*testing.T)))
		}
	}
}

// RunHeavy runs only the most write-heavy cases. They are worth running again on a real disk.
func (suite Suite) RunHeavy(t *testing.T) {
	t.Run("OldSnapshotAfterManyWrites", suite.TestOldSnapshotAfterManyWrites)
	t.Run("ConcurrentWritesAreNotLost", suite.TestConcurrentWritesAreNotLost)
	t.Run("ReopenKeepsMuchData", suite.TestReopenKeepsMuchData)
}

// Begin opens an engine in a new directory and closes it when the test ends. Failure reports name
// the given rule until the test changes Harness.Rule.
func (suite Suite) Begin(t testing.TB, rule explain.Rule) *Harness {
	t.Helper()
	h := &Harness{Rule: rule, Dir: suite.newDir(t), t: t, suite: suite}
	h.start()
	return h
}

// newDir returns the path to a directory that doesn't exist yet and is removed after the test.
func (suite Suite) newDir(t testing.TB) string {
	if suite.InMemory {
		return filepath.Join(MemoryDir(t), "db")
	}
	return filepath.Join(t.TempDir(), "db")
}
