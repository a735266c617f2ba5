// Guided stubs, whose bodies list the steps of their solution in a comment.

package starter

import (
	"fmt"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
)

// walkthroughColumns leaves room for a tab and "// " in a 100-column comment.
const walkthroughColumns = 93

// Guided is like Stubs, but each stub that has a walkthrough begins with it. The result differs
// from that of Stubs only in comments.
func Guided(reference overlay.Files, stages ...course.Stage) (overlay.Files, error) {
	stubs, err := Stubs(reference, stages...)
	if err != nil {
		return nil, err
	}
	for _, s := range stages {
		walkthroughs, err := hint.ParseWalkthroughs(s, string(reference[s.Walkthroughs()]))
		if err != nil {
			return nil, fmt.Errorf("make the starter: %w", err)
		}
		for _, w := range walkthroughs {
			// The first line of a stub's body names its function, so it occurs only once.
			firstLine, _, _ := strings.Cut(stubBody(s, w.Function.Name), "\n")
			source := string(stubs[w.Function.File])
			stubs[w.Function.File] = []byte(strings.Replace(source, "\t"+firstLine, comment(w)+"\n\t"+firstLine, 1))
		}
	}
	return stubs, nil
}

func comment(w hint.Walkthrough) string {
	var b strings.Builder
	for _, line := range w.PlainLines(walkthroughColumns) {
		b.WriteString(strings.TrimRight("\t// "+line, " ") + "\n")
	}
	return b.String()
}
