// labs hint: a handout's hints and the walkthroughs of its functions.

package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/workspace"
)

func init() {
	tier := 0
	command := &cobra.Command{
		Use:   "hint STAGE[.N|.FUNCTION]",
		Short: "List the questions about a stage (1a), or show a hint (1a.2)",
		Long: `List common questions about a stage, or show the hint for one of them.

A hint has a nudge and an idea, and some have a third tier: the approach. Without --tier, the
command shows the tiers you have already seen, or the nudge.

The last hint is a function's walkthrough, which gives away its steps.

Hints are shown in your locale's language if the handout has been translated, and in English
otherwise.`,
		Example: "  bin/labs hint 1a\n  bin/labs hint 1a.2\n  bin/labs hint 1a.2 --tier 2\n" +
			"  bin/labs hint 2ab.sendAppend",
		Args: cobra.ExactArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			return showHint(cmd.OutOrStdout(), here, args[0], tier)
		}),
	}
	command.Flags().IntVar(&tier, "tier", 0, "show this tier: 1 the nudge, 2 the idea, 3 the approach")
	register(command)
}

// showHint lists the questions if word names a stage, such as "1a". It shows a hint if word names a
// hint, such as "1a.2", and a walkthrough if it names a function, such as "2ab.sendAppend".
func showHint(w io.Writer, here *workspace.Tree, word string, tier int) error {
	id, name, hasName := strings.Cut(word, ".")
	stage, ok := course.ByID(id)
	if !ok {
		// id is either unknown or a prefix such as "1". Select tells the two apart.
		if _, err := course.Select(id); err != nil {
			return err
		}
		return fmt.Errorf("%q matches several stages: choose one, as in make hint STAGE=1a", id)
	}
	if tier < 0 || tier > hint.MaxTiers {
		return fmt.Errorf("TIER=%d: use 1 for the nudge, 2 for the idea, 3 for the approach", tier)
	}
	all, err := readHints(here, stage)
	if err != nil {
		return err
	}
	seen, err := hint.ReadSeen(here.Root)
	if err != nil {
		return err
	}
	if !hasName {
		return listHints(w, stage, all, seen)
	}
	if name == hint.BugsName && all.commonBugs != "" {
		return printMarkdown(w, all.commonBugs+"\n")
	}
	for _, h := range all.hints {
		if h.ID() == word {
			return showTiers(w, here.Root, all.words, h, seen, tier)
		}
	}
	if found, ok := findWalkthrough(all.walkthroughs, name); ok {
		return printMarkdown(w, fmt.Sprintf("## Walkthrough of `%s`\n\n%s\n", found.Function.Name, found.Text))
	}
	return fmt.Errorf("stage %s has no hint %s: run make hint STAGE=%s for a list", stage.ID, word, stage.ID)
}

// findWalkthrough returns the walkthrough of the named function. A method may be named without its
// type, unless several methods have that name.
func findWalkthrough(all []hint.Walkthrough, name string) (hint.Walkthrough, bool) {
	var methods []hint.Walkthrough
	for _, w := range all {
		if w.Function.Name == name {
			return w, true
		}
		if strings.HasSuffix(w.Function.Name, "."+name) {
			methods = append(methods, w)
		}
	}
	if len(methods) != 1 {
		return hint.Walkthrough{}, false
	}
	return methods[0], true
}

// stageHints holds all the help for one stage, from least to most revealing.
type stageHints struct {
	handout
	hints        []hint.Hint
	commonBugs   string // "" if the handout shows them anyway
	walkthroughs []hint.Walkthrough
}

func readHints(here *workspace.Tree, stage course.Stage) (all stageHints, err error) {
	if all.handout, err = readHandout(here, stage.Handout); err != nil {
		return all, err
	}
	if all.hints, err = hint.Parse(stage.ID, all.text); err != nil {
		return all, fmt.Errorf("read the hints in %s: %w", all.file, err)
	}
	all.commonBugs = hint.CommonBugs(all.text)
	reference, err := here.Reference()
	if err != nil {
		return all, err
	}
	all.walkthroughs, err = hint.ParseWalkthroughs(stage, string(reference[stage.Walkthroughs()]))
	return all, err
}

func listHints(w io.Writer, stage course.Stage, all stageHints, seen hint.Seen) error {
	hints, walkthroughs := all.hints, all.walkthroughs
	words := all.words
	if len(hints) == 0 {
		_, err := fmt.Fprintf(w, "There are no hints for stage %s. See %s.\n", stage.ID, all.file)
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, words.ListTitle+"\n\n", stage.ID, stage.Title)
	for _, h := range hints {
		start := fmt.Sprintf("  %-6s %-3s  ", h.ID(), seenTiers(h, seen[h.ID()]))
		hang := strings.Repeat(" ", screen.Width(start))
		b.WriteString(strings.Join(screen.Wrap(start+h.Question, screen.Columns(w), hang), "\n") + "\n")
	}
	fmt.Fprintf(&b, "\n%smake hint STAGE=%s\n", words.SeeOne+words.Colon, hints[0].ID())
	if all.commonBugs != "" {
		fmt.Fprintf(&b, "%smake hint STAGE=%s.%s\n", words.SeeBugs+words.Colon, stage.ID, hint.BugsName)
	}
	fmt.Fprintf(&b, "%smake outline STAGE=%s\n", words.SeeOutline+words.Colon, stage.ID)
	if len(walkthroughs) > 0 {
		b.WriteString("\n" + words.LastHints + "\n")
	}
	for _, walkthrough := range walkthroughs {
		fmt.Fprintf(&b, "  make hint STAGE=%s\n", walkthrough.ID())
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// seenTiers shows how many tiers the student has seen, such as "●●○" for two.
func seenTiers(h hint.Hint, seen int) string {
	seen = min(max(seen, 0), len(h.Tiers))
	return strings.Repeat("●", seen) + strings.Repeat("○", len(h.Tiers)-seen)
}

// showTiers prints one tier of a hint and records that the student has seen it. If tier is 0, it
// prints all tiers seen so far, or the first if there are none.
func showTiers(w io.Writer, root string, words hint.Language, h hint.Hint, seen hint.Seen, tier int) error {
	if tier > len(h.Tiers) {
		return fmt.Errorf("hint %s has %d tiers: make hint STAGE=%s lists the walkthroughs, which give the steps",
			h.ID(), len(h.Tiers), h.Stage)
	}
	first, last := tier, tier
	if tier == 0 {
		first = 1
		last = min(max(seen[h.ID()], 1), len(h.Tiers))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "## %s\n\n", h.ID()+words.Colon+h.Question)
	for n := first; n <= last; n++ {
		fmt.Fprintf(&text, "**%s**%s\n\n", words.Tiers[n-1], words.Colon+h.Tiers[n-1])
	}
	if err := printMarkdown(w, text.String()); err != nil {
		return err
	}
	if last < len(h.Tiers) {
		nextName := strings.ToLower(words.Tiers[last]) // tiers count from 1, so this is tier last+1
		fmt.Fprintf(w, words.NextTier+words.Colon+"make hint STAGE=%s TIER=%d\n", nextName, h.ID(), last+1)
	} else {
		fmt.Fprintf(w, words.NoMoreTiers+"\n", "make hint STAGE="+h.Stage)
	}
	return seen.Show(root, h.ID(), last)
}
