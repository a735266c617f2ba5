package starter

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Each testdata/*.txtar is a tree. Its "comment" is the text before the first file. In addition:
//   - The "stage ID FILE FUNCTION..." lines in the comment form the course table.
//   - An "error TEXT" line in the comment means that Stubs must fail with that text.
//   - The files under want/ are the expected stubs.
//   - The files under gone/ are part of the tree but must not appear in the starter.
func TestStubs(t *testing.T) {
	cases, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	for _, name := range cases {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			require.NoError(t, err)
			tree, want := overlay.Files{}, overlay.Files{}
			for _, f := range archive.Files {
				if path, ok := strings.CutPrefix(f.Name, "want/"); ok {
					want[path] = f.Data
				} else if path, ok := strings.CutPrefix(f.Name, "gone/"); ok {
					tree[path] = f.Data
					want.Delete(path)
				} else {
					tree[f.Name] = f.Data
				}
			}
			stages, wantError := table(string(archive.Comment))
			stubs, err := Stubs(tree, stages...)
			if wantError != "" {
				require.ErrorContains(t, err, wantError)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, want.Paths(), stubs.Paths())
			for path := range want {
				assert.Equal(t, string(want[path]), string(stubs[path]), path)
			}
		})
	}
}

// table parses the "stage ID FILE FUNCTION..." and "error TEXT" lines in a comment.
func table(comment string) (stages []course.Stage, wantError string) {
	for line := range strings.Lines(comment) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case words[0] == "stage":
			s := course.Stage{ID: words[1]}
			file, functions := words[2], words[3:]
			for _, name := range functions {
				s.Functions = append(s.Functions, course.Function{File: file, Name: name})
			}
			stages = append(stages, s)
		case words[0] == "error":
			wantError = strings.TrimSpace(strings.TrimPrefix(line, "error"))
		}
	}
	return stages, wantError
}

// A three-stage course with one function per stage, and its reference.
var (
	stage1 = course.Stage{ID: "1a", Functions: []course.Function{{File: "a/one.go", Name: "One"}}}
	stage2 = course.Stage{ID: "1b", Functions: []course.Function{{File: "a/two.go", Name: "Two"}}}
	stage3 = course.Stage{ID: "1c", Functions: []course.Function{{File: "a/three.go", Name: "Three"}}}

	reference = overlay.Files{
		"a/one.go": []byte("package a\n\n// One is 1.\nfunc One() int { return help() }\n" +
			"\nfunc help() int { return 1 }\n"),
		"a/two.go":   []byte("package a\n\n// Two is 2.\nfunc Two() int { return 2 }\n"),
		"a/three.go": []byte("package a\n\n// Three is 3.\nfunc Three() int { return 3 }\n"),
	}
)

func TestDeclarationsHaveTheirRoles(t *testing.T) {
	tree := overlay.Files{"a/one.go": []byte(`package a
// One is exported.
func One() { inner(); help() }
// called is called by provided code.
func called() {}
// inner is only called by One.
func inner() {}
func help() {}
func Given() { called() }
`)}
	stages, _ := table("stage 1a a/one.go One called inner")
	declarations, err := Declarations(tree, stages[0])
	require.NoError(t, err)
	roles := map[string]Role{}
	for _, d := range declarations {
		roles[d.Name] = d.Role
	}
	assert.Equal(t, map[string]Role{"One": Entry, "called": Entry, "inner": Uncalled, "help": Helper, "Given": Given},
		roles)
}

// outlined is a solution to stage1 with every kind of helper: the fields of a given struct, a
// method, a type, a function, and a function without a doc comment, which the outline omits.
var outlined = overlay.Files{"a/one.go": []byte(`package a

import "io"

// State is given.
type State struct {
	marks []mark // by position
}

// One is 1.
func One(s *State) int { return s.count(nil) + len(s.marks) + tiny() }

// count counts.
func (s *State) count(r io.Reader) int { return first(mark{}) }

// mark is a position.
type mark struct{ at int }

// first is the first.
func first(m mark) int { return m.at }

func tiny() int { return 0 }
`)}

// outlineOf builds the starter from the solution above, calls edit to change its text as a student
// would, and adds the outline. It returns the result of Outline and the final files, which must
// compile.
func outlineOf(t *testing.T, edit func(string) string) (Outlined, overlay.Files) {
	t.Helper()
	mine, err := Stubs(outlined, stage1)
	require.NoError(t, err)
	mine["a/one.go"] = []byte(edit(string(mine["a/one.go"])))
	outline, err := Outline(mine, outlined, stage1)
	require.NoError(t, err)
	mine = outline.Changes.Over(mine)
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "one.go", mine["a/one.go"], 0)
	require.NoError(t, err)
	_, err = (&types.Config{Importer: onlyIO{}}).Check("a", fset, []*ast.File{file}, nil)
	require.NoError(t, err, "%s", mine["a/one.go"])
	return outline, mine
}

// onlyIO imports an io package that declares Reader.
type onlyIO struct{}

func (onlyIO) Import(string) (*types.Package, error) {
	io := types.NewPackage("io", "io")
	io.Scope().Insert(types.NewTypeName(token.NoPos, io, "Reader", types.Typ[types.Int]))
	io.MarkComplete()
	return io, nil
}

func TestOutlineAddsHelpersAndKeepsTheStudentsCode(t *testing.T) {
	_, mine := outlineOf(t, func(text string) string {
		return strings.Replace(text, `panic("1a: One is not implemented")`, "return 1 // mine", 1)
	})
	assert.Equal(t, `package a

import "io"

// State is given.
type State struct {
	marks []mark // by position
}

// One is 1.
func One(s *State) int {
	return 1 // mine
}

// count counts.
func (s *State) count(r io.Reader) int {
	panic("1a: State.count is not implemented")
}

// mark is a position.
type mark struct{ at int }

// first is the first.
func first(m mark) int {
	panic("1a: first is not implemented")
}
`, string(mine["a/one.go"]))
	assert.Empty(t, Unimplemented(mine, stage1), "a stub of the outline is optional")

	again, err := Outline(mine, outlined, stage1)
	require.NoError(t, err)
	assert.Empty(t, again.Changes)
}

// Each case gives a student's declaration and the helpers that the outline must skip because of it.
// The helper "first" has a parameter of type "mark". If the student has declared "mark" as a type,
// that helper still compiles. If "mark" is a function, the helper must be skipped too.
func TestOutlineSkipsNamesThatAreTaken(t *testing.T) {
	for mine, want := range map[string][]string{
		"func first() {}":                          {"first"},
		"type mark int":                            {"mark"},
		"func mark() {}":                           {"mark", "first"},
		"func (State) marks() {}":                  nil,
		"func (State) count() {}\nfunc count() {}": {"State.count"},
	} {
		outline, _ := outlineOf(t, func(text string) string { return text + mine })
		var skipped []string
		for _, f := range outline.Skipped {
			skipped = append(skipped, f.Name)
		}
		assert.Equal(t, want, skipped, mine)
	}
}

func TestOutlineKeepsTheStudentsFields(t *testing.T) {
	_, mine := outlineOf(t, func(text string) string { return strings.Replace(text, yourFields, "count int", 1) })
	assert.NotContains(t, string(mine["a/one.go"]), "marks")
}

func TestOutlineOfARenamedFileGoesInANewFile(t *testing.T) {
	stubs, err := Stubs(outlined, stage1)
	require.NoError(t, err)
	outline, err := Outline(overlay.Files{"a/renamed.go": stubs["a/one.go"]}, outlined, stage1)
	require.NoError(t, err)
	assert.Equal(t, []string{"a/one.go"}, outline.Changes.Paths())
	assert.Regexp(t, `(?s)^package a\n\nimport "io"\n.*func first`, string(outline.Changes["a/one.go"]))
}

func TestOutlineNeedsCodeThatParses(t *testing.T) {
	_, err := Outline(overlay.Files{"a/one.go": []byte("package a\nfunc {")}, outlined, stage1)
	assert.ErrorContains(t, err, "a/one.go:2")
}

// supplied returns the IDs of the stages that come from the reference while a stage is tested.
func supplied(student overlay.Files, table []course.Stage, stage string) (ids []string) {
	for _, s := range Supplied(student, table, stage) {
		ids = append(ids, s.ID)
	}
	return ids
}

func TestReferenceSuppliesLaterAndUnimplementedStages(t *testing.T) {
	table := []course.Stage{stage1, stage2, stage3}
	starter, err := Stubs(reference, table...)
	require.NoError(t, err)
	// The student has implemented only 1b. Each assertion lists the supplied stages.
	mine := overlay.Files{"a/two.go": []byte("package a\n\nfunc Two() int { return 1 + 1 }\n")}.Over(starter)

	assert.Equal(t, []string{"1b", "1c"}, supplied(mine, table, "1a"))
	assert.Equal(t, []string{"1a", "1c"}, supplied(mine, table, "1b"))
	assert.Equal(t, []string{"1a"}, supplied(mine, table, "1c"), "a student's stage stays")
	assert.Equal(t, []string{"1a", "1c"}, supplied(mine, table, ""), "the program")
}

// optimization turns a stage into an optimization in which each function has the given slow body.
func optimization(s course.Stage, body string) course.Stage {
	s.Slow = map[string]string{}
	for _, f := range s.Functions {
		s.Slow[f.Name] = body
	}
	return s
}

func TestSlowStubKeepsWhatItUses(t *testing.T) {
	tree := overlay.Files{"a/one.go": []byte(`package a
import (
	"math"
	"os"
)
// One is 1.
func One() int { return help(math.MaxInt) + fast(os.Args) }
func help(int) int { return 1 }
func fast([]string) int { return 0 }
`)}
	stubs, err := Stubs(tree, optimization(stage1, "return help(math.MinInt)"))
	require.NoError(t, err)
	assert.Regexp(t, `(?s)"math".*return help\(math.MinInt\).*func help`, string(stubs["a/one.go"]))
	assert.NotRegexp(t, `"os"|fast\(`, string(stubs["a/one.go"]))
}

func TestOptimizationIsTheStudentsAfterOneChange(t *testing.T) {
	both := course.Stage{ID: "1a", Functions: []course.Function{stage1.Functions[0], stage2.Functions[0]}}
	table := []course.Stage{optimization(both, "return 0"), optimization(stage3, "")}
	mine, err := Stubs(reference, table...)
	require.NoError(t, err)
	assert.Equal(t, []string{"1a", "1c"}, supplied(mine, table, ""))

	// The student edits one of 1a's two functions, so both of its files now count as the student's.
	mine["a/two.go"] = []byte(strings.Replace(string(mine["a/two.go"]), "return 0", "return 0 + 2", 1))
	assert.Equal(t, []string{"1c"}, supplied(mine, table, ""))
	assert.Equal(t, []string{"1a"}, supplied(mine, table, "1c"), "another stage is tested")
}
