package starter

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Each testdata/*.txtar is a tree. Lines "stage ID FILE FUNCTION..." of its comment are the course table, and files below
// want/ are the expected stubs; or the comment has a line "error TEXT".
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

func table(comment string) (stages []course.Stage, wantError string) {
	for line := range strings.Lines(comment) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case words[0] == "stage":
			s := course.Stage{ID: words[1]}
			for _, name := range words[3:] {
				s.Functions = append(s.Functions, course.Function{File: words[2], Name: name})
			}
			stages = append(stages, s)
		case words[0] == "error":
			wantError = strings.TrimSpace(strings.TrimPrefix(line, "error"))
		}
	}
	return stages, wantError
}

var (
	stage1 = course.Stage{ID: "1a", Functions: []course.Function{{File: "a/one.go", Name: "One"}}}
	stage2 = course.Stage{ID: "1b", Functions: []course.Function{{File: "a/two.go", Name: "Two"}}}
	stage3 = course.Stage{ID: "1c", Functions: []course.Function{{File: "a/three.go", Name: "Three"}}}

	reference = overlay.Files{
		"a/one.go":   []byte("package a\n\n// One is 1.\nfunc One() int { return help() }\n\nfunc help() int { return 1 }\n"),
		"a/two.go":   []byte("package a\n\n// Two is 2.\nfunc Two() int { return 2 }\n"),
		"a/three.go": []byte("package a\n\n// Three is 3.\nfunc Three() int { return 3 }\n"),
	}
)

func TestSolutionReturnsFunctionsAndHelpers(t *testing.T) {
	all, err := Solution(reference, stage1, "")
	require.NoError(t, err)
	assert.Equal(t, []string{
		"// a/one.go\n// One is 1.\nfunc One() int { return help() }", "// a/one.go\nfunc help() int { return 1 }",
	}, all)
	one, err := Solution(reference, stage1, "One")
	require.NoError(t, err)
	assert.Equal(t, all[:1], one)
	_, err = Solution(reference, stage1, "Two")
	assert.ErrorContains(t, err, "it has One")
}

func TestCompleteTakesLaterAndUnimplementedStages(t *testing.T) {
	table := []course.Stage{stage1, stage2, stage3}
	starter, err := Stubs(reference, table...)
	require.NoError(t, err)
	mine := overlay.Files{"a/two.go": []byte("package a\n\nfunc Two() int { return 1 + 1 }\n")}.Over(starter)

	assert.Equal(t, []string{"a/three.go", "a/two.go"}, Complete(mine, reference, table, "1a").Paths())
	assert.Equal(t, []string{"a/one.go", "a/three.go"}, Complete(mine, reference, table, "1b").Paths())
	assert.Equal(t, []string{"a/one.go"}, Complete(mine, reference, table, "1c").Paths(), "a learner's stage stays")
	assert.Equal(t, []string{"a/one.go", "a/three.go"}, Complete(mine, reference, table, "").Paths(), "the program")
	assert.Empty(t, Complete(reference, reference, table, "1a"))
}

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

func TestOptimizationIsTheLearnersAfterOneChange(t *testing.T) {
	both := course.Stage{ID: "1a", Functions: []course.Function{stage1.Functions[0], stage2.Functions[0]}}
	table := []course.Stage{optimization(both, "return 0"), optimization(stage3, "")}
	mine, err := Stubs(reference, table...)
	require.NoError(t, err)
	assert.Len(t, Complete(mine, reference, table, ""), 3)

	mine["a/two.go"] = []byte(strings.Replace(string(mine["a/two.go"]), "return 0", "return 0 + 2", 1))
	assert.Equal(t, []string{"a/three.go"}, Complete(mine, reference, table, "").Paths())
	assert.Equal(t, []string{"a/one.go", "a/two.go"}, Complete(mine, reference, table, "1c").Paths(), "another stage is tested")
}
