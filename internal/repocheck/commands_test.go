// Readers must be able to paste our commands into any shell. Interactive zsh, the default on macOS,
// treats # as an ordinary argument.

package repocheck

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// shellCommand recognizes a command outside an "sh" block by its program name. The line may be
	// part of a code block in a Go comment.
	shellCommand = regexp.MustCompile(`^(?://\t)?\s*(?:\$ )?(?:[A-Z_]+=\S* )*` +
		`(?:make|go (?:build|run|test|tool|vet)|git|cd|docker|curl|etcdctl|tinykv|(?:\./|bin/|\.ci/)\S+) `)
	quoted = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	// remark matches a shell comment or an explanation in a second column.
	remark = regexp.MustCompile(`(?:^|\s)#|\S  +[\pL(]`)
)

// commentedCommands searches a page or Go file and returns the commands that have a comment.
func commentedCommands(text string) (found []string) {
	inShellBlock := false
	for line := range strings.SplitSeq(text, "\n") {
		if info, ok := strings.CutPrefix(strings.TrimSpace(line), "```"); ok {
			inShellBlock = info == "sh" || strings.HasPrefix(info, "sh ")
			continue
		}
		isCommand := inShellBlock || shellCommand.MatchString(line)
		if isCommand && remark.MatchString(quoted.ReplaceAllString(line, "''")) {
			found = append(found, line)
		}
	}
	return found
}

func TestStyleOfCommands(t *testing.T) {
	t.Chdir(treeRoot)
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || entry.Name() == "testdata") {
			return filepath.SkipDir
		}
		if ext := filepath.Ext(path); ext != ".md" && ext != ".go" || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		for _, line := range commentedCommands(readFile(t, path)) {
			// This page requires Bash, and each block starts by naming the machines it runs on.
			namesMachines := path == "doc/operations/deployment.md" && strings.HasPrefix(line, "# on ")
			assert.True(t, namesMachines, "%s: move the comment into the text around the command: %s", path, line)
		}
		return nil
	})
	require.NoError(t, err)
}

func TestStyleCheckFindsCommentedCommands(t *testing.T) {
	for text, faults := range map[string]int{
		"```sh\nmongosh # connect\n```":         1,
		"```sh fails\n# first\nmake test\n```":  1,
		"```\nmake status    your points\n```":  1,
		"    SEED=7 go test ./raft # one seed":  1,
		"//\tgo run ./ycsb    (a single store)": 1,
		"```sh\necho 'a # b' $#\n```\n# Title":  0,
		"```toml\npoints = 5 # of 100\n```":     0,
	} {
		assert.Len(t, commentedCommands(text), faults, text)
	}
}
