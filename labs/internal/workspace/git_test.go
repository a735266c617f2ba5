// A student's git settings must not affect what Create and Update do.

package workspace

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

// usualSettings are commonly used git settings.
const usualSettings = `
[core]
	autocrlf = true
	safecrlf = true
	hooksPath = ~/hooks
[init]
	defaultBranch = odd
[commit]
	gpgSign = true
[log]
	showSignature = true
[merge]
	ff = only
	verifySignatures = true
[color]
	ui = always
[user]
	useConfigOnly = true
`

func TestSettingsOfGitBreakNeitherStartNorUpdate(t *testing.T) {
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOENV"} { // these would move with HOME
		value, err := exec.Command("go", "env", name).Output()
		require.NoError(t, err)
		t.Setenv(name, string(value[:len(value)-1]))
	}
	realGit, err := exec.LookPath("git")
	require.NoError(t, err)
	home := t.TempDir()
	require.NoError(t, overlay.Files{
		".gitconfig":       []byte(usualSettings),
		"hooks/pre-commit": []byte("#!/bin/sh\nexit 1\n"),
		"git/ignore":       []byte("*.gz\n*.json\n.vscode\n"),
		// This git treats every directory as owned by another user.
		"bin/git": fmt.Appendf(nil, "#!/bin/sh\nGIT_TEST_ASSUME_DIFFERENT_OWNER=1 exec %q \"$@\"\n", realGit),
	}.WriteTo(home))
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("PATH", filepath.Join(home, "bin")+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("GOFLAGS", "-buildvcs=false") // as make does
	t.Setenv("GIT_AUTHOR_EMAIL", "me@example.com")

	clone := clone(t)
	attributes, err := os.ReadFile("../../../.gitattributes")
	require.NoError(t, err)
	require.NoError(t, overlay.Files{".gitattributes": attributes}.WriteTo(clone.Root))
	w := made(t, clone, "1a")
	repo := repository{ctx: t.Context(), root: w.Root}
	tracked, err := repo.git("ls-files")
	require.NoError(t, err)
	for _, want := range []string{".gitattributes", recordFile, referenceFile, ".vscode/settings.json"} {
		assert.Contains(t, tracked, want)
	}

	// The student commits some work and applies the same settings to the repository itself.
	mine := "package a\n\n// A is of 1a.\nfunc A() string { return \"mine\" }\n"
	require.NoError(t, overlay.Files{"kv/a/a.go": []byte(mine)}.WriteTo(w.Root))
	_, err = repo.git("commit", "-a", "-m", "my work", "--author", "me <me@example.com>")
	require.NoError(t, err)
	_, err = repo.git("config", "include.path", filepath.Join(home, ".gitconfig"))
	require.NoError(t, err)

	update(t, newerClone(t, clone), w)
	assert.Equal(t, mine, string(read(t, w, "kv/a/a.go")))
	assert.Contains(t, string(read(t, w, updatedTest)), "// A new test.\n")
}

// workAndRun edits one file in a new workspace and adds another. Then, from those files' directory,
// it runs the lines in the workspace's README that contain the command.
func workAndRun(t *testing.T, command string) *Tree {
	w := made(t, clone(t), "1a")
	lines := regexp.MustCompile(`(.*&&\n)*.*` + command + ".*").Find(read(t, w, "README.md"))
	require.NotEmpty(t, lines)
	shell(t, w, "cd kv/a; echo '// mine' >> a.go; echo 'package a' > mine.go; "+string(lines))
	return w
}

func TestReadmeCommitsNewFiles(t *testing.T) {
	w := workAndRun(t, "git commit")
	assert.Empty(t, git(t, w.Root, "status", "--porcelain"))
}

func TestInstructorClonesWhatTheReadmePushes(t *testing.T) {
	remote := t.TempDir()
	git(t, remote, "init", "-q", "--bare")
	w := workAndRun(t, "git commit")
	guide, err := os.ReadFile("../../../doc/reference/grading.md")
	require.NoError(t, err)
	push := regexp.MustCompile(`git push URL.*`).Find(read(t, w, "README.md"))
	fetch := regexp.MustCompile(`git clone .*URL \.\./alice`).Find(guide)

	shell(t, w, strings.ReplaceAll(fmt.Sprintf("%s && %s", push, fetch), "URL", remote))
	collected := find(t, filepath.Join(w.Root, "../alice"))
	for _, name := range []string{"kv/a/a.go", "kv/a/mine.go"} {
		assert.Equal(t, read(t, w, name), read(t, collected, name), name)
	}
}

// madeInRepository creates a workspace inside another repository and returns what Create logged.
func madeInRepository(t *testing.T, clone *Tree) (w *Tree, said string) {
	t.Helper()
	outer := t.TempDir()
	git(t, outer, "init", "-q")
	dir := filepath.Join(outer, "mine")
	require.NoError(t, clone.Create(t.Context(), dir, Setup{From: "1a"}, logTo(&said)))
	return find(t, dir), said
}

func TestCreateWarnsInsideAnotherRepository(t *testing.T) {
	_, said := madeInRepository(t, clone(t))
	assert.Contains(t, said, "Pushing that repository won't include your work")
}

func TestCreateDoesNotWarnOutsideRepositories(t *testing.T) {
	var said string
	require.NoError(t, clone(t).Create(t.Context(), t.TempDir(), Setup{From: "1a"}, logTo(&said)))
	assert.NotContains(t, said, "warning")
}

func TestUpdateWithoutOwnRepositoryNamesARemedyThatWorks(t *testing.T) {
	clone := clone(t)
	w, _ := madeInRepository(t, clone)
	require.NoError(t, os.RemoveAll(filepath.Join(w.Root, ".git")))
	newer := newerClone(t, clone)
	err := newer.Update(t.Context(), w.Root, t.Logf, refuse)
	require.ErrorContains(t, err, "the workspace has no .git folder")

	shell(t, w, regexp.MustCompile(`git init.*'`).FindString(err.Error()))
	update(t, newer, w)
	assert.Contains(t, string(read(t, w, updatedTest)), "A new test.")
}
