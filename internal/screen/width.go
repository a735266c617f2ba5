// Text width, measured in terminal columns.

package screen

import (
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// tabColumns is the distance between a terminal's tab stops.
const tabColumns = 8

// escape matches an ECMA-48 control sequence, such as one that sets a colour.
var escape = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

// Plain returns text with its colours and other control sequences removed.
func Plain(text string) string { return escape.ReplaceAllString(text, "") }

// Width returns the number of columns a line occupies.
func Width(line string) (columns int) {
	for _, r := range Plain(line) {
		switch {
		case r == '\t':
			columns += tabColumns - columns%tabColumns
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Mn, unicode.Me): // controls and accents
		case isWide(r):
			columns += 2
		default:
			columns++
		}
	}
	return columns
}

// Pad appends spaces to text until it fills the given number of columns.
func Pad(text string, columns int) string {
	return text + strings.Repeat(" ", max(columns-Width(text), 0))
}

func isWide(r rune) bool {
	kind := width.LookupRune(r).Kind()
	return kind == width.EastAsianWide || kind == width.EastAsianFullwidth
}
