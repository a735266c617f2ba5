// Changed names and signatures, which no combination can make up for.

package combine

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// Redeclared returns the starter's declarations that the student has removed, renamed or given a
// different type, even though they may connect a stage to other code.
func (c *Code) Redeclared(starter overlay.Files) (changed []course.Function) {
	var given []*symbol
	signatures := map[fullName]string{}
	for _, name := range c.Files.Paths() {
		if slices.Equal(c.Files[name], starter[name]) {
			continue
		}
		if c.Files.Has(name) {
			for _, s := range parseSource(name, c.Files[name]).symbols {
				if s.kind == broken {
					return nil // the compiler reports that first
				}
				signatures[s.fullName] = s.signature()
			}
		}
		given = append(given, parseSource(name, starter[name]).symbols...)
	}
	for _, s := range given {
		signature, exists := signatures[s.fullName]
		if s.isDeclaration() && (!exists || signature != s.signature()) && c.isShared(s.fullName) {
			changed = append(changed, course.Function{File: s.file.path, Name: s.String()})
		}
	}
	return changed
}

// isShared reports whether a symbol in the reference is exported or its name occurs both inside and
// outside a stage.
func (c *Code) isShared(k fullName) bool {
	users := map[string]bool{}
	for _, name := range c.provided[k.dir] {
		for n := range ast.Preorder(c.parsed(name).syntax) {
			if id, ok := n.(*ast.Ident); ok && id.Name == k.name {
				stage, _ := stageOf(c.table, name)
				users[stage.ID] = true
			}
		}
	}
	return token.IsExported(k.name) || len(users) > 1
}

// signature describes a symbol's type, omitting parameter names and struct fields.
func (s *symbol) signature() string {
	switch typ := s.typ.(type) {
	case nil, *ast.StructType:
		return ""
	case *ast.FuncType:
		return fmt.Sprintf("%q -> %q", gofile.Types(typ.Params), gofile.Types(typ.Results))
	}
	return types.ExprString(s.typ)
}
