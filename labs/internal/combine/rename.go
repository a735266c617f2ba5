// Names that both sides need, with different meanings.

package combine

import (
	"go/token"
	"go/types"
	"path"
	"slices"
)

// The suffixes for names that give way.
const (
	ofReference = "OfReference"
	ofStudent   = "OfStudent"
)

// renameHelpers gives the helpers in the added files their reserved names, so that no name of the
// student's can clash with one or hide it. The exception is a stage of which the student has an
// exact copy of every helper: both sides then share them.
func (c *Program) renameHelpers() error {
	remaining := c.remaining()
	theirs := map[fullName]*symbol{}
	for _, s := range remaining {
		theirs[s.fullName] = s
	}
	isCopied := func(ours *symbol) bool {
		return theirs[ours.fullName] != nil && theirs[ours.fullName].meaning() == ours.meaning()
	}
	for _, stage := range c.addedStages {
		h, err := c.code.helpersOf(stage)
		if err != nil {
			return err
		}
		mustRename := func(*symbol) bool { return true }
		if c.forPeople {
			mustRename = func(ours *symbol) bool { return c.isSpelledIn(remaining, ours) }
		}
		helpers := slices.DeleteFunc(slices.Clone(h.symbols), func(ours *symbol) bool { return !mustRename(ours) })
		if slices.ContainsFunc(helpers, func(ours *symbol) bool { return !isCopied(ours) }) {
			c.rename(helpers, h)
		}
	}
	return nil
}

// isSpelledIn reports whether one of the student's symbols has a helper's name, in any scope of its
// package. Declarations that the reference has too, beside the helper, don't count.
func (c *Program) isSpelledIn(symbols []*symbol, helper *symbol) bool {
	return slices.ContainsFunc(symbols, func(s *symbol) bool {
		if s.dir != helper.dir || s.name != helper.name {
			return false
		}
		return s.fullName == helper.fullName || c.code.inReference(s) == nil
	})
}

// rename renames some of a stage's helpers. All its helpers with one name change together, so that
// methods still match their interfaces. An exported method of a renamed type keeps its name.
func (c *Program) rename(helpers []*symbol, of *helpers) {
	suffixes := map[fullName]string{}
	for _, s := range helpers {
		if name := (fullName{dir: s.dir, name: s.name}); !token.IsExported(s.name) && suffixes[name] == "" {
			suffixes[name] = c.unusedSuffix(s.name, ofReference)
		}
	}
	for _, use := range of.uses {
		if suffix := suffixes[fullName{dir: path.Dir(use.File), name: use.Name}]; suffix != "" {
			file := c.code.parsed(use.File)
			c.renamed[file] = append(c.renamed[file], edit{span{use.End - len(use.Name), use.End}, use.Name + suffix})
		}
	}
	for _, s := range of.symbols {
		hasNewOwner := suffixes[s.ownerName()] != "" && slices.ContainsFunc(of.symbols, func(owner *symbol) bool {
			return owner.fullName == s.ownerName()
		})
		c.isRenamed[s] = hasNewOwner || suffixes[fullName{dir: s.dir, name: s.name}] != ""
	}
}

// unusedSuffix returns a suffix that turns a name into one that the student's code doesn't declare.
func (c *Program) unusedSuffix(name, suffix string) string {
	wanted := name + suffix
	for _, file := range c.code.theirs {
		for _, s := range file.symbols {
			if s.name == wanted && !c.gone[s] && (s.kind != imported || !belongsTo(c.reset, file.path)) {
				return c.unusedSuffix(name, suffix+"2")
			}
		}
	}
	return suffix
}

// renamePredeclared renames each of the student's declarations that hides a predeclared name, such
// as min, if the reference's code uses that name.
func (c *Program) renamePredeclared() {
	for _, s := range c.remaining() {
		if !s.isDeclaration() || s.owner != "" || types.Universe.Lookup(s.name) == nil || c.code.inReference(s) != nil {
			continue
		}
		usesIt := func(file *source) bool { return path.Dir(file.path) == s.dir && len(file.rename(s.name, "")) > 0 }
		if !slices.ContainsFunc(c.added, usesIt) {
			continue
		}
		suffix := c.unusedSuffix(s.name, ofStudent)
		for _, file := range c.code.theirs {
			if usesIt(file) {
				c.renamed[file] = append(c.renamed[file], file.rename(s.name, suffix)...)
			}
		}
	}
}

// rename returns the edits that add a suffix to a free name throughout the file.
func (s *source) rename(name, suffix string) (changes edits) {
	for _, id := range s.free {
		if id.Name == name {
			changes = append(changes, edit{s.bare(id), name + suffix})
		}
	}
	return changes
}
