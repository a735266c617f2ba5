// Telling flags from data. A word that looks like a flag is never a key or a value: it is one of
// the command's flags, or an error. Only quotes, an escape or an earlier "--" make it data.

package shell

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"tinykv/internal/wording"
)

// flag is --name or --name VALUE, anywhere after the command name.
type flag struct {
	name  string
	value string // name of its value; "" if it takes none
	short string // one line of help
	shown bool   // command.args already shows the flag
	// guarded makes the name an error even without dashes, because as a key it would destroy data.
	guarded bool
}

func (f flag) usage() string {
	if f.value == "" {
		return "--" + f.name
	}
	return "--" + f.name + " " + f.value
}

// endOfFlags is the word after which no word is a flag.
const endOfFlags = "--"

// afterDataDash matches what follows the dash in a negative number or in a list item.
var afterDataDash = regexp.MustCompile(`^(\.?[0-9]|[ \t\r\n])`)

// LooksLikeFlag reports whether text may have been meant as a flag: it begins with any kind of
// dash, and is not "-", a negative number, or a dash and a blank. Text from a document or an input
// method may have an invisible character or a curly quote first, or a blank that doesn't end a
// word.
func LooksLikeFlag(text string) bool {
	if strings.Contains(text, "\u00a0--") || strings.Contains(text, "\u3000--") {
		return true
	}
	text = strings.TrimLeftFunc(text, func(r rune) bool {
		return !isDash(r) && unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Pi, unicode.Pf)
	})
	first, size := utf8.DecodeRuneInString(text)
	return isDash(first) && text != standardStream && !afterDataDash.MatchString(text[size:])
}

// isDash reports whether r is a dash, a minus sign, a soft hyphen, or what a Japanese keyboard
// types for a hyphen.
func isDash(r rune) bool {
	return unicode.Is(unicode.Pd, r) || strings.ContainsRune("\u2212\u00ad\u30fc", r)
}

func (w Word) isFlag() bool { return !w.Quoted && LooksLikeFlag(w.Text) }

// errUnknownFlag means that a word looks like a flag, but the command has no such flag.
var errUnknownFlag = errors.New("no flag")

// parse splits the words after the name into arguments and flags.
func (c command) parse(words []Word) (input, error) {
	in := input{flags: map[string]string{}}
	if err := c.parseInto(&in, words); err != nil {
		return input{}, fmt.Errorf("%w; usage: %s", err, c.usage())
	}
	return in, nil
}

func (c command) parseInto(in *input, words []Word) (err error) {
	for rest := words; len(rest) > 0 && err == nil; {
		w := rest[0]
		rest = rest[1:]
		switch {
		case w == Word{Text: endOfFlags}:
			err = c.checkDetached(words, len(words)-len(rest))
			if len(rest) > 0 { // the advice to put "--" before a word must not lead to "-- --prefix"
				err = cmp.Or(err, c.checkGuarded(rest[0]))
			}
			for _, w := range rest {
				in.args = append(in.args, []byte(w.Text))
			}
			rest = nil
		case w.isFlag():
			rest, err = c.parseFlag(in, w.Text, rest)
		default:
			err = c.checkGuarded(w)
			in.args = append(in.args, []byte(w.Text))
		}
	}
	if err != nil {
		return err
	}
	return c.checkCount(len(in.args))
}

// parseFlag adds a flag to in. Its value either follows "=" or is the first word in rest. parseFlag
// returns the words that remain.
func (c command) parseFlag(in *input, text string, rest []Word) ([]Word, error) {
	name, value, hasValue := strings.Cut(text, "=")
	f, found := c.flag(name)
	wordFollows := len(rest) > 0 && !rest[0].isFlag()
	blankAfterEquals := hasValue && value == "" && wordFollows
	blankBeforeEquals := !hasValue && wordFollows && !rest[0].Quoted && strings.HasPrefix(rest[0].Text, "=")
	switch takesValue := f.value != ""; {
	case !found:
		return nil, fmt.Errorf("%s has %w %s%s (if it is a key or a value, put -- before it)",
			c.name, errUnknownFlag, wording.Escape(fmt.Sprintf("%.40s", name)), c.suggestFlag(name))
	case in.has(f.name):
		return nil, fmt.Errorf("--%s is given twice", f.name)
	case !takesValue && hasValue:
		return nil, fmt.Errorf("--%s takes no value", f.name)
	case !takesValue:
	case blankAfterEquals, blankBeforeEquals, !hasValue && !wordFollows:
		return nil, fmt.Errorf("--%s needs a value, as in --%[1]s=%s", f.name, f.value)
	case !hasValue:
		value, rest = rest[0].Text, rest[1:]
	}
	in.flags[f.name] = value
	return rest, nil
}

// flag looks up a flag by its name and both dashes, in any letter case.
func (c command) flag(text string) (flag, bool) {
	for _, f := range c.flags {
		if strings.EqualFold("--"+f.name, text) {
			return f, true
		}
	}
	return flag{}, false
}

// bareName returns the part of a mistyped flag that would be its name.
func bareName(text string) string {
	text = strings.TrimLeftFunc(text, func(r rune) bool { return isDash(r) || !unicode.IsLetter(r) })
	name, _, _ := strings.Cut(text, "=")
	return name
}

// suggestFlag returns a question that names the flag closest to text, or "" if none is close.
func (c command) suggestFlag(text string) string {
	var names []string
	for _, f := range c.flags {
		names = append(names, f.name)
	}
	if near, ok := nearest(strings.ToLower(bareName(text)), names); ok {
		return ": did you mean --" + near + "?"
	}
	return ""
}

// checkGuarded rejects a guarded flag in the place of data, as in "delete-range prefix user:".
func (c command) checkGuarded(w Word) error {
	for _, f := range c.flags {
		if f.guarded && !w.Quoted && strings.EqualFold(f.name, bareName(w.Text)) {
			return ambiguous(f, w)
		}
	}
	return nil
}

// checkDetached rejects a blank inside a flag, as in "batch-put a 1 -- ttl 60". words[i] follows
// the "--". "put -- file 1" is accepted, because "put --file 1" would not be a command.
func (c command) checkDetached(words []Word, i int) error {
	if i == len(words) || words[i].Quoted {
		return nil
	}
	joined := Word{Text: "--" + words[i].Text}
	name, _, _ := strings.Cut(joined.Text, "=")
	f, found := c.flag(name)
	if !found {
		return nil
	}
	if _, err := c.parse(slices.Concat(words[:i-1], []Word{joined}, words[i+1:])); err != nil {
		return nil
	}
	return ambiguous(f, words[i])
}

// ambiguous returns the error for a word that may be either data or the flag f.
func ambiguous(f flag, w Word) error {
	return fmt.Errorf(`did you mean --%s? (if %s is a key or a value, write its first byte as \x%02x, with `+
		"--escapes on the command line)", f.name, truncate([]byte(w.Text)), w.Text[0])
}

// checkCount returns an error unless the command takes n arguments.
func (c command) checkCount(n int) error {
	count, remedy := fmt.Sprintf("%d to %d arguments", c.min, c.max), ""
	switch {
	case n >= c.min && (n <= c.max || c.max < 0):
		return nil
	case c.max < 0:
		count = fmt.Sprintf("at least %d", c.min)
	case c.min == c.max:
		count = wording.Plural(c.max, "argument")
	}
	if n > c.max && c.max > 0 {
		remedy = " (if one contains spaces, put it in single quotes)"
	}
	return fmt.Errorf("%s takes %s, not %d%s", c.name, count, n, remedy)
}
