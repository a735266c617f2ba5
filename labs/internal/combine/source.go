// A Go file as a list of the names it declares. Nothing here requires the file to compile.

package combine

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/starter"
)

// source is a parsed file. It is never modified.
type source struct {
	path    string
	text    []byte
	syntax  *ast.File // without the broken parts
	symbols []*symbol
	free    []*ast.Ident // the identifiers that name an import, or something top-level or predeclared
}

// symbol is a name that a file declares, or a part of the file that can't be built.
type symbol struct {
	fullName
	kind kind
	file *source
	id   *ast.Ident // nil if the symbol is broken, or is an import without a name
	typ  ast.Expr   // nil if the declaration has no explicit type
	decl ast.Decl   // the top-level declaration; nil if the symbol is broken
	node ast.Node   // the smallest part of decl that can be removed; it may declare other names too
	span            // of node, with its comments
}

type kind int

const (
	function kind = iota
	variable
	constant
	typeName
	field
	imported
	broken
)

// span is a range of offsets in a file's text.
type span struct{ from, to int }

func (s span) contains(offset int) bool { return s.from <= offset && offset < s.to }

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

// parseSource parses a file. Each declaration with a syntax error becomes a broken symbol.
func parseSource(name string, text []byte) *source {
	syntax, err := parse(text)
	var errors []span
	if err != nil {
		errors = brokenSpans(text)
		var blanks edits
		for _, s := range errors {
			blanks = append(blanks, blank(text, s))
		}
		if syntax, err = parse(blanks.apply(text, span{0, len(text)})); err != nil {
			return unbuilt(name, text)
		}
	}

	s := &source{path: name, text: text, syntax: syntax, free: freeIdentifiers(syntax)}
	for _, d := range syntax.Decls {
		s.addSymbols(d)
	}
	for _, at := range errors {
		s.addBroken(at)
	}
	return s
}

// unbuilt returns a source that consists of one broken symbol.
func unbuilt(name string, text []byte) *source {
	s := &source{path: name, text: text, syntax: &ast.File{Name: ast.NewIdent("")}}
	s.addBroken(span{0, len(text)})
	return s
}

func parse(text []byte) (*ast.File, error) {
	return parser.ParseFile(token.NewFileSet(), "", string(text), parser.ParseComments)
}

// declarationStart matches the beginning of a top-level declaration, as people lay them out.
var declarationStart = regexp.MustCompile(`(?m)^(func|type|var|const|import)\b`)

// maxFalseStarts limits the lines in one declaration that only look like the start of another, for
// example in a comment.
const maxFalseStarts = 30

// brokenSpans returns the declarations that have syntax errors. The parser can't find them, because
// one missing brace makes it misread the rest of the file.
func brokenSpans(text []byte) (spans []span) {
	var starts []int
	for _, match := range declarationStart.FindAllIndex(text, -1) {
		starts = append(starts, match[0])
	}
	for starts = append(starts, len(text)); len(starts) > 1; {
		ends := starts[1:min(len(starts), 2+maxFalseStarts)]
		i := slices.IndexFunc(ends, func(end int) bool { return parses(text[starts[0]:end]) })
		if i < 0 {
			spans = append(spans, span{starts[0] + wholePrefix(text[starts[0]:starts[1]]), starts[1]})
		}
		starts = starts[1+max(i, 0):]
	}
	return spans
}

func parses(declarations []byte) bool {
	_, err := parse(slices.Concat([]byte("package p\n"), declarations))
	return err == nil
}

// unindented matches the start of a line that is neither indented nor empty.
var unindented = regexp.MustCompile(`\n\S`)

// wholePrefix returns the length of a whole declaration that is followed by stray text, such as an
// extra brace, or 0 if the declaration itself is broken.
func wholePrefix(text []byte) int {
	for _, match := range unindented.FindAllIndex(text, maxFalseStarts) {
		if parses(text[:match[0]]) {
			return match[0] + 1
		}
	}
	return 0
}

// freeIdentifiers returns the value of source.free. It skips the keys in composite literals, which
// are usually fields.
func freeIdentifiers(file *ast.File) []*ast.Ident {
	free := slices.Clone(file.Unresolved)
	isKey := map[ast.Expr]bool{}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			isKey[n.Key] = true
		case *ast.Ident:
			if n.Obj != nil && n.Obj == file.Scope.Lookup(n.Name) && !isKey[n] {
				free = append(free, n)
			}
		}
	}
	return free
}

func (s *source) addBroken(at span) {
	s.symbols = append(s.symbols, &symbol{fullName: fullName{dir: path.Dir(s.path)}, kind: broken, file: s, span: at})
}

func (s *source) addSymbols(d ast.Decl) {
	if f, ok := d.(*ast.FuncDecl); ok {
		s.add(symbol{kind: function, decl: d, node: d, typ: f.Type}, gofile.Receiver(f), f.Name)
		return
	}
	group := d.(*ast.GenDecl)
	for _, spec := range group.Specs {
		var node ast.Node = spec
		if !group.Lparen.IsValid() || isEnumeration(group) {
			node = group
		}
		switch spec := spec.(type) {
		case *ast.ImportSpec:
			k := fullName{dir: path.Dir(s.path), name: starter.ImportedName(spec)}
			s.symbols = append(s.symbols,
				&symbol{fullName: k, kind: imported, file: s, id: spec.Name, decl: d, node: spec, span: s.spanOf(spec)})
		case *ast.ValueSpec:
			value := symbol{kind: variable, decl: d, node: node, typ: spec.Type}
			if group.Tok == token.CONST {
				value.kind = constant
			}
			s.add(value, "", spec.Names...)
		case *ast.TypeSpec:
			s.add(symbol{kind: typeName, decl: d, node: node, typ: spec.Type}, "", spec.Name)
			s.addFields(d, spec)
		}
	}
}

// isEnumeration reports whether the constants in a group depend on their positions.
func isEnumeration(group *ast.GenDecl) bool {
	for n := range ast.Preorder(group) {
		spec, isValue := n.(*ast.ValueSpec)
		id, isName := n.(*ast.Ident)
		if isValue && spec.Values == nil || isName && id.Name == "iota" {
			return group.Tok == token.CONST
		}
	}
	return false
}

func (s *source) addFields(d ast.Decl, spec *ast.TypeSpec) {
	structure, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, f := range structure.Fields.List {
		s.add(symbol{kind: field, decl: d, node: f, typ: f.Type}, spec.Name.Name, gofile.FieldNames(f)...)
	}
}

// add adds a copy of template for each name.
func (s *source) add(template symbol, owner string, names ...*ast.Ident) {
	for _, id := range names {
		added := template
		added.fullName = fullName{dir: path.Dir(s.path), owner: owner, name: id.Name}
		added.file, added.id = s, id
		added.span = s.spanOf(added.node)
		s.symbols = append(s.symbols, &added)
	}
}

func (s *source) offset(pos token.Pos) int { return int(pos - s.syntax.FileStart) }

// bare returns the span of a node without its comments.
func (s *source) bare(n ast.Node) span { return span{s.offset(n.Pos()), s.offset(n.End())} }

// trailer matches what may follow a declaration on its line, and belongs to it.
var trailer = regexp.MustCompile(`^[ \t]*;?([ \t]*//.*)?`)

// spanOf returns the span of a node with its doc comment and its trailer.
func (s *source) spanOf(n ast.Node) span {
	at := s.bare(n)
	for child := range ast.Preorder(n) { // a doc comment is the first child
		if child != n {
			at.from = min(at.from, s.offset(child.Pos()))
			break
		}
	}
	at.to += len(trailer.Find(s.text[at.to:]))
	return at
}

func (s *symbol) isStruct() bool {
	_, ok := s.typ.(*ast.StructType)
	return ok && s.kind == typeName
}

// fields returns the fields of a struct type.
func (s *symbol) fields() (fields []*symbol) {
	for _, f := range s.file.symbols {
		if s.kind == typeName && f.kind == field && f.owner == s.name && f.decl == s.decl {
			fields = append(fields, f)
		}
	}
	return fields
}

func (s *symbol) isEmbedded() bool { return s.kind == field && s.node.(*ast.Field).Names == nil }

// isDeclaration reports whether the symbol is something other than an import or a broken part.
func (s *symbol) isDeclaration() bool { return s.kind != imported && s.kind != broken }

// key returns what two symbols have in common if a package can have only one of them. A package may
// declare _ and init many times, so these match only if they are copies.
func (s *symbol) key() fullName {
	k := s.fullName
	if k.name == "_" || k.String() == "init" {
		k.name = s.meaning()
	}
	return k
}

// meaning returns the text of a declaration, and the imports that it names.
func (s *symbol) meaning() string {
	at := s.span
	if s.kind == field { // it may share its line with others
		at = s.file.bare(s.typ)
	} else if s.kind != broken {
		at = s.file.bare(s.node)
	}
	text := string(s.file.text[at.from:at.to])
	mayBeDotImported := func(id *ast.Ident) bool { return at.contains(s.file.offset(id.Pos())) && id.IsExported() }
	for _, other := range s.file.symbols {
		if other.kind != imported {
			continue
		}
		isDot := other.name == "."
		if isDot && slices.ContainsFunc(s.file.syntax.Unresolved, mayBeDotImported) ||
			!isDot && strings.Contains(text, other.name+".") {
			text += "\n" + other.importPath()
		}
	}
	return text
}

// importPath returns the path of an imported package.
func (s *symbol) importPath() string { return gofile.ImportPath(s.node.(*ast.ImportSpec)) }

// freeNames returns the names in source.free that occur in the symbol's declaration.
func (s *symbol) freeNames() (names []string) {
	for _, id := range s.file.free {
		if s.contains(s.file.offset(id.Pos())) {
			names = append(names, id.Name)
		}
	}
	return names
}

// runsAtStartup reports whether the symbol is an init function, or a variable whose initializer may
// panic or have side effects.
func (s *symbol) runsAtStartup() bool {
	if s.kind != variable {
		return s.kind == function && s.String() == "init"
	}
	runs := false
	ast.Inspect(s.node, func(n ast.Node) bool {
		spec, isSpec := n.(*ast.ValueSpec)
		runs = runs || isSpec && slices.ContainsFunc(spec.Values, func(value ast.Expr) bool {
			_, isLiteral := value.(*ast.BasicLit)
			return !isLiteral && !bytes.HasPrefix(s.file.text[s.file.offset(value.Pos()):], []byte(`errors.New("`))
		})
		return !isSpec
	})
	return runs
}
