// Check type-checks the changed packages. A change also reaches the packages that depend on them,
// but those are rechecked only if a changed package imports them.

package typecheck

import (
	"errors"
	"fmt"
	"go/ast"
	"go/types"

	"tinykv/labs/internal/overlay"
)

// Check returns the first error that the compiler would report for the tree with the given changes,
// or an error naming an exported declaration that has changed.
func (m *Module) Check(changes overlay.Files) error {
	c := &check{
		Module: m, changes: changes,
		changed: map[string]bool{}, reached: map[string]bool{}, checked: map[string]*types.Package{},
	}
	for file := range changes {
		if importPath, ok := m.owner[file]; ok {
			c.changed[importPath] = true
		}
	}
	for _, file := range changes.Paths() {
		if importPath, ok := m.owner[file]; ok {
			if _, err := c.Import(importPath); err != nil {
				return err
			}
		}
	}
	return nil
}

// check is the state of one call to Check. Its maps are keyed by import path.
type check struct {
	*Module
	changes overlay.Files
	changed map[string]bool           // the packages with a changed file
	reached map[string]bool           // caches the results of reaches
	checked map[string]*types.Package // caches the results of Import; nil while a check is in progress
}

// reaches reports whether a package has changed or depends on one that has.
func (c *check) reaches(importPath string) bool {
	if c.files[importPath] == nil {
		return false // the package is in another module, and other modules don't import ours
	}
	if result, known := c.reached[importPath]; known {
		return result
	}
	result := c.changed[importPath]
	for imported := range c.byPath[importPath].Imports {
		result = result || c.reaches(imported)
	}
	c.reached[importPath] = result
	return result
}

// Import implements types.Importer. If the change reaches a package, Import type-checks its source,
// because the compiler's export data for that package would refer to the types from before the
// change.
func (c *check) Import(importPath string) (*types.Package, error) {
	if !c.reaches(importPath) {
		return c.compiled.Import(importPath)
	}
	pkg, begun := c.checked[importPath]
	if pkg != nil {
		return pkg, nil
	}
	if begun {
		return nil, errors.New("import cycle")
	}
	c.checked[importPath] = nil // marks the check as started
	pkg, err := c.checkPackage(importPath)
	c.checked[importPath] = pkg
	return pkg, err
}

// checkPackage type-checks a package with the changes applied and returns the first error. A
// changed exported declaration also counts as an error.
func (c *check) checkPackage(importPath string) (*types.Package, error) {
	files, declarationsChanged, err := c.syntax(importPath)
	if err != nil {
		return nil, err
	}

	var first error
	config := types.Config{Importer: c, Error: func(err error) {
		// Unless a declaration has changed, the unchanged files have no function bodies (see
		// syntax). Ignore their errors, which are about missing bodies and unused imports.
		file := c.fset.Position(err.(types.Error).Pos).Filename
		if first == nil && (declarationsChanged || c.changes.Has(file)) {
			first = err
		}
	}}
	pkg, _ := config.Check(importPath, c.fset, files, nil) // config.Error has seen the error
	if first != nil {
		return nil, first
	}

	if !declarationsChanged {
		return pkg, nil
	}
	before, err := c.compiled.Import(importPath)
	if err != nil {
		return nil, err
	}
	if name := changedExport(before, pkg); name != "" {
		return nil, fmt.Errorf("%s.%s is exported, so other code and tests need it unchanged", pkg.Name(), name)
	}
	return pkg, nil
}

// syntax returns a package's files. If no declaration has changed, the functions in the unchanged
// files still compile, so syntax returns those files without function bodies to avoid checking
// them.
func (c *check) syntax(importPath string) (files []*ast.File, declarationsChanged bool, err error) {
	var unchanged []*source
	for _, file := range c.files[importPath] {
		before, err := c.unchanged(file)
		if err != nil {
			return nil, false, err
		}
		if !c.changes.Has(file) {
			unchanged = append(unchanged, before)
			continue
		}
		after, err := c.parse(file, c.changes[file])
		if err != nil {
			return nil, false, err
		}
		files = append(files, after.whole)
		declarationsChanged = declarationsChanged || after.declarations != before.declarations
	}
	for _, s := range unchanged {
		if declarationsChanged {
			files = append(files, s.whole)
		} else {
			files = append(files, s.outline)
		}
	}
	return files, declarationsChanged, nil
}
