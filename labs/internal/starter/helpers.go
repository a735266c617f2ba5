// Where a stage's helpers occur, so that package combine can rename them.

package starter

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// HelperUse is an identifier that declares or may refer to something the starter leaves out.
type HelperUse struct {
	File   string
	End    int // the offset after the identifier
	Name   string
	IsType bool
}

// HelperUses returns the uses of a stage's helpers, all of which are in the stage's files.
func HelperUses(reference overlay.Files, s course.Stage) (uses []HelperUse, err error) {
	code := overlay.Files{} // without the tests, to save time
	for _, dir := range Dirs(s) {
		maps.Copy(code, reference.Under(dir))
	}
	maps.DeleteFunc(code, func(name string, _ []byte) bool { return isTest(name) })
	packages, err := load(code, s)
	if err != nil {
		return nil, err
	}
	for _, p := range packages {
		helpers := slices.Concat(slices.Collect(maps.Values(p.absent))...)
		for _, name := range p.own {
			for n := range ast.Preorder(p.files[name]) {
				if id, ok := n.(*ast.Ident); ok && p.namesAny(id, helpers) {
					_, isType := p.info.ObjectOf(id).(*types.TypeName)
					uses = append(uses, HelperUse{File: name, End: p.offset(id.End()), Name: id.Name, IsType: isType})
				}
			}
		}
	}
	return uses, nil
}

// namesAny reports whether id is one of names, may refer to one, or is a field that embeds one.
func (p *pkg) namesAny(id *ast.Ident, names []*ast.Ident) bool {
	field, _ := p.info.ObjectOf(id).(*types.Var)
	return slices.ContainsFunc(names, func(name *ast.Ident) bool {
		return id == name || p.refers(id, name) || field != nil && field.Embedded() && id.Name == name.Name
	})
}
