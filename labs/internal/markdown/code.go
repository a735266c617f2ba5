// Code blocks: diagrams, commands, sessions and Go.

package markdown

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"

	"tinykv/internal/screen"
)

const (
	// codeMargin precedes each line of a code block.
	codeMargin = "  "
	// goIndent replaces a tab in Go code.
	goIndent = "    "
)

// codeBlock returns the lines of a code block in the given language. A diagram has no language.
func (f formatter) codeBlock(n ast.Node, language string, columns int) []string {
	text := strings.TrimRight(string(n.Lines().Value(f.source)), "\n")
	lines := strings.Split(text, "\n")
	columns -= len(codeMargin)
	switch language {
	case "":
	case "sh":
		for i, line := range lines {
			lines[i] = f.styled(code, line)
		}
	case "go":
		lines = f.goCode(lines, columns)
	default:
		lines = strings.Split(screen.Fit(text, columns), "\n")
	}
	return hang(codeMargin, lines)
}

var (
	// commentLine matches a comment-only line. It captures the indentation and the text after the
	// slashes.
	commentLine = regexp.MustCompile(`^(\t*)//(.*)$`)
	// commentItem matches the beginning of a list's item in a comment: "   - ", "  1. " or an
	// invariant such as "L1. " after a tab.
	commentItem = regexp.MustCompile(`^(?: +(?:-|\d+\.)|\t[A-Z]\d+\.) `)
	// trailingComment matches a line of code that ends in a comment. It captures the indentation,
	// the code and the comment.
	trailingComment = regexp.MustCompile(`^(\t*)(\S.*?) +(// .*)$`)
	// structTag matches a field's tag and the spaces before it.
	structTag = regexp.MustCompile(" +`\\w+:\".*\"`")
)

// goCode returns Go code wrapped to the given width.
func (f formatter) goCode(lines []string, columns int) (fitted []string) {
	for len(lines) > 0 {
		n := 1
		if commentLine.MatchString(lines[0]) {
			for n < len(lines) && continues(lines[0], lines[n]) {
				n++
			}
			fitted = append(fitted, goComment(lines[:n], columns)...)
		} else {
			fitted = append(fitted, f.goLine(lines[0], columns)...)
		}
		lines = lines[n:]
	}
	return fitted
}

// continues reports whether line belongs to the comment paragraph or list item that starts with
// first.
func continues(first, line string) bool {
	m := commentLine.FindStringSubmatch(line)
	if m == nil || m[2] == "" || commentItem.MatchString(m[2]) {
		return false
	}
	start := commentLine.FindStringSubmatch(first)[2]
	if commentItem.MatchString(start) {
		return strings.HasPrefix(strings.TrimPrefix(m[2], "\t"), "  ")
	}
	return strings.HasPrefix(start, " ") && strings.HasPrefix(m[2], " ")
}

// goComment returns one paragraph, list item or diagram line. If any line of a paragraph or item is
// too wide, all of its lines are rewrapped.
func goComment(lines []string, columns int) []string {
	first := commentLine.FindStringSubmatch(lines[0])
	slashes := expand(first[1]) + "//"
	marker := commentItem.FindString(first[2])
	var texts, words []string
	for _, line := range lines {
		text := commentLine.FindStringSubmatch(line)[2]
		words = append(words, strings.Fields(strings.TrimPrefix(text, marker))...)
		texts = append(texts, strings.Replace(text, "\t", "  ", 1))
	}

	room := columns - len(slashes)
	isDiagram := marker == "" && strings.HasPrefix(first[2], "\t")
	isTooWide := func(text string) bool { return screen.Width(text) > room }
	if !isDiagram && slices.ContainsFunc(texts, isTooWide) {
		marker = cmp.Or(strings.Replace(marker, "\t", "  ", 1), " ")
		texts = hang(marker, screen.Wrap(strings.Join(words, " "), room-len(marker), ""))
	}
	for i, text := range texts {
		texts[i] = slashes + text
	}
	return texts
}

// goLine formats a line of code. If it is too wide, a field loses its tag (which only a library
// reads), a comment moves above the code, and a value moves below its name.
func (f formatter) goLine(line string, columns int) []string {
	if screen.Width(expand(line)) > columns {
		line = structTag.ReplaceAllString(line, "")
	}
	isTooWide := screen.Width(expand(line)) > columns
	if m := trailingComment.FindStringSubmatch(line); m != nil {
		tabs := m[1]
		statement := m[2]
		remark := m[3]
		if isTooWide {
			return append(goComment([]string{tabs + remark}, columns), f.goLine(tabs+statement, columns)...)
		}
		return []string{f.styled(code, expand(strings.TrimSuffix(line, remark))) + remark}
	}
	tabs := line[:len(line)-len(strings.TrimLeft(line, "\t"))]
	if name, value, ok := strings.Cut(line, " = "); ok && isTooWide {
		return append([]string{f.styled(code, expand(name)+" =")}, f.goLine(tabs+"\t"+value, columns)...)
	}
	return screen.Wrap(f.styled(code, expand(line)), columns, expand(tabs)+goIndent)
}

func expand(line string) string { return strings.ReplaceAll(line, "\t", goIndent) }
