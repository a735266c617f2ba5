// Fold: a handout as text that gives nothing away.

package hint

import (
	"regexp"
	"strings"
)

var (
	// folded matches "<details><summary>Answers</summary> ... </details>". Its group is "Answers".
	folded = regexp.MustCompile(`(?s)<details>\s*<summary>\s*([^<]*?)\s*</summary>.*?</details>\n*`)
	// hints matches from "## Hints" through the "## " of the next heading, or to the end.
	hints = regexp.MustCompile(`(?ms)^## Hints\n.*?(^## |\z)`)
)

// Fold returns a handout without its answers. In place of the hints it lists their questions, with
// the command that shows one. Errors come from Parse.
func Fold(stage, handout string) (string, error) {
	all, err := Parse(stage, handout)
	if err != nil {
		return "", err
	}

	var list strings.Builder
	list.WriteString("## Hints\n\n")
	for _, h := range all {
		list.WriteString("- `make hint STAGE=" + h.ID() + "`: " + h.Question + "\n")
	}
	list.WriteString("\n")
	handout = hints.ReplaceAllStringFunc(handout, func(section string) string {
		// The match includes the "## " of the next heading, if there is one. That part must stay.
		if i := strings.LastIndex(section, "\n## "); i >= 0 {
			return list.String() + section[i+1:]
		}
		return list.String()
	})

	// Each remaining folded part becomes its summary, and the command that shows the answers.
	return folded.ReplaceAllString(handout, "*$1: `make read STAGE="+stage+" ANSWERS=1`*\n\n"), nil
}
