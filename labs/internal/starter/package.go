package starter

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// pkg is a package of the reference as one stage sees it.
type pkg struct {
	stage     course.Stage
	reference overlay.Files
	fset      *token.FileSet
	files     map[string]*ast.File // by path in the tree
	info      types.Info
	functions map[*ast.FuncDecl]string // those of the stage, with their names in the course table
	helpers   map[*ast.FuncDecl]bool   // unexported functions that only the bodies of the stage's functions call
}

// load parses a package, its own tests included, and finds the functions of the stage. Tests of the external test
// package can't call unexported functions, so they don't matter here.
func load(reference overlay.Files, dir string, s course.Stage) (*pkg, error) {
	p := &pkg{
		stage: s, reference: reference, fset: token.NewFileSet(), files: map[string]*ast.File{},
		info:      types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},
		functions: map[*ast.FuncDecl]string{}, helpers: map[*ast.FuncDecl]bool{},
	}
	var files []*ast.File
	for _, name := range reference.Dir(dir).Paths() {
		if path.Ext(name) != ".go" {
			continue
		}
		name = path.Join(dir, name)
		file, err := parser.ParseFile(p.fset, name, reference[name], parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if !strings.HasSuffix(file.Name.Name, "_test") {
			p.files[name] = file
			files = append(files, file)
		}
	}
	// Without imports, most of the errors say that something of another package is unknown. Names of this package are
	// resolved all the same.
	config := types.Config{Importer: noImports{}, Error: func(error) {}, FakeImportC: true}
	_, _ = config.Check(dir, p.fset, files, &p.info)
	for _, f := range s.Functions {
		if path.Dir(f.File) != dir {
			continue
		}
		if err := p.findFunction(f); err != nil {
			return nil, err
		}
	}
	p.findHelpers()
	return p, nil
}

type noImports struct{}

func (noImports) Import(string) (*types.Package, error) { return nil, errors.New("not loaded") }

func (p *pkg) findFunction(f course.Function) error {
	file := p.files[f.File]
	if file == nil {
		return fmt.Errorf("there is no file %s", f.File)
	}
	for _, d := range file.Decls {
		if d, ok := d.(*ast.FuncDecl); ok && functionName(d) == f.Name {
			if d.Body == nil || strings.TrimSpace(d.Doc.Text()) == "" {
				return fmt.Errorf("%s needs a doc comment, which is the learner's contract, and a body", f)
			}
			p.functions[d] = f.Name
			return nil
		}
	}
	return fmt.Errorf("%s has no function %s", f.File, f.Name)
}

// functionName returns the name as the course table has it: "Open", "snapshot.Get".
func functionName(d *ast.FuncDecl) string {
	if d.Recv == nil {
		return d.Name.Name
	}
	receiver := d.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	if generic, ok := receiver.(*ast.IndexExpr); ok {
		receiver = generic.X
	}
	return types.ExprString(receiver) + "." + d.Name.Name
}

// findHelpers begins with all unexported functions in the stage's files and drops each one that is called from
// elsewhere.
func (p *pkg) findHelpers() {
	for _, name := range p.stage.Files() {
		if p.files[name] == nil {
			continue
		}
		for _, d := range p.files[name].Decls {
			f, ok := d.(*ast.FuncDecl)
			if ok && p.functions[f] == "" && !f.Name.IsExported() && f.Name.Name != "init" {
				p.helpers[f] = true
			}
		}
	}
	for _, file := range p.files {
		p.eachGiven(file, p.keep)
	}
	for f, name := range p.functions {
		for h, unused := range p.helpers {
			if unused && (names(f.Doc.Text(), h) || strings.Contains(p.stage.Slow[name], h.Name.Name+"(")) {
				p.helpers[h] = false
				p.keep(h)
			}
		}
	}
}

// names reports whether a contract names a function: [decide], Server.decide, or a camel-case name such as latchShared.
func names(contract string, f *ast.FuncDecl) bool {
	name := f.Name.Name
	if strings.Contains(contract, "["+name+"]") || f.Recv != nil && strings.Contains(contract, functionName(f)) {
		return true
	}
	words := strings.FieldsFunc(contract, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return strings.ContainsFunc(name, unicode.IsUpper) && slices.Contains(words, name)
}

// eachGiven visits the parts of a file that the starter keeps: the declarations, but only the signatures of the stage's functions.
func (p *pkg) eachGiven(file *ast.File, visit func(ast.Node)) {
	for _, d := range file.Decls {
		f, _ := d.(*ast.FuncDecl)
		switch {
		case f != nil && p.functions[f] != "":
			if f.Recv != nil {
				visit(f.Recv)
			}
			visit(f.Type)
		case f == nil || !p.helpers[f]:
			visit(d)
		}
	}
}

// keep drops from helpers each function that the node uses, directly or through another. An identifier that is not
// resolved counts for every function of that name.
func (p *pkg) keep(n ast.Node) {
	ast.Inspect(n, func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		if !ok || p.info.Defs[id] != nil {
			return true
		}
		used := p.info.Uses[id]
		if f, ok := used.(*types.Func); ok {
			used = f.Origin()
		}
		for h, unused := range p.helpers {
			if unused && (used == p.info.Defs[h.Name] || used == nil && id.Name == h.Name.Name) {
				p.helpers[h] = false
				p.keep(h)
			}
		}
		return true
	})
}

// stub returns the file with stubs in place of the bodies of the stage's functions, and without helpers.
func (p *pkg) stub(name string) ([]byte, error) {
	file, source := p.files[name], p.reference[name]
	used := map[string]bool{}
	p.eachGiven(file, func(n ast.Node) {
		ast.Inspect(n, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if id, ok := s.X.(*ast.Ident); ok {
					used[id.Name] = true
				}
			}
			return true
		})
	})
	for _, f := range p.stage.Functions {
		for _, m := range qualifier.FindAllStringSubmatch(p.stage.Slow[f.Name], -1) {
			used[m[1]] = used[m[1]] || f.File == name
		}
	}
	var out bytes.Buffer
	rest := 0 // start of the text that has not been copied yet
	replace := func(from, to int, text string) {
		out.Write(source[rest:from])
		out.WriteString(text)
		rest = to
	}
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.GenDecl:
			for _, s := range d.Specs {
				if s, ok := s.(*ast.ImportSpec); ok && !used[importedName(s)] && importedName(s) != "_" {
					from, to := p.lines(source, s.Pos(), s.End())
					replace(from, to, "")
				}
			}
		case *ast.FuncDecl:
			if function := p.functions[d]; function != "" {
				replace(p.offset(d.Body.Lbrace), p.offset(d.Body.Rbrace), "{\n"+stubBody(p.stage, function)+"\n")
			} else if p.helpers[d] {
				from, to := p.lines(source, p.start(d), d.End())
				replace(from, to, "")
			}
		}
	}
	out.Write(source[rest:])
	return format.Source(emptyImports.ReplaceAll(out.Bytes(), nil))
}

var emptyImports = regexp.MustCompile(`(?m)^import \(\s*\)`)

// qualifier matches the package in a name such as fmt.Errorf.
var qualifier = regexp.MustCompile(`(?:^|[^.\w])(\w+)\.[A-Z]`)

// importedName returns the name of an imported package as its path suggests. A package with a different name needs a named import.
func importedName(s *ast.ImportSpec) string {
	if s.Name != nil {
		return s.Name.Name
	}
	elements := strings.Split(strings.Trim(s.Path.Value, `"`), "/")
	last := elements[len(elements)-1]
	if len(elements) > 1 && majorVersion.MatchString(last) {
		last = elements[len(elements)-2]
	}
	return last
}

var majorVersion = regexp.MustCompile(`^v[0-9]+$`)

// solution returns the text of the stage's functions and helpers in a file, or of the one with the given name.
func (p *pkg) solution(name, function string) []string {
	var texts []string
	for _, d := range p.files[name].Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || p.functions[f] == "" && !p.helpers[f] || function != "" && functionName(f) != function {
			continue
		}
		text := p.reference[name][p.offset(p.start(f)):p.offset(f.End())]
		texts = append(texts, fmt.Sprintf("// %s\n%s", name, text))
	}
	return texts
}

// start returns where a function begins, its doc comment included.
func (p *pkg) start(f *ast.FuncDecl) token.Pos {
	if f.Doc != nil {
		return f.Doc.Pos()
	}
	return f.Pos()
}

func (p *pkg) offset(pos token.Pos) int { return p.fset.Position(pos).Offset }

// lines returns the range of the whole lines that hold a piece of the source.
func (p *pkg) lines(source []byte, from, to token.Pos) (int, int) {
	start := bytes.LastIndexByte(source[:p.offset(from)], '\n') + 1
	end := bytes.IndexByte(source[p.offset(to):], '\n')
	if end < 0 {
		return start, len(source)
	}
	return start, p.offset(to) + end + 1
}
