// A Go file as a list of the names it declares. Nothing here requires the file to compile.

package starter

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// source is a parsed file.
type source struct {
	path     string
	text     []byte // a copy, which may be modified
	syntax   *ast.File
	symbols  []symbol
	inits    int  // the number of init functions among the symbols
	isBroken bool // it has a syntax error
}

// symbol is a name that a file declares: at the top level, as a method, or as a struct field.
type symbol struct {
	fullName
	file *source
	id   *ast.Ident
	node ast.Node // an ast.Decl or *ast.Field, which may declare other names too
	typ  ast.Expr // nil if the declaration has no explicit type
}

// fullName identifies a symbol, regardless of which file in its package declares it.
type fullName struct {
	dir   string
	owner string // the type a method or field belongs to; otherwise ""
	name  string
}

// String returns the name as it appears in the course table: "Open", "snapshot.Get".
func (k fullName) String() string { return strings.TrimPrefix(k.owner+"."+k.name, ".") }

// ownerName returns the name of the type that a method or field belongs to.
func (k fullName) ownerName() fullName { return fullName{dir: k.dir, name: k.owner} }

// parseSource parses a file up to its first syntax error, which it leaves to the compiler to
// report.
func parseSource(name string, text []byte) *source {
	syntax, err := parser.ParseFile(token.NewFileSet(), name, string(text), 0)
	list, isBroken := errors.AsType[scanner.ErrorList](err)
	s := &source{path: name, text: slices.Clone(text), syntax: syntax, isBroken: isBroken}
	for _, d := range syntax.Decls {
		if isBroken && s.offset(d.End()) >= list[0].Pos.Offset {
			break
		}
		s.addSymbols(d)
	}
	return s
}

func (s *source) addSymbols(d ast.Decl) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		owner := ""
		if d.Recv.NumFields() > 0 {
			owner = typeName(d.Recv.List[0].Type).Name
		}
		s.add(owner, d, d.Type, d.Name)
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				s.add("", d, spec.Type, spec.Names...)
			case *ast.TypeSpec:
				s.add("", d, spec.Type, spec.Name)
				s.addFields(spec)
			}
		}
	}
}

func (s *source) addFields(spec *ast.TypeSpec) {
	structure, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range structure.Fields.List {
		names := field.Names
		if isEmbedded(field) {
			names = []*ast.Ident{typeName(field.Type)}
		}
		s.add(spec.Name.Name, field, field.Type, names...)
	}
}

func (s *source) add(owner string, node ast.Node, typ ast.Expr, names ...*ast.Ident) {
	for _, id := range names {
		k := fullName{dir: path.Dir(s.path), owner: owner, name: id.Name}
		if k.String() == "init" { // each file may have several of its own
			s.inits++
			k.dir = fmt.Sprintf("%s#%d", s.path, s.inits)
		}
		s.symbols = append(s.symbols, symbol{fullName: k, file: s, id: id, node: node, typ: typ})
	}
}

func (s *source) offset(pos token.Pos) int { return int(pos - s.syntax.FileStart) }

func (s *source) textOf(n ast.Node) []byte { return s.text[s.offset(n.Pos()):s.offset(n.End())] }

// sees reports whether code in the file can refer to the symbol.
func (s *source) sees(k fullName) bool {
	importsIt := func(spec *ast.ImportSpec) bool { return strings.HasSuffix(spec.Path.Value, "/"+k.dir+`"`) }
	return path.Dir(s.path) == k.dir || token.IsExported(k.name) && slices.ContainsFunc(s.syntax.Imports, importsIt)
}

// typeName returns the T in a type such as T, *T, p.T or T[K].
func typeName(typ ast.Expr) *ast.Ident {
	for n := range ast.Preorder(typ) {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			return n.Sel
		case *ast.Ident:
			return n
		}
	}
	return ast.NewIdent("_")
}

func isEmbedded(n ast.Node) bool {
	field, ok := n.(*ast.Field)
	return ok && field.Names == nil
}

func (s symbol) isFunction() bool {
	_, ok := s.node.(*ast.FuncDecl)
	return ok
}

// isValue reports whether the symbol is a constant or a variable.
func (s symbol) isValue() bool {
	group, ok := s.node.(*ast.GenDecl)
	return ok && group.Tok != token.TYPE
}

// signature describes a symbol's type, omitting parameter names and struct fields.
func (s symbol) signature() string {
	switch typ := s.typ.(type) {
	case nil, *ast.StructType:
		return ""
	case *ast.FuncType:
		return typesOf(typ.Params) + " -> " + typesOf(typ.Results)
	}
	return types.ExprString(s.typ)
}

func typesOf(parameters *ast.FieldList) (list string) {
	if parameters == nil {
		return ""
	}
	for _, p := range parameters.List {
		list += strings.Repeat(types.ExprString(p.Type)+",", max(len(p.Names), 1))
	}
	return list
}

// identifiers returns the names that occur in a node.
func identifiers(root ast.Node) map[string]bool {
	names := map[string]bool{}
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok {
			names[id.Name] = true
		}
	}
	return names
}

// nonLocalNames returns the names that occur in one of the file's nodes, except where they are
// certain to stand for a local name, such as a variable or a parameter.
func (s *source) nonLocalNames(root ast.Node) map[string]bool {
	names := map[string]bool{}
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok && !s.isLocal(id) {
			names[id.Name] = true
		}
	}
	return names
}

// isLocal reports whether an identifier is certain to stand for a local name. The parser resolves a
// name only if this file declares it, and never after a dot. It gives too wide a scope to a type
// parameter and to the variable of a type switch, so those don't count.
func (s *source) isLocal(id *ast.Ident) bool {
	if id.Obj == nil || id.Obj.Kind == ast.Typ || id.Obj == s.syntax.Scope.Lookup(id.Name) {
		return false
	}
	if assignment, ok := id.Obj.Decl.(*ast.AssignStmt); ok && len(assignment.Rhs) == 1 {
		assertion, ok := assignment.Rhs[0].(*ast.TypeAssertExpr)
		isTypeSwitch := ok && assertion.Type == nil
		return !isTypeSwitch
	}
	return true
}
