// Figure records the steps of a run. This file also compares a student's run with a figure.

package scene

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Figure is a list of steps. It may fork: the common steps are followed by one program's steps and
// then by another's. One of the two programs is the reference, the course's own solution.
type Figure struct {
	Title     string
	Name      string    `json:",omitzero"` // the script's file name without .txt; empty if the reader can't take over
	Challenge Challenge `json:",omitzero"`
	Offered   []Move    `json:",omitzero"` // the moves on a challenge's first board
	Legend    []Box     // a sample of each look; its first line explains the look
	Steps     []Step
	First     int  `json:"-"` // the index of the step at which the figure opens
	Next      Link `json:"-"` // where to go after winning a challenge; zero if nowhere

	marks       string      // what a highlight means, unless it is "changed"
	translation Translation // see Translate
}

// Step is a sentence, the messages it describes, and the resulting state.
type Step struct {
	Number   int // starts at 1; both branches of a fork continue from the common steps
	Sentence string
	Outcome  string    `json:",omitzero"` // the result of a move
	Program  string    `json:",omitzero"` // which program runs this branch; empty in common steps
	Wrong    bool      `json:",omitzero"` // that program is not the reference
	Failure  string    `json:",omitzero"` // why the run ended here
	Messages []Message `json:",omitzero"`
	State

	against *State // highlights show the differences from this state; nil means the previous step
}

// State has one row per node, store, key or client.
type State struct {
	Rows []Row
	Axis []Label `json:",omitzero"`
}

// Label is text shown above the rows. X is measured in columns: 2.5 is the middle of column 2.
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

	// Votes lists the nodes that have voted for this one, which needs Quorum votes. They are
	// derived from the messages, so state comparisons ignore them.
	Votes  []uint64 `json:",omitzero"`
	Quorum int      `json:",omitzero"`
}

// Box is an entry, a region, a version or a lock. It covers the columns from From up to, but not
// including, To.
type Box struct {
	From, To int
	Lines    []string
	Look     Look
	Colour   uint64 // derived from a term or a region id, which must also appear in Lines
	Place    string `json:",omitzero"` // From and To in words, unless the lines already give them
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

// Message travels between two rows. If From equals To, it is an action by that row.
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

// remark returns the text below the boxes: the note and, for a candidate, its votes.
func (r Row) remark() string {
	if r.Role != "candidate" || len(r.Votes) < 2 {
		return r.Note
	}
	return join([]string{r.Note, votesInWords(r.Votes)}, "; ")
}

// row returns the row with the given name. If there is no such row, only the name is set in the
// result.
func (s State) row(name string) Row {
	if i := slices.IndexFunc(s.Rows, func(r Row) bool { return r.Name == name }); i >= 0 {
		return s.Rows[i]
	}
	return Row{Name: name}
}

// describe returns a row in words, omitting the boxes it shares with the other row.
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

// meaning returns the legend's explanation of a look, for use in text that can't show the look.
func meaning(legend []Box, look Look) string {
	if i := slices.IndexFunc(legend, func(sample Box) bool { return sample.Look == look }); i >= 0 {
		return legend[i].Lines[0]
	}
	return ""
}

// join joins the non-empty parts.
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

		// The figure ends with both versions of this step, each compared with the other.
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

// before returns the state that step i is compared with to find its changes, usually that of the
// previous step. The first step of a second branch is compared with the last common step, and the
// figure's first step is compared with itself.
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
