// Programs stored as changes to the tree. Their edits quote the code, so changing the code can
// break them.

package xref

import (
	"context"
	"fmt"

	"tinykv/labs/course"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/typecheck"
)

// Tree is a clone of TinyKV.
type Tree struct {
	Root   string        // an absolute path
	Files  overlay.Files // all files under Root, including nested modules
	Stages []course.Stage
}

// Check returns one line for each broken reference to the code. An error means that the check could
// not run, for example because the tree itself doesn't compile.
func (t Tree) Check(ctx context.Context) (problems []string, err error) {
	module, err := typecheck.Load(ctx, t.Root, t.Files)
	if err != nil {
		return nil, err
	}
	programs, problems := t.programs()
	for _, p := range programs {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := module.Check(p.changes); err != nil {
			problems = append(problems, fmt.Sprintf("%s does not compile: %v", p.name, err))
		}
	}
	return append(problems, t.checkNames()...), nil
}

// program is a mutant, a variant, a known bug or a stage's starter.
type program struct {
	name    string // where to find it
	changes overlay.Files
}

// programs returns all programs whose edits apply to the tree, and a problem for each of the
// others.
func (t Tree) programs() (programs []program, problems []string) {
	add := func(name string, changes overlay.Files, err error) {
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", name, err))
		} else {
			programs = append(programs, program{name, changes})
		}
	}
	for _, s := range t.Stages {
		stubs, err := starter.Stubs(t.Files, s)
		add("the starter for "+s.ID, stubs, err)
		for _, kind := range []mutant.Kind{mutant.Mutants, mutant.Variants} {
			entries, err := mutant.Load(t.Root, kind, s)
			if err != nil {
				problems = append(problems, err.Error())
			}
			for _, e := range entries {
				changes, err := overlay.Apply(t.Files, e.Edits)
				add(fmt.Sprintf("%s: %s", kind.File(s), e.Name), changes, err)
			}
		}
	}
	bugs, err := mutant.LoadBugs(t.Root)
	if err != nil {
		problems = append(problems, err.Error())
	}
	for _, b := range bugs {
		changes, err := overlay.Apply(t.Files, b.Edits)
		add("labs/bugs: "+b.Name, changes, err)
	}
	return programs, problems
}
