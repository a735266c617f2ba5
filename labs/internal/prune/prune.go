// Package prune removes the code that some selected tests can't reach.
//
// Go recompiles every package above an edited one. Most of that is test code, such as the cluster
// simulator, and a single test needs little of it.
//
// A declaration stays if one that stays mentions its name. Without types, that may keep too much,
// but never too little:
//
//	a top-level name    stays if its package mentions it, or another one does after the import's name
//	a method            stays with its type, if it is exported or its package mentions it
//	init, _ and flags   stay if their package is still imported
//
// Removed text is replaced with spaces, so the positions in messages remain valid.
package prune

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"

	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Unreachable returns the changes that remove what some tests don't need. packages holds the files
// that may be pruned, by import path. The tests are in the package root.
func Unreachable(packages map[string]overlay.Files, root string, tests []string) (overlay.Files, error) {
	g := graph{sources: packages, parsed: map[string]*pkg{}}
	for _, test := range tests {
		g.mention(root, test)
	}
	for len(g.queue) > 0 && g.err == nil {
		next := g.queue[0]
		g.queue = g.queue[1:]
		g.visit(next)
	}
	changes := overlay.Files{}
	for _, p := range g.parsed {
		for _, f := range p.files {
			changes[f.path] = f.pruned()
		}
	}
	return changes, g.err
}

// graph is the state of the search for reachable declarations.
type graph struct {
	sources map[string]overlay.Files
	parsed  map[string]*pkg // the packages that have been reached
	queue   []*declaration  // reached, but not yet searched for names
	err     error           // the first syntax error
}

type pkg struct {
	path      string
	files     []*file
	byName    map[string][]*declaration // a method is under its own name and under its type's
	mentioned map[string]bool
}

type file struct {
	pkg          *pkg
	path         string
	text         []byte
	syntax       *ast.File
	declarations []*declaration
	usedImports  map[*ast.ImportSpec]bool
}

type declaration struct {
	ast.Decl
	file  *file
	needs []string // a method stays only if all these names are mentioned
	stays bool
}

// reach returns a package, which it parses the first time. It returns nil if the package may not be
// pruned.
func (g *graph) reach(path string) *pkg {
	if g.parsed[path] != nil || g.sources[path] == nil {
		return g.parsed[path]
	}
	p := &pkg{path: path, byName: map[string][]*declaration{}, mentioned: map[string]bool{}}
	g.parsed[path] = p
	for name, text := range g.sources[path] {
		syntax, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ParseComments)
		if err != nil {
			g.err = err
			continue
		}
		f := &file{pkg: p, path: name, text: text, syntax: syntax, usedImports: map[*ast.ImportSpec]bool{}}
		p.files = append(p.files, f)
		for _, d := range syntax.Decls {
			g.declare(&declaration{Decl: d, file: f})
		}
	}
	return p
}

// declare adds a declaration to its file and its package.
func (g *graph) declare(d *declaration) {
	var names []string
	switch decl := d.Decl.(type) {
	case *ast.FuncDecl:
		names = []string{decl.Name.Name}
		if decl.Recv.NumFields() > 0 {
			if decl.Name.IsExported() { // any package may call it through an interface
				names = nil
			}
			names = append(names, identifiers(decl.Recv.List[0].Type)[0])
			d.needs = names
		}
	case *ast.GenDecl:
		if decl.Tok == token.IMPORT {
			return
		}
		for _, spec := range decl.Specs {
			if value, ok := spec.(*ast.ValueSpec); ok {
				for _, id := range value.Names {
					names = append(names, id.Name)
				}
			} else {
				names = append(names, spec.(*ast.TypeSpec).Name.Name)
			}
		}
		if decl.Tok == token.VAR && slices.Contains(identifiers(decl), "flag") {
			g.keep(d)
		}
	}
	d.file.declarations = append(d.file.declarations, d)
	for _, name := range names {
		d.file.pkg.byName[name] = append(d.file.pkg.byName[name], d)
		if d.needs == nil && (name == "init" || name == "_") {
			g.keep(d)
		}
	}
}

func identifiers(root ast.Node) (names []string) {
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok {
			names = append(names, id.Name)
		}
	}
	return names
}

func (g *graph) keep(d *declaration) {
	if !d.stays {
		d.stays = true
		g.queue = append(g.queue, d)
	}
}

// mention keeps the declarations that a name in a package may stand for.
func (g *graph) mention(path, name string) {
	p := g.reach(path)
	if p == nil || p.mentioned[name] {
		return
	}
	p.mentioned[name] = true
	for _, d := range p.byName[name] {
		if !slices.ContainsFunc(d.needs, func(needed string) bool { return !p.mentioned[needed] }) {
			g.keep(d)
		}
	}
}

// visit mentions each name in a declaration.
func (g *graph) visit(d *declaration) {
	ast.Inspect(d.Decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			g.mention(d.file.pkg.path, n.Name)
		case *ast.SelectorExpr:
			if spec := d.file.importNamedBy(n.X); spec != nil {
				d.file.usedImports[spec] = true
				path, _ := strconv.Unquote(spec.Path.Value) // the parser has checked the string
				g.mention(path, n.Sel.Name)
				return false
			}
		}
		return true
	})
}

// importNamedBy returns the import that an expression names, or nil. The parser has resolved the
// local names, which may hide an import.
func (f *file) importNamedBy(e ast.Expr) *ast.ImportSpec {
	if id, ok := e.(*ast.Ident); ok && id.Obj == nil {
		for _, spec := range f.syntax.Imports {
			if starter.ImportedName(spec) == id.Name {
				return spec
			}
		}
	}
	return nil
}

// pruned returns the file's text without what is unreachable.
func (f *file) pruned() []byte {
	text := slices.Clone(f.text)
	blank := func(from, to token.Pos) {
		for i := from - f.syntax.FileStart; i < to-f.syntax.FileStart; i++ {
			if text[i] != '\n' {
				text[i] = ' '
			}
		}
	}
	for _, d := range f.declarations {
		if !d.stays {
			blank(d.start(), d.End())
		}
	}
	for _, d := range f.syntax.Decls {
		group, ok := d.(*ast.GenDecl)
		if !ok || group.Tok != token.IMPORT {
			continue
		}
		for _, spec := range group.Specs {
			if spec := spec.(*ast.ImportSpec); f.usedImports[spec] || starter.ImportedName(spec) == "_" {
				continue
			} else if group.Lparen.IsValid() {
				blank(spec.Pos(), spec.End())
			} else {
				blank(group.Pos(), group.End())
			}
		}
	}
	return text
}

// start returns the position of a declaration's doc comment, which may hold a directive.
func (d *declaration) start() token.Pos {
	start := d.Pos()
	for n := range ast.Preorder(d.Decl) { // a doc comment is the first child
		if n != d.Decl {
			return min(start, n.Pos())
		}
	}
	return start
}
