// Splitting a line into words, and printing bytes as a word.
//
//	line    = words separated by blanks, then an optional comment
//	word    = [ --NAME= ] ( bare | single | double )
//	bare    = { \xNN | any character except blanks and backslash }     a quote inside it is literal
//	single  = ' { any character except ' } '
//	double  = " { \xNN | \u and four hex digits | \n | \r | \t | \0 | \\ | \" | \' | other characters } "
//	comment = # at the start of a line or between blanks, to the end of the line

package shell

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"tinykv/internal/wording"
)

// Word is one word in a line. A quoted word is never a flag.
type Word struct {
	Text   string // arbitrary bytes
	Quoted bool   // the word began with a quote or an escape
}

// blanks separate words.
const blanks = " \t\r\n"

// maxWords limits the words in a line. A word takes far more memory than the two bytes it can be
// typed in.
const maxWords = 1_000_000

// flagWithValue matches the "--name=" of "--name=value".
var flagWithValue = regexp.MustCompile(`^--[\w-]+=`)

// ParseWords splits a line into words. An error gives the column of the word that is invalid.
func ParseWords(line string) (words []Word, err error) {
	rest := strings.TrimLeft(line, blanks)
	for rest != "" {
		isLoneHash := rest[0] == '#' && (len(rest) == 1 || isBlank(rest[1]))
		if isLoneHash || (rest[0] == '#' && len(words) == 0) {
			break
		}
		if len(words) == maxWords {
			return nil, fmt.Errorf("the line has more than %d words: split it, or use import", maxWords)
		}
		word, after, err := parseWord(rest)
		if err != nil {
			return nil, fmt.Errorf("column %d: %w", utf8.RuneCountInString(line[:len(line)-len(rest)])+1, err)
		}
		words = append(words, word)
		rest = strings.TrimLeft(after, blanks)
	}
	return words, nil
}

func isBlank(b byte) bool { return strings.IndexByte(blanks, b) >= 0 }

// parseWord parses the word at the start of text and returns the text after it.
func parseWord(text string) (word Word, rest string, err error) {
	flag := flagWithValue.FindString(text)
	value := text[len(flag):]
	switch {
	case text[0] == '#':
		err = errors.New("a word begins with #: put it in quotes, or put a space after # to start a comment")
	case strings.HasPrefix(value, `'`):
		var closed bool
		if value, rest, closed = strings.Cut(value[1:], `'`); !closed {
			err = errors.New("unclosed quote '")
		}
	case strings.HasPrefix(value, `"`):
		value, rest, err = parseDoubleQuoted(value[1:])
	default:
		if end := strings.IndexAny(value, blanks); end >= 0 {
			value, rest = value[:end], value[end:]
		}
		value, err = unescape(value, "put the word in single quotes to keep its backslashes")
	}
	switch {
	case err != nil:
		return Word{}, "", err
	case rest != "" && !isBlank(rest[0]):
		return Word{}, "", errors.New("text follows the closing quote: put the whole word in the other kind of quotes")
	case strings.ContainsRune(text[:len(text)-len(rest)], utf8.RuneError):
		// This also finds the replacement character, which a line editor puts in place of such
		// bytes.
		return Word{}, "", errors.New(`the text isn't UTF-8: convert it to UTF-8, or write each byte as \xNN`)
	}
	return Word{Text: flag + value, Quoted: strings.ContainsAny(text[:1], `'"\`)}, rest, nil
}

// parseDoubleQuoted parses the text after an opening double quote. It returns the word and the text
// after the closing quote.
func parseDoubleQuoted(text string) (word, rest string, err error) {
	var parsed strings.Builder
	for {
		at := strings.IndexAny(text, `"\`)
		if at < 0 {
			return "", "", errors.New(`unclosed quote "`)
		}
		parsed.WriteString(text[:at])
		if text[at] == '"' {
			return parsed.String(), text[at+1:], nil
		}
		value, after, ok := parseEscape(text[at:], `xunrt0\"'`)
		if !ok {
			return "", "", fmt.Errorf(`invalid escape %s: write \\ for a backslash, or use single quotes`,
				escapeAt(text[at:]))
		}
		parsed.WriteString(value)
		text = after
	}
}

// unescape replaces each \xNN in text with its byte. Any other backslash is an error, which ends
// with the given advice.
func unescape(text, advice string) (string, error) {
	var parsed strings.Builder
	for {
		at := strings.IndexByte(text, '\\')
		if at < 0 {
			parsed.WriteString(text)
			return parsed.String(), nil
		}
		value, after, ok := parseEscape(text[at:], "x")
		if !ok {
			return "", fmt.Errorf(`invalid escape %s: write \xNN for a byte, or %s`, escapeAt(text[at:]), advice)
		}
		parsed.WriteString(text[:at] + value)
		text = after
	}
}

// parseEscape parses the escape at the start of text. The character after the backslash must be one
// of kinds.
func parseEscape(text, kinds string) (value, rest string, ok bool) {
	if len(text) < 2 || strings.IndexByte(kinds, text[1]) < 0 {
		return "", "", false
	}
	rest = text[2:]
	switch text[1] {
	case '"', '\'':
		return text[1:2], rest, true
	case '0':
		looksOctal := rest != "" && '0' <= rest[0] && rest[0] <= '7'
		return "\x00", rest, !looksOctal
	}
	r, isCharacter, rest, err := strconv.UnquoteChar(text, '"')
	if isCharacter {
		return string(r), rest, err == nil
	}
	return string([]byte{byte(r)}), rest, err == nil
}

// escapeAt returns the backslash at the start of text and the character after it, for a message.
func escapeAt(text string) string { return wording.Escape(fmt.Sprintf("%.2s", text)) }

// truncate is like Quote, but for error messages: if b is long, it shows only a prefix and the
// length.
func truncate(b []byte) string {
	if len(b) > wording.MaxKeyBytes {
		return wording.Key(b)
	}
	return Quote(b)
}

// Quote returns b in a form that can be typed at the prompt. It uses as few quotes and escapes as
// it can.
func Quote(b []byte) string {
	text := string(b)
	escaped := wording.Escape(text)
	startsLikeSyntax := text == "" || strings.ContainsAny(text[:1], `#'"`) || LooksLikeFlag(text)
	switch {
	case !startsLikeSyntax && !strings.ContainsAny(text, ` \`):
		return escaped
	case escaped == text && strings.ContainsAny(text, `"\`) && !strings.Contains(text, `'`):
		return `'` + text + `'`
	}
	return wording.Quote(b)
}

// plainArgument matches a word in which a POSIX shell finds no syntax.
var plainArgument = regexp.MustCompile(`^[\pL\pN_@%+:,./-][\pL\pN_@%+:,./=-]*$`)

// CommandLine returns the line that makes a POSIX shell run a program with exactly these arguments.
func CommandLine(args ...string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = cmp.Or(plainArgument.FindString(arg), `'`+strings.ReplaceAll(arg, `'`, `'\''`)+`'`)
	}
	return strings.Join(words, " ")
}
