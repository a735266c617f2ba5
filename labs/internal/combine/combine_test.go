package combine

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

var (
	stage1 = course.Stage{ID: "1a", Functions: []course.Function{{File: "a/one.go", Name: "One"}}}
	stage2 = course.Stage{ID: "1b", Functions: []course.Function{{File: "a/two.go", Name: "Two"}}}
	table  = []course.Stage{stage1, stage2}
)

// reference is a course with one given file and one file each for stage1 and stage2.
var reference = packageA(map[string]string{
	"given": "type node struct{ w window }\ntype outer struct{ window }\n" +
		"func Run(n node) int { return One() + Two() + n.w.size + Three() }",
	"one": "// One is 1.\nfunc One() int { return 1 }",
	"two": `
import "io"

type window struct{ size int }

// Three is provided.
func Three() int { return 3 }

// Two is 2.
func Two() int { return help(mark{at: 2}) + outer{}.grow() }

type mark struct{ at io.Reader }

func (mark) String() string { return "" }

func help(m mark) int { return min(int(m.at), 2) }

func (w window) grow() int { return 0 }`,
}).Over(overlay.Files{"go.mod": []byte("module m\n")})

// Parts of a student's stage2. The word "wrong" marks code that must not be compiled.
const (
	window = "type window struct{ size int }\n"
	three  = "func Three() int { return 3 }\n"
	ownTwo = three + "func Two() int { return len(`wrong`) }\n"
)

// packageA builds files in package a from their names and texts. An empty text means a deleted
// file.
func packageA(texts map[string]string) overlay.Files {
	files := overlay.Files{}
	for name, text := range texts {
		files.Delete("a/" + name + ".go")
		if text != "" {
			files["a/"+name+".go"] = fmt.Appendf(nil, "package a\n%s\n", text)
		}
	}
	return files
}

// readers is an importer whose packages declare only Reader. The one at "odd" is named even.
type readers struct{}

func (readers) Import(imported string) (*types.Package, error) {
	p := types.NewPackage(imported, strings.Replace(path.Base(imported), "odd", "even", 1))
	p.Scope().Insert(types.NewTypeName(token.NoPos, p, "Reader", types.Typ[types.Int]))
	p.MarkComplete()
	return p, nil
}

// typeCheck returns the compiler's messages about package a.
func typeCheck(tree overlay.Files) (messages string) {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range tree.Under("a").Paths() {
		file, err := parser.ParseFile(positions, name, tree[name], 0)
		if err != nil {
			return err.Error()
		}
		files = append(files, file)
	}
	report := func(err error) {
		if position, rest, isMore := strings.Cut(err.Error(), ": \t"); isMore {
			messages += "\t" + position + ": " + rest + "\n"
		} else {
			messages += err.Error() + "\n"
		}
	}
	_, _ = (&types.Config{Importer: readers{}, Error: report}).Check("a", positions, files, nil)
	return messages
}

func collect(t *testing.T, tree overlay.Files) *Code {
	t.Helper()
	root := t.TempDir()
	require.NoError(t, tree.WriteTo(root))
	code, err := Collect(root, reference, table)
	require.NoError(t, err)
	return code
}

// compiled returns the program in which the reference supplies stage2, and all its text.
func compiled(t *testing.T, texts map[string]string) (program *Program, text string) {
	t.Helper()
	student := packageA(texts).Over(reference)
	program, messages, err := collect(t, student).Plan(table[1:]).Compile(func(p *Program) (string, error) {
		return typeCheck(p.Changes.Over(student)), nil
	})
	require.NoError(t, err)
	text = fmt.Sprintf("%s", program.Changes.Over(student))
	require.Empty(t, messages, text)
	return program, text
}

// layouts holds ways to arrange code that compiles.
var layouts = map[string]map[string]string{
	"a chain of helpers": {
		"one": "func One() int { return first() }",
		"two": window + ownTwo + "func first() int { return second }\nconst second = 1",
	},
	"a type with methods for an interface": {
		"mine": "var _ interface{ String() string; size() } = list[int, int]{}",
		"two": window + ownTwo + "type list[K, V any] struct{}\n" +
			"func (list[K, V]) String() string { return `` }\nfunc (list[K, V]) size() {}",
	},
	"fields of a given type, with an import": {
		"mine": "var _, _, _ = window{}.in, window{}.more, window{}.inner",
		"two": "import in `io`\ntype window struct{ size, more int; in in.Reader; *base }\n" + ownTwo +
			"type base struct{ inner int }",
	},
	"a variable that hides an import": {
		"mine": "var _ = sizeOf",
		"two": "import \"io\"\n" + window + ownTwo +
			"func sizeOf(io window) int { return io.size }\nvar _ io.Reader",
	},
	"the names of the reference's helpers": {
		"mine": "func help() {}\ntype mark string\nfunc (mark) String() {}",
		"two":  window + ownTwo,
	},
	"a needed helper with the name of the reference's": {
		"one": "func One() int { return help() }",
		"two": window + ownTwo + "func help() int { return len(mark{}.at) }\ntype mark struct{ at string }",
	},
	"an import with the name of a helper": {
		"mine": "import help \"io\"\nvar _ help.Reader",
		"two":  window + ownTwo,
	},
	"a group with a given name": {
		"mine": "var _ other",
		"two":  "type ( window struct{ size int }; other int )\n" + ownTwo,
	},
	"a renamed file": {
		"mine": three + "type window struct{ size, more int }\nfunc Two() int { return window{}.more }",
		"two":  "",
	},
	"both stages in the later file": {
		"one": "",
		"two": window + ownTwo + "func One() int { return 1 }",
	},

	"a function named like an import of the reference": {"two": window + ownTwo, "mine": "func io() {}"},
	"another package named like an import of the reference": {
		"mine": "var _ = window{}.in",
		"two":  "import `other/io`\ntype window struct{ size int; in io.Reader }\n" + ownTwo,
	},
	"a dot import that a helper needs": {
		"mine": "var _ = sizeOf",
		"two":  "import . `io`\n" + window + ownTwo + "func sizeOf(r Reader) {}",
	},
	"a dot import that only the exercise needs": {
		"mine": "var _ = sizeOf",
		"two":  "import . `io`\n" + window + three + "func Two() int { return int(Reader(0)) }\nfunc sizeOf() {}",
	},
	"a package that is named differently from its path": {
		"mine": "var _ = sizeOf",
		"two":  "import `odd`\n" + window + ownTwo + "func sizeOf(r even.Reader) {}",
	},
	"a function that hides a predeclared one": {
		"mine": "var _ = min(`a`)",
		"two":  window + ownTwo + "func min(s string) string { return min(s) }",
	},
	"a field named like a helper method": {
		"mine": "var _ bool = window{}.grow",
		"two":  "type window struct{ size int; grow bool }\n" + ownTwo,
	},
	"an embedded method named like a helper method": {
		"mine": "type base struct{}\nfunc (base) grow() bool { return true }\nvar _ bool = window{}.grow()",
		"two":  "type window struct{ size int; base }\n" + ownTwo,
	},
	"a method that hides a helper method of an embedded type": {
		"mine": "func (outer) grow() bool { return true }\nvar _ bool = outer{}.grow()",
		"two":  window + ownTwo,
	},
	"the name that a helper would get": {"mine": "func help() {}\nfunc helpOfReference() {}", "two": window + ownTwo},
	"a copy of one helper beside another that differs": {
		"mine": "var _ string = help(mark{})",
		"two": "import `io`\n" + window + ownTwo +
			"type mark struct{ at io.Reader }\nfunc help(mark) string { return `` }",
	},
	"a literal without field names": {
		"mine": "var _ = pair{1, 2}",
		"two":  window + ownTwo + "type pair struct{ a, b int }",
	},
	"an enumeration": {"mine": "var _ [second]int = [1]int{}", "two": window + ownTwo + "const (first = iota; second)"},
}

func TestEachLayoutKeepsAllButTheExercise(t *testing.T) {
	for name, texts := range layouts {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, typeCheck(packageA(texts).Over(reference)), "the student's own tree")
			program, text := compiled(t, texts)
			assert.Empty(t, program.LeftOut())
			assert.Contains(t, text, "func Two() int { return help")
			assert.NotContains(t, text, "wrong")
		})
	}
}

func TestSolutionOfEachLayoutLooksHandWritten(t *testing.T) {
	for name, texts := range layouts {
		t.Run(name, func(t *testing.T) {
			student := packageA(texts).Over(reference)
			changes, err := collect(t, student).Solution(stage2)
			require.NoError(t, err)
			solved := changes.Over(student)
			text := fmt.Sprintf("%s", solved)
			require.Empty(t, typeCheck(solved), text)
			assert.Contains(t, string(solved["a/two.go"]), "func Two() int { return help")
			assert.NotRegexp(t, `wrong|func (\(.*\) )?_|reference\.go|//line`, text)
			formatted, err := format.Source(solved["a/two.go"])
			require.NoError(t, err)
			assert.Equal(t, string(formatted), string(solved["a/two.go"]))

			again, err := collect(t, solved).Solution(stage2)
			require.NoError(t, err)
			assert.Empty(t, again.Paths(), "the second time: %s", again)
		})
	}
}

func TestUntouchedStarterBecomesTheReferenceWithReservedNames(t *testing.T) {
	stubs, err := starter.Stubs(reference, stage2)
	require.NoError(t, err)
	program, err := collect(t, stubs.Over(reference)).Plan(table[1:]).Combine()
	require.NoError(t, err)
	require.Equal(t, []string{"a/two.go"}, program.Changes.Paths())
	text := string(program.Changes["a/two.go"])
	assert.Contains(t, text, "helpOfReference(markOfReference{at: 2}) + outer{}.growOfReference()")
	assert.Equal(t, string(reference["a/two.go"]), strings.ReplaceAll(text, ofReference, ""))
	assert.Empty(t, program.DirsWithExtraCode())
}

func TestUnusedCodeStaysOnItsLines(t *testing.T) {
	const own = "var _ = setUp()\nfunc init() {}\nfunc setUp() int { return 1 }"
	program, _ := compiled(t, map[string]string{"two": window + ownTwo + own})
	assert.Equal(t, own+"\n", strings.SplitAfterN(string(program.Changes["a/two.go"]), "\n", 5)[4])
}

func TestEditedProvidedFunctionStays(t *testing.T) {
	_, text := compiled(t, map[string]string{"two": window + strings.Replace(ownTwo, "3", "1 + 2", 1)})
	assert.Contains(t, text, "return 1 + 2")
	assert.NotContains(t, text, "return 3")
}

func TestOnlyBrokenLaterCodeIsLeftOut(t *testing.T) {
	const needed = "func needed() int { return 1 }\n"
	for name, c := range map[string]struct{ two, mine, leftOut string }{
		"an exercise":         {two: window + three + "func Two() int { x := 1 }\n" + needed, leftOut: "[]"},
		"a helper":            {two: "func draft() { x }\n" + needed, leftOut: "[draft (a/two.go:2)]"},
		"a missing brace":     {two: "func Two() int {\n\tif x {\n}\n" + needed, leftOut: "[a/two.go:2]"},
		"a provided function": {two: "func Three() int { return x }\n" + needed, leftOut: "[Three (a/two.go:2)]"},
		"an unused import":    {mine: "import `io`\n" + needed, leftOut: `[import "io" (a/mine.go:2)]`},
		"a field": {
			two: "type window struct{ size int; w x }\n" + needed, leftOut: "[window.w (a/two.go:2)]",
		},
		"one of a group": {
			two: "var (\nb = x\nneeded = func() int { return 1 }\n)", leftOut: "[b (a/two.go:3)]",
		},
		"a helper and its caller": {
			two: "func f() { x }\nfunc g() { f() }\n" + needed, leftOut: "[f (a/two.go:2) g (a/two.go:3)]",
		},
		"a name that is declared twice": {two: needed, mine: needed, leftOut: "[needed (a/two.go:2)]"},
	} {
		t.Run(name, func(t *testing.T) {
			texts := map[string]string{"one": "func One() int { return needed() }", "two": c.two, "mine": c.mine}
			program, _ := compiled(t, texts)
			assert.Equal(t, c.leftOut, fmt.Sprint(program.LeftOut()))
		})
	}
}

func TestErrorInTheTestedStageIsReportedAsWritten(t *testing.T) {
	student := packageA(map[string]string{"one": "func One() int { return f() }", "mine": "func f() int { return x }"})
	student = student.Over(reference)
	program, messages, err := collect(t, student).Plan(table[1:]).Compile(func(p *Program) (string, error) {
		return typeCheck(p.Changes.Over(student)), nil
	})
	require.NoError(t, err)
	assert.Equal(t, "a/mine.go:2:23: undefined: x\n", messages)
	assert.Empty(t, program.LeftOut())
}

func TestEachPrefixOfAFileKeepsItsWholeDeclarations(t *testing.T) {
	const rest = "type window struct{ *a.b[c]; size, mine int }\nfunc (w *window) mine(x int) {}\nfunc Two() int { }"
	for n := range rest {
		compiled(t, map[string]string{"one": "func One() int { return mine }", "two": "var mine int\n" + rest[:n]})
	}
}

// solvedTwo returns stage2's file as make solution writes it when stage1 uses the name "mine".
func solvedTwo(t *testing.T, two string) string {
	student := packageA(map[string]string{"one": "func One() int { return mine }", "two": two}).Over(reference)
	changes, err := collect(t, student).Solution(stage2)
	require.NoError(t, err)
	return string(changes["a/two.go"])
}

func TestSolutionDropsWhatNothingNeeds(t *testing.T) {
	two := solvedTwo(t, "type window struct{ size, more int }\n"+ownTwo+
		"func help() { wrong }\nfunc init() { panic(1) }")
	assert.Equal(t, string(reference["a/two.go"]), two)
}

func TestSolutionKeepsTheCommentsOfWhatItKeeps(t *testing.T) {
	const kept = "// mine counts.\nvar mine int // from 0\n"
	assert.Equal(t, string(reference["a/two.go"])+"\n"+kept, solvedTwo(t, window+kept+ownTwo))
}

func TestSolutionKeepsOnlyTheStartupCodeThatSetsANeededVariable(t *testing.T) {
	two := solvedTwo(t, window+"var mine int\nvar base int\nfunc init() { base = 1 }\nfunc init() { wrong() }\n"+
		"var _ = setUp()\nfunc setUp() bool { mine = base; return true }")
	assert.Regexp(t, `(?s)base = 1.*var _ = setUp.*mine = base`, two)
	assert.NotContains(t, two, "wrong")
}

func TestLocalNameHidesATopLevelNameOnlyInItsScope(t *testing.T) {
	for code, isUsed := range map[string]bool{
		"func f() { entry := 0; _ = entry }":                                    false,
		"func f(entry int) { _ = entry }":                                       false,
		"func f(v any) { entry := v.(int); _ = entry }":                         false,
		"func f() { entry := entry; _ = entry }":                                true,
		"func f(v any) { switch entry := v.(type) { case *entry: _ = entry } }": true,
		"type (list[entry any] []entry; queue struct{ head *entry })":           true,
	} {
		used := newMentions()
		for _, s := range parseSource("p/p.go", []byte("package p\n"+code)).symbols {
			used.add(s)
		}
		assert.Equal(t, isUsed, used.topLevel[mention("p", "entry")], code)
	}
}

func TestDigestChangesOnlyWithCodeThatCanRun(t *testing.T) {
	const two = window + ownTwo + "func far() int { return 1 }\nfunc later() int { return 2 }\n"
	digest := func(two string) string {
		program, _ := compiled(t, map[string]string{"one": "func One() int { return far() }", "two": two})
		digest, err := program.Digest([]string{"a"})
		require.NoError(t, err)
		return digest
	}
	for name, c := range map[string]struct {
		two     string
		matters bool
	}{
		"a helper that the stage calls": {strings.Replace(two, "return 1", "return 0", 1), true},
		"a provided function":           {strings.Replace(two, "return 3", "return 0", 1), true},
		"a new initializer":             {two + "var _ = later()", true},
		"a new init function":           {two + "func init() {}", true},
		"a later exercise":              {strings.Replace(two, "len(`wrong`)", "later()", 1), false},
		"a later helper":                {strings.Replace(two, "return 2", "return 0", 1), false},
		"a helper from the outline":     {two + "func help() {}", false},
		"a later field":                 {strings.Replace(two, "size int", "size, more int", 1), false},
	} {
		assert.Equal(t, c.matters, digest(two) != digest(c.two), name)
	}
}

func TestOnlyChangedNamesAndTypesAreRedeclared(t *testing.T) {
	for two, want := range map[string]string{
		window + three + "func Two() (n int) { return }":      "[]",
		"type window struct{ size, more int }\n" + ownTwo:     "[]",
		window + three + "func Two(int) int { return 2 }":     "[Two in a/two.go]",
		strings.Replace(window, "size", "length", 1) + ownTwo: "[window.size in a/two.go]",
		"func {": "[]",
	} {
		stubs, err := starter.Stubs(reference, table...)
		require.NoError(t, err)
		handedOut := stubs.Over(reference)
		student := packageA(map[string]string{"two": two}).Over(handedOut)
		assert.Equal(t, want, fmt.Sprint(collect(t, student).Redeclared(handedOut)), two)
	}
}

func TestCRLFIsNoEdit(t *testing.T) {
	saved := overlay.Files{"a/two.go": bytes.ReplaceAll(reference["a/two.go"], []byte("\n"), []byte("\r\n"))}
	assert.False(t, collect(t, saved.Over(reference)).IsEdited(stage2))
}
