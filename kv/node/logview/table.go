// A region's logs side by side, as text and as JSON.

package logview

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"tinykv/internal/screen"
	"tinykv/proto/storepb"
)

// Replica is what one store said about its log.
type Replica struct {
	Store   uint64
	Log     *storepb.ReplicaLog // nil if the store didn't say
	Problem string              // why Log is nil
}

// Table holds the same span of several replicas' logs.
type Table struct {
	Region   uint64
	Span     Span
	Replicas []Replica
	More     bool // the span has entries after the last one shown
}

// row is one entry. By Raft's Log Matching Property, entries with the same index and term are the
// same entry, so they share a row.
type row struct {
	Index    uint64   `json:"index"`
	Term     uint64   `json:"term"`
	Command  string   `json:"command"`
	Stores   []uint64 `json:"stores"`   // those that have the entry
	Conflict bool     `json:"conflict"` // another store has a different entry at this index
}

// rows returns the distinct entries, ordered by index and then by term.
func (t Table) rows() []row {
	all := []row{}
	for _, r := range t.Replicas {
		for _, e := range r.Log.GetEntries() {
			all = append(all, row{Index: e.Index, Term: e.Term, Command: e.Command, Stores: []uint64{r.Store}})
		}
	}
	slices.SortStableFunc(all, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Term, b.Term))
	})
	rows := all[:0]
	for _, next := range all {
		if n := len(rows); n > 0 && rows[n-1].Index == next.Index {
			previous := &rows[n-1]
			if previous.Term == next.Term {
				previous.Stores = append(previous.Stores, next.Stores...)
				continue
			}
			previous.Conflict, next.Conflict = true, true
		}
		rows = append(rows, next)
	}
	return rows
}

// MarshalJSON implements json.Marshaler.
func (t Table) MarshalJSON() ([]byte, error) {
	type object = map[string]any
	var replicas []object
	for _, r := range t.Replicas {
		if r.Log == nil {
			replicas = append(replicas, object{"store": r.Store, "problem": r.Problem})
			continue
		}
		replicas = append(replicas, object{
			"store":     r.Store,
			"role":      r.Log.Role,
			"term":      r.Log.Term,
			"compacted": r.Log.Compacted,
			"last":      r.Log.Last,
			"committed": r.Log.Committed,
			"applied":   r.applied(),
		})
	}
	return json.Marshal(object{"region": t.Region, "replicas": replicas, "entries": t.rows(), "more": t.More})
}

// applied returns the replica's applied index, or nil if it is unknown.
func (r Replica) applied() any {
	if r.Log.Role == stoppedRole {
		return nil
	}
	return r.Log.Applied
}

// Text returns the table within the given width. Commands are cut to fit, unless the span is a
// single index.
func (t Table) Text(columns int) string {
	lines := t.replicaLines()
	rows := t.rows()
	if len(rows) == 0 {
		lines = append(lines, "", "(no entries: a log holds only those after COMPACTED, through LAST)")
		return screen.Fit(strings.Join(lines, "\n"), columns)
	}

	lines = append(lines, "")
	grid, legend := t.grid(rows)
	for i, cells := range grid {
		command := "COMMAND"
		if i > 0 {
			command = rows[i-1].Command
		}
		if t.Span.From != 0 && t.Span.From == t.Span.To {
			lines = append(lines, screen.Wrap(cells+command, columns, strings.Repeat(" ", len(cells)))...)
		} else {
			lines = append(lines, cut(cells+command, columns))
		}
	}
	lines = append(lines, "", legend)
	if t.More {
		lines = append(lines, fmt.Sprintf("(the first %d indexes; there are more)", MaxEntries))
	}
	return screen.Fit(strings.Join(lines, "\n"), columns)
}

// replicaLines returns a line for the state of each replica.
func (t Table) replicaLines() []string {
	lines := []string{"STORE\tROLE\tTERM\tCOMPACTED\tAPPLIED\tCOMMITTED\tLAST"}
	var problems []string
	for _, r := range t.Replicas {
		if r.Log == nil {
			problems = append(problems, fmt.Sprintf("store %d: %s", r.Store, r.Problem))
			continue
		}
		lines = append(lines, fmt.Sprintf("%d\t%s\t%d\t%d\t%v\t%d\t%d", r.Store, r.Log.Role, r.Log.Term,
			r.Log.Compacted, cmp.Or(r.applied(), "?"), r.Log.Committed, r.Log.Last))
	}
	return append(align(lines), problems...)
}

// grid returns a heading and a line for each row, all of the same width and without the commands.
// The legend explains the marks that they use.
func (t Table) grid(rows []row) (lines []string, legend string) {
	answered := slices.DeleteFunc(slices.Clone(t.Replicas), func(r Replica) bool { return r.Log == nil })
	heading := "INDEX\t"
	for _, r := range answered {
		heading += fmt.Sprintf("S%d\t", r.Store)
	}
	lines = []string{heading}
	for _, entry := range rows {
		line := fmt.Sprint(entry.Index)
		if entry.Conflict {
			line += " !"
		}
		for _, r := range answered {
			line += "\t" + r.cell(entry)
		}
		lines = append(lines, line+"\t")
	}

	legend = "Cells show terms."
	all := strings.Join(lines, "")
	for _, meaning := range []string{"( ) not known to be committed", "~ compacted", "! conflict"} {
		if mark := meaning[:1]; strings.Contains(all, mark) {
			legend += "  " + meaning
		}
	}
	return align(lines), legend
}

// cell shows whether the replica has an entry.
func (r Replica) cell(entry row) string {
	switch {
	case entry.Index <= r.Log.Compacted:
		return "~"
	case !slices.Contains(entry.Stores, r.Store):
		return "."
	case entry.Index > r.Log.Committed:
		return fmt.Sprintf("(%d)", entry.Term)
	}
	return fmt.Sprint(entry.Term)
}

// align turns the tabs in lines of ASCII into the spaces that line up their columns.
func align(lines []string) []string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(lines, "\n"))
	_ = w.Flush() // a strings.Builder can't fail
	return strings.Split(text.String(), "\n")[:len(lines)]
}

// cut shortens a line to the given width.
func cut(line string, columns int) string {
	if screen.Width(line) <= columns {
		return line
	}
	const ellipsis = "..."
	width := len(ellipsis)
	for i, r := range line {
		if width += screen.Width(string(r)); width > columns {
			return line[:i] + ellipsis
		}
	}
	return line
}
