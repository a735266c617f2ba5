// Parsing the words of one decision.

package simkit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Words reads the words of a decision from left to right. It keeps the first error for
// ParseDecisions, so a parser doesn't have to check each word. An invalid word yields a zero value.
type Words struct {
	rest []string
	err  error
}

// More reports whether any words remain.
func (w *Words) More() bool { return len(w.rest) > 0 }

// Reject records an error. want describes what the parser expected. got is the word it found
// instead, or "" at the end of the decision.
func (w *Words) Reject(want, got string) {
	switch {
	case w.err != nil: // keep the first error
	case got == "":
		w.err = fmt.Errorf("expected %s at the end", want)
	default:
		w.err = fmt.Errorf("expected %s instead of %q", want, got)
	}
}

// Peek returns the next word without consuming it, or "" if none remain.
func (w *Words) Peek() string {
	if !w.More() {
		return ""
	}
	return w.rest[0]
}

// take reads a word, or returns "" if none remain.
func (w *Words) take() string {
	word := w.Peek()
	if w.More() {
		w.rest = w.rest[1:]
	}
	return word
}

// Next reads the next word, whatever it is.
func (w *Words) Next() string {
	if !w.More() {
		w.Reject("another word", "")
	}
	return w.take()
}

// Accept reads the given word if it comes next and reports whether it did.
func (w *Words) Accept(word string) bool {
	if w.Peek() != word {
		return false
	}
	w.take()
	return true
}

// Index reads a word that must be one of the choices and returns its index in choices.
func (w *Words) Index(choices ...string) int {
	word := w.take()
	i := slices.Index(choices, word)
	if i < 0 {
		w.Reject(`"`+strings.Join(choices, `" or "`)+`"`, word)
		return 0
	}
	return i
}

// OneOf reads a word that must be one of the choices.
func (w *Words) OneOf(choices ...string) string { return choices[w.Index(choices...)] }

// Expect reads a word that must be the given one.
func (w *Words) Expect(word string) { w.Index(word) }

// Number reads a number.
func (w *Words) Number() uint64 { return w.ParseNumber(w.take()) }

// NumberAfter reads the given word followed by a number, as in "region 4".
func (w *Words) NumberAfter(word string) uint64 {
	w.Expect(word)
	return w.Number()
}

// ParseNumber parses part of a word that has already been read.
func (w *Words) ParseNumber(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		w.Reject("a number", text)
		return 0
	}
	return n
}

// Numbers reads a list such as "3,0,4".
func (w *Words) Numbers() (numbers []int) {
	for text := range strings.SplitSeq(w.take(), ",") {
		numbers = append(numbers, int(w.ParseNumber(text)))
	}
	return numbers
}

// Link reads a link such as "1->2".
func (w *Words) Link() (from, to uint64) {
	word := w.take()
	left, right, ok := strings.Cut(word, "->")
	if !ok {
		w.Reject("a link such as 1->2", word)
	}
	return w.ParseNumber(left), w.ParseNumber(right)
}

// Time reads a time in ticks.
func (w *Words) Time() Time {
	word := w.take()
	t, ok := parseTicks(word)
	if !ok || word == "" {
		w.Reject("a time in ticks", word)
		return 0
	}
	return t
}
