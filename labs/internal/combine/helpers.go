// Which of the reference's names are helpers: the declarations that the starter leaves out.

package combine

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/starter"
)

// helpers describes the helpers of one stage.
type helpers struct {
	uses    []starter.HelperUse
	symbols []*symbol // their declarations, and the members of their types
}

// helpersOf returns the helpers of a stage.
func (c *Code) helpersOf(stage course.Stage) (*helpers, error) {
	if h := c.helpers[stage.ID]; h != nil {
		return h, nil
	}
	uses, err := c.helperUses(stage)
	if err != nil {
		return nil, err
	}
	h := &helpers{uses: uses}
	for _, name := range stage.Files() {
		file := c.parsed(name)
		for _, s := range file.symbols {
			isHelper := func(use starter.HelperUse) bool {
				declaresIt := use.End == file.offset(s.id.End()) && use.File == name
				return declaresIt || use.IsType && use.Name == s.owner && path.Dir(use.File) == s.dir
			}
			isExercise := slices.Contains(stage.Functions, course.Function{File: name, Name: s.String()})
			if s.isDeclaration() && !isExercise && slices.ContainsFunc(uses, isHelper) {
				h.symbols = append(h.symbols, s)
			}
		}
	}
	c.helpers[stage.ID] = h
	return h, nil
}

// isHelper reports whether a symbol in a supplied stage's file is a helper.
func (c *Program) isHelper(ours *symbol) (bool, error) {
	stage, _ := stageOf(c.supplied, ours.file.path)
	h, err := c.code.helpersOf(stage)
	return err == nil && slices.Contains(h.symbols, ours), err
}

// helperUses returns the result of [starter.HelperUses]. Computing it for all stages takes longer
// than compiling an exercise, so it is kept in the user's cache, under a hash of all that it
// depends on. The cache is only an optimization, and a missing or broken one is no error.
func (c *Code) helperUses(stage course.Stage) (uses []starter.HelperUse, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return starter.HelperUses(c.reference, stage)
	}
	inputs := sha256.New()
	fmt.Fprintln(inputs, stage.Functions, stage.Slow)
	for _, dir := range slices.Concat(starterDirs, starter.Dirs(stage)) {
		for _, name := range c.provided[dir] {
			fmt.Fprintln(inputs, name, len(c.reference[name]))
			inputs.Write(c.reference[name])
		}
	}
	file := filepath.Join(cache, "tinykv", "helpers", fmt.Sprintf("%x.json", inputs.Sum(nil)))
	if found, err := jsonfile.Read(file, &uses); found && err == nil {
		return uses, nil
	}
	if uses, err = starter.HelperUses(c.reference, stage); err == nil {
		_ = jsonfile.Write(file, uses)
	}
	return uses, err
}

// starterDirs hold the code that decides what a helper is.
var starterDirs = []string{"labs/internal/starter", "labs/internal/gofile"}
