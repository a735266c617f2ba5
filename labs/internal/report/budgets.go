// A table of the costs measured by the tests. Each cost is shown next to its budget, the cost of
// the course's solution, and the limit that no implementation can beat.

package report

import (
	"fmt"
	"io"
	"math"

	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/lipgloss/table"

	"tinykv/labs/internal/grade"
)

// withheld returns a paragraph about the budgets that a stage met without earning their points, or
// "".
func withheld(s grade.StageResult) string {
	points := 0
	for _, t := range s.Tests {
		if t.Withheld {
			points += t.MaxPoints
		}
	}
	if points == 0 {
		return ""
	}
	return fmt.Sprintf("\n%s: %s withheld, because %s\n", s.Stage.ID, plural(points, "point"), grade.WithheldBudgets)
}

// budgetBoard writes a report's measured costs, if any, as a table. columns is the maximum width in
// characters.
func budgetBoard(w io.Writer, r *grade.Report, columns int) error {
	st := newStyle(w)
	var rows [][]string
	for s, test := range r.Each {
		for _, f := range test.Figures {
			over := st.good.Render("✓")
			if f.Missed() {
				over = st.bad.Render(number(f.Measured - f.Budget))
			}
			rows = append(rows, []string{s.Stage.ID + " " + f.What, number(f.Measured), number(f.Budget), over,
				number(f.Reference), number(f.Limit)})
		}
	}
	if len(rows) == 0 {
		return nil
	}

	// If the table is too wide, shorten its first column, which describes the figures.
	if excess := lipgloss.Width(st.budgetTable(rows)) - columns; excess > 0 {
		longest := 0
		for _, row := range rows {
			longest = max(longest, lipgloss.Width(row[0]))
		}
		for _, row := range rows {
			row[0] = Cut(row[0], max(longest-excess, leastTitle))
		}
	}
	_, err := fmt.Fprintln(w, st.budgetTable(rows))
	return err
}

func (s style) budgetTable(rows [][]string) string {
	return table.New().Border(lipgloss.RoundedBorder()).BorderColumn(false).
		Headers("lower is better", "yours", "budget", "over", "reference", "limit").Rows(rows...).
		StyleFunc(func(row, col int) lipgloss.Style {
			cell := s.renderer.NewStyle().PaddingRight(1).Bold(row == table.HeaderRow)
			if col == 0 {
				return cell.PaddingLeft(1)
			}
			return cell.AlignHorizontal(lipgloss.Right)
		}).Render()
}

// number formats x with at most two decimal places.
func number(x float64) string { return fmt.Sprint(math.Round(100*x) / 100) }
