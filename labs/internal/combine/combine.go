// Step 2: decide whose declaration of each name is compiled.

package combine

import (
	"bytes"
	"maps"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Plan says what the reference contributes to a build. Its methods don't modify it.
type Plan struct {
	code     *Code
	supplied []course.Stage    // the reference supplies their exercises
	reset    []course.Stage    // those of the supplied stages that are reset
	written  []course.Function // exercises of the supplied stages that stay the student's
	leftOut  []*symbol         // broken code; see compile.go
	// forPeople keeps the plain name of each helper, unless the student's code has that name too.
	forPeople bool
}

// Plan returns the plan in which the reference supplies the exercises of some stages.
func (c *Code) Plan(supplied []course.Stage) Plan { return Plan{code: c, supplied: supplied} }

// Reset returns a plan that also supplies the given stages and resets them. The student's edits to
// their provided code are undone. Other code in their files stays only if the rest needs it.
func (p Plan) Reset(stages ...course.Stage) Plan {
	p.supplied = slices.Concat(p.supplied, stages)
	p.reset = slices.Concat(p.reset, stages)
	p.written = slices.DeleteFunc(slices.Clone(p.written), func(f course.Function) bool {
		return belongsTo(stages, f.File)
	})
	return p
}

// ResetAll returns the plan that resets all the supplied stages.
func (p Plan) ResetAll() Plan { return p.Reset(p.supplied...) }

// OwnDesign returns a plan that supplies only the stubs and the optimizations. A slow optimization
// may defer every message, for example, which would hide a missing wait in another stage.
func (p Plan) OwnDesign() Plan { return p.OwnDesignIn(p.supplied...) }

// OwnDesignIn is like OwnDesign, but only for some of the supplied stages.
func (p Plan) OwnDesignIn(stages ...course.Stage) Plan {
	p.written = slices.Clone(p.written)
	for _, s := range stages {
		stubs := starter.Unimplemented(p.code.Files, s)
		for _, f := range s.Functions {
			if !s.IsOptimization() && !slices.Contains(stubs, f) {
				p.written = append(p.written, f)
			}
		}
	}
	return p
}

// Supplies reports whether all of a stage's exercises come from the reference.
func (p Plan) Supplies(s course.Stage) bool {
	isWritten := func(f course.Function) bool { return slices.Contains(p.written, f) }
	return p.isSupplied(s) && !slices.ContainsFunc(s.Functions, isWritten)
}

func (p Plan) isSupplied(s course.Stage) bool {
	return slices.ContainsFunc(p.supplied, func(other course.Stage) bool { return other.ID == s.ID })
}

// Program is the student's code combined with the reference's.
type Program struct {
	Plan
	Changes overlay.Files // to be overlaid on the student's tree

	addedStages []course.Stage
	added       []*source             // the reference's files that are added to the student's
	gone        map[*symbol]bool      // the symbols on either side that aren't compiled where they stand
	guests      map[*symbol][]*symbol // the student's fields that move into one of the reference's structs
	renamed     map[*source]edits
	isRenamed   map[*symbol]bool   // the helpers in the added files that have a new name, or whose type has
	paths       map[string]*source // the added files, by their paths in Changes
}

// Combine carries out the plan. An error indicates a mistake in the course table or the reference.
func (p Plan) Combine() (*Program, error) {
	program, err := p.resolve()
	if err != nil {
		return nil, err
	}
	program.renderOverlay()
	return program, nil
}

// IsSameAs reports whether two plans are certain to give the same files.
func (p Plan) IsSameAs(other Plan) bool {
	first, firstErr := p.Combine()
	second, secondErr := other.Combine()
	return firstErr == nil && secondErr == nil && maps.EqualFunc(first.Changes, second.Changes, bytes.Equal)
}

// resolve returns a program that has yet to be rendered.
func (p Plan) resolve() (*Program, error) {
	c := &Program{
		Plan: p, gone: map[*symbol]bool{}, guests: map[*symbol][]*symbol{}, renamed: map[*source]edits{},
		isRenamed: map[*symbol]bool{},
	}
	for _, s := range p.leftOut {
		c.gone[s] = true
	}
	for _, s := range p.code.table {
		if p.isSupplied(s) && p.code.IsEdited(s) && !c.isAllWritten(s) {
			c.addedStages = append(c.addedStages, s)
			for _, name := range s.Files() {
				c.added = append(c.added, p.code.parsed(name))
			}
		}
	}

	c.replaceExercises()
	if err := c.resetStages(); err != nil {
		return nil, err
	}
	if err := c.renameHelpers(); err != nil {
		return nil, err
	}
	for theirs, ours := range c.pairs {
		if !c.isRenamed[ours] {
			c.merge(theirs, ours)
		}
	}
	c.renamePredeclared()
	return c, nil
}

// isAllWritten reports whether a stage needs nothing from the reference.
func (c *Program) isAllWritten(s course.Stage) bool {
	isOpen := func(f course.Function) bool { return !slices.Contains(c.written, f) }
	return !slices.ContainsFunc(s.Functions, isOpen) && len(c.leftOut) == 0
}

// remaining returns the student's symbols that aren't gone.
func (c *Program) remaining() []*symbol {
	return slices.DeleteFunc(symbolsOf(c.code.theirs), func(s *symbol) bool { return c.gone[s] })
}

// pairs iterates over the student's remaining declarations that an added file has too. A struct
// comes before its fields.
func (c *Program) pairs(yield func(theirs, ours *symbol) bool) {
	byKey := map[fullName]*symbol{}
	for _, ours := range symbolsOf(c.added) {
		if ours.isDeclaration() {
			byKey[ours.key()] = ours
		}
	}
	for _, theirs := range symbolsOf(c.code.theirs) {
		if !theirs.isDeclaration() || c.gone[theirs] {
			continue
		}
		if ours := byKey[theirs.key()]; ours != nil && !yield(theirs, ours) {
			return
		}
	}
}

// replaceExercises removes the student's exercises, in whichever file they are.
func (c *Program) replaceExercises() {
	for theirs, ours := range c.pairs {
		stage, _ := stageOf(c.supplied, ours.file.path)
		f := course.Function{File: ours.file.path, Name: ours.String()}
		if slices.Contains(stage.Functions, f) && !slices.Contains(c.written, f) {
			c.gone[theirs] = true
		}
	}
}

// merge keeps one of two declarations of the same name. A copy in a supplied stage's file gives
// way, so that a file with nothing but copies is replaced as a whole.
func (c *Program) merge(theirs, ours *symbol) {
	switch {
	case theirs.kind == field: // it has shared the fate of its struct
	case theirs.isStruct() && ours.isStruct():
		c.mergeStructs(theirs, ours)
	case theirs.meaning() == ours.meaning() && belongsTo(c.supplied, theirs.file.path):
		c.remove(theirs)
	default:
		c.remove(ours)
	}
}

// remove marks a symbol as gone, along with its fields.
func (c *Program) remove(s *symbol) {
	c.gone[s] = true
	for _, f := range s.fields() {
		c.gone[f] = true
	}
}

// mergeStructs moves the fields that the student has added or changed into the reference's struct.
func (c *Program) mergeStructs(theirs, ours *symbol) {
	for _, f := range theirs.fields() {
		isSame := func(other *symbol) bool { return other.name == f.name && !c.isRenamed[other] }
		i := slices.IndexFunc(ours.fields(), isSame)
		if c.gone[f] || i >= 0 && ours.fields()[i].meaning() == f.meaning() {
			continue
		}
		if i >= 0 {
			c.gone[ours.fields()[i]] = true
		}
		c.guests[ours] = append(c.guests[ours], f)
	}
	c.remove(theirs)
}
