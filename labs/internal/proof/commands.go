// The commands in a handout.

package proof

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/sandbox"
	"tinykv/labs/internal/workspace"
)

// commandTimeout is the time limit for a command block. The longest one is a one-minute soak test.
const commandTimeout = 3 * time.Minute

// checkCommands runs the handout's commands in a new workspace. It first runs the blocks marked
// "sh", which must succeed, and "sh fails", which must fail. It then solves the stage and runs the
// blocks marked "sh done".
func checkCommands(ctx context.Context, p *prover, s course.Stage) (problems []string, err error) {
	blocks, _ := parseHandout(string(p.Reference[s.Handout]))
	dir := filepath.Join(p.dir, "workspace-"+s.ID)
	tree, err := workspace.FindFor(p.root, p.Table)
	if err != nil {
		return []string{err.Error()}, nil
	}
	if err := tree.Create(ctx, dir, p.setup(s), func(string, ...any) {}); err != nil {
		return []string{err.Error()}, nil
	}
	defer os.RemoveAll(dir)

	problems = runBlocks(ctx, dir, s, blocks, "sh", "sh fails")
	if err := ctx.Err(); err != nil {
		return problems, err
	}
	if err := p.solve(dir, s); err != nil {
		return append(problems, err.Error()), nil
	}
	problems = append(problems, runBlocks(ctx, dir, s, blocks, "sh done")...)
	return problems, ctx.Err()
}

// runBlocks runs the blocks of the given kinds in dir, in the order they appear in the handout.
func runBlocks(ctx context.Context, dir string, s course.Stage, blocks []block, kinds ...string) (problems []string) {
	for _, b := range blocks {
		if !slices.Contains(kinds, b.info) {
			continue
		}
		succeeds := b.info != "sh fails"
		if problem := runBlock(ctx, dir, b.text, succeeds); problem != "" {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", s.Handout, b.line, problem))
		}
	}
	return problems
}

// solve replaces the stage's files in the workspace at dir with those from the reference. The
// caller reports any error as a problem with the course.
func (p *prover) solve(dir string, s course.Stage) error {
	tree, err := workspace.FindFor(dir, p.Table)
	if err != nil {
		return err
	}
	solution, err := tree.Solution(s)
	if err == nil {
		_, err = tree.Rewrite(solution, s.ID)
	}
	return err
}

// runBlock runs a script in dir and returns a problem if the exit status is not as expected.
func runBlock(ctx context.Context, dir, script string, succeeds bool) string {
	const noInput = ""
	output, err := runScript(ctx, dir, script, noInput)
	var failed *exec.ExitError
	switch {
	case err != nil && !errors.As(err, &failed):
		return fmt.Sprintf("%v:\n%s", err, tail(output))
	case succeeds && err != nil:
		return fmt.Sprintf("it failed with %v:\n%s", err, tail(output))
	case !succeeds && err == nil:
		return "it succeeded but should have failed:\n" + tail(output)
	}
	return ""
}

// runScript runs a script in dir as a student would and returns its output. If the exit status is
// not 0, the error is an *exec.ExitError.
func runScript(ctx context.Context, dir, script, input string) (output []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-eu", "-c", script)
	cmd.Dir = dir
	cmd.Stdin = strings.NewReader(input)
	// A student may be offline and doesn't run commands under our make.
	cmd.Env = append(os.Environ(), "GOPROXY=off", "MAKEFLAGS=", "MAKELEVEL=")
	cmd.WaitDelay = 5 * time.Second
	var printed bytes.Buffer
	cmd.Stdout, cmd.Stderr = &printed, &printed
	err = sandbox.RunTrusted(cmd) // a handout may start a server in the background
	if ctx.Err() != nil {
		err = fmt.Errorf("it did not finish within %v", commandTimeout)
	}
	return printed.Bytes(), err
}

// tail returns the last lines of the output.
func tail(output []byte) string {
	const maxLines = 20
	text := strings.TrimRight(string(output), "\n")
	lines := strings.Split(text, "\n")
	first := max(len(lines)-maxLines, 0)
	return strings.Join(lines[first:], "\n")
}
