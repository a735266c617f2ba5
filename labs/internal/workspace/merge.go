// Merging the course's changes into one of a student's files.

package workspace

import (
	"bytes"
	"context"
	"fmt"
	"go/ast"
	goformat "go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/ast/astutil"

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// MergeFile applies the changes between two versions of a starter's Go file to the student's
// version, as [Tree.Update] does. Where the student has changed the same lines, those are kept.
// All three must have LF line endings.
func MergeFile(own, previous, next []byte) ([]byte, error) {
	if bytes.IndexByte(own, 0) >= 0 { // git would refuse it, and so will the compiler
		return own, nil
	}
	dir, err := os.MkdirTemp("", "labs-merge-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := (overlay.Files{"own": own, "previous": previous, "next": next}).WriteTo(dir); err != nil {
		return nil, err
	}
	r := repository{ctx: context.Background(), root: dir}
	if _, err := r.git("merge-file", "--ours", "own", "previous", "next"); err != nil {
		return nil, fmt.Errorf("run git merge-file: %w", err)
	}
	merged, err := os.ReadFile(filepath.Join(dir, "own"))
	if err != nil {
		return nil, err
	}
	return mendImports(merged, previous, next)
}

// mendImports gives a merged file just those of the course's new and removed imports that it uses.
// A merge of lines can't tell: the student's code may need a removed import, and the student's own
// imports often conflict with the course's. A mended file is formatted, and a file with a syntax
// error is left as it is.
func mendImports(merged, previous, next []byte) ([]byte, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "", merged, parser.ParseComments)
	if err != nil {
		return merged, nil
	}
	before, after := importsIn(previous), importsIn(next)
	mended := false
	for _, i := range slices.Concat(before, after) {
		hasName := func(other importLine) bool { return other.name == i.name }
		isForItsEffect := i.alias == "_" || i.alias == "."
		switch {
		case isForItsEffect || slices.Contains(before, i) == slices.Contains(after, i):
		case !usesPackage(file, i.name):
			mended = astutil.DeleteNamedImport(positions, file, i.alias, i.path) || mended
		case !slices.ContainsFunc(importsIn(merged), hasName):
			mended = astutil.AddNamedImport(positions, file, i.alias, i.path) || mended
		}
	}
	if !mended {
		return merged, nil
	}
	var out bytes.Buffer
	err = goformat.Node(&out, positions, file)
	return out.Bytes(), err
}

// importLine is one import. alias is empty if the line has none.
type importLine struct{ alias, path, name string }

// importsIn returns a file's imports, as far as they can be parsed.
func importsIn(text []byte) (imports []importLine) {
	file, _ := parser.ParseFile(token.NewFileSet(), "", text, parser.ImportsOnly) // the compiler reports errors
	for _, spec := range file.Imports {
		i := importLine{path: gofile.ImportPath(spec), name: starter.ImportedName(spec)}
		if spec.Name != nil {
			i.alias = spec.Name.Name
		}
		imports = append(imports, i)
	}
	return imports
}

// usesPackage reports whether a file selects something from a name that it doesn't declare.
func usesPackage(file *ast.File, name string) bool {
	for n := range ast.Preorder(file) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			if id, ok := selector.X.(*ast.Ident); ok && id.Name == name && id.Obj == nil {
				return true
			}
		}
	}
	return false
}
