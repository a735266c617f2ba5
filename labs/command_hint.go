// labs hint: the hints of a handout.

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/charmbracelet/glamour"
	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// hintColumns is the maximum width of hints.
const hintColumns = 76

// hintWidth returns the width of hints on w. It leaves four columns of a narrow terminal free.
func hintWidth(w io.Writer) int { return min(hintColumns, report.Columns(w)-4) }

func init() {
	tier := 0
	command := &cobra.Command{
		Use:   "hint STAGE[.N]",
		Short: "List the questions about a stage (1a), or show a hint (1a.2)",
		Long: `List frequent questions about a stage, or show the hint for one of them.

A hint has three tiers: a nudge, an idea and the way. Without --tier it shows the tiers that you
have seen, or the nudge.`,
		Example: "  labs hint 1a\n  labs hint 1a.2\n  labs hint 1a.2 --tier 2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			return showHint(cmd.OutOrStdout(), here.Root, args[0], tier)
		},
	}
	command.Flags().IntVar(&tier, "tier", 0, "show this tier: 1 the nudge, 2 the idea, 3 the way")
	register(command)
}

// showHint lists the questions if word names a stage, such as "1a". It shows a hint if word names a
// hint, such as "1a.2".
func showHint(w io.Writer, root, word string, tier int) error {
	id, _, hasNumber := strings.Cut(word, ".")
	stage, ok := course.ByID(id)
	if !ok {
		// id is either unknown, or a prefix such as "1". Select tells the two apart.
		if _, err := course.Select(id); err != nil {
			return err
		}
		return fmt.Errorf("%q selects several stages: name one, as in make hint STAGE=1a", id)
	}
	if tier < 0 || tier > len(hint.Tiers) {
		return fmt.Errorf("TIER=%d: use 1 for the nudge, 2 for the idea, 3 for the way", tier)
	}
	hints, err := readHints(root, stage)
	if err != nil {
		return err
	}
	seen, err := hint.ReadSeen(root)
	if err != nil {
		return err
	}
	if !hasNumber {
		return listHints(w, stage, hints, seen)
	}
	for _, h := range hints {
		if h.ID() == word {
			return showTiers(w, root, h, seen, tier)
		}
	}
	return fmt.Errorf("stage %s has no hint %s: make hint STAGE=%s lists all %d", stage.ID, word, stage.ID, len(hints))
}

func readHints(root string, stage course.Stage) ([]hint.Hint, error) {
	text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(stage.Handout)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the handout %s is missing", stage.Handout)
	}
	if err != nil {
		return nil, fmt.Errorf("read the handout: %w", err)
	}
	hints, err := hint.Parse(stage.ID, string(text))
	if err != nil {
		return nil, fmt.Errorf("read the hints in %s: %w", stage.Handout, err)
	}
	return hints, nil
}

func listHints(w io.Writer, stage course.Stage, hints []hint.Hint, seen hint.Seen) error {
	if len(hints) == 0 {
		_, err := fmt.Fprintf(w, "There are no hints for stage %s. See %s.\n", stage.ID, stage.Handout)
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Hints for %s, %s\n\n", stage.ID, stage.Title)
	for _, h := range hints {
		// The columns before the question: 2 blanks, the id, a blank, the tiers, and 2 blanks.
		const margin = 2 + 6 + 1 + len(hint.Tiers) + 2
		question := report.Wrap(h.Question, hintWidth(w)-margin)
		fmt.Fprintf(&b, "  %-6s %s  %s\n", h.ID(), seenTiers(seen[h.ID()]),
			strings.Join(question, "\n"+strings.Repeat(" ", margin)))
	}
	fmt.Fprintf(&b, "\nTo see one: make hint STAGE=%s\n", hints[0].ID())
	fmt.Fprintf(&b, "The last hint, the reference's helpers as stubs: make outline STAGE=%s\n", stage.ID)
	_, err := io.WriteString(w, b.String())
	return err
}

// seenTiers shows how many tiers the learner has seen, such as "●●○" for two.
func seenTiers(seen int) string {
	seen = min(max(seen, 0), len(hint.Tiers))
	return strings.Repeat("●", seen) + strings.Repeat("○", len(hint.Tiers)-seen)
}

// showTiers prints one tier of a hint, and records that the learner has seen it. If tier is 0, it
// prints all tiers that the learner has seen, or else the first.
func showTiers(w io.Writer, root string, h hint.Hint, seen hint.Seen, tier int) error {
	first, last := tier, tier
	if tier == 0 {
		first = 1
		last = min(max(seen[h.ID()], 1), len(hint.Tiers))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "## %s: %s\n\n", h.ID(), h.Question)
	for n := first; n <= last; n++ {
		fmt.Fprintf(&text, "**%s.** %s\n\n", hint.Tiers[n-1], h.Tiers[n-1])
	}
	rendered, err := renderMarkdown(w, text.String())
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, rendered); err != nil {
		return err
	}
	if last < len(hint.Tiers) {
		nextName := strings.ToLower(hint.Tiers[last]) // tiers count from 1, so this is tier last+1
		fmt.Fprintf(w, "Still stuck? The %s: make hint STAGE=%s TIER=%d\n", nextName, h.ID(), last+1)
	}
	return seen.Show(root, h.ID(), last)
}

// renderMarkdown formats Markdown if w is a terminal.
func renderMarkdown(w io.Writer, text string) (string, error) {
	if !isTerminal(w) {
		return text, nil
	}
	style := glamour.WithAutoStyle()
	if os.Getenv("NO_COLOR") != "" {
		style = glamour.WithStandardStyle("notty")
	}
	renderer, err := glamour.NewTermRenderer(style, glamour.WithWordWrap(hintWidth(w)))
	if err != nil {
		return "", fmt.Errorf("prepare the terminal: %w", err)
	}
	return renderer.Render(text)
}
