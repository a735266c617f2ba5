// Tests of Update, using the small course and the helpers in workspace_test.go.

package workspace

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

const (
	updatedTest = "labs/tests/1a/a_test.go"
	givenFile   = "kv/both/both.go"
)

// newerClone modifies a clone's files in place and returns the clone with a new stage table. It
// changes a test, a file without exercises, and the doc comment and solution of 1b's function. It
// also adds stage 2b.
func newerClone(t *testing.T, old *Tree) *Tree {
	t.Helper()
	err := overlay.Files{
		updatedTest:               []byte("package stage1a_test\n\nimport _ \"tinykv/kv/a\"\n\n// A new test.\n"),
		givenFile:                 append([]byte("// A new comment.\n\n"), cloneFiles[givenFile]...),
		"kv/d/d.go":               []byte("package d\n\n// D is of 2b.\nfunc D() string { return \"2b solved\" }\n"),
		"labs/tests/2b/d_test.go": []byte("package stage2b_test\n\nimport _ \"tinykv/kv/d\"\n"),
		"kv/b/b.go": []byte("package b\n\n// T is a type.\ntype T struct{}\n\n" +
			"// B is of 1b, with a better contract.\nfunc (t *T) B() string { return \"1b solved in another way\" }\n"),
	}.WriteTo(old.Root)
	require.NoError(t, err)
	stages := append(slices.Clone(table), course.Stage{
		ID: "2b", Project: 2, Title: "Fourth", TestDir: "labs/tests/2b",
		Functions: []course.Function{{File: "kv/d/d.go", Name: "D"}},
	})
	tree, err := FindFor(old.Root, stages)
	require.NoError(t, err)
	return tree
}

// write writes a student's file and commits it.
func write(t *testing.T, w *Tree, name, content string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(w.Root, name), []byte(content), 0o644))
	shell(t, w, "git add -A; git commit -m work")
}

// refuse answers no when Update asks, so an update succeeds only if it doesn't ask.
func refuse() bool { return false }

// update updates workspace w from the clone and returns what Update logged.
func update(t *testing.T, clone, w *Tree) (said string) {
	t.Helper()
	require.NoError(t, clone.Update(t.Context(), w.Root, logTo(&said), refuse))
	return said
}

func TestUpdateBringsNewStagesAndKeepsTheStudentsFunctions(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")
	mine := "package b\n\n// T is a type.\ntype T struct{}\n\n// B is of 1b.\nfunc (t *T) B() string {\n" +
		"\treturn \"mine\"\n}\n"
	write(t, w, "kv/b/b.go", mine)
	given := "// My comment.\n\n" + string(cloneFiles[givenFile])
	write(t, w, givenFile, given)

	newer := newerClone(t, clone)
	said := update(t, newer, w)
	assert.Contains(t, string(read(t, w, updatedTest)), "A new test.")
	assert.Contains(t, string(read(t, w, "kv/d/d.go")), course.PanicText("2b", "D"), "the new stage has a stub")
	function := string(read(t, w, "kv/b/b.go"))
	assert.Contains(t, function, `return "mine"`)
	assert.NotContains(t, function, "panic")
	assert.NotContains(t, function, "solved")
	assert.NotContains(t, function, "<<<<", "git's marks of a conflict")
	assert.Contains(t, said, "-- kv/b/b.go")
	assert.Equal(t, given, string(read(t, w, givenFile)), "both have changed the same lines")
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
	reference, err := find(t, w.Root).Reference()
	require.NoError(t, err)
	assert.True(t, reference.Has("kv/d/d.go"), "the packed reference is the new one")

	assert.Contains(t, update(t, newer, w), "up to date")
}

func TestUpdateThatCannotMergeChangesNothing(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")
	changed := filepath.Join(w.Root, givenFile)
	require.NoError(t, os.WriteFile(changed, []byte("package both\n"), 0o644))
	newer := newerClone(t, clone)
	assert.ErrorContains(t, newer.Update(t.Context(), w.Root, t.Logf, refuse), "git commit", "uncommitted work")

	// The student deletes a file that the course has changed, a conflict that git can't merge.
	shell(t, w, "git rm -f "+givenFile+"; git commit -m removed")
	before := git(t, w.Root, "rev-parse", "HEAD")
	assert.ErrorContains(t, newer.Update(t.Context(), w.Root, t.Logf, refuse), "nothing was changed")
	assert.Equal(t, before, git(t, w.Root, "rev-parse", "HEAD"))
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
}

// In each case, one side removes a file that the other side changes.
func TestUpdateKeepsWhatTheStudentDidToARemovedFile(t *testing.T) {
	clone := clone(t)
	pages := overlay.Files{"doc/deleted.md": []byte("One.\n"), "doc/edited.md": []byte("Two.\n")}
	require.NoError(t, pages.WriteTo(clone.Root))
	w := made(t, clone, "1a")
	shell(t, w, "git rm doc/deleted.md kv/b/b.go")
	write(t, w, "kv/b/rewritten.go", "package b\ntype T struct{}\nfunc (*T) B() string { return `mine` }\n")
	write(t, w, "doc/edited.md", "My notes.\n")
	require.NoError(t, overlay.Files{"doc/deleted.md": []byte("New.\n"), "doc/edited.md": nil}.WriteTo(clone.Root))

	update(t, newerClone(t, clone), w)
	assert.NoFileExists(t, filepath.Join(w.Root, "doc/deleted.md"))
	assert.NoFileExists(t, filepath.Join(w.Root, "kv/b/b.go"))
	assert.Equal(t, "My notes.\n", string(read(t, w, "doc/edited.md")))
	assert.Contains(t, string(read(t, w, updatedTest)), "A new test.")
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
}

// An update that kept the old archive would leave new tests beside an old reference.
func TestUpdateNeedsTheArchivesInGit(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")
	shell(t, w, "git rm --cached "+starterFile+"; echo '*.gz' >>.gitignore")
	write(t, w, "notes.txt", "The archives are too large.\n")

	err := newerClone(t, clone).Update(t.Context(), w.Root, t.Logf, refuse)
	assert.ErrorContains(t, err, "nothing was changed")
	assert.ErrorContains(t, err, starterFile)
}

// Git writes the new starter's archive first. If it stopped there, and the student committed the
// changes, later updates would consider the workspace up to date.
func TestUpdateIsNotInterruptedWhileItWritesTheWorkspace(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")
	newer := newerClone(t, clone)

	// This git sends the signal when it is about to merge.
	realGit, err := exec.LookPath("git")
	require.NoError(t, err)
	script := "#!/bin/sh\ncase \"$*\" in *--ff-only*) kill -INT $PPID; sleep 1;; esac\nexec '" + realGit + "' \"$@\"\n"
	bin := t.TempDir()
	require.NoError(t, overlay.Files{"git": []byte(script)}.WriteTo(bin))
	t.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()

	require.NoError(t, newer.Update(ctx, w.Root, t.Logf, refuse))
	assert.Error(t, ctx.Err(), "the signal didn't arrive")
	assert.Contains(t, string(read(t, w, updatedTest)), "A new test.")
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
}

func TestUpdateNeedsAWorkspaceWithGitAndItsStarter(t *testing.T) {
	clone := clone(t)
	w := made(t, clone, "1a")

	// First the target isn't a workspace, then the source isn't a clone.
	assert.ErrorContains(t, clone.Update(t.Context(), clone.Root, t.Logf, refuse), "make update DIR=")
	assert.ErrorContains(t, w.Update(t.Context(), w.Root, t.Logf, refuse), "make update DIR=")

	// First the workspace has no repository, then it is missing the starter archive.
	require.NoError(t, os.RemoveAll(filepath.Join(w.Root, ".git")))
	assert.ErrorContains(t, clone.Update(t.Context(), w.Root, t.Logf, refuse), "git init")
	git(t, w.Root, "init", "-q")
	require.NoError(t, os.Remove(filepath.Join(w.Root, starterFile)))
	write(t, w, "mine.txt", "x")
	assert.ErrorContains(t, clone.Update(t.Context(), w.Root, t.Logf, refuse), "make start DIR=")
}

func TestOnlyProjectOneIsGuidedUnlessTheStudentAsks(t *testing.T) {
	reference := overlay.Files{
		"labs/walkthroughs/1a.md": []byte("## `A`\n\nThe steps of `A`.\n"),
		"labs/walkthroughs/2a.md": []byte("## `C`\n\nThe steps of `C`.\n"),
	}.Over(cloneFiles)
	plain, err := Files(reference, table, Setup{From: "1a"})
	require.NoError(t, err)
	assert.Contains(t, string(plain["kv/a/a.go"]), "{\n\t// The steps of A.\n\n\tpanic(")
	assert.NotContains(t, string(plain["kv/b/c.go"]), "The steps")

	guided, err := Files(reference, table, Setup{From: "1a", Guided: true})
	require.NoError(t, err)
	assert.Contains(t, string(guided["kv/b/c.go"]), "// The steps of C.")
}

func TestUpdateKeepsAWorkspaceGuided(t *testing.T) {
	clone := clone(t)
	dir := filepath.Join(t.TempDir(), "guided")
	require.NoError(t, clone.Create(t.Context(), dir, Setup{From: "1a", Guided: true}, t.Logf))
	require.NoError(t, overlay.Files{"labs/walkthroughs/2b.md": []byte("## `D`\n\nThe steps.\n")}.WriteTo(clone.Root))
	w := find(t, dir)
	update(t, newerClone(t, clone), w)
	assert.Contains(t, string(read(t, w, "kv/d/d.go")), "// The steps.")
}

// solved returns a workspace in which the student has solved 1b and 2a, which share a package.
func solved(t *testing.T, clone *Tree) *Tree {
	t.Helper()
	w := made(t, clone, "1a")
	for file, stub := range map[string]string{
		"kv/b/b.go": course.PanicText("1b", "T.B"),
		"kv/b/c.go": course.PanicText("2a", "C"),
	} {
		write(t, w, file, strings.Replace(string(read(t, w, file)), `panic("`+stub+`")`, `return "mine"`, 1))
	}
	return w
}

func TestUpdateAsksBeforeAChangedSignatureBreaksASolvedStage(t *testing.T) {
	clone := clone(t)
	w := solved(t, clone)
	require.NoError(t, overlay.Files{
		"kv/b/b.go":      bytes.Replace(cloneFiles["kv/b/b.go"], []byte("B()"), []byte("B(n int)"), 1),
		"kv/b/caller.go": []byte("package b\n\nfunc Call() string { return new(T).B(1) }\n"),
	}.WriteTo(clone.Root))
	newer := find(t, clone.Root)

	before := git(t, w.Root, "rev-parse", "HEAD")
	var said string
	assert.ErrorContains(t, newer.Update(t.Context(), w.Root, logTo(&said), refuse), "nothing was changed")
	assert.Regexp(t, `Stage 1b would not compile:\s+kv/b/caller.go:3:\d+: too many arguments`, said)
	assert.NotContains(t, said, "Stage 2a", "2a only shares the package")
	assert.Equal(t, before, git(t, w.Root, "rev-parse", "HEAD"))
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))

	require.NoError(t, newer.Update(t.Context(), w.Root, t.Logf, func() bool { return true }))
	assert.FileExists(t, filepath.Join(w.Root, "kv/b/caller.go"))
}

func TestUpdateAsksBeforeASolvedStageGetsANewStub(t *testing.T) {
	clone := clone(t)
	w := solved(t, clone)
	added := overlay.Files{"kv/b/e.go": []byte("package b\n\n// E is new.\nfunc E() {}\n")}
	require.NoError(t, added.WriteTo(clone.Root))
	stages := slices.Clone(table)
	stages[2].Functions = []course.Function{table[2].Functions[0], {File: "kv/b/e.go", Name: "E"}}
	newer, err := FindFor(clone.Root, stages)
	require.NoError(t, err)

	var said string
	assert.Error(t, newer.Update(t.Context(), w.Root, logTo(&said), refuse))
	assert.Contains(t, said, "Stage 2a would need more code from you:\n  E in kv/b/e.go")
}

func TestUpdateIsNotBlamedForAnOldCompileError(t *testing.T) {
	clone := clone(t)
	w := solved(t, clone)
	write(t, w, "kv/b/c.go", string(read(t, w, "kv/b/c.go"))+"\nvar _ = typo\n")
	said := update(t, newerClone(t, clone), w)
	assert.Regexp(t, `even without the update:\s+kv/b/c.go:.*undefined: typo`, said)
	assert.NotContains(t, said, "The course changed")
}

func TestUpdateFromAnOlderCloneAsksBeforeItRemovesStages(t *testing.T) {
	w := made(t, newerClone(t, clone(t)), "1a")
	var said string
	assert.ErrorContains(t, clone(t).Update(t.Context(), w.Root, logTo(&said), refuse), "nothing was changed")
	assert.Contains(t, said, "would remove them: 2b.")
	assert.FileExists(t, filepath.Join(w.Root, "kv/d/d.go"))
}

// shell runs commands in the workspace, with the student as the git user.
func shell(t *testing.T, w *Tree, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = w.Root
	cmd.Env = append(withoutGit(os.Environ()), "GIT_CONFIG_GLOBAL="+os.DevNull,
		"GIT_AUTHOR_NAME=me", "GIT_AUTHOR_EMAIL=me@example.com",
		"GIT_COMMITTER_NAME=me", "GIT_COMMITTER_EMAIL=me@example.com")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// rewrites lists ways to rewrite history. Several of them put the student's code into a commit
// authored by the course, or put a course commit on top of the student's code.
var rewrites = map[string]string{
	"amend the starter":     `git reset --soft $(git rev-list --max-parents=0 HEAD); git commit --amend --no-edit`,
	"amend the last commit": `echo '// more' >> kv/b/c.go; git commit -a --amend --no-edit`,
	"squash in a rebase":    `git -c sequence.editor='sed -i.old 2,\$s/^pick/fixup/' rebase -i --root`,
	"pull with rebase": `git branch -f remote $(git rev-list --max-parents=0 HEAD); git switch remote
		echo $$ > notes.txt; git add notes.txt; git commit -m notes; git switch main; git pull --rebase . remote`,
	"begin a new repository": `rm -rf .git; git init -b main; git add -A; git commit -m all`,
	"clone shallowly":        `git clone --depth 1 "file://$PWD" ../shallow; rm -rf .git; mv ../shallow/.git .git`,
	"detach HEAD":            `git switch --detach`,
}

func TestUpdateKeepsTheStudentsCodeAfterARewrittenHistory(t *testing.T) {
	for name, rewrite := range rewrites {
		for when, updatesFirst := range map[string]bool{"before any update": false, "after an update": true} {
			t.Run(name+" "+when, func(t *testing.T) {
				t.Parallel()
				clone := clone(t)
				w := solved(t, clone)
				if updatesFirst {
					require.NoError(t, overlay.Files{"doc/first.md": []byte("The first update.\n")}.WriteTo(clone.Root))
					update(t, find(t, clone.Root), w)
				}
				shell(t, w, rewrite)
				mine := string(read(t, w, "kv/b/c.go"))

				newer := newerClone(t, clone)
				update(t, newer, w)
				assert.Equal(t, mine, string(read(t, w, "kv/b/c.go")))
				assert.Contains(t, string(read(t, w, "kv/b/b.go")), `return "mine"`)
				assert.Contains(t, string(read(t, w, updatedTest)), "A new test.")
				assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
				assert.Contains(t, update(t, newer, w), "up to date")
			})
		}
	}
}

func TestUpdateAsksBeforeAFileLosesLinesOfTheStudent(t *testing.T) {
	clone := clone(t)
	page := []byte("one\ntwo\nthree\n")
	require.NoError(t, overlay.Files{"doc/old.md": page}.WriteTo(clone.Root))
	w := made(t, clone, "1a")
	write(t, w, "doc/old.md", string(page)+"my note\n")
	require.NoError(t, overlay.Files{"doc/old.md": nil, "doc/new.md": page}.WriteTo(clone.Root))

	var said string
	newer := find(t, clone.Root)
	assert.ErrorContains(t, newer.Update(t.Context(), w.Root, logTo(&said), refuse), "nothing was changed")
	assert.Contains(t, said, "doc/old.md would lose these lines that you wrote:\n  my note")
}

func TestUpdateOverwritesNoFileThatGitDoesNotWatch(t *testing.T) {
	for name, tt := range map[string]struct{ file, hide string }{
		"untracked":        {"kv/d/d.go", "true"},
		"ignored":          {"kv/d/d.go", "echo d.go >> .git/info/exclude"},
		"assume unchanged": {givenFile, "git update-index --assume-unchanged " + givenFile},
		"skip worktree":    {givenFile, "git update-index --skip-worktree " + givenFile},
	} {
		t.Run(name, func(t *testing.T) {
			clone := clone(t)
			w := made(t, clone, "1a")
			shell(t, w, tt.hide)
			require.NoError(t, overlay.Files{tt.file: []byte("// mine\n")}.WriteTo(w.Root))
			err := newerClone(t, clone).Update(t.Context(), w.Root, t.Logf, refuse)
			assert.ErrorContains(t, err, "nothing was changed")
			assert.Equal(t, "// mine\n", string(read(t, w, tt.file)))
		})
	}
}

func TestWorkspaceGetsOnlyTheCoursesOwnFiles(t *testing.T) {
	clone := clone(t)
	updated := made(t, clone, "1a")
	secret := []byte("package secret\n")
	require.NoError(t, overlay.Files{
		"midterm/pack.toml": secret, "midterm/model.go": secret, "grades/grades.csv": secret, "final.zip": secret,
		"labs/tests/1a/exam/pack.toml": secret, "labs/tests/1a/exam/a_test.go": secret,
		"labs/exam/pack.toml": secret, "labs/exam/engine/a_test.go": secret,
	}.WriteTo(clone.Root))
	shell(t, clone, "git init -q; git add -A; git rm -q --cached labs/tests/1a/exam/pack.toml labs/exam/pack.toml")
	clone = find(t, clone.Root)

	assert.Contains(t, update(t, clone, updated), "up to date")
	reference, err := made(t, clone, "1b").Reference()
	require.NoError(t, err)
	assert.NotContains(t, fmt.Sprintf("%s", reference), string(secret))
}
