// Line breaking.

package screen

import (
	"regexp"
	"strings"
)

// Fit wraps every line in text that is wider than columns. An indented line continues two columns
// to the right of where its text starts, which may be after a label.
func Fit(text string, columns int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if Width(line) > columns {
			hang := strings.Repeat(" ", hangOf(Plain(line), columns))
			lines[i] = strings.Join(Wrap(line, columns, hang), "\n")
		}
	}
	return strings.Join(lines, "\n")
}

var (
	// indentation matches a line's leading whitespace.
	indentation = regexp.MustCompile(`^[ \t]*`)
	// label matches the beginning of a line up to its second column: "  expected: " or
	// "  kill N    ".
	label = regexp.MustCompile(`^(?:\s+\w+: +|\s*\S+(?: \S+)*?  +)`)
)

// hangOf returns the indentation for a line's continuation lines.
func hangOf(line string, columns int) int {
	const step = 2 // sets a continuation line apart from the next item
	for _, start := range []*regexp.Regexp{label, indentation} {
		if width := Width(start.FindString(line)); width > 0 && width <= columns/2 {
			return width + step
		}
	}
	return 0
}

// Wrap breaks a line into lines of at most the given width. Every line after the first begins with
// hang, unless its first word needs less indentation to fit. Every line resets its own colours,
// because a pager may show it alone.
func Wrap(line string, columns int, hang string) []string {
	var lines []string
	current := ""
	colours := "" // the control sequences in effect at the end of current
	for i, w := range words(line, columns-Width(hang)) {
		if i == 0 || Width(current+w.gap+w.text) <= columns {
			current += w.gap + w.text
		} else {
			if colours != "" {
				current += reset
			}
			lines = append(lines, current)
			current = shorten(hang, columns-Width(w.text)) + colours + w.text
		}
		colours = coloursAfter(colours, w.text)
	}
	return append(lines, current)
}

// reset is the control sequence that clears all colours.
const reset = "\x1b[0m"

// coloursAfter returns the colours in effect after text, given those in effect before it.
func coloursAfter(colours, text string) string {
	for _, sequence := range escape.FindAllString(text, -1) {
		switch {
		case sequence == reset:
			colours = ""
		case strings.HasSuffix(sequence, "m"):
			colours += sequence
		}
	}
	return colours
}

// shorten trims trailing spaces from an indentation until it occupies at most room columns.
func shorten(hang string, room int) string {
	for Width(hang) > room && strings.HasSuffix(hang, " ") {
		hang = hang[:len(hang)-1]
	}
	return hang
}

// word is an unbreakable piece of a line.
type word struct {
	gap  string // the whitespace before the word; a line break replaces it
	text string
}

// command matches a command that a reader may copy: a program, its verb and its arguments. An
// argument is a flag with its value, a path or an assignment. The pattern also matches prose such
// as "make it", which is harmless.
var command = regexp.MustCompile(`\b(?:make|go|git|cd|tinykv|labs) [!-~]+` +
	`(?: (?:\w+='[^']*'|--?\w[!-~]*(?: '[^']*'| "[^"]*"| \w[!-~]*)?|[!-~]*[=/][!-~]*))*`)

// piece matches the next control sequence, run of whitespace or character in a line.
var piece = regexp.MustCompile(escape.String() + `|[ \t]+|.`)

// words splits a line at every possible break. room is the width of a continuation line.
func words(line string, room int) []word {
	breaks := breaksOf(Plain(line), room)
	all := []word{{}}
	offset := 0 // of the piece in the plain line
	for _, text := range piece.FindAllString(line, -1) {
		last := &all[len(all)-1]
		switch {
		case !breaks[offset] || text == reset: // a reset belongs to the preceding word
			last.text += text
		case strings.Trim(text, " \t") == "":
			all = append(all, word{gap: text})
		default:
			delete(breaks, offset) // a colour and its first character have the same offset
			all = append(all, word{text: text})
		}
		offset += len(Plain(text))
	}
	return all
}

// breaksOf returns the offsets at which a line without colours may break.
func breaksOf(line string, room int) map[int]bool {
	breaks := map[int]bool{}
	line = strings.TrimRight(line, " \t")
	before := ' ' // prevents a break in the indentation
	for offset, after := range line {
		switch {
		case before == ' ' || before == '\t':
		case after == ' ' || after == '\t':
			breaks[offset] = true
		case strings.ContainsRune(opening, before) || strings.ContainsRune(closing, after):
		case isWide(before) || isWide(after):
			breaks[offset] = true
		case before == ',':
			breaks[offset] = Width(wordAround(line, offset)) > room
		}
		before = after
	}
	for _, at := range command.FindAllStringIndex(line, -1) {
		for offset := at[0] + 1; offset < at[1]; offset++ {
			delete(breaks, offset)
		}
	}
	return breaks
}

// Punctuation that must not begin a line, and punctuation that must not end one.
const (
	closing = "，。；：、？！）》」』”’,.;:?!)]"
	opening = "（《「『“‘(["
)

// wordAround returns the text between the spaces on either side of an offset.
func wordAround(text string, offset int) string {
	rest, _, _ := strings.Cut(text[strings.LastIndexByte(text[:offset], ' ')+1:], " ")
	return rest
}
