// Code that does nothing: the starter after a student has only replaced the panics.

package starter

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// Empty returns a stage's starter with each stub returning zero values instead of panicking. If a
// result is an interface from the stub's package, the stub returns a value whose methods are empty
// in the same way. The stage must not be an optimization, whose stubs don't panic.
func Empty(reference overlay.Files, s course.Stage) (overlay.Files, error) {
	files, err := Stubs(reference, s)
	if err != nil {
		return nil, err
	}
	for _, f := range s.Functions {
		e := emptier{files: files, tree: files.Over(reference), dir: path.Dir(f.File)}
		parsed, err := parser.ParseFile(token.NewFileSet(), f.File, files[f.File], 0)
		if err != nil {
			return nil, err
		}
		for _, d := range parsed.Decls {
			if stub, ok := d.(*ast.FuncDecl); ok && keys(stub)[0] == f.Name {
				body := e.body(stub.Type)
				text := string(files[f.File]) // read it only now, because e.body may have added to the file
				files[f.File] = []byte(strings.Replace(text, panicBody(s, f.Name), body, 1))
			}
		}
	}
	return files, nil
}

// emptier writes empty functions for one package.
type emptier struct {
	files overlay.Files // the result
	tree  overlay.Files // the reference overlaid with the result
	dir   string        // the package directory
}

// body returns the return statement of an empty function.
func (e emptier) body(f *ast.FuncType) string {
	var values []string
	for _, result := range gofile.Types(f.Results) {
		values = append(values, e.value(result))
	}
	return "return " + strings.Join(values, ", ")
}

// value returns an expression for a type's empty value, which is usually the zero value. But if the
// type is an interface X from the package, the result is a value of a generated type with empty
// methods. That type is named "empty" plus X, and the first call for X adds it to the package.
func (e emptier) value(typeName string) string {
	for _, file := range e.tree.Paths() {
		if path.Dir(file) != e.dir || !strings.Contains(string(e.tree[file]), "\ntype "+typeName+" interface {") {
			continue
		}
		if !strings.Contains(string(e.tree[file]), "\ntype empty"+typeName+" ") {
			e.implement(file, typeName)
		}
		return "empty" + typeName + "{}"
	}
	return "*new(" + typeName + ")"
}

// implement adds a type that implements the named interface with empty methods. The type goes in
// the same file as the interface, because that file has the imports the methods need.
func (e emptier) implement(file, name string) {
	parsed, _ := parser.ParseFile(token.NewFileSet(), file, e.tree[file], 0) // the reference compiles
	add := func(format string, args ...any) {
		e.files[file] = []byte(string(e.tree[file]) + fmt.Sprintf(format, args...))
		e.tree[file] = e.files[file]
	}
	// The struct embeds the interface, so it also has the methods of embedded interfaces, which the
	// loop below skips.
	add("\ntype empty%s struct{ %[1]s }\n", name)
	ast.Inspect(parsed, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != name {
			return true
		}
		for _, method := range spec.Type.(*ast.InterfaceType).Methods.List {
			if f, ok := method.Type.(*ast.FuncType); ok {
				signature := strings.TrimPrefix(types.ExprString(f), "func")
				add("\nfunc (empty%s) %s%s { %s }\n", name, method.Names[0], signature, e.body(f))
			}
		}
		return false
	})
}
