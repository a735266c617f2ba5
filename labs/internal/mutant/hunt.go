// The mutants that a student can hunt for.

package mutant

import (
	"go/format"
	"regexp"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// telltale matches code that only a mutant's author would write:
//   - constant conditions: "false && x", "if true"
//   - uses of a variable that only silence the compiler: "_ = x", "0*x"
//   - comments
var telltale = regexp.MustCompile(
	`\b(true|false) (&&|\|\|)|(&&|\|\||\bif|\bfor|\bcase) (true|false)\b|\b_ = |\b_, _ = |\b0 ?\*|//`)

// Huntable returns a stage's mutants that look like real mistakes: a test kills them, they are in
// the reference's files for that stage, and their code doesn't reveal them as mutants.
//
// It excludes arbitrary mutants, which check the tests but which nobody would write. Such a mutant
// adds a limit, as in "at most 8 peers", or disables code with a condition that is always false or
// always true, as in "commitTS < 1<<60".
func Huntable(reference overlay.Files, s course.Stage) ([]Entry, error) {
	entries, err := parseCorpus(reference, Mutants, s)
	if err != nil {
		return nil, err
	}
	isUnfit := func(edit overlay.Edit) bool {
		addsTelltale := len(telltale.FindAllString(edit.New, -1)) > len(telltale.FindAllString(edit.Old, -1))
		return addsTelltale || !slices.Contains(s.Files(), edit.File)
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool {
		return e.Survives != "" || e.Arbitrary || e.InVariant() || slices.ContainsFunc(e.Edits, isUnfit)
	})
	return entries, nil
}

// Plant returns the stage's files with the mutant's edits applied, formatted like the rest of the
// code.
func Plant(reference overlay.Files, s course.Stage, e Entry) (overlay.Files, error) {
	files, err := overlay.Apply(reference, e.Edits)
	if err != nil {
		return nil, err
	}
	for _, name := range s.Files() {
		content := files.Over(reference)[name] // the edited file, or else the reference's
		if files[name], err = format.Source(content); err != nil {
			return nil, err
		}
	}
	return files, nil
}
