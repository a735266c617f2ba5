// The names that a declaration introduces.

package gofile

import (
	"go/ast"
	"go/types"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Name is a name that a declaration introduces.
type Name struct {
	*ast.Ident
	Owner string // the type that a method or field belongs to; otherwise ""
}

// Names returns the names that d declares. A type comes before its fields or interface methods.
func Names(d ast.Decl) (names []Name) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		return []Name{{d.Name, Receiver(d)}}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				for _, id := range spec.Names {
					names = append(names, Name{Ident: id})
				}
			case *ast.TypeSpec:
				names = append(names, Name{Ident: spec.Name})
				for _, field := range Members(spec) {
					for _, id := range FieldNames(field) {
						names = append(names, Name{id, spec.Name.Name})
					}
				}
			}
		}
	}
	return names
}

// Receiver returns the name of a method's receiver type, or "" for a function.
func Receiver(f *ast.FuncDecl) string {
	if f.Recv.NumFields() == 0 {
		return ""
	}
	return baseType(f.Recv.List[0].Type).Name
}

// FunctionName returns the name as it appears in the course table: "Open", "snapshot.Get".
func FunctionName(f *ast.FuncDecl) string {
	return strings.TrimPrefix(Receiver(f)+"."+f.Name.Name, ".")
}

// IsTestName applies the go command's rule: "Test" must not be followed by a lowercase letter.
func IsTestName(name string) bool {
	rest, ok := strings.CutPrefix(name, "Test")
	first, _ := utf8.DecodeRuneInString(rest)
	return ok && !unicode.IsLower(first)
}

// Members returns a struct's fields or an interface's methods.
func Members(spec *ast.TypeSpec) []*ast.Field {
	switch t := spec.Type.(type) {
	case *ast.StructType:
		return t.Fields.List
	case *ast.InterfaceType:
		return t.Methods.List
	}
	return nil
}

// FieldNames returns a field's names. An embedded field is named after its type.
func FieldNames(field *ast.Field) []*ast.Ident {
	if field.Names == nil {
		return []*ast.Ident{baseType(field.Type)}
	}
	return field.Names
}

// baseType returns the T in a type such as T, *T, p.T or T[K].
func baseType(typ ast.Expr) *ast.Ident {
	for n := range ast.Preorder(typ) {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			return n.Sel
		case *ast.Ident:
			return n
		}
	}
	return &ast.Ident{Name: "_", NamePos: typ.Pos()}
}

// Types returns the types of some parameters or results, one per name. The list may be nil.
func Types(list *ast.FieldList) (texts []string) {
	if list == nil {
		return nil
	}
	for _, field := range list.List {
		for range max(1, len(field.Names)) {
			texts = append(texts, types.ExprString(field.Type))
		}
	}
	return texts
}
