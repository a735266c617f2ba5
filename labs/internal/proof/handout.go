// Handouts: their blocks of commands, and the files and functions that they name.

package proof

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// block is a fenced block of a handout.
type block struct {
	line int    // of its first line of text
	info string // the text after the fence: "sh", "sh fails", "go"
	text string
}

// parseHandout returns the blocks of a handout and the inline code outside of them.
func parseHandout(text string) (blocks []block, words []word) {
	var open *block
	fence := ""
	n := 0
	for line := range strings.Lines(text) {
		n++
		trimmed := strings.TrimSpace(line)
		switch {
		case open != nil && trimmed == fence:
			blocks = append(blocks, *open)
			open = nil
		case open != nil:
			open.text += line
		case strings.HasPrefix(trimmed, "```"):
			fence = trimmed[:len(trimmed)-len(strings.TrimLeft(trimmed, "`"))]
			open = &block{line: n + 1, info: strings.Join(strings.Fields(strings.TrimLeft(trimmed, "`")), " ")}
		default:
			for _, m := range inlineCode.FindAllStringSubmatch(line, -1) {
				words = append(words, word{n, strings.TrimSpace(m[1])})
			}
		}
	}
	if open != nil {
		blocks = append(blocks, *open)
	}
	return blocks, words
}

// word is a piece of inline code.
type word struct {
	line int
	text string
}

// names reports whether the word is the name of a function.
func (w word) names(f course.Function) bool {
	name := strings.TrimSuffix(w.text, "()")
	return name == f.Name || sameMethod(name, f.Name)
}

var (
	inlineCode = regexp.MustCompile("`([^`]+)`")
	pathWord   = regexp.MustCompile(`^(?:\./)?([\w.-]+(?:/[\w.-]+)*/?)(?::\d+)?$`)
	nameWord   = regexp.MustCompile(`^\(?\*?([A-Za-z_]\w*)\)?\.([A-Za-z_]\w*)(?:\(.*\))?$`)
	callWord   = regexp.MustCompile(`^([A-Za-z_]\w*)\(\)$`)
)

// checkHandout checks that the names in the handout exist in the starter, and that it names each stub. The comments in the stage's files
// must not name helpers either.
func checkHandout(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	text := string(p.Reference[s.Handout])
	if text == "" {
		return []string{s.Handout + " is not there"}, nil
	}
	names, err := p.starterNames()
	if err != nil {
		return []string{err.Error()}, nil
	}
	blocks, words := parseHandout(text)
	report := func(line int, format string, args ...any) {
		problems = append(problems, fmt.Sprintf("%s:%d: ", s.Handout, line)+fmt.Sprintf(format, args...))
	}
	for _, w := range words {
		name := strings.TrimSuffix(w.text[strings.LastIndex(w.text, ".")+1:], "()")
		if names.absent[name] && name == strings.ToLower(name) {
			report(w.line, namesAHelper, name)
		} else if problem := names.unknown(w.text); problem != "" && !names.absent[name] {
			report(w.line, "%s", problem)
		}
	}
	problems = append(problems, names.helpersIn(s.Handout)...)
	for _, file := range s.Files() {
		problems = append(problems, names.helpersIn(file)...)
	}
	for _, b := range blocks {
		kind, word, _ := strings.Cut(b.info, " ")
		if kind == "sh" && !slices.Contains([]string{"", "fails", "done", "shown"}, word) {
			report(b.line-1, "a block of commands is marked %q: use fails, done, shown or nothing", word)
		}
	}
	if hints, err := hint.Parse(s.ID, text); err != nil {
		report(1, "its hints can't be read: %v", err)
	} else if len(hints) == 0 {
		report(1, "it has no hints")
	}
	for _, f := range s.Functions {
		if !slices.ContainsFunc(words, func(w word) bool { return w.names(f) }) {
			report(1, "it does not name %s", f)
		}
	}
	return problems, nil
}

// stubsFrom returns the stubs of a stage and of all later ones.
func (p *prover) stubsFrom(first course.Stage) (overlay.Files, error) {
	all := overlay.Files{}
	for _, s := range course.From(p.Table, first.ID) {
		if p.stubs[s.ID] == nil {
			stubs, err := starter.Stubs(p.Reference, s)
			if err != nil {
				return nil, err
			}
			p.stubs[s.ID] = stubs
		}
		maps.Copy(all, p.stubs[s.ID])
	}
	return all, nil
}

// starterNames returns the names in the starter of the whole course.
func (p *prover) starterNames() (*nameTable, error) {
	if p.names != nil {
		return p.names, nil
	}
	stubs, err := p.stubsFrom(p.Table[0])
	if err != nil {
		return nil, err
	}
	tree := stubs.Over(p.Reference)
	p.names = namesOf(tree)
	p.names.absent = map[string]bool{}
	dirs := map[string]bool{}
	for _, s := range p.Table {
		solution, err := starter.Solution(p.Reference, s)
		if err != nil {
			return nil, err
		}
		for _, d := range solution {
			dirs[path.Dir(d.File)] = true
			if name := d.Name[strings.Index(d.Name, ".")+1:]; d.Role == starter.Helper && !token.IsExported(name) {
				p.names.absent[name] = true
			}
		}
	}
	// A name that the packages of the stages have for something else is no helper's.
	tree = maps.Clone(tree)
	maps.DeleteFunc(tree, func(file string, _ []byte) bool { return !dirs[path.Dir(file)] })
	for name := range namesOf(tree).all {
		delete(p.names.absent, name)
	}
	return p.names, nil
}

const namesAHelper = "names the helper %s, which the starter leaves out: describe the behaviour, or give the helper by naming it in a contract"

// helpersIn returns a problem for each camel-case name of a helper in a file of the starter. Other names may be ordinary words.
func (t *nameTable) helpersIn(file string) (problems []string) {
	for i, line := range strings.Split(string(t.tree[file]), "\n") {
		if strings.HasSuffix(file, ".go") {
			_, line, _ = strings.Cut(line, "//")
		}
		for _, name := range starter.Words(line) {
			if t.absent[name] && name != strings.ToLower(name) {
				problems = append(problems, fmt.Sprintf("%s:%d: "+namesAHelper, file, i+1, name))
			}
		}
	}
	return problems
}

// sameMethod reports whether a name such as "(*snapshot).Get" or "badger.Open" refers to the function in the table.
func sameMethod(name, function string) bool {
	m := nameWord.FindStringSubmatch(name)
	return m != nil && (m[1]+"."+m[2] == function || m[2] == function)
}

// nameTable contains the names that a tree declares.
type nameTable struct {
	tree     overlay.Files
	module   string // the path in go.mod
	dirs     map[string]bool
	bases    map[string]bool            // of files, without directory
	packages map[string]map[string]bool // by package: its top-level names
	members  map[string]map[string]bool // by type: its methods and fields
	all      map[string]bool            // the names of declarations, methods and fields, without package and type
	absent   map[string]bool            // like all, but only the helpers
	foreign  map[string]bool            // of imported packages outside the module: badger, context
}

func namesOf(tree overlay.Files) *nameTable {
	t := &nameTable{
		tree: tree, dirs: map[string]bool{}, bases: map[string]bool{}, packages: map[string]map[string]bool{},
		members: map[string]map[string]bool{}, all: map[string]bool{}, foreign: map[string]bool{},
		module: modfile.ModulePath(tree["go.mod"]),
	}
	for name, content := range tree {
		t.bases[path.Base(name)] = true
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			t.dirs[dir] = true
		}
		if !strings.HasSuffix(name, ".go") {
			continue
		}
		if file, err := parser.ParseFile(token.NewFileSet(), name, content, parser.SkipObjectResolution); err == nil {
			t.addFile(file)
		}
	}
	return t
}

func put(m map[string]map[string]bool, key, value string) {
	if m[key] == nil {
		m[key] = map[string]bool{}
	}
	m[key][value] = true
}

func (t *nameTable) addFile(file *ast.File) {
	pkg := file.Name.Name
	for _, s := range file.Imports {
		if p, err := strconv.Unquote(s.Path.Value); err == nil && !strings.HasPrefix(p, t.module+"/") {
			t.foreign[path.Base(p)] = true
		}
	}
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			t.all[d.Name.Name] = true
			if d.Recv == nil {
				put(t.packages, pkg, d.Name.Name)
			} else if recv := receiverName(d); recv != "" {
				put(t.members, recv, d.Name.Name)
			}
		case *ast.GenDecl:
			for _, s := range d.Specs {
				t.addSpec(pkg, s)
			}
		}
	}
}

func (t *nameTable) addSpec(pkg string, s ast.Spec) {
	switch s := s.(type) {
	case *ast.ValueSpec:
		for _, id := range s.Names {
			put(t.packages, pkg, id.Name)
			t.all[id.Name] = true
		}
	case *ast.TypeSpec:
		put(t.packages, pkg, s.Name.Name)
		t.all[s.Name.Name] = true
		var fields *ast.FieldList
		switch typ := s.Type.(type) {
		case *ast.StructType:
			fields = typ.Fields
		case *ast.InterfaceType:
			fields = typ.Methods
		}
		if fields == nil {
			put(t.members, s.Name.Name, "")
			return
		}
		for _, f := range fields.List {
			for _, id := range f.Names {
				put(t.members, s.Name.Name, id.Name)
				t.all[id.Name] = true
			}
			if len(f.Names) == 0 { // an embedded type may have any method
				put(t.members, s.Name.Name, "*")
			}
		}
	}
}

func receiverName(d *ast.FuncDecl) string {
	t := d.Recv.List[0].Type
	for {
		switch x := t.(type) {
		case *ast.StarExpr:
			t = x.X
		case *ast.IndexExpr:
			t = x.X
		case *ast.IndexListExpr:
			t = x.X
		case *ast.Ident:
			return x.Name
		default:
			return ""
		}
	}
}

// unknown returns a problem if the text looks like a path or an identifier of the tree, but the tree doesn't have it. Other text
// is accepted: values, names of the standard library, keys.
func (t *nameTable) unknown(text string) string {
	if m := pathWord.FindStringSubmatch(text); m != nil {
		name := strings.TrimSuffix(m[1], "/")
		top, _, below := strings.Cut(name, "/")
		switch {
		case t.tree.Has(name) || t.dirs[name] || !below && t.bases[name]:
			return ""
		case below && (t.dirs[top] || top == "cmd"):
			if dir, symbol, ok := cutSymbol(name); ok && t.dirs[dir] {
				return t.unknown(path.Base(dir) + "." + symbol)
			}
			return fmt.Sprintf("names %s, which is not in the starter", name)
		case !below && strings.HasSuffix(name, ".go"):
			return fmt.Sprintf("names the file %s, which is nowhere in the starter", name)
		}
	}
	if m := nameWord.FindStringSubmatch(text); m != nil {
		left, right := m[1], m[2]
		pkg, isPackage := t.packages[left]
		members, isType := t.members[left]
		if t.foreign[left] || !isPackage && !isType || pkg[right] || members[right] || members["*"] {
			return ""
		}
		return fmt.Sprintf("names %s.%s, but %s has no %s in the starter", left, right, left, right)
	}
	if m := callWord.FindStringSubmatch(text); m != nil && !t.all[m[1]] && !builtin[m[1]] {
		return fmt.Sprintf("names the function %s, which is nowhere in the starter", m[1])
	}
	return ""
}

// cutSymbol splits "kv/engine.Batch" into the directory and the name.
func cutSymbol(name string) (dir, symbol string, ok bool) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 || strings.Contains(name[i:], "/") {
		return "", "", false
	}
	return name[:i], name[i+1:], true
}

var builtin = map[string]bool{
	"append": true, "cap": true, "clear": true, "close": true, "copy": true, "delete": true, "len": true, "make": true,
	"max": true, "min": true, "new": true, "panic": true, "print": true, "println": true, "recover": true, "main": true,
}
