// Figure records the steps of a run. This file also compares a student's run with a figure.

package scene

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Figure is a list of steps. It may fork: after the common steps come the steps of one program, and
// then the steps of another program. One of the two is the reference, which is the course's own
// solution.
type Figure struct {
	Title     string
	Name      string    `json:",omitzero"` // the script's file without .txt; empty if the reader can't take over
	Challenge Challenge `json:",omitzero"`
	Offered   []Move    `json:",omitzero"` // the moves on a challenge's first board
	Legend    []Box     // a sample of each look; its first line says what the look means
	Steps     []Step
	First     int  `json:"-"` // the index of the step at which the figure opens
	Next      Link `json:"-"` // where the winner of a challenge goes on; zero if nowhere

	marks string // what a highlight means, unless it is "changed"
}

// Step is a sentence, the messages that it is about, and the state after them.
type Step struct {
	Number   int // counted from 1; both branches of a fork continue the common steps
	Sentence string
	Outcome  string    `json:",omitzero"` // what came of a move
	Program  string    `json:",omitzero"` // which program runs this branch; empty in common steps
	Wrong    bool      `json:",omitzero"` // that program is not the reference
	Failure  string    `json:",omitzero"` // why the run has ended here
	Messages []Message `json:",omitzero"`
	State

	against *State // highlights show the differences from this state; nil means the step before
}

// State is a row for each node, store, key or client.
type State struct {
	Rows []Row
	Axis []Label `json:",omitzero"`
}

// Label is a text above the rows. X is in columns: 2.5 is the middle of column 2.
type Label struct {
	X    float64
	Text string
}

// Row is a node, a store, a key or a client.
type Row struct {
	Name  string
	Role  string `json:",omitzero"`
	Term  uint64 `json:",omitzero"`
	Fault string `json:",omitzero"` // such as "down"
	Boxes []Box  `json:",omitzero"`
	Note  string `json:",omitzero"`

	// Votes are the nodes that have voted for this one, which needs Quorum of them. They follow
	// from the messages, so a comparison of states ignores them.
	Votes  []uint64 `json:",omitzero"`
	Quorum int      `json:",omitzero"`
}

// Box is an entry, a region, a version or a lock. It covers the columns from From up to, but not
// including, To.
type Box struct {
	From, To int
	Lines    []string
	Look     Look
	Colour   uint64 // derived from a term or a region id; Lines must name that term or id, too
	Place    string `json:",omitzero"` // From and To in words, unless the lines say it
}

// Look is how a box is drawn. Looks differ in more than colour.
type Look string

// The looks of a box.
const (
	Filled   Look = "filled"
	Outlined Look = "outlined"
	Dashed   Look = "dashed"
	Faint    Look = "faint"
)

// Message travels between two rows. If From equals To, it is something that this row does.
type Message struct {
	From, To, Text string
	Fate           string `json:",omitzero"` // "lost" or "delayed"; empty if the message arrives
}

// Link is a link to another page.
type Link struct{ Text, URL string }

func (b Box) equal(other Box) bool {
	samePlace := b.From == other.From && b.Place == other.Place
	return samePlace && b.Look == other.Look && slices.Equal(b.Lines, other.Lines)
}

func (r Row) equal(other Row) bool {
	sameStatus := r.Role == other.Role && r.Term == other.Term && r.Fault == other.Fault
	return sameStatus && r.Note == other.Note && slices.EqualFunc(r.Boxes, other.Boxes, Box.equal)
}

// remark returns the text below the boxes: the note, and the votes of a candidate.
func (r Row) remark() string {
	if r.Role != "candidate" || len(r.Votes) < 2 {
		return r.Note
	}
	return join([]string{r.Note, votesInWords(r.Votes)}, "; ")
}

// row returns the row with this name. If the state has no such row, the result has only the name.
func (s State) row(name string) Row {
	if i := slices.IndexFunc(s.Rows, func(r Row) bool { return r.Name == name }); i >= 0 {
		return s.Rows[i]
	}
	return Row{Name: name}
}

// describe returns a row in words, without the boxes that the other row has too.
func (f Figure) describe(r, other Row) string {
	parts := []string{r.Role, r.Fault}
	if r.Term > 0 {
		parts = append(parts, fmt.Sprint("term ", r.Term))
	}
	for _, b := range r.Boxes {
		if slices.ContainsFunc(other.Boxes, b.equal) {
			continue
		}
		lines := append(slices.Clone(b.Lines), b.Place, meaning(f.Legend, b.Look))
		parts = append(parts, "["+join(lines, ", ")+"]")
	}
	return join(append(parts, r.Note), "; ")
}

// meaning returns what a legend says about a look, for texts that can't show the look.
func meaning(legend []Box, look Look) string {
	if i := slices.IndexFunc(legend, func(sample Box) bool { return sample.Look == look }); i >= 0 {
		return legend[i].Lines[0]
	}
	return ""
}

// join joins the parts that are not empty.
func join(parts []string, separator string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), separator)
}

// Compare compares a student's run with the reference's steps in f. If a step differs, the returned
// figure forks at the first such step, and the text describes the difference. Otherwise the figure
// is the student's run, and the text is empty.
func (f Figure) Compare(run []Step) (Figure, string) {
	reference := slices.DeleteFunc(slices.Clone(f.Steps), func(s Step) bool { return s.Wrong })
	f.Steps = nil
	for i, got := range run[:min(len(run), len(reference))] {
		want := reference[i]
		difference := f.difference(got, want)
		if difference == "" {
			f.Steps = append(f.Steps, got)
			continue
		}

		// The figure ends with both versions of this step, and each is compared with the other.
		got.Program = "Your code. The marks show what differs from the reference"
		got.Sentence = "Expected: " + want.Sentence // it describes the reference's picture
		got.Wrong = true
		got.against = &want.State
		want.Program = "The reference. The marks show what differs from your code"
		want.against = &got.State
		f.Steps = append(f.Steps, got, want)
		f.First = i
		return f, fmt.Sprintf("step %d: %s\n%s", got.Number, want.Sentence, difference)
	}
	return f, ""
}

// difference describes how a student's step differs from the reference's, or returns "".
func (f Figure) difference(got, want Step) string {
	if got.Failure != "" {
		return got.Failure
	}
	var lines []string
	for _, row := range want.Rows {
		own := got.row(row.Name)
		if own.equal(row) {
			continue
		}
		lines = append(lines, row.Name+", your code:  "+cmp.Or(f.describe(own, row), "lacks it"))
		lines = append(lines, row.Name+", reference:  "+cmp.Or(f.describe(row, own), "lacks it"))
	}
	return strings.Join(lines, "\n")
}

// before returns the state with which step i is compared to find the changes. Usually that is the
// state of the step before it. The first step of a second branch is compared with the last common
// step, and the first step of the figure with itself.
func (f Figure) before(i int) State {
	if against := f.Steps[i].against; against != nil {
		return *against
	}
	for _, s := range slices.Backward(f.Steps[:i]) {
		if s.Number < f.Steps[i].Number {
			return s.State
		}
	}
	return f.Steps[i].State
}
