// Finds the initializer that keeps a program from starting.

package grade

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
)

// probeDir is where the overlay has a program that only initializes some packages.
const probeDir = "labs/tests/startup"

// initFrame matches the frame of an init function or a variable's initializer in a stack trace, and
// captures its position.
var initFrame = regexp.MustCompile(`(?m)^\S+\.init(?:\.\d+)?\(\)\n\t(.+\.go:\d+)`)

// start initializes those of a program's packages in dirs that have exercises, under the same
// limits as a test. It is a [combine.Compiler], whose messages may also point at an initializer.
func (r *runner) start(ctx context.Context, p *combine.Program, dirs []string) (messages string, err error) {
	module := modulePath(r.opts.Root)
	hasExercises := StageDirs(r.opts.Table)
	source := "package main\n"
	for _, dir := range dirs {
		if hasExercises[dir] {
			source += fmt.Sprintf("import _ %q\n", path.Join(module, dir))
		}
	}
	probe := overlay.Files{probeDir + "/main.go": []byte(source + "func main() {}\n")}
	out, messages, err := r.goBuild(ctx, probe.Over(p.Changes), []string{"build", ldflags}, probeDir)
	if err != nil || messages != "" {
		return messages, err
	}

	e := execute(ctx, &binary{path: out}, course.Test{}, r.opts.StartTimeout, r.opts)
	switch m := initFrame.FindStringSubmatch(e.output); {
	case e.Err != nil:
		return "", Explain(e.Err)
	case e.Exit == 0 && !e.TimedOut:
		return "", nil
	case m != nil && !e.Busy:
		return strings.TrimPrefix(m[1], module+"/") + ": the program doesn't get past this initializer", nil
	}
	return "the program ends before its main function begins", nil
}
