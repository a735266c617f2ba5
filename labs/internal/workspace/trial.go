// An update's trial run: what a merge would do to the stages the student has worked on.

package workspace

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
)

// shownLines limits the number of lines shown per problem, such as compiler messages.
const shownLines = 8

// tryMerged examines the merged copy of the workspace in dir, modifying its files in the process.
// It returns a message for each file that would lose lines the student wrote, and for each stage
// that would no longer compile or would have stubs again. edited lists the workspace files that
// differ from the previous starter; only their stages are tried.
func (t *Tree) tryMerged(ctx context.Context, dir string, previous overlay.Files, edited []string,
	logf func(string, ...any)) ([]string, error) {
	merged, err := open(dir, t.stages)
	if err != nil {
		return nil, err
	}
	broken, err := t.lostWork(merged, previous, edited)
	if err != nil {
		return nil, err
	}
	for _, s := range t.stages {
		if !slices.ContainsFunc(s.Files(), func(file string) bool { return slices.Contains(edited, file) }) {
			continue
		}
		logf("trying your stage %s with the new version", s.ID)
		problem, err := t.tryStage(ctx, merged, s, logf)
		if err != nil {
			return nil, err
		}
		if problem == "" {
			continue
		}
		broken = append(broken, problem)

		// Later stages build on this one and must not repeat its errors.
		solution, err := merged.Solution(s)
		if err != nil {
			return nil, err
		}
		if err := solution.WriteTo(dir); err != nil {
			return nil, err
		}
	}
	return broken, nil
}

// lostWork returns a message for each edited file in which the merged copy of t is missing lines
// the student wrote. It looks only at the files, so it doesn't depend on how git merged them.
func (t *Tree) lostWork(merged *Tree, previous overlay.Files, edited []string) (problems []string, err error) {
	for _, file := range edited {
		if info, err := os.Lstat(filepath.Join(t.Root, file)); err == nil && !info.Mode().IsRegular() {
			continue // a link or a submodule has no lines
		}
		before, err := overlay.ReadFiles(t.Root, []string{file})
		if err != nil {
			return nil, err
		}
		after, err := overlay.ReadFiles(merged.Root, []string{file})
		if err != nil {
			return nil, err
		}
		written := withoutLines(trimmedLines(before[file]), trimmedLines(previous[file]))
		if lost := withoutLines(written, trimmedLines(after[file])); len(lost) > 0 {
			shown := strings.Join(lost[:min(len(lost), shownLines)], "\n  ")
			problems = append(problems, fmt.Sprintf("%s would lose these lines that you wrote:\n  %s", file, shown))
		}
	}
	return problems, nil
}

// trimmedLines returns a file's non-blank lines, without their indentation.
func trimmedLines(content []byte) (lines []string) {
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// withoutLines returns what is left of lines after deleting one matching line per element of
// removed.
func withoutLines(lines, removed []string) (rest []string) {
	counts := map[string]int{}
	for _, line := range removed {
		counts[line]++
	}
	for _, line := range lines {
		counts[line]--
		if counts[line] < 0 {
			rest = append(rest, line)
		}
	}
	return rest
}

// copyTo clones the repository into an empty directory and adds any untracked Go files.
func (r repository) copyTo(dir string) error {
	if _, err := r.git("clone", "--quiet", "--shared", ".", dir); err != nil {
		return err
	}
	names, err := r.git("ls-files", "-z", "--others", "--exclude-standard", "*.go")
	if err != nil {
		return err
	}
	untracked, err := overlay.ReadFiles(r.root, splitNames(names))
	if err != nil {
		return err
	}
	return untracked.WriteTo(dir)
}

// tryStage returns what the update would break in a stage, or "". merged is the merged copy of t.
func (t *Tree) tryStage(ctx context.Context, merged *Tree, s course.Stage,
	logf func(string, ...any)) (problem string, err error) {
	messages, err := merged.compile(ctx, s)
	if err != nil {
		return "", err
	}
	if len(messages) > 0 {
		old, err := t.compile(ctx, s)
		if err != nil {
			return "", err
		}
		if messages = newMessages(messages, old); len(messages) == 0 {
			logf("stage %s can't be tried, because your code doesn't compile even without the update:\n  %s",
				s.ID, old[0])
		}
	}
	if len(messages) > 0 {
		shown := messages[:min(len(messages), shownLines)]
		return fmt.Sprintf("Stage %s would not compile:\n  %s", s.ID, strings.Join(shown, "\n  ")), nil
	}
	before, err := t.Unimplemented(s)
	if err != nil {
		return "", err
	}
	after, err := merged.Unimplemented(s)
	if err != nil || len(before) > 0 || len(after) == 0 {
		return "", err
	}
	problem = fmt.Sprintf("Stage %s would need more code from you:", s.ID)
	for _, f := range after {
		problem += "\n  " + f.String()
	}
	return problem, nil
}

// position matches the line and column in a compiler message.
var position = regexp.MustCompile(`(:\d+)+`)

// newMessages removes the messages that also appear in old, ignoring positions, which an update may
// shift.
func newMessages(messages, old []string) []string {
	known := map[string]bool{}
	for _, message := range old {
		known[position.ReplaceAllString(message, "")] = true
	}
	return slices.DeleteFunc(messages, func(m string) bool { return known[position.ReplaceAllString(m, "")] })
}

// compile compiles a stage's tests with the same combinations of code as the grader, but doesn't
// link them. If none compiles, it returns the compiler's messages about the first.
func (t *Tree) compile(ctx context.Context, s course.Stage) (messages []string, err error) {
	code, err := t.Collect()
	if err != nil {
		return nil, err
	}
	first := code.WithoutTests().Plan(code.Supplied(s.ID))
	output := ""
	for _, plan := range []combine.Plan{first, first.ResetAll(), first.OwnDesign()} {
		_, failure, err := plan.Compile(func(p *combine.Program) (string, error) {
			return t.export(ctx, s.TestDir, p.Changes)
		})
		if err != nil || failure == "" {
			return nil, err
		}
		output = cmp.Or(output, failure)
	}
	namesPackage := func(line string) bool { return strings.HasPrefix(line, "# ") }
	return slices.DeleteFunc(strings.Split(output, "\n"), namesPackage), nil
}

// export compiles the tests in dir with an overlay, and returns the compiler's messages.
func (t *Tree) export(ctx context.Context, dir string, changes overlay.Files) (messages string, err error) {
	return overlay.Go(ctx, t.Root, changes, "list", "-export", "-test", "./"+dir)
}
