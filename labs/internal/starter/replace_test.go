package starter

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// twoStages is a course with one given file and one file each for stage1 and stage2.
var twoStages = packageA(map[string]string{
	"given": "type node struct{ w window }\nfunc Run(n node) int { return One() + Two() + n.w.size }",
	"one":   "// One is 1.\nfunc One() int { return 1 }",
	"two": "type window struct{ size int }\n// Two is 2.\nfunc Two() int { return help(mark{at: 2}) }\n" +
		"type mark struct{ at int }\nfunc (mark) String() string { return `` }\nfunc help(m mark) int { return m.at }",
})

// Parts of a student's stage2. The word "wrong" marks code that must not be compiled.
const (
	window = "type window struct{ size int }\n"
	ownTwo = "func Two() int { return len(`wrong`) }\n"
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

func typeCheck(tree overlay.Files) error {
	fset := token.NewFileSet()
	var files []*ast.File
	for name, text := range tree.Dir("a") {
		file, err := parser.ParseFile(fset, name, text, 0)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	_, err := (&types.Config{Importer: onlyIO{}}).Check("a", fset, files, nil)
	return err
}

func TestReplacedStageCompilesWithEachLayout(t *testing.T) {
	for name, texts := range map[string]map[string]string{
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
			"mine": "type window struct{ size, more int }\nfunc Two() int { return window{}.more }",
			"two":  "",
		},
		"both stages in the later file": {
			"one": "",
			"two": window + ownTwo + "func One() int { return 1 }",
		},
	} {
		t.Run(name, func(t *testing.T) {
			student := packageA(texts).Over(twoStages)
			require.NoError(t, typeCheck(student), "the student's own tree")
			changes, err := Replace(student, twoStages, []course.Stage{stage2})
			require.NoError(t, err)
			two := string(changes["a/two.go"])
			assert.NoError(t, typeCheck(changes.Over(student)), two)
			assert.Contains(t, two, "func Two() int { return help")
			assert.NotContains(t, two, "wrong")
		})
	}
}

// replacedTwo returns stage2's file as rewritten by Replace when stage1 uses the name "mine".
func replacedTwo(t *testing.T, two string) string {
	student := packageA(map[string]string{"one": "func One() int { return mine }", "two": two}).Over(twoStages)
	changes, err := Replace(student, twoStages, []course.Stage{stage2})
	require.NoError(t, err)
	return string(changes["a/two.go"])
}

func TestUnusedCodeOfAReplacedStageIsLeftOut(t *testing.T) {
	two := replacedTwo(t, window+ownTwo+"func help() { wrong }\nfunc init() { panic(1) }")
	assert.Equal(t, string(twoStages["a/two.go"]), two)
}

func TestKeptVariableKeepsItsLineAndItsInit(t *testing.T) {
	two := replacedTwo(t, window+"var mine int\nfunc init() { mine = 1 }")
	assert.Contains(t, two, "//line :3:1\nvar mine int\n")
	assert.Contains(t, two, "func init() { mine = 1 }")
}

func TestKeptVariableKeepsAnInitThatSetsItThroughHelpers(t *testing.T) {
	const setup = "func init() { setUp() }\nfunc setUp() { fill(3) }\n" +
		"func fill(n int) { if n > 0 { add(); fill(n - 1) } }\nvar add = func() { mine++ }"
	two := replacedTwo(t, window+"var mine int\n"+setup)
	for function := range strings.SplitSeq(setup, "\n") {
		assert.Contains(t, two, function)
	}
}

func TestEachInitOfAFileIsKeptOrLeftOutSeparately(t *testing.T) {
	two := replacedTwo(t, window+"var mine int\nfunc init() { mine++ }\nfunc init() { wrong }\nfunc init() { mine-- }")
	assert.Contains(t, two, "mine++")
	assert.NotContains(t, two, "wrong")
	assert.Contains(t, two, "mine--")
}

// The last init function is known to be needed before the first.
func TestKeptInitsStayInTheirOrder(t *testing.T) {
	two := replacedTwo(t, window+"var mine int\nvar base int\nfunc init() { base = 1 }\nfunc init() { mine = base }")
	assert.Regexp(t, `(?s)base = 1.*mine = base`, two)
}

func TestInitThatReachesNoKeptNameIsLeftOut(t *testing.T) {
	two := replacedTwo(t, window+"var mine int\nfunc Two() int { return mine }\n"+
		"func init() { setUp() }\nfunc setUp() { mine := Two(); panic(mine) }")
	assert.NotContains(t, two, "setUp")
}

func TestReplaceAcceptsEachPrefixOfAFile(t *testing.T) {
	const needed = "var mine int\n\n"
	rest := "type window struct{ *a.b[c]; size, mine int }\nfunc (w *window) mine(x int) {}\n" + ownTwo
	for n := range rest {
		assert.Contains(t, replacedTwo(t, needed+rest[:n]), "var mine int")
	}
}

func TestStubIsFoundInAnyFileButNotInAComment(t *testing.T) {
	stub := panicBody(stage1, "One")
	assert.NotEmpty(t, Unimplemented(packageA(map[string]string{"mine": stub}), stage1))
	assert.Empty(t, Unimplemented(packageA(map[string]string{"one": "// " + stub + "\n/*\n" + stub + "*/"}), stage1))
}

// aboveStub returns a package whose function One contains code followed by the stub's panic.
func aboveStub(code string) overlay.Files {
	return packageA(map[string]string{"one": "func One() int {\n" + code + "\n" + panicBody(stage1, "One") + "\n}"})
}

func TestUnreachablePanicIsNoStub(t *testing.T) {
	for _, code := range []string{
		"return 1",
		"return max(1,\n2)",
		"if ok { return 1 } else { return 2 }",
		"for { if ok { return 1 } }",
		"switch { case ok: return 1; default: panic(0) }",
	} {
		assert.Empty(t, Unimplemented(aboveStub(code), stage1), code)
	}
}

func TestFunctionThatCanReachItsPanicIsAStub(t *testing.T) {
	for _, code := range []string{"println()", "if ok { return 1 }", "for { break }", "_ = func() { return }", "if {"} {
		assert.NotEmpty(t, Unimplemented(aboveStub(code), stage1), code)
	}
}

func TestOnlyChangedNamesAndTypesAreRedeclared(t *testing.T) {
	table := []course.Stage{stage1, stage2}
	for two, want := range map[string]string{
		window + "func Two() (n int) { return }":              "[]",
		"type window struct{ size, more int }\n" + ownTwo:     "[]",
		window + "func Two(int) int { return 2 }":             "[Two in a/two.go]",
		strings.Replace(window, "size", "length", 1) + ownTwo: "[window.size in a/two.go]",
		window + ownTwo + "func min() {}":                     "[min in a/two.go]",
		"func {":                                              "[]",
	} {
		stubs, err := Stubs(twoStages, table...)
		require.NoError(t, err)
		starter := stubs.Over(twoStages)
		student := packageA(map[string]string{"two": two}).Over(starter)
		assert.Equal(t, want, fmt.Sprint(Redeclared(student, starter, twoStages, table)), two)
	}
}

func TestStageReachesOnlyTheHelpersThatItNames(t *testing.T) {
	student := packageA(map[string]string{
		"one":  "func One() int { return near() }",
		"two":  "func Two() int { return later() }\nconst limit = 7",
		"mine": "func far() int { return limit }\nfunc near() int { return far() }\nfunc later() int { return 2 }",
	})
	reached := string(Reached(student, twoStages, []course.Stage{stage1, stage2}, stage1))
	assert.Contains(t, reached, "limit = 7")
	assert.NotContains(t, reached, "later")
}

func TestStageReachesWhatTheStudentMovedOrAdded(t *testing.T) {
	stage := course.Stage{ID: "1a", Functions: []course.Function{{File: "a/one.go", Name: "one"}}}
	student := packageA(map[string]string{
		"renamed": "func one() int { return int(count(limit)) }",
		"mine":    "type count int8\nvar limit int\nfunc init() { limit = 7 }",
	})
	student.Delete("a/one.go")
	reached := string(Reached(student, twoStages, []course.Stage{stage, stage2}, stage))
	for _, code := range []string{"func one", "int8", "limit = 7"} {
		assert.Contains(t, reached, code)
	}
}

func TestReadSkipsWhatIsNotBuilt(t *testing.T) {
	root := t.TempDir()
	backups := overlay.Files{"a/old.go": []byte("//go:build ignore\n\npackage a\n"), "a/_one.go": twoStages["a/one.go"]}
	require.NoError(t, backups.Over(twoStages).WriteTo(root))
	files, err := Read(root, stage1)
	require.NoError(t, err)
	assert.Equal(t, twoStages, files)
}
