// Splitting a line into words, and printing bytes.
//
//	word     = { plain | escape | quoted }      separated by blanks
//	plain    = any byte except blanks, quotes and backslash
//	escape   = \xNN | \n | \r | \t | \0 | \\ | \" | \' | \# | \- | \ followed by a space
//	quoted   = '"' { escape | any byte except " and backslash } '"'      likewise with single quotes
//	comment  = # at the beginning of a word, to the end of the line

package shell

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word is one word in a line. A quoted word is never a flag.
type Word struct {
	Text   string // arbitrary bytes
	Quoted bool   // the word had quotes or an escape, other than in the value of --name=value
}

// withoutFlagValue returns the "--name" of "--name=value", and any other text unchanged.
func withoutFlagValue(text string) string {
	if strings.HasPrefix(text, "--") {
		text, _, _ = strings.Cut(text, "=")
	}
	return text
}

// ParseWords splits a line into words. Errors give the column of the unclosed quote or invalid
// escape.
func ParseWords(line string) ([]Word, error) {
	var words []Word
	for i := 0; i < len(line); {
		switch {
		case isBlank(line[i]):
			i++
		case line[i] == '#':
			return words, nil
		default:
			text, next, err := parseWord(line, i)
			if err != nil {
				return nil, err
			}
			quoted := strings.ContainsAny(withoutFlagValue(line[i:next]), `"'\`)
			words = append(words, Word{Text: text, Quoted: quoted})
			i = next
		}
	}
	return words, nil
}

// parseWord parses the word that begins at start. It returns the word without its quotes and
// escapes, and the position where it ends.
func parseWord(line string, start int) (word string, next int, err error) {
	var text strings.Builder
	quote, opened := byte(0), 0 // the open quote (0 if none) and its position
	i := start
	for i < len(line) {
		b := line[i]
		switch {
		case b == '\\':
			value, size, err := parseEscape(line[i:])
			if err != nil {
				return "", 0, fmt.Errorf("column %d: %w", i+1, err)
			}
			text.WriteByte(value)
			i += size
			continue
		case quote != 0 && b == quote: // the closing quote
			quote = 0
		case quote != 0:
			text.WriteByte(b)
		case b == '"' || b == '\'':
			quote = b
			opened = i
		case isBlank(b):
			return text.String(), i, nil
		default:
			text.WriteByte(b)
		}
		i++
	}
	if quote != 0 {
		return "", 0, fmt.Errorf("column %d: unclosed quote %c", opened+1, quote)
	}
	return text.String(), i, nil
}

// simpleEscapes are the single-character escapes.
var simpleEscapes = map[byte]byte{
	'n':  '\n',
	'r':  '\r',
	't':  '\t',
	'0':  0,
	'\\': '\\',
	'"':  '"',
	'\'': '\'',
	' ':  ' ',
	'#':  '#',
	'-':  '-',
}

// parseEscape parses the escape at the start of text and returns its length.
func parseEscape(text string) (value byte, size int, err error) {
	if len(text) >= 4 && text[1] == 'x' { // \xNN
		if b, err := hex.DecodeString(text[2:4]); err == nil {
			return b[0], 4, nil
		}
	}
	if len(text) >= 2 { // a backslash and one character
		if b, ok := simpleEscapes[text[1]]; ok {
			return b, 2, nil
		}
	}
	return 0, 0, fmt.Errorf(`invalid escape %q: use \xNN for any byte, or \n \t \r \0 \" \' \\`,
		text[:min(len(text), 4)])
}

// unescape replaces the escapes in text and copies everything else.
func unescape(text string) (string, error) {
	var plain strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			plain.WriteByte(text[i])
			continue
		}
		b, size, err := parseEscape(text[i:])
		if err != nil {
			return "", err
		}
		plain.WriteByte(b)
		i += size - 1 // the loop adds the remaining 1
	}
	return plain.String(), nil
}

func isBlank(b byte) bool { return b == ' ' || b == '\t' || b == '\r' || b == '\n' }

// maxQuotedBytes is how much of a key an error message shows.
const maxQuotedBytes = 60

// truncate is like Quote, but for error messages: if b is long, it shows only a prefix and the
// length.
func truncate(b []byte) string {
	if len(b) <= maxQuotedBytes {
		return Quote(b)
	}
	return fmt.Sprintf("%s... (%d bytes)", Quote(b[:maxQuotedBytes]), len(b))
}

// Quote returns b in a form that can be typed. It escapes bytes that aren't printable UTF-8 and
// adds quotes if there are blanks.
func Quote(b []byte) string {
	if len(b) == 0 {
		return `""`
	}
	var text strings.Builder
	needsQuotes := b[0] == '#' || b[0] == '-' // it would look like a comment or a flag
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		switch {
		case r == '\\' || r == '"' || r == '\'':
			text.WriteByte('\\')
			text.WriteRune(r)
		case r == ' ':
			needsQuotes = true
			text.WriteRune(r)
		case r == utf8.RuneError || !unicode.IsPrint(r):
			for _, c := range b[:size] {
				fmt.Fprintf(&text, `\x%02x`, c)
			}
		default:
			text.WriteRune(r)
		}
		b = b[size:]
	}
	if needsQuotes {
		return `"` + text.String() + `"`
	}
	return text.String()
}
