// Package script runs the scripts in graded tests: transaction commands, each with its expected
// result.
//
//	prewrite 10 a=1      -> ok
//	get 20 a             -> KeyIsLocked(10)
//
// Package scripttest defines the commands. A failure shows the lines up to the first one with an
// unexpected result, and points to a page that visualizes them.
package script

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/internal/tracedir"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
	"tinykv/labs/scene/keys"
)

// Idempotent is a rule for all commands. A script checks it by repeating each command.
var Idempotent = explain.Rule{ID: "INV-4b.7",
	Says: "a command that arrives twice changes nothing the second time"}

// Play runs a script on an empty store. It skips blank lines and lines that start with #. A line
// that ends with "(no rule)" isn't about the script's rule, so its failure doesn't cite the rule.
func Play(t *testing.T, rule explain.Rule, script string) {
	t.Helper()
	h := explain.History{T: t}
	s := scripttest.New(t)
	done := "" // the commands so far, as a script for package scene
	// This loop ranges over a slice, not over strings.SplitSeq, because t.Helper doesn't cover the
	// body of a loop over an iterator: a failure would point to this file instead of the test.
	for _, line := range strings.Split(script, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		line, isAside := strings.CutSuffix(line, "(no rule)")
		h.Rule = rule
		if isAside {
			h.Rule = explain.NoRule
		}
		command, want, _ := strings.Cut(line, "->")
		command = strings.Join(strings.Fields(command), " ")
		want = strings.TrimSpace(want)
		h.Logf("%s", command)
		got := s.Do(command)
		done += "> client: " + command + "\n"
		if got == want+scripttest.NotIdempotent {
			h.Broken(Idempotent, want, got)
		}
		if got != want {
			h.Notes = draw(t, done, fmt.Sprintf("%s\nexpected: %s\ngot: %s", h.Rule.Headline(), want, got))
		}
		const empty = `"" (empty)`
		h.Check(got == want, cmp.Or(want, empty), "%s", cmp.Or(got, empty))
	}
}

// draw replays the commands and writes an HTML page that shows them step by step, opening at the
// last one. It returns a note pointing to the page, or no note if it can't write the page.
func draw(t *testing.T, commands, failure string) (notes []string) {
	script, _ := scene.Parse(commands) // Play has written each line as a valid command
	player := keys.New(t)
	steps := script.Play(player, "")
	last := len(steps) - 1
	steps[last].Failure = failure
	page := scene.Page("a failed test", scene.Figure{
		Title:  t.Name(),
		Legend: player.Legend(),
		Steps:  steps,
		First:  last,
	})
	file := tracedir.Path(strings.ReplaceAll(t.Name(), "/", "-") + ".html")
	// The failure is useful even without the page, so errors are not reported.
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return nil
	}
	if err := os.WriteFile(file, page, 0o644); err != nil {
		return nil
	}
	return []string{"page: " + file}
}
