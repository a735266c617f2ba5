// Module: the packages in the unchanged tree, loaded once.

package typecheck

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/tools/go/packages"

	"tinykv/labs/internal/overlay"
)

// Module is a Go module that compiles. It is not safe for concurrent use.
type Module struct {
	fset     *token.FileSet
	tree     overlay.Files
	compiled types.Importer               // reads the export data of unchanged packages
	byPath   map[string]*packages.Package // includes dependencies
	files    map[string][]string          // import path to files, for the packages in this module
	owner    map[string]string            // file to its package's import path
	parsed   map[string]*source           // file to its unchanged text, parsed on first use
}

// Load compiles the packages in the module at root, or finds them in the build cache. tree holds
// the files under root. Load returns an error if a package doesn't compile.
func Load(ctx context.Context, root string, tree overlay.Files) (*Module, error) {
	config := &packages.Config{
		Context: ctx, Dir: root, BuildFlags: []string{"-trimpath"},
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps |
			packages.NeedExportFile | packages.NeedModule,
	}
	own, err := packages.Load(config, "./...")
	if err != nil {
		return nil, fmt.Errorf("list the packages of %s: %w", root, err)
	}
	m := &Module{
		fset: token.NewFileSet(), tree: tree, byPath: map[string]*packages.Package{},
		files: map[string][]string{}, owner: map[string]string{}, parsed: map[string]*source{},
	}
	for p := range packages.Postorder(own) {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("package %s does not compile: %s", p.PkgPath, p.Errors[0].Msg)
		}
		m.byPath[p.PkgPath] = p
	}
	for _, p := range own {
		for _, absolute := range p.GoFiles {
			relative, err := filepath.Rel(p.Module.Dir, absolute)
			if err != nil {
				return nil, err
			}
			file := filepath.ToSlash(relative)
			m.files[p.PkgPath] = append(m.files[p.PkgPath], file)
			m.owner[file] = p.PkgPath
		}
	}
	m.compiled = importer.ForCompiler(m.fset, "gc", m.openExportData)
	return m, nil
}

// openExportData opens the file in which the compiler describes a package's API.
func (m *Module) openExportData(importPath string) (io.ReadCloser, error) {
	p := m.byPath[importPath]
	if p == nil {
		return nil, errors.New("the unchanged module doesn't use this package")
	}
	return os.Open(p.ExportFile)
}

// source is a parsed file.
type source struct {
	whole        *ast.File
	outline      *ast.File // the same file without function bodies
	declarations string    // the outline's text, without imports or doc comments
}

func (m *Module) parse(file string, text []byte) (*source, error) {
	whole, err := parser.ParseFile(m.fset, file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	outline := *whole
	outline.Decls = nil
	var declarations []byte
	for _, decl := range whole.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok {
			header := *function
			header.Body = nil
			decl = &header
		}
		outline.Decls = append(outline.Decls, decl)
		group, isGroup := decl.(*ast.GenDecl)
		isImport := isGroup && group.Tok == token.IMPORT
		if !isImport {
			from, to := decl.Pos()-whole.FileStart, decl.End()-whole.FileStart // offsets into text
			declarations = append(declarations, text[from:to]...)
		}
	}
	return &source{whole: whole, outline: &outline, declarations: string(declarations)}, nil
}

// unchanged returns a file as it is in the tree.
func (m *Module) unchanged(file string) (_ *source, err error) {
	if m.parsed[file] == nil {
		m.parsed[file], err = m.parse(file, m.tree[file])
	}
	return m.parsed[file], err
}
