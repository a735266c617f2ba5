// How Pristine handles submissions in many forms, and what it reports about them.

package grade_test

import (
	"archive/zip"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// Files in package box: the course's solution to stage 1a, a different solution by a student, and a
// file that the course gives the student.
const (
	referenceGet = "package box\n\n// Get gets.\nfunc Get(n int) int { sum := n + 1; return sum }\n"
	ownGet       = "package box\n\nfunc Get(n int) int { return n + 1 }\n"
	givenFile    = "package box\n\nimport \"os\"\n\nfunc pid() int { return os.Getpid() }\n"
)

// smallCourse has two packages with the same name, like raft and labs/textbook/raft in the real
// course. The word "secret" marks solutions that must not reach the graded tree.
var smallCourse = map[string]string{
	"go.mod":                   "module tiny\n",
	"kv/box/get.go":            referenceGet,
	"kv/box/put.go":            "package box\n\n// Put puts.\nfunc Put() { println(\"secret\", 1) }\n",
	"kv/box/given.go":          givenFile,
	"labs/textbook/box/get.go": "package box\n\n// New makes.\nfunc New() { println(\"secret\", 2) }\n",
}

var smallTable = []course.Stage{
	{ID: "1a", Functions: []course.Function{{File: "kv/box/get.go", Name: "Get"}}},
	{ID: "1b", Functions: []course.Function{{File: "kv/box/put.go", Name: "Put"}}},
	{ID: "6a", Functions: []course.Function{{File: "labs/textbook/box/get.go", Name: "New"}}},
}

// asDirectory writes the files to a new directory and returns its path.
func asDirectory(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, content := range files { // package overlay would reject a non-UTF-8 name
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(content), 0o644))
	}
	return dir
}

// asZip writes the files to a new zip file and returns its path.
func asZip(t *testing.T, files map[string]string) string {
	file, err := os.Create(filepath.Join(t.TempDir(), "alice.zip"))
	require.NoError(t, err)
	defer file.Close()
	archive := zip.NewWriter(file)
	for name, content := range files {
		w, err := archive.Create(name)
		require.NoError(t, err)
		_, err = w.Write([]byte(content))
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	return file.Name()
}

// assemble returns the tree that would be graded for a submission, and the notices.
func assemble(t *testing.T, submission string) (overlay.Files, string) {
	t.Helper()
	dst := t.TempDir()
	notices, err := grade.Pristine(asDirectory(t, smallCourse), submission, dst, smallTable, smallTable)
	require.NoError(t, err)
	tree, err := overlay.Read(dst)
	require.NoError(t, err)
	return tree, strings.Join(notices, "\n")
}

func TestEveryFormOfASubmissionGivesTheSameTree(t *testing.T) {
	want, _ := assemble(t, asDirectory(t, map[string]string{"kv/box/get.go": ownGet}))
	require.Equal(t, ownGet, string(want["kv/box/get.go"]))
	for name, files := range map[string]map[string]string{
		"a workspace":     {"go.mod": "module tiny\n", "kv/box/get.go": ownGet, "kv/box/given.go": givenFile},
		"a top folder":    {"alice/go.mod": "module tiny\n", "alice/kv/box/get.go": ownGet},
		"two top folders": {"hw/alice/kv/box/get.go": ownGet, "__MACOSX/hw/alice/kv/box/._get.go": "\x00"},
		"a nested copy": {
			"kv/box/get.go":     ownGet,
			"old/go.mod":        "module tiny\n",
			"old/kv/box/get.go": "package box\n",
		},
		"a report with a name in GBK": {"kv/box/get.go": ownGet, "\xb1\xa8.pdf": "", "\xd7\xf7.pdf": ""},
		"a folder with a name in GBK": {"\xd5\xc5\xc8\xfd/kv/box/get.go": ownGet},
		"backslashes": {
			`my\`: "", `my\kv\`: "", `my\kv\box\get.go`: ownGet, `my\.labs\kv\box\get.go`: "old",
		},
		"a compressed table":   {"kv/box/get.go": ownGet, "kv/weights.txt.gz": ""},
		"a file and a program": {"get.go": ownGet, "plot.go": "package main\n"},
		"a package":            {"box/get.go": ownGet},
		"a file":               {"get.go": ownGet},
	} {
		submissions := []string{asZip(t, files)}
		if runtime.GOOS == "linux" || !strings.Contains(name, "GBK") { // macOS only allows UTF-8 names
			submissions = append(submissions, asDirectory(t, files))
		}
		for _, submission := range submissions {
			got, notices := assemble(t, submission)
			assert.Empty(t, got.Changes(want).Paths(), name)
			assert.Empty(t, notices, name)
		}
	}
}

func TestFilesThatAreLeftOutComeFromTheStarter(t *testing.T) {
	tree, _ := assemble(t, asDirectory(t, map[string]string{"kv/box/get.go": ownGet}))
	assert.Equal(t, givenFile, string(tree["kv/box/given.go"]))
	for _, file := range []string{"kv/box/put.go", "labs/textbook/box/get.go"} {
		assert.Contains(t, string(tree[file]), "is not implemented", file)
		assert.NotContains(t, string(tree[file]), "secret", file)
	}
}

func TestRenamedFileReplacesTheStarters(t *testing.T) {
	tree, _ := assemble(t, asDirectory(t, map[string]string{"kv/box/mine.go": ownGet}))
	assert.Equal(t, []string{"given.go", "mine.go", "put.go"}, tree.Dir("kv/box").Paths())
}

func TestProject6MayHavePackagesOfItsOwn(t *testing.T) {
	files := map[string]string{
		"labs/textbook/box/get.go":     "package box\n\nimport \"tiny/labs/textbook/box/log\"\n\nvar New = log.New\n",
		"labs/textbook/box/log/log.go": "package log\n\nfunc New() {}\n",
		"labs/textbook/codec/codec.go": "package codec\n",
	}
	tree, notices := assemble(t, asDirectory(t, files))
	for name, content := range files {
		assert.Equal(t, content, string(tree[name]))
	}
	assert.Empty(t, notices)
}

func TestSubmissionWithoutCodeIsTheStudentsFault(t *testing.T) {
	_, err := grade.Pristine(asDirectory(t, smallCourse), t.TempDir(), t.TempDir(), smallTable, nil)
	assert.ErrorIs(t, err, grade.ErrSubmission)
}

func TestUnreadableSubmissionIsNotGraded(t *testing.T) {
	packed := asDirectory(t, map[string]string{"a.rar": "Rar!"})
	corrupt := asZip(t, map[string]string{"get.go": ownGet})
	content, err := os.ReadFile(corrupt)
	require.NoError(t, err)
	const headerBytes = 30 + len("get.go")
	content[headerBytes+5]++
	require.NoError(t, os.WriteFile(corrupt, content, 0o644))

	for _, submission := range []string{
		packed, filepath.Join(packed, "a.rar"), corrupt,
		asZip(t, map[string]string{"main.go": "package main\n"}),
		asZip(t, map[string]string{"either.go": "package box\n"}),
		asZip(t, map[string]string{"kv/box/given.go": givenFile, "box/get.go": ownGet}),
		asZip(t, map[string]string{"me/kv/box/given.go": givenFile, "get.go": ownGet}),
		asZip(t, map[string]string{"_lab/kv/box/get.go": ownGet}),
		asZip(t, map[string]string{"old/kv/box/get.go": referenceGet, "new/kv/box/get.go": ownGet}),
	} {
		_, err := grade.Pristine(asDirectory(t, smallCourse), submission, t.TempDir(), smallTable, nil)
		assert.ErrorContains(t, err, "can't be read", submission)
		assert.NotErrorIs(t, err, grade.ErrSubmission, submission)
	}
}

// If a repository was committed inside another, a clone has an empty directory in its place.
func TestWorkspaceInsideAnotherRepositoryIsExplained(t *testing.T) {
	clone := asDirectory(t, map[string]string{".git/HEAD": "ref: refs/heads/main\n", "README.md": "Homework\n"})
	require.NoError(t, os.Mkdir(filepath.Join(clone, "my-tinykv"), 0o755))

	_, err := grade.Pristine(asDirectory(t, smallCourse), clone, t.TempDir(), smallTable, nil)
	assert.ErrorContains(t, err, "the folder my-tinykv is empty")
	assert.ErrorContains(t, err, "push the workspace's own repository")
	assert.NotErrorIs(t, err, grade.ErrSubmission, "the work may be correct, so it gets no grade")
}

func TestMissingSubmissionIsNotTheStudentsFault(t *testing.T) {
	_, err := grade.Pristine(asDirectory(t, smallCourse), filepath.Join(t.TempDir(), "no"),
		t.TempDir(), smallTable, nil)
	assert.ErrorIs(t, err, os.ErrNotExist)
	assert.NotErrorIs(t, err, grade.ErrSubmission)
}

func TestUnusualCodeIsNotedInEverySpelling(t *testing.T) {
	for code, want := range map[string]string{
		`import "o\x73"; var exit = os.Exit`:       "uses os.Exit",
		"import fmt `os`; var exit = fmt.Exit":     "uses os.Exit",
		`import . "\u0073yscall"`:                  "imports syscall",
		`import _ "net/http/pprof"`:                "imports net/http/pprof",
		`import _ "github.com/modern-go/reflect2"`: "imports github.com/modern-go/reflect2",
		`import _ "tiny/labs/textbook/box"`:        "imports tiny/labs/textbook/box",
		"func /**/ init () {}":                     "has an init function",
		"var x = func() int { return 1 }()":        "runs its own code to initialize x",
		"var x = pid()":                            "runs its own code to initialize x",
		"//go:embed\tget.go\nvar text string":      "has a go:embed directive",
	} {
		_, notices := assemble(t, asDirectory(t, map[string]string{"kv/box/more.go": "package box\n" + code}))
		assert.Contains(t, notices, "kv/box/more.go "+want, code)
	}
}

func TestOrdinaryCodeIsNotNoted(t *testing.T) {
	_, notices := assemble(t, asDirectory(t, map[string]string{
		"kv/box/given.go":   givenFile + "// A comment.\n",
		"kv/box/my_test.go": "package box\n",
		"kv/box/more.go": "package box\nimport \"errors\"\nvar err, text = errors.New(`func init() //go:embed`), " +
			"make([]byte, 1)\n",
	}))
	assert.Empty(t, notices)
}

func TestNewUseOfAGivenImportIsNoted(t *testing.T) {
	_, notices := assemble(t,
		asDirectory(t, map[string]string{"kv/box/given.go": givenFile + "var read = os.ReadFile\n"}))
	assert.Equal(t, "check before you trust the grade: kv/box/given.go uses os.ReadFile", notices)
}

func TestManyNotesHideNone(t *testing.T) {
	files := map[string]string{}
	for _, letter := range "abcdefghijklmnopqrstuvwxyz" {
		files["kv/box/"+string(letter)+".go"] = "package box\nfunc init() {}\n"
	}
	_, notices := assemble(t, asDirectory(t, files))
	for name := range files {
		assert.Contains(t, notices, name)
	}
}

func TestCopyOfTheReferenceIsNoted(t *testing.T) {
	// The parameters and body of the solution's Get, with different names, layout and comments.
	const renamed = "(m int) int {\n// mine\nx := m +\n1\nreturn x\n}"
	for name, files := range map[string]map[string]string{
		"as it is":           {"kv/box/get.go": referenceGet},
		"with other names":   {"kv/box/get.go": "package box\nfunc Get" + renamed},
		"in another file":    {"kv/box/mine.go": referenceGet},
		"as a literal":       {"kv/box/get.go": "package box\nvar Get = func" + renamed},
		"in another package": {"kv/box/get.go": ownGet, "kv/mine/mine.go": "package mine\nfunc Get" + renamed},
	} {
		_, notices := assemble(t, asDirectory(t, files))
		assert.Equal(t, "stage 1a matches the reference in 1 of its 1 functions, apart from comments and names",
			notices, name)
	}
}

// The test counts allocations instead of measuring time. Each parse of the course's package makes
// more than 10,000 of them.
func TestStrayFilesDoNotParseTheCourseAgain(t *testing.T) {
	large := maps.Clone(smallCourse)
	large["kv/box/given.go"] += strings.Repeat("var _ = 1 + 2 + 3\n", 2000)
	courseTree := asDirectory(t, large)
	for _, folder := range []string{"copies", "kv/box"} {
		allocations := func(strays int) float64 {
			files := map[string]string{"kv/box/get.go": ownGet}
			for i := range strays {
				files[fmt.Sprintf("%s/stray%d.go", folder, i)] = "package box\n"
			}
			submission := asZip(t, files)
			return testing.AllocsPerRun(1, func() {
				_, err := grade.Pristine(courseTree, submission, t.TempDir(), smallTable, smallTable)
				require.NoError(t, err)
			})
		}
		const strays = 50
		assert.Less(t, (allocations(strays)-allocations(0))/strays, 1000.0, "for each file in %s", folder)
	}
}
