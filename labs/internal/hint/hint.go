// Package hint reads the hints in a handout and records which ones the student has seen. It also
// reads the walkthroughs, which are the final hints: see [Walkthrough].
//
// Hints appear under the "## Hints" heading, in this format:
//
//	### Hint 1a.1: a question that a student may have
//
//	<details><summary>Nudge</summary>
//	A question in return, or where to look.
//	</details>
//
//	<details><summary>Idea</summary> ... </details>
//	<details><summary>Approach</summary> ... </details>
//
// A translation uses the same format with translated words: see [Language].
//
// Invariants:
//
//  1. A hint has the tiers Nudge, Idea and Approach, in that order. No tier is empty. The Approach
//     may be omitted if a walkthrough gives the steps.
//  2. IDs have the form STAGE.N, where N counts from 1 with no gaps.
//  3. If a handout doesn't follow the format, Parse returns an error with the line number.
//
// Hints do not affect the grade.
package hint

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The minimum and maximum number of tiers in a hint.
const (
	requiredTiers = 2
	MaxTiers      = 3
)

// Hint is the answer to a question, in two or three tiers.
type Hint struct {
	Stage    string
	Number   int // from 1
	Question string
	Tiers    []string // Markdown
}

// ID returns the name a student uses to ask for the hint, such as "1a.2".
func (h Hint) ID() string { return h.Stage + "." + strconv.Itoa(h.Number) }

var (
	section = regexp.MustCompile(`^## `)
	// heading matches "### Hint 1a.2: Why?" and captures "Hint 1a.2" and the question.
	heading = regexp.MustCompile(`^### (\S+ [0-9a-z.]+)[:：] *(\S.*?)\s*$`)
	// opening matches "<details><summary>Idea</summary> text" and captures "Idea" and "text".
	opening = regexp.MustCompile(`^<details>\s*<summary>\s*([^<]*?)\s*</summary>\s*(.*)$`)
	fence   = regexp.MustCompile("^ {0,3}```")
)

// Parse returns the hints in a handout, or none if it has no hints section. Errors include the line
// number.
func Parse(stage, handout string) ([]Hint, error) {
	p := parser{stage: stage, words: LanguageOf(handout)}
	for i, line := range strings.Split(handout, "\n") {
		if err := p.line(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if err := p.end(); err != nil {
		return nil, fmt.Errorf("at the end: %w", err)
	}
	return p.hints, nil
}

// parser processes a handout line by line.
type parser struct {
	stage  string
	words  Language
	inside bool // under ## Hints
	fenced bool // in a code block, where # doesn't start a heading
	hints  []Hint
	tiers  int              // counts the complete tiers of the last hint
	body   *strings.Builder // text of the current tier; nil outside a tier
}

func (p *parser) line(line string) error {
	if fence.MatchString(line) {
		p.fenced = !p.fenced
	}
	switch {
	case p.fenced:
		return p.text(line)
	case section.MatchString(line):
		p.inside = strings.TrimSpace(line[len("## "):]) == p.words.Hints
		return p.complete()
	case !p.inside:
		return p.text(line)
	case strings.HasPrefix(line, "### "):
		return p.begin(line)
	}
	if m := opening.FindStringSubmatch(line); m != nil {
		return p.open(m[1], m[2])
	}
	return p.text(line)
}

// begin processes a hint's heading.
func (p *parser) begin(line string) error {
	if err := p.complete(); err != nil {
		return err
	}
	m := heading.FindStringSubmatch(line)
	h := Hint{Stage: p.stage, Number: len(p.hints) + 1}
	if want := p.words.Hint + " " + h.ID(); m == nil || m[1] != want {
		return fmt.Errorf("%q: want a heading like ### %s: question", line, want)
	}
	h.Question = m[2]
	p.hints = append(p.hints, h)
	p.tiers = 0
	return nil
}

// open processes the first line of the named tier. rest is the text after </summary>.
func (p *parser) open(name, rest string) error {
	switch {
	case len(p.hints) == 0:
		return fmt.Errorf("%s comes before the first hint", name)
	case p.body != nil:
		return fmt.Errorf("%s begins before the previous tier is closed with </details>", name)
	case p.tiers == MaxTiers || name != p.words.Tiers[p.tiers]:
		return fmt.Errorf("%q: the tiers are %s, in this order", name, strings.Join(p.words.Tiers[:], ", "))
	}
	p.body = &strings.Builder{}
	return p.text(rest)
}

// text processes any other line.
func (p *parser) text(line string) error {
	if p.body == nil {
		return nil
	}
	before, _, closed := strings.Cut(line, "</details>")
	if p.fenced { // in a code block, </details> is ordinary text
		before, closed = line, false
	}
	p.body.WriteString(before + "\n")
	if !closed {
		return nil
	}
	h := &p.hints[len(p.hints)-1]
	h.Tiers = append(h.Tiers, strings.TrimSpace(p.body.String()))
	if h.Tiers[p.tiers] == "" {
		return fmt.Errorf("the %s of hint %s is empty", p.words.Tiers[p.tiers], h.ID())
	}
	p.body = nil
	p.tiers++
	return nil
}

// complete returns an error if the last hint is missing a tier.
func (p *parser) complete() error {
	lacksTier := len(p.hints) > 0 && p.tiers < requiredTiers
	if p.body != nil || lacksTier {
		return fmt.Errorf("hint %s does not have the tiers %s, each closed by </details>",
			p.hints[len(p.hints)-1].ID(), strings.Join(p.words.Tiers[:requiredTiers], " and "))
	}
	return nil
}

func (p *parser) end() error {
	if p.fenced {
		return fmt.Errorf("a code block is not closed")
	}
	return p.complete()
}
