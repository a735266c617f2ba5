// Walkthroughs: the steps of a solution, which a contract leaves to the student.

package hint

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Walkthrough holds the steps, formulas and examples for one entry point. A stage's walkthroughs
// are in a single Markdown file ([course.Stage.Walkthroughs]), each under a heading like this:
//
//	## `raft.sendAppend`
//
// The text may contain paragraphs, lists and indented code, so that it also reads well as a
// comment.
type Walkthrough struct {
	Stage    string
	Function course.Function
	Text     string // Markdown
}

// ID returns the name a student uses to ask for the walkthrough: the stage, a dot and the function.
func (w Walkthrough) ID() string { return w.Stage + "." + w.Function.Name }

// ReadWalkthroughs returns a stage's walkthroughs, or none if the tree has no file for them.
func ReadWalkthroughs(tree fs.FS, s course.Stage) ([]Walkthrough, error) {
	text, err := fs.ReadFile(tree, s.Walkthroughs())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the walkthroughs: %w", err)
	}
	return ParseWalkthroughs(s, string(overlay.WithLF(text)))
}

// ParseWalkthroughs returns the walkthroughs in the text of a stage's file. It returns an error if
// a heading doesn't name one of the stage's entry points, appears twice, or has no text under it.
func ParseWalkthroughs(s course.Stage, text string) (all []Walkthrough, err error) {
	sections := strings.Split("\n"+text, "\n## ")
	for _, section := range sections[1:] { // the first one is the title
		heading, body, _ := strings.Cut(section, "\n")
		name := strings.Trim(strings.TrimSpace(heading), "`")
		i := slices.IndexFunc(s.Functions, func(f course.Function) bool { return f.Name == name })
		switch {
		case i < 0:
			return nil, fmt.Errorf("%s: %s is not an entry point of stage %s", s.Walkthroughs(), name, s.ID)
		case slices.ContainsFunc(all, func(w Walkthrough) bool { return w.Function.Name == name }):
			return nil, fmt.Errorf("%s: %s has two walkthroughs", s.Walkthroughs(), name)
		case strings.TrimSpace(body) == "":
			return nil, fmt.Errorf("%s: the walkthrough for %s is empty", s.Walkthroughs(), name)
		}
		all = append(all, Walkthrough{Stage: s.ID, Function: s.Functions[i], Text: strings.Trim(body, "\n")})
	}
	return all, nil
}

// WithWalkthroughs returns a handout with the walkthroughs folded at the end of its hints section.
// The handout may be a translation: that section is second to last in every language.
func WithWalkthroughs(handout string, all []Walkthrough) string {
	end := strings.LastIndex(handout, "\n## ")
	if len(all) == 0 || end < 0 {
		return handout
	}
	var b strings.Builder
	l := LanguageOf(handout)
	fmt.Fprintf(&b, "\n### %s\n\n%s\n\n", l.Walkthroughs, l.LastHints)
	for _, w := range all {
		fmt.Fprintf(&b, "<details><summary>%s</summary>\n\n%s\n\n</details>\n", w.Function.Name, w.Text)
	}
	return handout[:end] + b.String() + handout[end:]
}

// listMarker matches the start of a list item, including its indentation.
var listMarker = regexp.MustCompile(`^ *(?:-|\d+\.) +`)

// PlainLines returns the text without Markdown backticks, wrapped to the given width. Lines of
// indented code are never wrapped, even if they are wider.
func (w Walkthrough) PlainLines(columns int) (lines []string) {
	for i, block := range strings.Split(strings.ReplaceAll(w.Text, "`", ""), "\n\n") {
		if i > 0 {
			lines = append(lines, "")
		}
		isIndented := strings.HasPrefix(block, "    ") || strings.HasPrefix(block, "\t")
		if isIndented && !listMarker.MatchString(block) {
			lines = append(lines, strings.Split(block, "\n")...)
			continue
		}
		for _, item := range items(block) {
			lines = append(lines, wrap(item, columns)...)
		}
	}
	return lines
}

// items returns each list item as one line. A paragraph counts as a single item.
func items(block string) (list []string) {
	for line := range strings.SplitSeq(block, "\n") {
		if len(list) == 0 || listMarker.MatchString(line) {
			list = append(list, line)
		} else {
			list[len(list)-1] += " " + line
		}
	}
	return list
}

// wrap breaks an item into lines. A list item's continuation lines align with its first word.
func wrap(item string, columns int) []string {
	marker := listMarker.FindString(item)
	text := strings.Join(strings.Fields(item[len(marker):]), " ")
	return screen.Wrap(marker+text, columns, strings.Repeat(" ", len(marker)))
}
