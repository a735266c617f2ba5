// Mutant schemata: one program that contains the changed functions of many entries.

package mutant

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// activeEnv is the environment variable that selects an entry by number. The entry at index i has
// number i+1, because 0 selects the unchanged program.
const activeEnv = "LABS_MUTANT"

// Combine returns the changes that build all entries into one program. The program behaves like the
// unchanged tree unless its environment contains a setting from Selection. It is an error for an
// entry to do more than change function bodies and add functions.
func Combine(tree overlay.Files, entries []Entry) (overlay.Files, error) {
	s := newSchemata(tree)
	for i, e := range entries {
		changed, err := overlay.Apply(tree, e.Edits)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.Name, err)
		}
		if !s.add(i+1, changed) {
			return nil, fmt.Errorf("%s changes more than function bodies", e.Name)
		}
	}
	return s.files(), nil
}

// Selection returns the environment setting that activates entry i in a program from Combine.
func Selection(i int) string { return fmt.Sprintf("%s=%d", activeEnv, i+1) }

// schemata collects the functions that entries change, so that one build serves all entries
// ("mutant schemata", Untch, Offutt and Harrold, ISSTA 1993). Each original function begins with a
// switch that calls the active entry's copy:
//
//	func (l *log) last() uint64 { switch mutantActive { case 17: return l.mutant17_last() }; ...
type schemata struct {
	tree    overlay.Files
	sources map[string]*source // the tree's parsed files
	patches map[string]*patch  // by file
	// added holds the functions added by all entries, so that no two entries declare the same one.
	// Each key is the function's directory, a space, and its key in source.functions.
	added map[string]bool
}

// patch holds the changes that the entries make to a file.
type patch struct {
	cases  map[string][]string // the switch cases, by function
	copies []string            // the entries' functions, to be appended to the file
}

func newSchemata(tree overlay.Files) *schemata {
	return &schemata{tree: tree, sources: map[string]*source{}, patches: map[string]*patch{}, added: map[string]bool{}}
}

// add adds entry number n, given its changed files. It returns false and adds nothing if the entry
// does more than change function bodies and add functions.
func (s *schemata) add(n int, changed overlay.Files) bool {
	var changes []functionCopy
	var added []string // the directory and name of each new function
	for _, file := range changed.Paths() {
		// Parse the file both before and after the entry's edits.
		old, parsed := s.source(file)
		now, err := parse(file, changed[file])
		if !parsed || err != nil || old.rest != now.rest {
			return false
		}
		for _, name := range now.names {
			f := now.functions[name]
			was := old.functions[name] // nil if the entry adds the function
			if was != nil && old.text(was) == now.text(f) {
				continue
			}

			// A new function keeps its name, so that name must be unique in the package.
			if was == nil {
				key := path.Dir(file) + " " + name
				if s.added[key] || slices.Contains(added, key) {
					return false
				}
				added = append(added, key)
				changes = append(changes, functionCopy{file: file, text: now.text(f)})
				continue
			}

			// A changed function is copied under a prefixed name.
			prefix := fmt.Sprintf("mutant%d_", n)
			call, ok := dispatch(old, was, now, f, prefix+f.Name.Name)
			if !ok {
				return false
			}
			copied := now.slice(f.Pos(), f.Name.Pos()) + prefix + now.slice(f.Name.Pos(), f.End())
			changes = append(changes, functionCopy{
				file: file, function: name, text: copied, call: fmt.Sprintf("case %d: %s", n, call),
			})
		}
	}

	// The whole entry fits, so record its changes.
	for _, key := range added {
		s.added[key] = true
	}
	for _, c := range changes {
		s.addCopy(n, c)
	}
	return true
}

// functionCopy is an entry's version of a function.
type functionCopy struct {
	file, function string
	text           string // the copy's declaration
	call           string // the switch case that calls it; empty if the function is new
}

// addCopy adds a function from entry number n to the patch for its file.
func (s *schemata) addCopy(n int, c functionCopy) {
	p := s.patches[c.file]
	if p == nil {
		p = &patch{cases: map[string][]string{}}
		s.patches[c.file] = p
	}
	if c.call != "" {
		p.cases[c.function] = append(p.cases[c.function], c.call)
	}
	// The line directive puts the entry's number in the file name of every compiler message about
	// the copy, which is where culprits finds it.
	p.copies = append(p.copies, fmt.Sprintf("//line mutant%d_%s:1\n%s\n", n, path.Base(c.file), c.text))
}

// culprit matches a position whose file name comes from addCopy's line directive, such as a name
// that begins with "mutant17_". It captures the entry's number.
var culprit = regexp.MustCompile(`\bmutant(\d+)_[\w.]+\.go:\d`)

// culprits returns the numbers of the entries that do not compile.
func culprits(messages string) map[int]bool {
	numbers := map[int]bool{}
	for _, m := range culprit.FindAllStringSubmatch(messages, -1) {
		n, _ := strconv.Atoi(m[1])
		numbers[n] = true
	}
	return numbers
}

// files returns the changes to the tree: each patched file, plus a new file in its package that
// reads the active entry's number.
func (s *schemata) files() overlay.Files {
	files := overlay.Files{}
	for file, p := range s.patches {
		src := s.sources[file]
		files[file] = append(src.with(p.cases), []byte("\n"+strings.Join(p.copies, "\n"))...)
		files[path.Join(path.Dir(file), "zz_labs_mutants.go")] = fmt.Appendf(nil, `package %s

import (
	"os"
	"strconv"
)

var mutantActive, _ = strconv.Atoi(os.Getenv(%q))
`, src.file.Name.Name, activeEnv)
	}
	return files
}

// allErrors returns flags that make the compiler report all errors in the changed packages, not
// just the first ten.
func (s *schemata) allErrors() string {
	var flags []string
	for file := range s.patches {
		flags = append(flags, "-gcflags=./"+path.Dir(file)+"=-e")
	}
	slices.Sort(flags)
	return strings.Join(slices.Compact(flags), " ")
}

// source returns a parsed file from the unchanged tree. It returns false if the file can't be
// parsed.
func (s *schemata) source(file string) (*source, bool) {
	if src := s.sources[file]; src != nil {
		return src, true
	}
	src, err := parse(file, s.tree[file])
	if err != nil {
		return nil, false
	}
	s.sources[file] = src
	return src, true
}

// source is a parsed file.
type source struct {
	fset      *token.FileSet
	file      *ast.File
	content   []byte
	functions map[string]*ast.FuncDecl // by name: "Open", or "snapshot.Get"
	names     []string                 // the function names, in order
	rest      string                   // the text of all other declarations
}

func parse(name string, content []byte) (*source, error) {
	s := &source{fset: token.NewFileSet(), content: content, functions: map[string]*ast.FuncDecl{}}
	var err error
	if s.file, err = parser.ParseFile(s.fset, name, content, parser.SkipObjectResolution); err != nil {
		return nil, err
	}
	for _, d := range s.file.Decls {
		f, ok := d.(*ast.FuncDecl)
		// A function without a body has no place for a switch, and "init" and "_" aren't unique.
		if !ok || f.Body == nil || f.Name.Name == "init" || f.Name.Name == "_" {
			s.rest += s.slice(d.Pos(), d.End()) + "\n"
			continue
		}
		key := gofile.FunctionName(f)
		s.functions[key] = f
		s.names = append(s.names, key)
	}
	return s, nil
}

// slice returns the text between two positions.
func (s *source) slice(from, to token.Pos) string {
	return string(s.content[s.fset.Position(from).Offset:s.fset.Position(to).Offset])
}

func (s *source) text(f *ast.FuncDecl) string { return s.slice(f.Pos(), f.End()) }

// dispatch returns the statement that the original function uses to call an entry's copy. The
// original is oldFunc in oldFile. The entry's version is newFunc in newFile, and its copy has the
// given name.
//
// dispatch returns false if the copy can't replace the original: it has a different type, is
// generic, or calls recover, which works only when called directly by the deferred function.
func dispatch(
	oldFile *source, oldFunc *ast.FuncDecl, newFile *source, newFunc *ast.FuncDecl, name string,
) (string, bool) {
	same := slices.Equal(gofile.Types(oldFunc.Recv), gofile.Types(newFunc.Recv)) &&
		slices.Equal(gofile.Types(oldFunc.Type.Params), gofile.Types(newFunc.Type.Params)) &&
		slices.Equal(gofile.Types(oldFunc.Type.Results), gofile.Types(newFunc.Type.Results))
	isGeneric := oldFunc.Type.TypeParams != nil
	if !same || isGeneric {
		return "", false
	}
	if strings.Contains(oldFile.text(oldFunc)+newFile.text(newFunc), "recover()") {
		return "", false
	}
	call := name + "(" + strings.Join(arguments(oldFile, oldFunc.Type.Params), ", ") + ")"
	if oldFunc.Recv != nil {
		call = arguments(oldFile, oldFunc.Recv)[0] + "." + call
	}
	if oldFunc.Type.Results != nil {
		return "return " + call, true
	}
	return call + "; return", true
}

// arguments returns the arguments for a call that forwards the parameters. For an unnamed
// parameter, it uses the name assigned by source.with.
func arguments(s *source, parameters *ast.FieldList) (passed []string) {
	for _, p := range parameters.List {
		suffix := ""
		if _, variadic := p.Type.(*ast.Ellipsis); variadic {
			suffix = "..."
		}
		for _, n := range p.Names {
			name := n.Name
			if name == "_" {
				name = unnamed(s, n.Pos())
			}
			passed = append(passed, name+suffix)
		}
		if len(p.Names) == 0 {
			passed = append(passed, unnamed(s, p.Type.Pos())+suffix)
		}
	}
	return passed
}

// unnamed returns a name for the unnamed parameter at pos.
func unnamed(s *source, pos token.Pos) string {
	return fmt.Sprintf("mutantArgument%d", s.fset.Position(pos).Offset)
}

// with returns the file's text with a switch inserted at the start of some functions. cases maps
// the name of each such function to its switch cases. Unnamed parameters are given names so that a
// case can forward them. Line numbers are preserved.
func (s *source) with(cases map[string][]string) []byte {
	inserts := map[int]string{} // by offset
	replaced := map[int]bool{}  // offsets of the blank identifiers to be renamed
	nameUnnamed := func(fields *ast.FieldList) {
		if fields == nil {
			return
		}
		for _, field := range fields.List {
			if len(field.Names) == 0 {
				inserts[s.fset.Position(field.Type.Pos()).Offset] = unnamed(s, field.Type.Pos()) + " "
			}
			for _, n := range field.Names {
				if n.Name == "_" {
					at := s.fset.Position(n.Pos()).Offset
					inserts[at] = unnamed(s, n.Pos())
					replaced[at] = true
				}
			}
		}
	}
	for function, statements := range cases {
		f := s.functions[function]
		nameUnnamed(f.Recv)
		nameUnnamed(f.Type.Params)
		bodyStart := s.fset.Position(f.Body.Lbrace).Offset + 1
		inserts[bodyStart] = " switch mutantActive { " + strings.Join(statements, "; ") + " }; "
	}

	// Copy the text with the insertions. A blank identifier is a single byte, which is skipped.
	var out bytes.Buffer
	for i, b := range s.content {
		out.WriteString(inserts[i])
		if !replaced[i] {
			out.WriteByte(b)
		}
	}
	return out.Bytes()
}
