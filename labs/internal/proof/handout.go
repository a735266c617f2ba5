// Handouts: their command blocks, and the files and functions they name.

package proof

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// block is a fenced block in a handout.
type block struct {
	line int    // the number of its first line of text
	info string // the text after the fence: "sh", "sh fails", "go"
	text string
}

// parseHandout returns a handout's blocks and the inline code outside them.
func parseHandout(text string) (blocks []block, words []word) {
	var open *block // the block being read, or nil
	fence := ""     // the backticks that opened the block; the same number closes it
	n := 0          // the line number
	for line := range strings.Lines(text) {
		n++
		trimmed := strings.TrimSpace(line)
		switch {
		case open != nil && trimmed == fence:
			blocks = append(blocks, *open)
			open = nil
		case open != nil:
			open.text += line
		case strings.HasPrefix(trimmed, "```"):
			info := strings.TrimLeft(trimmed, "`")
			fence = strings.TrimSuffix(trimmed, info)
			open = &block{line: n + 1, info: strings.Join(strings.Fields(info), " ")}
		default:
			for _, m := range inlineCode.FindAllStringSubmatch(line, -1) {
				words = append(words, word{n, strings.TrimSpace(m[1])})
			}
		}
	}
	if open != nil {
		blocks = append(blocks, *open)
	}
	return blocks, words
}

// word is a piece of inline code.
type word struct {
	line int
	text string
}

// names reports whether the word is the name of f.
func (w word) names(f course.Function) bool {
	name := strings.TrimSuffix(w.text, "()")
	return name == f.Name || sameMethod(name, f.Name)
}

var (
	inlineCode = regexp.MustCompile("`([^`]+)`")
	// nameWord matches a qualified name, such as "badger.Open" or "(*snapshot).Get(key)". It
	// captures the names before and after the dot.
	nameWord = regexp.MustCompile(`^\(?\*?([A-Za-z_]\w*)\)?\.([A-Za-z_]\w*)(?:\(.*\))?$`)
)

// sections lists the headings of every handout. A student doesn't need anything under the last one.
var sections = []string{"Start here", "Background", "Rules", "Tasks", "Common bugs", "Hints", "Optional"}

// sectionsOf returns a handout's headings.
func sectionsOf(handout string) (headings []string) {
	for line := range strings.Lines(handout) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			headings = append(headings, strings.TrimSpace(heading))
		}
	}
	return headings
}

// checkHandout checks the handout's sections, blocks and hints, and that it names each stub. It
// also checks the names used in all of the stage's texts; see names.go.
func checkHandout(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	text := string(p.Reference[s.Handout])
	if text == "" {
		return []string{s.Handout + " is missing"}, nil
	}
	names, err := p.starterNames()
	if err != nil {
		return []string{err.Error()}, nil
	}
	blocks, words := parseHandout(text)
	report := func(line int, format string, args ...any) {
		problems = append(problems, fmt.Sprintf("%s:%d: ", s.Handout, line)+fmt.Sprintf(format, args...))
	}

	problems = names.check(s)

	// Check the structure.
	if got := sectionsOf(text); !slices.Equal(got, sections) {
		report(1, "its sections are %q, not %q: put other headings below one of these", got, sections)
	}
	for _, b := range blocks {
		kind, word, _ := strings.Cut(b.info, " ")
		if kind == "sh" && !slices.Contains([]string{"", "fails", "done", "shown"}, word) {
			report(b.line-1, "a command block is marked %q: use fails, done, shown or nothing", word)
		}
	}
	if hints, err := hint.Parse(s.ID, text); err != nil {
		report(1, "its hints can't be read: %v", err)
	} else if len(hints) == 0 {
		report(1, "it has no hints")
	}

	for _, f := range s.Functions {
		if !slices.ContainsFunc(words, func(w word) bool { return w.names(f) }) {
			report(1, "it does not name %s", f)
		}
	}
	return problems, nil
}

// stubsFrom returns the stubs for a stage and all later stages.
func (p *prover) stubsFrom(first course.Stage) (overlay.Files, error) {
	all := overlay.Files{}
	for _, s := range course.From(p.Table, first.ID) {
		if p.stubs[s.ID] == nil {
			stubs, err := starter.Stubs(p.Reference, s)
			if err != nil {
				return nil, err
			}
			p.stubs[s.ID] = stubs
		}
		maps.Copy(all, p.stubs[s.ID])
	}
	return all, nil
}

// sameMethod reports whether a name such as "(*snapshot).Get" or "badger.Open" refers to the
// function in the table.
func sameMethod(name, function string) bool {
	m := nameWord.FindStringSubmatch(name)
	return m != nil && (m[1]+"."+m[2] == function || m[2] == function)
}
