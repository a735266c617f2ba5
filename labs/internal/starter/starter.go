// A stage's stubs, the roles of its declarations, and which stages a student has implemented.

package starter

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/cfg"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// Stubs returns the stages' files as a student receives them, to be overlaid on the reference.
// Tests that use a helper are recorded as deleted. An error indicates a mistake in the course table
// or the reference.
func Stubs(reference overlay.Files, stages ...course.Stage) (overlay.Files, error) {
	stubs := overlay.Files{}
	for _, s := range stages {
		packages, err := load(reference, s)
		if err != nil {
			return nil, err
		}
		for _, p := range packages {
			for d, name := range p.entries {
				if strings.TrimSpace(d.Doc.Text()) == "" {
					return nil, fmt.Errorf("make the starter: stage %s: %s needs a doc comment, which is the "+
						"student's contract", s.ID, name)
				}
			}
			for _, file := range p.own {
				if stubs[file], err = p.stub(file); err != nil {
					return nil, fmt.Errorf("make the starter: stage %s: %s: %w", s.ID, file, err)
				}
			}
			for _, file := range p.brokenTests() {
				stubs.Delete(file)
			}
		}
	}
	return stubs, nil
}

// Declaration is a function, a type, or a group of constants or variables in a stage's files.
type Declaration struct {
	course.Function // a group is identified by its first name
	Role            Role
	IsFunction      bool
	Doc             string // a function's doc comment
	Text            string // the source, including the doc comment
}

// Role says who writes a declaration.
type Role int

const (
	Given    Role = iota // the starter includes it
	Entry                // the starter has a stub, which is exported or used by other code
	Uncalled             // the starter has a stub because the table lists it; only the stage's own code uses it
	Helper               // the starter leaves it out
)

// Declarations returns the declarations in a stage's files, in source order.
func Declarations(reference overlay.Files, s course.Stage) ([]Declaration, error) {
	packages, err := load(reference, s)
	if err != nil {
		return nil, err
	}
	var list []Declaration
	for _, p := range packages {
		for _, file := range p.own {
			for _, d := range p.files[file].Decls {
				if len(declared(d)) == 0 { // imports
					continue
				}
				list = append(list, p.declaration(file, d))
			}
		}
	}
	return list, nil
}

// declaration describes d, which is in the named file, and determines its role in the stage.
func (p *pkg) declaration(file string, d ast.Decl) Declaration {
	result := Declaration{
		Function: course.Function{File: file, Name: keys(d)[0]},
		Text:     p.text(file, start(d), d.End()),
	}
	f, isFunction := d.(*ast.FuncDecl)
	if isFunction {
		result.IsFunction = true
		result.Doc = f.Doc.Text()
	}
	inTable := p.entries[f] != ""
	switch {
	case p.absent[d] != nil:
		result.Role = Helper
	case inTable && (p.called[f] || f.Name.IsExported()):
		result.Role = Entry
	case inTable:
		result.Role = Uncalled
	}
	return result
}

// Solution returns the reference's declarations that correspond to what a student writes: the entry
// points and their helpers.
func Solution(reference overlay.Files, s course.Stage) ([]Declaration, error) {
	all, err := Declarations(reference, s)
	return slices.DeleteFunc(all, func(d Declaration) bool { return d.Role == Given }), err
}

// Written returns the functions in a tree's files that have the names of a stage's entry points,
// without their doc comments. A file with a syntax error contributes what can be parsed.
func Written(tree overlay.Files, s course.Stage) map[course.Function]string {
	written := map[course.Function]string{}
	for _, name := range tree.Paths() {
		isBeside := func(f course.Function) bool { return path.Dir(f.File) == path.Dir(name) }
		if !gofile.IsSource(name) || !slices.ContainsFunc(s.Functions, isBeside) {
			continue
		}
		file, _ := parser.ParseFile(token.NewFileSet(), name, string(tree[name]), parser.SkipObjectResolution)
		for _, d := range file.Decls {
			d, isFunction := d.(*ast.FuncDecl)
			if !isFunction || d.Recv != nil && d.Recv.NumFields() == 0 {
				continue
			}
			for _, f := range s.Functions {
				if f.Name == gofile.FunctionName(d) && isBeside(f) {
					text := tree[name][d.Pos()-file.FileStart:]
					written[f] = string(text[:min(int(d.End()-d.Pos()), len(text))])
				}
			}
		}
	}
	return written
}

// Absent returns the names that the starter leaves out of a stage's files, keyed by package
// directory: the helpers and the fields that only the solution uses.
func Absent(reference overlay.Files, s course.Stage) (map[string][]string, error) {
	packages, err := load(reference, s)
	if err != nil {
		return nil, err
	}
	absent := map[string][]string{}
	for _, p := range packages {
		dir := path.Dir(p.own[0])
		for _, names := range p.absent {
			for _, id := range names {
				absent[dir] = append(absent[dir], id.Name)
			}
		}
		slices.Sort(absent[dir])
	}
	return absent, nil
}

// Unimplemented returns a stage's entry points that are still stubs in the tree. If the stage is an
// optimization, its stubs are slow but correct, and a student may keep some of them. Such a stage
// therefore counts as implemented once any of its functions has changed.
func Unimplemented(tree overlay.Files, s course.Stage) []course.Function {
	stubs := slices.DeleteFunc(slices.Clone(s.Functions), func(f course.Function) bool { return !isStub(tree, s, f) })
	if s.IsOptimization() && len(stubs) < len(s.Functions) {
		return nil
	}
	return stubs
}

// isStub reports whether a function still has the same body as in the starter. The student may have
// moved it to another file in its package.
func isStub(tree overlay.Files, s course.Stage, f course.Function) bool {
	for name, text := range tree.Dir(path.Dir(f.File)) {
		if gofile.IsSource(name) && hasStub(string(text), s, f.Name) {
			return true
		}
	}
	return false
}

// anyComment matches a comment of either form.
var anyComment = regexp.MustCompile(`//.*|(?s:/\*.*?\*/)`)

// blankFunction matches a formatted function named _ whose body has lines of its own. A workspace
// may have such a stub from an earlier release, whose make solution renamed a stub that had moved.
var blankFunction = regexp.MustCompile(`(?ms)^func (\([^)]*\) )?_\([^{]*\{$.*?^\}`)

func hasStub(text string, s course.Stage, function string) bool {
	if strings.Contains(text, " _(") { // the regular expression is slow
		text = blankFunction.ReplaceAllString(text, "")
	}
	body := stubBody(s, function)
	if !s.IsOptimization() {
		// A student may comment out the panic. The first condition is only there to save time.
		hasPanic := strings.Contains(text, body) && strings.Contains(anyComment.ReplaceAllString(text, ""), body)
		return hasPanic && mayReach(text, body)
	}
	// The starter is formatted, so its whitespace may differ from the table's.
	label, code, _ := strings.Cut(body, "\n")
	before, after, found := strings.Cut(text, label)
	return found && bodyBegins.MatchString(before) && strings.HasPrefix(withoutSpaces(after), withoutSpaces(code+"}"))
}

// mayReach reports whether a function in a file's text can reach a statement. A student may write
// their code above the stub's panic and leave the panic in place. If the file has a syntax error,
// mayReach returns true.
func mayReach(text, statement string) bool {
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		return true
	}
	hasStatement := func(node ast.Node) bool {
		// Package cfg adds a return at the closing brace, which may extend past the end of the
		// file.
		end := min(node.End(), file.FileEnd)
		return strings.Contains(text[node.Pos()-file.FileStart:end-file.FileStart], statement)
	}
	mayReturn := func(call *ast.CallExpr) bool { return types.ExprString(call.Fun) != "panic" }
	for _, d := range file.Decls {
		f, isFunction := d.(*ast.FuncDecl)
		if !isFunction || f.Body == nil || !hasStatement(f.Body) {
			continue
		}
		for _, block := range cfg.New(f.Body, mayReturn).Blocks {
			if block.Live && slices.ContainsFunc(block.Nodes, hasStatement) {
				return true
			}
		}
	}
	return false
}

// bodyBegins matches text that ends with an opening brace, optionally followed by a walkthrough.
var bodyBegins = regexp.MustCompile(`\{(\s*//.*\n)*\s*$`)

func withoutSpaces(text string) string { return strings.Join(strings.Fields(text), "") }

// Read returns the Go files in the stages' packages in the tree at root, except those excluded by
// build constraints. If a stage's file is missing, it is recorded as deleted.
func Read(root string, stages ...course.Stage) (overlay.Files, error) {
	missing := overlay.Files{}
	var names []string
	for _, s := range stages {
		for _, file := range s.Files() {
			missing.Delete(file)
			found, err := fs.Glob(os.DirFS(root), path.Dir(file)+"/[^._]*.go")
			if err != nil {
				return nil, err
			}
			names = append(names, found...)
		}
	}
	slices.Sort(names)
	files, err := overlay.ReadText(root, slices.Compact(names))
	maps.DeleteFunc(files, func(name string, _ []byte) bool {
		isBuilt, err := build.Default.MatchFile(filepath.Join(root, path.Dir(name)), path.Base(name))
		return err == nil && !isBuilt // the compiler will report the error
	})
	return files.Over(missing), err
}

// Supplied returns the stages that the reference supplies when a stage is tested. These are:
//   - All later stages, so that the stage's tests may use the whole system and a mistake in later
//     code doesn't cost any points.
//   - The earlier stages that are not fully implemented.
//   - All optimizations except the stage under test. Their slow stubs could make that stage exceed
//     a cost budget.
//
// If stage is "", no stage is being tested, and the result completes the student's program. In that
// case the reference supplies only the stages that are not fully implemented. The same applies to
// the id of [course.Together].
func Supplied(student overlay.Files, table []course.Stage, stage string) (supplied []course.Stage) {
	later := course.After(table, stage)
	for i, s := range table {
		isLater := i >= len(table)-len(later) // the later stages are at the end of the table
		mustBeFast := s.IsOptimization() && stage != "" && stage != course.Together.ID
		staysOwn := !isLater && !mustBeFast && len(Unimplemented(student, s)) == 0
		if s.ID != stage && !staysOwn {
			supplied = append(supplied, s)
		}
	}
	return supplied
}

// stubBody returns an entry point's body in the starter: a panic or, in an optimization, the slow
// version from the course table.
func stubBody(s course.Stage, function string) string {
	if s.IsOptimization() {
		return strings.TrimSpace(fmt.Sprintf(
			"// %s: %s is correct and slow. Other stages are tested with the fast version.\n%s",
			s.ID, function, strings.TrimSpace(s.Slow[function])))
	}
	return panicBody(s, function)
}

func panicBody(s course.Stage, function string) string {
	return "panic(" + strconv.Quote(course.PanicText(s.ID, function)) + ")"
}
