// Fold: a handout as text that doesn't reveal any answers.

package hint

import (
	"regexp"
	"strings"
)

// folded matches "<details><summary>Answers</summary> ... </details>" and captures "Answers".
var folded = regexp.MustCompile(`(?s)<details>\s*<summary>\s*([^<]*?)\s*</summary>.*?</details>\n*`)

// hintsSection matches from "## Hints" through the "## " of the next heading, or to the end.
func (l Language) hintsSection() *regexp.Regexp {
	return regexp.MustCompile(`(?ms)^## ` + l.Hints + `\n.*?(^## |\z)`)
}

// foldedBugs matches the table of common bugs if it is folded. It captures the summary and the
// table.
func (l Language) foldedBugs() *regexp.Regexp {
	return regexp.MustCompile(`(?s)## ` + l.CommonBugs + `\s+<details><summary>(.*?)</summary>\s*(.*?)\s*</details>`)
}

// BugsName is the name a student uses, after the stage and a dot, to ask for the common bugs.
const BugsName = "bugs"

// CommonBugs returns a handout's table of symptoms and causes if it is folded, or "" otherwise. A
// handout folds the table if the causes would answer questions left for the student to decide.
func CommonBugs(handout string) string {
	if match := LanguageOf(handout).foldedBugs().FindStringSubmatch(handout); match != nil {
		return match[2]
	}
	return ""
}

// Fold returns a handout without its answers. It replaces each hint with its question and the
// command that shows the hint. Errors come from Parse.
func Fold(stage, handout string) (string, error) {
	all, err := Parse(stage, handout)
	if err != nil {
		return "", err
	}

	l := LanguageOf(handout)
	var list strings.Builder
	list.WriteString("## " + l.Hints + "\n\n")
	for _, h := range all {
		list.WriteString("- `make hint STAGE=" + h.ID() + "`" + l.Colon + h.Question + "\n")
	}
	list.WriteString("\n")
	handout = l.hintsSection().ReplaceAllStringFunc(handout, func(section string) string {
		// The match includes the next heading's "## ", if any, which must be preserved.
		if i := strings.LastIndex(section, "\n## "); i >= 0 {
			return list.String() + section[i+1:]
		}
		return list.String()
	})

	handout = l.foldedBugs().ReplaceAllString(handout,
		"## "+l.CommonBugs+"\n\n${1}"+l.Colon+"`make hint STAGE="+stage+"."+BugsName+"`")

	// Replace each remaining folded part with its summary and the command that shows the answers.
	return folded.ReplaceAllString(handout, "*${1}"+l.Colon+"`make read STAGE="+stage+" ANSWERS=1`*\n\n"), nil
}
