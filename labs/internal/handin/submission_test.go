// How Pristine handles submissions in many forms, and what it reports about them.

package handin_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

// Files in package box: the course's solution to stage 1a, a different solution by a student, and a
// file that the course gives the student.
const (
	referenceGet = "package box\n\n// Get gets.\nfunc Get(n int) int { sum := n + 1; return sum }\n"
	ownGet       = "package box\n\nfunc Get(n int) int { return n + 1 }\n"
	givenFile    = "package box\n\nimport \"os\"\n\nfunc pid() int { return os.Getpid() }\n"
)

// In smallCourse, the word "secret" marks solutions that must not reach the graded tree.
var smallCourse = map[string]string{
	"go.mod":                    "module tiny\n",
	"kv/box/get.go":             referenceGet,
	"kv/box/put.go":             "package box\n\n// Put puts.\nfunc Put() { println(\"secret\", 1) }\n",
	"kv/box/given.go":           givenFile,
	"kv/given/given.go":         "package given\n",
	"internal/zstd/go.mod":      "module example.com/zstd\n",
	"labs/textbook/box/get.go":  "package box\n\n// New makes.\nfunc New() { println(\"secret\", 2) }\n",
	"labs/tests/1a/box_test.go": "package box_test\n\nimport _ \"tiny/kv/box\"\n",
}

var smallTable = []course.Stage{
	{ID: "1a", TestDir: "labs/tests/1a", Functions: []course.Function{{File: "kv/box/get.go", Name: "Get"}}},
	{ID: "1b", TestDir: "labs/tests/1a", Functions: []course.Function{{File: "kv/box/put.go", Name: "Put"}}},
	{ID: "6a", TestDir: "labs/tests/1a", Functions: []course.Function{{File: "labs/textbook/box/get.go", Name: "New"}}},
}

// smallWorkspace returns the files of a student who has solved 1a and then made these changes. An
// empty string deletes a file.
func smallWorkspace(changes map[string]string) map[string]string {
	files := maps.Clone(smallCourse)
	files["kv/box/get.go"] = ownGet
	files["kv/box/put.go"] = "package box\n\nfunc Put() { panic(\"1b: Put is not implemented\") }\n"
	files["labs/textbook/box/get.go"] = "package box\n\nfunc New() { panic(\"6a: New is not implemented\") }\n"
	maps.Copy(files, changes)
	maps.DeleteFunc(files, func(_, content string) bool { return content == "" })
	return files
}

// inFolder returns a smallWorkspace in a folder, next to the other files.
func inFolder(folder string, others map[string]string) map[string]string {
	files := map[string]string{}
	maps.Copy(files, others)
	for name, content := range smallWorkspace(nil) {
		files[folder+name] = content
	}
	return files
}

// asDirectory writes the files to a new directory and returns its path.
func asDirectory(t *testing.T, files map[string]string) string { return write(t, t.TempDir(), files) }

func write(t *testing.T, dir string, files map[string]string) string {
	for name, content := range files { // package overlay would reject a non-UTF-8 name
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(content), 0o644))
	}
	return dir
}

// asZip writes the files to a new, uncompressed zip file and returns its path.
func asZip(t *testing.T, files map[string]string) string {
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for name, content := range files {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: name})
		require.NoError(t, err)
		_, err = io.WriteString(w, content)
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	return filepath.Join(asDirectory(t, map[string]string{"alice.zip": packed.String()}), "alice.zip")
}

// pristine writes the tree that would be graded for a submission to dst.
func pristine(courseRoot, submission, dst string, table, graded []course.Stage) (notices []string, err error) {
	c, err := handin.ReadCourse(courseRoot, table)
	if err != nil {
		return nil, err
	}
	s, err := c.Read(handin.Folder(submission), ".")
	if err != nil {
		return nil, err
	}
	return c.Pristine(s, dst, graded)
}

// refusal returns the reason why a submission can't be graded.
func refusal(t *testing.T, submission string) error {
	_, err := pristine(asDirectory(t, smallCourse), submission, t.TempDir(), smallTable, nil)
	return err
}

// assemble returns the tree that would be graded for a submission, and the notices.
func assemble(t *testing.T, submission string) (overlay.Files, string) {
	t.Helper()
	dst := t.TempDir()
	notices, err := pristine(asDirectory(t, smallCourse), submission, dst, smallTable, smallTable)
	require.NoError(t, err)
	tree, err := overlay.Read(dst)
	require.NoError(t, err)
	return tree, strings.Join(notices, "\n")
}

// assembleChanged is like assemble for a smallWorkspace.
func assembleChanged(t *testing.T, changes map[string]string) (overlay.Files, string) {
	t.Helper()
	return assemble(t, asDirectory(t, smallWorkspace(changes)))
}

func TestEveryFormOfASubmissionGivesTheSameTree(t *testing.T) {
	want, _ := assembleChanged(t, nil)
	require.Equal(t, ownGet, string(want["kv/box/get.go"]))
	windows := map[string]string{`my\`: "", `my\kv\`: "", `my\.labs\kv\box\get.go`: "old"}
	for name, content := range inFolder("my/", nil) {
		windows[strings.ReplaceAll(name, "/", `\`)] = content
	}
	for name, files := range map[string]map[string]string{
		"a workspace":                  inFolder("", nil),
		"a top folder":                 inFolder("alice/", nil),
		"a top folder named like ours": inFolder("kv/box/", nil),
		"two top folders":              inFolder("hw/me/", map[string]string{"__MACOSX/hw/me/kv/box/._get.go": "\x00"}),
		"a report with a name in GBK":  inFolder("", map[string]string{"\xb1\xa8.pdf": "", "\xd7\xf7.pdf": ""}),
		"a folder with a name in GBK":  inFolder("\xd5\xc5\xc8\xfd/", nil),
		"backslashes":                  windows,
		"a top folder named .":         inFolder("./", nil),
		"a compressed table":           inFolder("", map[string]string{"kv/weights.txt.gz": ""}),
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

func TestFilesOutsideTheWorkspaceAreNoted(t *testing.T) {
	tree, notices := assemble(t,
		asZip(t, inFolder("me/", map[string]string{"get.go": referenceGet, "go.mod": "module homework\n"})))
	assert.Equal(t, ownGet, string(tree["kv/box/get.go"]))
	assert.Equal(t, "ignored (outside the workspace): get.go, go.mod", notices)
}

func TestRenamedOrDeletedFileIsNotRestored(t *testing.T) {
	tree, _ := assembleChanged(t, map[string]string{"kv/box/get.go": "", "kv/box/mine.go": ownGet, "kv/box/put.go": ""})
	assert.Equal(t, []string{"given.go", "mine.go"}, tree.Dir("kv/box").Paths())
	for name, content := range tree {
		assert.NotContains(t, string(content), "secret", name)
	}
}

func TestProject6MayHavePackagesOfItsOwn(t *testing.T) {
	files := map[string]string{
		"labs/textbook/box/get.go":     "package box\n\nimport \"tiny/labs/textbook/box/log\"\n\nvar New = log.New\n",
		"labs/textbook/box/log/log.go": "package log\n\nfunc New() {}\n",
		"labs/textbook/codec/codec.go": "package codec\n",
	}
	tree, notices := assembleChanged(t, files)
	for name, content := range files {
		assert.Equal(t, content, string(tree[name]))
	}
	assert.Empty(t, notices)
}

func TestOnlyAWholeWorkspaceIsGraded(t *testing.T) {
	packed := asDirectory(t, map[string]string{"a.rar": "Rar!"})
	corrupt := asZip(t, map[string]string{"get.go": ownGet})
	content, err := os.ReadFile(corrupt)
	require.NoError(t, err)
	const headerBytes = 30 + len("get.go")
	content[headerBytes+5]++
	require.NoError(t, os.WriteFile(corrupt, content, 0o644))
	changed := map[string]string{
		"go.mod": "module tiny\n", "kv/box/get.go": ownGet, "labs/textbook/box/get.go": "package box\n",
	}
	otherModule := smallWorkspace(map[string]string{"go.mod": "module mine\n"})
	withoutPackage := smallWorkspace(map[string]string{"labs/textbook/box/get.go": ""})

	for submission, want := range map[string]string{
		asDirectory(t, map[string]string{".git/HEAD": "", ".github/a.yml": "", "README.md": ""}): "has no code",

		asZip(t, map[string]string{"get.go": ownGet}):        "only loose Go files",
		asZip(t, map[string]string{"box/get.go": ownGet}):    "no go.mod",
		asZip(t, map[string]string{"kv/box/get.go": ownGet}): "no go.mod",
		asZip(t, otherModule):                                "no go.mod for module tiny",
		asZip(t, changed):                                    "no Go files in labs/tests/1a",
		asZip(t, withoutPackage):                             "no Go files in labs/textbook/box",
		asZip(t, inFolder("new/", inFolder("old/", nil))):    "two workspaces, new/ and old/",
		asZip(t, inFolder("me/", inFolder("me-2/x/", nil))):  "two workspaces, me-2/x/ and me/",
		asZip(t, inFolder("mine/", inFolder("", nil))):       "two workspaces, ./ and mine/",
		asZip(t, inFolder("_lab/", nil)):                     "_lab (a folder that Go skips)",
		packed:                                               "a.rar (an archive, which is not unpacked)",
		filepath.Join(packed, "a.rar"):                       "not a valid zip file",
		corrupt:                                              "can't be read",
	} {
		err := refusal(t, submission)
		assert.ErrorContains(t, err, want)
		assert.ErrorIs(t, err, grade.ErrSubmission, want)
	}
}

func TestOversizedSubmissionIsRefused(t *testing.T) {
	many := func(count int, format, content string) string {
		files := smallWorkspace(nil)
		for i := range count {
			files[fmt.Sprintf(format, i)] = content
		}
		return asZip(t, files)
	}
	for want, submission := range map[string]string{
		"more than 50000 files, or": many(50_000, ".hidden/%d/", ""),
		"32 MiB of code":            many(33, "kv/box/%d.go", strings.Repeat(" ", 1<<20)),
	} {
		err := refusal(t, submission)
		assert.ErrorContains(t, err, want)
		assert.ErrorIs(t, err, grade.ErrSubmission, want)
	}
}

// If a repository was committed inside another, a clone has an empty directory in its place.
func TestWorkspaceInsideAnotherRepositoryIsExplained(t *testing.T) {
	clone := asDirectory(t, map[string]string{".git/HEAD": "ref: refs/heads/main\n", "README.md": "Homework\n"})
	require.NoError(t, os.Mkdir(filepath.Join(clone, "my-tinykv"), 0o755))

	err := refusal(t, clone)
	assert.ErrorContains(t, err, "the folder my-tinykv is empty")
	assert.ErrorContains(t, err, "push the workspace's own repository")
}

func TestMissingSubmissionIsNotTheStudentsFault(t *testing.T) {
	err := refusal(t, filepath.Join(t.TempDir(), "no"))
	assert.ErrorIs(t, err, os.ErrNotExist)
	assert.NotErrorIs(t, err, grade.ErrSubmission)
}

// Opening a socket fails even for root.
func TestSystemErrorIsNotTheStudentsFault(t *testing.T) {
	t.Chdir(t.TempDir()) // a socket's path must be short
	socket, err := net.Listen("unix", "alice.zip")
	require.NoError(t, err)
	defer socket.Close()
	err = refusal(t, "alice.zip")
	require.ErrorContains(t, err, "open alice.zip")
	assert.NotErrorIs(t, err, grade.ErrSubmission)
}

func TestUnusualCodeIsNotedInEverySpelling(t *testing.T) {
	for code, want := range map[string]string{
		`import "o\x73"; var exit = os.Exit`:          "uses os.Exit",
		"import fmt `os`; var exit = fmt.Exit":        "uses os.Exit",
		`import . "\u0073yscall"`:                     "imports syscall",
		`import _ "net/http/pprof"`:                   "imports net/http/pprof",
		`import _ "github.com/modern-go/reflect2"`:    "imports github.com/modern-go/reflect2",
		`import _ "tiny/labs/textbook/box"`:           "imports tiny/labs/textbook/box",
		`import "runtime/debug"; var f = debug.Stack`: "uses runtime/debug.Stack",
		"func init() {":                               "can't be parsed",
		"func /**/ init () {}":                        "has an init function",
		"var x = func() int { return 1 }()":           "runs its own code to initialize x",
		"var x = pid()":                               "runs its own code to initialize x",
		"//go:embed\tget.go\nvar text string":         "has a go:embed directive",
	} {
		_, notices := assembleChanged(t, map[string]string{"kv/box/more.go": "package box\n" + code})
		assert.Contains(t, notices, "kv/box/more.go "+want, code)
	}
}

func TestOrdinaryCodeIsNotNoted(t *testing.T) {
	_, notices := assembleChanged(t, map[string]string{
		"kv/box/given.go":   givenFile + "// A comment.\n",
		"kv/box/my_test.go": "package box\n",
		"kv/box/more.go": "package box\nimport \"errors\"\nvar err, text = errors.New(`func init() //go:embed`), " +
			"make([]byte, 1)\n",
	})
	assert.Empty(t, notices)
}

func TestNewUseOfAGivenImportIsNoted(t *testing.T) {
	_, notices := assembleChanged(t, map[string]string{"kv/box/given.go": givenFile + "var read = os.ReadFile\n"})
	assert.Equal(t, "check before you trust the grade: kv/box/given.go uses os.ReadFile", notices)
}

func TestManyNotesHideNone(t *testing.T) {
	files := map[string]string{}
	for _, letter := range "abcdefghijklmnopqrstuvwxyz" {
		files["kv/box/"+string(letter)+".go"] = "package box\nfunc init() {}\n"
	}
	_, notices := assembleChanged(t, files)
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
		"in another file":    {"kv/box/get.go": "", "kv/box/mine.go": referenceGet},
		"as a literal":       {"kv/box/get.go": "package box\nvar Get = func" + renamed},
		"in another package": {"kv/mine/mine.go": "package mine\nfunc Get" + renamed},
	} {
		_, notices := assembleChanged(t, files)
		assert.Equal(t, "stage 1a matches the reference in 1 of its 1 functions, apart from comments and names",
			notices, name)
	}
}

func TestLinksAndHugeFilesAreNoted(t *testing.T) {
	dir := asDirectory(t, smallWorkspace(map[string]string{"kv/mine/huge.go": strings.Repeat(" ", 2<<20)}))
	for link, target := range map[string]string{"kv/mine/a.go": "../box/get.go", "lost": "none", "a.txt": "go.mod"} {
		require.NoError(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	tree, notices := assemble(t, dir)
	assert.Empty(t, tree.Under("kv/mine"))
	assert.Regexp(t, `^ignored: kv/mine/a.go \(a symbolic.*huge.go \(larger than 1024 KiB\), lost \(a sym`, notices)
}
