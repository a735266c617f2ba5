// The parts of a failure, and the notation for bytes.

package explain

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	_ "tinykv/internal/editor" // every graded test imports this package
)

// Rule is a numbered invariant of a handout.
type Rule struct {
	ID   string // "INV-1a.3"
	Says string // the rule, without the final full stop
}

// Broken fails the test because the rule doesn't hold. Only a check that has seen the violation
// itself may call it; other checks call Failed. The arguments did, want and got are the calls that
// the test made, the expected result and the actual result. Notes are further lines, such as a
// replay command or a possible cause.
func (r Rule) Broken(t testing.TB, did, want, got string, notes ...string) {
	t.Helper()
	t.Fatal(message(fmt.Sprintf("%s is broken: %s.", r.ID, r.Says), did, want, got, notes...))
}

// Failed is like Broken, but names the rule only as the subject of the test. Such a test can fail
// on its way to that subject, because of a mistake that keeps the rule.
func (r Rule) Failed(t testing.TB, did, want, got string, notes ...string) {
	t.Helper()
	t.Fatal(r.Message(did, want, got, notes...))
}

// Interrupted fails a test of the rule because the test can't continue. The cause may have nothing
// to do with the rule, so the failure doesn't name the rule. The argument what says what has
// happened in one sentence, without a full stop.
func (Rule) Interrupted(t testing.TB, what, did, want, got string) {
	t.Helper()
	t.Fatal(message(what+".", did, want, got))
}

// Message returns the text that Failed prints.
func (r Rule) Message(did, want, got string, notes ...string) string {
	return message(r.Headline(), did, want, got, notes...)
}

// Headline returns the first line of Message.
func (r Rule) Headline() string {
	return fmt.Sprintf("A step fails in a test of %s: %s.", r.ID, r.Says)
}

// message returns the text of a failure: the headline, the three labelled parts, and the notes.
func message(head, did, want, got string, notes ...string) string {
	var b strings.Builder
	b.WriteString(head + "\n")
	part(&b, "done:", did)
	part(&b, "expected:", beginning(want))
	part(&b, "got:", beginning(got))
	for _, n := range notes {
		if n == "" {
			continue
		}
		// A note that begins with one short word and a colon, such as "replay: ", has its own
		// label. The word and its colon must fit into the nine columns that part gives a label.
		label, rest, hasColon := strings.Cut(n, ": ")
		isShortWord := len(label) < 9 && !strings.Contains(label, " ")
		if hasColon && isShortWord {
			part(&b, label+":", rest)
		} else {
			part(&b, "note:", n)
		}
	}
	return strings.TrimRight(b.String(), "\n")
}

// beginning returns the first lines of a long result. A report that is too long loses its middle,
// and must still have the labels of both results then.
func beginning(result string) string {
	const kept = maxReportLines / 3
	lines := strings.Split(result, "\n")
	if len(lines) <= kept {
		return result
	}
	return fmt.Sprintf("%s\n(%d more lines)", strings.Join(lines[:kept], "\n"), len(lines)-kept)
}

// part writes one labelled part, with all lines indented alike.
func part(b *strings.Builder, label, text string) {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i, line := range lines {
		if i > 0 {
			label = ""
		}
		fmt.Fprintf(b, "    %-9s %s\n", label, line)
	}
}

// Bytes formats a key or a value: quoted, shortened, and with nil different from empty.
func Bytes(p []byte) string {
	switch {
	case p == nil:
		return "nil"
	case len(p) > 40:
		return fmt.Sprintf("%q… (%d bytes)", p[:16], len(p))
	}
	return fmt.Sprintf("%q", p)
}

// Text formats bytes whose encoding the student has chosen: as they are if they are a line of text,
// and otherwise quoted.
func Text(p string) string {
	line := strings.TrimSpace(p)
	if utf8.ValidString(line) && !strings.ContainsFunc(line, unicode.IsControl) {
		return line
	}
	return fmt.Sprintf("%q", p)
}

// Error formats an error or its absence.
func Error(err error) string {
	if err == nil {
		return "no error"
	}
	return "error: " + err.Error()
}

// Mismatch formats an error that was expected to wrap want. If the error has only the text of want,
// the two would look equal in a report, so Mismatch says how they differ.
func Mismatch(err, want error) string {
	if err != nil && want != nil && !errors.Is(err, want) && strings.Contains(err.Error(), want.Error()) {
		return Error(err) + "\n(it has the text of the expected error, but doesn't wrap it: use %w, not %v)"
	}
	return Error(err)
}

// Value formats the result of a read.
func Value(v []byte, err error) string {
	if err != nil {
		return Error(err)
	}
	return "the value " + Bytes(v)
}
