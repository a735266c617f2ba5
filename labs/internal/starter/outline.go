// The outline: the reference's helpers, added to a student's files. It shows how the reference
// divides up the work, without the function bodies.

package starter

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"

	"golang.org/x/tools/go/ast/astutil"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// Outlined is the result of Outline.
type Outlined struct {
	Changes overlay.Files
	Added   []course.Function // in source order
	// Skipped lists the helpers that would not compile in the tree, because their name is taken or
	// they need a declaration that can't be added.
	Skipped []course.Function
}

// Outline adds a stage's helpers to a student's tree. A function is added as a stub, and only if it
// has a doc comment. Types, constants and variables are added unchanged. A struct that is still
// empty gets the reference's fields. Outline never changes what the student has written, and a
// second call adds nothing. If one of the stage's files is missing, its helpers go in a new file
// with that name. Outline returns an error if a file in the stage's packages can't be parsed.
func Outline(tree, reference overlay.Files, s course.Stage) (Outlined, error) {
	result := Outlined{Changes: overlay.Files{}}
	packages, err := load(reference, s)
	if err != nil {
		return result, err
	}
	for _, p := range packages {
		taken, err := takenNames(tree, path.Dir(p.own[0]))
		if err != nil {
			return result, fmt.Errorf("%w: fix this first", err)
		}
		for _, file := range p.own {
			text := string(tree[file])
			if !tree.Has(file) { // the student has renamed or split the file
				text = "package " + p.files[file].Name.Name + "\n"
			}
			if err := p.outline(file, text, taken, &result); err != nil {
				return result, fmt.Errorf("add the outline to %s: %w", file, err)
			}
		}
	}
	return result, nil
}

// keys returns a declaration's names in the form the course table uses.
func keys(d ast.Decl) (names []string) {
	if f, ok := d.(*ast.FuncDecl); ok {
		return []string{gofile.FunctionName(f)}
	}
	for _, id := range declared(d) {
		names = append(names, id.Name)
	}
	return names
}

// takenNames returns the names that a package can't declare again, because its declarations,
// methods, fields or imports use them. The value is true for a type name.
func takenNames(tree overlay.Files, dir string) (map[string]bool, error) {
	taken := map[string]bool{}
	for name, content := range tree.Dir(dir) {
		if path.Ext(name) != ".go" {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(dir, name), content, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(file.Name.Name, "_test") { // an external test is a separate package
			continue
		}
		addTakenNames(taken, file)
	}
	return taken, nil
}

// addTakenNames adds the names used by one file to taken. The value is true for a type name.
func addTakenNames(taken map[string]bool, file *ast.File) {
	for _, s := range file.Imports {
		taken[ImportedName(s)] = false
	}
	for _, d := range file.Decls {
		g, _ := d.(*ast.GenDecl)
		isType := g != nil && g.Tok == token.TYPE
		for _, key := range keys(d) {
			taken[key] = isType
		}
		if owner, fields := structOf(d); fields != nil {
			for _, field := range fields.List {
				for _, id := range field.Names {
					taken[owner+"."+id.Name] = false
				}
			}
		}
	}
}

// fits reports whether n would compile in the student's package. Two conditions must hold:
//   - None of the names that n declares, which are listed in own, is taken.
//   - For each helper that n needs, either the student has a type with that name or the helper also
//     fits. The student's type is good enough, since a stub doesn't look inside it.
//
// visiting holds the nodes currently being checked, so that the recursion terminates on a cycle of
// helpers.
func (p *pkg) fits(n ast.Node, own []string, taken map[string]bool, visiting []ast.Node) bool {
	for _, key := range own {
		if _, isTaken := taken[key]; isTaken {
			return false
		}
	}

	// Find the helpers that each identifier in n refers to.
	helpersFit := true
	inspectOutline(n, func(id *ast.Ident) {
		for other, names := range p.absent {
			d, isDecl := other.(ast.Decl)
			if f, _ := d.(*ast.FuncDecl); f != nil && f.Name.IsExported() {
				// p.absent lists an exported method under its type's name, but using the type
				// doesn't require the method.
				continue
			}
			isUnderWay := other == n || slices.Contains(visiting, other)
			if !isDecl || isUnderWay {
				continue
			}
			studentHasType := taken[id.Name]
			if !p.refersToAny(id, names) || studentHasType {
				continue
			}
			helpersFit = helpersFit && isOutlined(d) && p.fits(d, keys(d), taken, append(visiting, n))
		}
	})
	return helpersFit
}

// isOutlined reports whether the helper d belongs in the outline. A function without a doc comment
// doesn't, because its stub wouldn't tell the student what to write.
func isOutlined(d ast.Decl) bool {
	f, ok := d.(*ast.FuncDecl)
	return !ok || f.Doc != nil
}

// inspectOutline visits the identifiers in a node, skipping the body if it is a function.
func inspectOutline(root ast.Node, visit func(*ast.Ident)) {
	f, _ := root.(*ast.FuncDecl)
	ast.Inspect(root, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			visit(id)
		}
		isBody := f != nil && n == ast.Node(f.Body)
		return !isBody
	})
}

// outline adds the named file's helpers to text, the student's version of that file. It records the
// new text and the added and skipped helpers in result.
func (p *pkg) outline(name, text string, taken map[string]bool, result *Outlined) error {
	var added []ast.Node
	for _, d := range p.files[name].Decls {
		// Fill in the fields of a struct that is still empty, as in the starter.
		owner, fields := structOf(d)
		empty := owner + " struct {\n\t" + yourFields + "\n}"
		if p.absent[fields] != nil && strings.Contains(text, empty) {
			var fieldNames []string
			for _, id := range p.absent[fields] {
				fieldNames = append(fieldNames, owner+"."+id.Name)
			}
			if p.fits(fields, fieldNames, taken, nil) {
				text = strings.Replace(text, empty, owner+" struct "+p.text(name, fields.Pos(), fields.End()), 1)
				added = append(added, fields)
				result.Added = append(result.Added, course.Function{File: name, Name: "the fields of " + owner})
			}
		}

		// Append a helper to the file.
		if p.absent[d] == nil || !isOutlined(d) {
			continue
		}
		f, isFunction := d.(*ast.FuncDecl)
		helper := course.Function{File: name, Name: keys(d)[0]}
		switch {
		case !p.fits(d, keys(d), taken, nil):
			result.Skipped = append(result.Skipped, helper)
			continue
		case isFunction:
			text += fmt.Sprintf("\n%s{\n%s\n}\n",
				p.text(name, start(d), f.Body.Lbrace), panicBody(p.stage, helper.Name))
		default:
			text += "\n" + p.text(name, start(d), d.End()) + "\n"
		}
		added = append(added, d)
		result.Added = append(result.Added, helper)
	}
	if len(added) == 0 {
		return nil
	}
	return p.writeWithImports(name, text, added, result.Changes)
}

// writeWithImports stores a file's formatted text in changes, with the imports that the added nodes
// need.
func (p *pkg) writeWithImports(name, text string, added []ast.Node, changes overlay.Files) error {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, text, parser.ParseComments)
	if err != nil {
		return err
	}
	for _, n := range added {
		inspectOutline(n, func(id *ast.Ident) {
			// loadDir doesn't load imports, so an unresolved name may also be a package.
			_, isPackage := p.info.Uses[id].(*types.PkgName)
			mayBePackage := isPackage || p.info.ObjectOf(id) == nil
			if !mayBePackage {
				return
			}
			for _, s := range p.files[name].Imports {
				if ImportedName(s) != id.Name {
					continue
				}
				alias := ""
				if s.Name != nil {
					alias = s.Name.Name
				}
				astutil.AddNamedImport(fset, file, alias, strings.Trim(s.Path.Value, `"`))
			}
		})
	}
	var out bytes.Buffer
	err = format.Node(&out, fset, file)
	changes[name] = out.Bytes()
	return err
}
