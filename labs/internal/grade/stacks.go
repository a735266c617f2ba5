// Finding the student's frames in the stack traces of a process stopped at its time limit.

package grade

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/internal/gofile"
)

var (
	// stackFrame matches the two lines of a call in a stack trace. It captures the function
	// (without its package's directories), the file and the line.
	stackFrame = regexp.MustCompile(`(?m)^(?:\S*/)?(\S+)\(.*\)\n\s+(\S+\.go):(\d+)`)
	// isRunning matches the header line of a goroutine that isn't blocked.
	isRunning = regexp.MustCompile(`(?m)^goroutine .*\[(running|runnable)`)
)

// wasIn is the prefix of whereItWas's result when it finds one of the student's functions.
const wasIn = "\nit was in "

// whereItWas returns a suffix naming the student's functions that a test was in when it was
// stopped. The loop may be in any of them, so it names the callers too.
func (p place) whereItWas(e execution) string {
	_, dump, found := strings.Cut(e.output, quitHeader)
	if !found {
		return ""
	}
	// The test's goroutine is the most informative, but it may just be waiting for another one,
	// which may be looping.
	rank := func(goroutine string) int {
		switch {
		case strings.Contains(goroutine, "."+e.test+"("):
			return 0
		case isRunning.MatchString(goroutine):
			return 1
		}
		return 2
	}
	goroutines := strings.Split(dump, "\n\n")
	slices.SortStableFunc(goroutines, func(a, b string) int { return rank(a) - rank(b) })

	inStage := func(file string) bool { return p.own[file] }
	inExercises := func(file string) bool { return p.own[file] || gofile.IsSource(file) && p.dirs[path.Dir(file)] }
	for _, mustHave := range []func(string) bool{inStage, inExercises} {
		for _, goroutine := range goroutines {
			if len(p.frames(goroutine, mustHave)) > 0 {
				return wasIn + strings.Join(p.shownFrames(goroutine, inExercises), "\ncalled from ")
			}
		}
	}
	return p.wasAt(strings.Join(goroutines, "\n\n")) +
		"\nyour code was not running at the time: the test may be waiting for something your code never does, or " +
		"getting too much work from it"
}

// shownFrames returns a goroutine's innermost frames that selects accepts, plus the innermost frame
// in the stage's own files if it isn't among them.
func (p place) shownFrames(goroutine string, selects func(file string) bool) []string {
	const shown = 3
	frames := p.frames(goroutine, selects)
	frames = frames[:min(len(frames), shown)]
	own := p.frames(goroutine, func(file string) bool { return p.own[file] })
	if len(own) > 0 && !slices.Contains(frames, own[0]) {
		frames = append(frames, own[0])
	}
	return frames
}

// frames describes a goroutine's calls in the selected module files, innermost first:
// "raft.(*node).send at labs/textbook/raft/raft.go:377". A recursive call is listed only once.
func (p place) frames(goroutine string, selects func(file string) bool) (frames []string) {
	for _, m := range stackFrame.FindAllStringSubmatch(goroutine, -1) {
		if file, ours := strings.CutPrefix(m[2], p.module+"/"); ours && selects(file) {
			frames = append(frames, fmt.Sprintf("%s at %s:%s", m[1], file, m[3]))
		}
	}
	return slices.Compact(frames)
}

// withoutIdleGoroutines trims a stopped process's stack traces to the goroutines that are running
// module code other than the guard.
func (p place) withoutIdleGoroutines(output string) string {
	before, dump, found := strings.Cut(output, quitHeader)
	if !found {
		return output
	}
	isIdle := func(goroutine string) bool {
		return len(p.frames(goroutine, func(file string) bool { return path.Base(file) != guardFile })) == 0
	}
	goroutines := slices.DeleteFunc(strings.Split(dump, "\n\n"), isIdle)
	return before + strings.Join(append([]string{quitHeader}, goroutines...), "\n\n")
}
