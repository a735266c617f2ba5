// The CPU time of a student's edit-and-test loop, in each stage:
//
//	make bench NAME=loop
//
// The student works in order. In each stage, they add a line to each exercise in the first package,
// and run the first hand-written test that calls one of them.

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/starter"
)

var (
	loopStages = flag.String("stages", "", "the stages whose edit loop to measure; empty means all")
	loopClone  = flag.String("clone", "../../..", "the clone whose edit loop to measure")
)

// The added lines. Each is formatted with a new number, so that the build cache can't help. That
// number must differ between runs, so it has no seed.
const (
	harmlessLine = "if cap(make(chan int)) == %d { panic(0) }"
	wrongLine    = "if cap(make(chan int)) != %d { panic(0) }"
	typoLine     = "typo%d()"
)

type editLoop struct {
	*testing.B
	clone, dir string
}

// cpuTime runs a command, and returns the CPU seconds of its processes and whether it succeeded.
func (l editLoop) cpuTime(dir string, command ...string) (seconds float64, succeeded bool) {
	cmd := exec.CommandContext(l.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	require.NotNil(l, cmd.ProcessState, "%v: %s", err, output)
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), err == nil
}

// must is cpuTime for a command whose result is known.
func (l editLoop) must(succeed bool, dir string, command ...string) float64 {
	seconds, succeeded := l.cpuTime(dir, command...)
	require.Equal(l, succeed, succeeded, "the success of %v", command)
	return seconds
}

// solution returns a stage's files as the student's own. If line isn't "", each exercise in the
// first package begins with it.
func (l editLoop) solution(s course.Stage, line string) overlay.Files {
	files, err := overlay.ReadFiles(l.clone, s.Files())
	require.NoError(l, err)
	for f, text := range starter.Written(files, s) {
		if line != "" && path.Dir(f.File) == packageOf(s) {
			// A function with only one line stays as it is.
			added := fmt.Sprintf(line, 1+rand.Int32N(1<<30))
			edited := strings.Replace(text, " {\n", " {\n"+added+"\n", 1)
			files[f.File] = []byte(strings.Replace(string(files[f.File]), text, edited, 1))
		}
	}
	for name, text := range files {
		files[name] = append(text, "// My own work.\n"...)
	}
	return files
}

// test edits a stage and runs one of its tests.
func (l editLoop) test(s course.Stage, line string, arguments ...string) (seconds float64, passed bool) {
	require.NoError(l, l.solution(s, line).WriteTo(l.dir))
	return l.cpuTime(l.dir, append([]string{"make", "project" + s.ID}, arguments...)...)
}

// plain edits the clone through an overlay and runs go test. The floor is the part of that time
// which goes to compiling the edited package and to linking.
func (l editLoop) plain(s course.Stage, test string) (seconds, floor float64) {
	command := []string{"go", "test", "-vet=off", "-count=1", "-run", "^" + test + "$", "./" + s.TestDir}
	l.must(true, l.clone, command...) // fills the build cache
	edit, err := overlay.Mount(l.clone, l.solution(s, harmlessLine))
	require.NoError(l, err)
	defer edit.Close()
	graph := filepath.Join(l.TempDir(), "actions.json")
	seconds = l.must(true, l.clone, append(command, edit.Flag(), "-debug-actiongraph="+graph)...)

	var actions []struct {
		Mode, Package   string
		CmdUser, CmdSys time.Duration
	}
	text, err := os.ReadFile(graph)
	require.NoError(l, err)
	require.NoError(l, json.Unmarshal(text, &actions))
	for _, a := range actions {
		if a.Mode == "link" || a.Mode == "build" && strings.HasSuffix(a.Package, "/"+packageOf(s)) {
			floor += (a.CmdUser + a.CmdSys).Seconds()
		}
	}
	return seconds, floor
}

// measure prints a stage's row. The search for a test also fills the build cache.
func (l editLoop) measure(s course.Stage) {
	i := slices.IndexFunc(s.Tests, func(t course.Test) bool {
		if t.Seeded || t.Repeats != "" {
			return false
		}
		_, passed := l.test(s, wrongLine, "RUN="+t.Name)
		return !passed
	})
	require.GreaterOrEqual(l, i, 0, "no test of %s calls an exercise", s.ID)
	row := fmt.Sprintf("| %s |", s.ID)
	for _, line := range []string{harmlessLine, wrongLine, typoLine} {
		seconds, passed := l.test(s, line, "RUN="+s.Tests[i].Name)
		require.Equal(l, line == harmlessLine, passed, "%s with %q", s.Tests[i].Name, line)
		row += fmt.Sprintf(" %.1f |", seconds)
	}
	plain, floor := l.plain(s, s.Tests[i].Name)
	fmt.Printf("%s %.1f | %.1f |\n", row, plain, floor)
}

// finish solves a stage, and records that it has passed without spending the time to run it.
func (l editLoop) finish(s course.Stage) {
	require.NoError(l, l.solution(s, "").WriteTo(l.dir))
	result := grade.StageResult{Stage: s}
	for _, t := range s.Tests {
		result.Tests = append(result.Tests, grade.TestResult{Stage: s.ID, Test: t.Name, Outcome: grade.Passed})
	}
	require.NoError(l, report.Record(l.dir, &grade.Report{Stages: []grade.StageResult{result}}, nil, time.Now()))
}

func BenchmarkEditLoop(b *testing.B) {
	selected, err := course.Select(strings.Fields(*loopStages)...)
	require.NoError(b, err)
	l := editLoop{B: b, dir: filepath.Join(b.TempDir(), "workspace")}
	l.clone, err = filepath.Abs(*loopClone)
	require.NoError(b, err)
	l.must(true, l.clone, "make", "start", "DIR="+l.dir)

	fmt.Println("| stage | passes | fails | typo | plain `go test` | floor |\n|---|--:|--:|--:|--:|--:|")
	for _, s := range course.Stages() {
		if slices.ContainsFunc(selected, func(other course.Stage) bool { return other.ID == s.ID }) {
			l.measure(s)
		}
		l.finish(s)
	}
}
