// A package in the reference, split into what is given and what the student writes in a stage. Code
// is "given" if the starter includes it and "absent" if the starter leaves it out.

package starter

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// pkg is a package in the reference, as seen by one stage.
type pkg struct {
	stage     course.Stage
	reference overlay.Files
	fset      *token.FileSet
	files     map[string]*ast.File // keyed by path in the tree; includes in-package tests
	own       []string             // the paths of the stage's files, sorted
	info      types.Info

	entries map[*ast.FuncDecl]string // the entry points, with their names in the course table
	called  map[*ast.FuncDecl]bool   // the entry points used by code that the starter keeps

	// absent maps each node that the starter leaves out to the names it declares. A node is either
	// a declaration or a struct's field list.
	absent map[ast.Node][]*ast.Ident
}

// Dirs returns the directories of the stages' exercises, in the order of their tasks.
func Dirs(stages ...course.Stage) (dirs []string) {
	for _, s := range stages {
		for _, f := range s.Functions {
			if dir := path.Dir(f.File); !slices.Contains(dirs, dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// load returns the packages that contain a stage's files, sorted by directory.
func load(reference overlay.Files, s course.Stage) (packages []*pkg, err error) {
	for _, dir := range slices.Sorted(slices.Values(Dirs(s))) {
		p, err := loadDir(reference, dir, s)
		if err != nil {
			return nil, fmt.Errorf("make the starter: stage %s: %w", s.ID, err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// loadDir parses a package and finds its entry points and what the starter leaves out. It skips the
// external test package, which can't use unexported names.
func loadDir(reference overlay.Files, dir string, s course.Stage) (*pkg, error) {
	p := &pkg{
		stage: s, reference: reference, fset: token.NewFileSet(), files: map[string]*ast.File{},
		own:     slices.DeleteFunc(s.Files(), func(file string) bool { return path.Dir(file) != dir }),
		info:    types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},
		entries: map[*ast.FuncDecl]string{}, called: map[*ast.FuncDecl]bool{}, absent: map[ast.Node][]*ast.Ident{},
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

	// The type checker has no access to imported packages, so it reports many unknown names. We
	// ignore these errors because it still resolves this package's own names, and only those matter
	// here.
	config := types.Config{Error: func(error) {}, FakeImportC: true}
	_, _ = config.Check(dir, p.fset, files, &p.info)

	for _, f := range s.Functions {
		if path.Dir(f.File) != dir {
			continue
		}
		if err := p.findFunction(f); err != nil {
			return nil, err
		}
	}
	p.findAbsent()
	return p, nil
}

// findFunction adds the declaration of the entry point f to p.entries.
func (p *pkg) findFunction(f course.Function) error {
	file := p.files[f.File]
	if file == nil {
		return fmt.Errorf("there is no file %s", f.File)
	}
	for _, d := range file.Decls {
		if d, ok := d.(*ast.FuncDecl); ok && gofile.FunctionName(d) == f.Name {
			if d.Body == nil {
				return fmt.Errorf("%s needs a body", f)
			}
			p.entries[d] = f.Name
			return nil
		}
	}
	return fmt.Errorf("%s has no function %s", f.File, f.Name)
}

// declared returns the names that a declaration adds to its package, or a method's name.
func declared(d ast.Decl) (names []*ast.Ident) {
	_, isFunction := d.(*ast.FuncDecl)
	for _, name := range gofile.Names(d) {
		if name.Owner == "" || isFunction {
			names = append(names, name.Ident)
		}
	}
	return names
}

// structOf returns the name and fields of the struct that d declares, or nil.
func structOf(d ast.Decl) (string, *ast.FieldList) {
	g, ok := d.(*ast.GenDecl)
	declaresOneType := ok && g.Tok == token.TYPE && len(g.Specs) == 1
	if declaresOneType {
		spec := g.Specs[0].(*ast.TypeSpec)
		if s, ok := spec.Type.(*ast.StructType); ok {
			return spec.Name.Name, s.Fields
		}
	}
	return "", nil
}

// findAbsent populates p.absent. It starts by marking everything private in the stage's files as
// absent. It then restores a declaration if code in the starter uses it or an entry point's doc
// comment mentions it. In an optimization, it also restores whatever the slow stub bodies mention.
func (p *pkg) findAbsent() {
	for _, name := range p.own {
		for _, d := range p.files[name].Decls {
			p.leaveOutIfPrivate(d)
		}
	}
	p.bindMethods()

	for name, file := range p.files {
		if !isTest(name) {
			p.keepUsed(file)
		}
	}
	for f, name := range p.entries {
		contract := f.Doc.Text()
		slow := Words(p.stage.Slow[name])
		p.keep(func(n ast.Node, id *ast.Ident) bool {
			return slices.Contains(slow, id.Name) || mentions(contract, n, id.Name)
		})
	}

	// If a whole struct is absent, its fields don't need their own entry.
	for n := range p.absent {
		if d, ok := n.(ast.Decl); ok {
			_, fields := structOf(d)
			delete(p.absent, fields)
		}
	}
}

// leaveOutIfPrivate marks a declaration as absent if it isn't an entry point and all its names are
// private. It also marks a struct's fields as absent if they are all private.
func (p *pkg) leaveOutIfPrivate(d ast.Decl) {
	f, _ := d.(*ast.FuncDecl)
	if names := declared(d); p.entries[f] == "" && allPrivate(names) {
		p.absent[d] = names
	}
	_, fields := structOf(d)
	if fields == nil {
		return
	}
	var names []*ast.Ident
	for _, field := range fields.List {
		if field.Names == nil {
			return // an embedded type may add public names
		}
		names = append(names, field.Names...)
	}
	if allPrivate(names) {
		p.absent[fields] = names
	}
}

// allPrivate reports whether names is non-empty and none of them has an effect outside its package.
func allPrivate(names []*ast.Ident) bool {
	public := func(id *ast.Ident) bool { return id.IsExported() || id.Name == "_" || id.Name == "init" }
	return len(names) > 0 && !slices.ContainsFunc(names, public)
}

// bindMethods adds the exported methods of each absent type to p.absent. It records them under the
// type's name instead of their own, so whatever restores the type also restores these methods.
func (p *pkg) bindMethods() {
	absentTypes := map[string]*ast.Ident{}
	for n, names := range p.absent {
		if d, ok := n.(*ast.GenDecl); ok && d.Tok == token.TYPE {
			for _, id := range names {
				absentTypes[id.Name] = id
			}
		}
	}
	for _, name := range p.own {
		for _, d := range p.files[name].Decls {
			f, isFunction := d.(*ast.FuncDecl)
			if !isFunction || !f.Name.IsExported() {
				continue
			}
			isEntry := p.entries[f] != ""
			receiver := gofile.Receiver(f)
			if !isEntry && absentTypes[receiver] != nil {
				p.absent[f] = []*ast.Ident{absentTypes[receiver]}
			}
		}
	}
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

// mentions reports whether a contract refers to what n declares: [decide], Server.decide, or a
// camel-case name such as latchShared.
func mentions(contract string, n ast.Node, name string) bool {
	if f, ok := n.(*ast.FuncDecl); ok && f.Recv != nil && strings.Contains(contract, gofile.FunctionName(f)) {
		return true
	}
	isLinked := strings.Contains(contract, "["+name+"]")
	isCamelCase := strings.ToLower(name) != name
	return isLinked || (isCamelCase && slices.Contains(Words(contract), name))
}

// inspectGiven is like [ast.Inspect], but visits only the parts of a node that the starter keeps.
func (p *pkg) inspectGiven(root ast.Node, visit func(ast.Node)) {
	var body ast.Node // the body of the entry point being visited
	ast.Inspect(root, func(n ast.Node) bool {
		if n == nil || n == body || p.absent[n] != nil {
			return false
		}
		if f, ok := n.(*ast.FuncDecl); ok && p.entries[f] != "" {
			body = f.Body
		}
		visit(n)
		return true
	})
}

// keep removes from p.absent each node that declares a matching name, and everything that node
// uses.
func (p *pkg) keep(matches func(ast.Node, *ast.Ident) bool) {
	for n, names := range p.absent {
		if slices.ContainsFunc(names, func(id *ast.Ident) bool { return matches(n, id) }) {
			delete(p.absent, n)
			p.keepUsed(n)
		}
	}
}

// keepUsed visits the provided code within a node and removes everything that code uses from
// p.absent. It also records in p.called which entry points the code uses.
func (p *pkg) keepUsed(root ast.Node) {
	p.inspectGiven(root, func(n ast.Node) {
		id, ok := n.(*ast.Ident)
		if !ok {
			return
		}
		p.keep(func(_ ast.Node, name *ast.Ident) bool { return p.refers(id, name) })
		for f := range p.entries {
			p.called[f] = p.called[f] || p.refers(id, f.Name)
		}
	})
}

// refers reports whether id may be a use of the declaration whose identifier is name. If the type
// checker hasn't resolved id, or id is an interface method, then id may be a use of any declaration
// with the same spelling.
func (p *pkg) refers(id, name *ast.Ident) bool {
	if id == name || id.Name != name.Name {
		return false
	}
	switch object := p.info.ObjectOf(id).(type) {
	case nil:
		return true
	case *types.Func:
		receiver := object.Signature().Recv()
		isInterfaceMethod := receiver != nil && types.IsInterface(receiver.Type())
		return object.Pos() == name.Pos() || isInterfaceMethod
	default:
		return object.Pos() == name.Pos()
	}
}

func (p *pkg) refersToAny(id *ast.Ident, names []*ast.Ident) bool {
	return slices.ContainsFunc(names, func(name *ast.Ident) bool { return p.refers(id, name) })
}

// brokenTests returns the test files that don't compile in the starter because they use something
// that is absent or is declared in another broken test file.
func (p *pkg) brokenTests() (broken []string) {
	var gone []*ast.Ident // the names missing from the starter
	for _, names := range p.absent {
		gone = append(gone, names...)
	}
	// Each broken file removes its own names too, so repeat until no more files break.
	for more := true; more; {
		more = false
		for name, file := range p.files {
			if !isTest(name) || slices.Contains(broken, name) || !p.usesAny(file, gone) {
				continue
			}
			broken = append(broken, name)
			more = true
			for _, d := range file.Decls {
				gone = append(gone, declared(d)...)
			}
		}
	}
	return broken
}

func (p *pkg) usesAny(file *ast.File, names []*ast.Ident) bool {
	for n := range ast.Preorder(file) {
		id, ok := n.(*ast.Ident)
		if ok && p.refersToAny(id, names) {
			return true
		}
	}
	return false
}
