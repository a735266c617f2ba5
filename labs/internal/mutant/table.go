// Formatting results as a table or as JSON.

package mutant

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/lipgloss/table"
)

// Table writes the results, followed by an explanation of each one that is not good.
func Table(w io.Writer, results []Result) error {
	if len(results) == 0 {
		_, err := fmt.Fprintln(w, "there is nothing to run")
		return err
	}
	renderer := lipgloss.NewRenderer(w)
	noun := results[0].Entry.Kind.noun
	const statusColumn, timeColumn = 2, 4
	const red, green = lipgloss.Color("1"), lipgloss.Color("2")
	t := table.New().Border(lipgloss.RoundedBorder()).Headers("stage", noun, "status", "by", "time").
		StyleFunc(func(row, col int) lipgloss.Style {
			cell := renderer.NewStyle().Padding(0, 1)
			switch {
			case row == table.HeaderRow:
				return cell.Bold(true)
			case col == statusColumn && results[row].Good():
				return cell.Foreground(green)
			case col == statusColumn:
				return cell.Foreground(red)
			case col == timeColumn:
				return cell.AlignHorizontal(lipgloss.Right)
			}
			return cell
		})

	for _, r := range results {
		by := r.Test
		if r.Outcome != "" && r.Outcome != "failed" {
			by += " (" + string(r.Outcome) + ")"
		}
		if len(r.Others) > 0 {
			by += fmt.Sprintf(" and %d more", len(r.Others))
		}
		t.Row(r.Entry.Stage, r.Entry.Name, statusText(r), by, fmt.Sprintf("%.1f s", r.Duration.Seconds()))
	}

	var b strings.Builder
	b.WriteString(t.Render() + "\n")
	for _, r := range results {
		b.WriteString(explain(r))
	}
	b.WriteString(Score(results) + "\n")
	_, err := io.WriteString(w, b.String())
	return err
}

func statusText(r Result) string {
	if r.Status == Survived && r.Entry.Survives != "" {
		return "survived, excused"
	}
	return string(r.Status)
}

// explain describes a result that is not good, or a mutant that was killed even though its entry
// says it survives. For any other result, it returns "".
func explain(r Result) string {
	name := fmt.Sprintf("%s %s of %s", r.Entry.Kind.noun, r.Entry.Name, r.Entry.Stage)
	indent := func(s string) string { return "    " + strings.ReplaceAll(s, "\n", "\n    ") + "\n" }
	switch {
	case r.Status == Survived && r.Entry.Survives == "":
		return fmt.Sprintf("✗ %s survives: %s\n  consequence: %s\n", name, r.Entry.Bug, r.Entry.Consequence)
	case r.Status == Killed && r.Entry.Survives != "":
		return fmt.Sprintf("! %s is killed by %s, although the corpus says it survives (%s): remove the reason\n",
			name, r.Test, r.Entry.Survives)
	case r.Status == Rejected:
		return fmt.Sprintf("✗ %s is rejected by %s, but it is correct: %s\n%s",
			name, r.Test, r.Entry.Why, indent(r.Message))
	case r.Status == NotRun && r.Message != "":
		return fmt.Sprintf("✗ %s did not finish running:\n%s", name, indent(r.Message))
	case r.Status == Unstable:
		return fmt.Sprintf("✗ %s doesn't get the same points in every run:\n%s", name, indent(r.Message))
	case r.Status == Miscited:
		return fmt.Sprintf("✗ %s gets a misleading report:\n%s", name, indent(r.Message))
	case r.Status == Broken:
		return fmt.Sprintf("✗ %s is broken: fix its edits:\n%s", name, indent(r.Message))
	}
	return ""
}

// Good reports whether all results are good.
func Good(results []Result) bool {
	for _, r := range results {
		if !r.Good() {
			return false
		}
	}
	return true
}

// Score returns a one-line summary.
func Score(results []Result) string {
	count := map[Status]int{}
	excused := 0 // mutants with a reason to survive don't count towards the total
	for _, r := range results {
		if r.Status == Survived && r.Entry.Survives != "" {
			excused++
			continue
		}
		count[r.Status]++
	}
	parts := []string{}
	if len(results) > 0 && results[0].Entry.Kind == Variants {
		parts = append(parts, fmt.Sprintf("%d of %d variants accepted", count[Accepted], len(results)))
	} else {
		parts = append(parts, fmt.Sprintf("%d of %d mutants killed", count[Killed], len(results)-excused))
	}
	for _, v := range []Status{Survived, Rejected, Unstable, Miscited, Broken, NotRun} {
		if count[v] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", count[v], v))
		}
	}
	if excused > 0 {
		parts = append(parts, fmt.Sprintf("%d excused", excused))
	}
	return strings.Join(parts, ", ")
}

// jsonResult is the JSON form of an entry.
type jsonResult struct {
	Stage   string   `json:"stage"`
	Name    string   `json:"name"`
	Status  Status   `json:"status"`
	Good    bool     `json:"good"`              // see Result.Good
	Test    string   `json:"test,omitempty"`    // the first test that failed
	Outcome string   `json:"outcome,omitempty"` // failed, crashed, timed out, ...
	Others  []string `json:"others,omitempty"`  // with --all: the other tests that failed
	Message string   `json:"message,omitempty"`
	Seconds float64  `json:"duration_seconds"`
}

// JSON writes {"format": 1, "kind": "mutant", "good": true, "score": "...", "results": [...]}.
func JSON(w io.Writer, kind Kind, results []Result) error {
	out := struct {
		Format  int          `json:"format"`
		Kind    string       `json:"kind"`
		Good    bool         `json:"good"`
		Score   string       `json:"score"`
		Results []jsonResult `json:"results"`
	}{Format: 1, Kind: kind.noun, Good: Good(results), Score: Score(results), Results: []jsonResult{}}
	for _, r := range results {
		out.Results = append(out.Results, jsonResult{
			Stage:   r.Entry.Stage,
			Name:    r.Entry.Name,
			Status:  r.Status,
			Good:    r.Good(),
			Test:    r.Test,
			Outcome: string(r.Outcome),
			Others:  r.Others,
			Message: r.Message,
			Seconds: r.Duration.Seconds(),
		})
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(out)
}
