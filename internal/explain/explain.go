// The parts of a failure, and the notation for bytes.

package explain

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	_ "tinykv/internal/editor" // every graded test imports this package
)

// Rule is a numbered invariant from a handout.
type Rule struct {
	ID   string // "INV-1a.3"
	Says string // the rule, without the final full stop
}

// NoRule is for a check that isn't about any rule, such as a test's setup or a detail of a
// contract. Its failures cite nothing.
var NoRule Rule

// Find returns the first of the rules with the given ids, such as "2aa.2 2ac.5", or NoRule.
// A check that several stages share passes the rules of the stage under test, and the ids of the
// rules that its failure proves to be broken.
func Find(rules []Rule, ids string) Rule {
	for id := range strings.FieldsSeq(ids) {
		if i := slices.IndexFunc(rules, func(r Rule) bool { return r.ID[len("INV-"):] == id }); i >= 0 {
			return rules[i]
		}
	}
	return NoRule
}

// Broken fails the test because the rule doesn't hold. Only a check that has directly observed the
// violation may call it; other checks call Failed. did, want and got are the calls the test made,
// the expected result and the actual result. Notes are extra lines, such as a replay command or a
// possible cause.
func (r Rule) Broken(t testing.TB, did, want, got string, notes ...string) {
	t.Helper()
	t.Fatal(message(fmt.Sprintf("%s is broken: %s.", r.ID, r.Says), did, want, got, notes...))
}

// Failed is like Broken, but names the rule only as the subject of the test. Such a test may fail
// before it reaches that subject, because of a bug that doesn't break the rule.
func (r Rule) Failed(t testing.TB, did, want, got string, notes ...string) {
	t.Helper()
	t.Fatal(r.Message(did, want, got, notes...))
}

// Interrupted fails a test of the rule because the test can't continue. The failure doesn't name
// the rule, since the cause may be unrelated. The what argument describes what happened in one
// sentence, without a full stop.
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
	if r == NoRule {
		return "The code does not do what the contracts say."
	}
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
		// label. The word and colon must fit in the nine columns that part reserves for a label.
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

// beginning returns the first lines of a long result. An overlong report has its middle cut out,
// and the labels of both results must survive the cut.
func beginning(result string) string {
	const kept = maxReportLines / 3
	lines := strings.Split(result, "\n")
	if len(lines) <= kept {
		return result
	}
	return fmt.Sprintf("%s\n(%d more lines)", strings.Join(lines[:kept], "\n"), len(lines)-kept)
}

// part writes one labelled part, with all lines indented equally.
func part(b *strings.Builder, label, text string) {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i, line := range lines {
		if i > 0 {
			label = ""
		}
		fmt.Fprintf(b, "    %-9s %s\n", label, line)
	}
}

// Bytes formats a key or value, quoting and shortening it and distinguishing nil from empty.
func Bytes(p []byte) string {
	switch {
	case p == nil:
		return "nil"
	case len(p) > 40:
		return fmt.Sprintf("%q… (%d bytes)", p[:16], len(p))
	}
	return fmt.Sprintf("%q", p)
}

// Text formats bytes in an encoding chosen by the student: unchanged if they are a line of text,
// and quoted otherwise.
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

// Mismatch formats an error that was expected to wrap want. If the error merely contains want's
// text, the two would look the same in a report, so Mismatch explains the difference.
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
