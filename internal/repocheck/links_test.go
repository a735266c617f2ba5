// Checks that every file a page links to exists.

package repocheck

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// link finds the target of a Markdown link, without its anchor: doc/raft.md in
// "[Raft](doc/raft.md#log)".
var link = regexp.MustCompile(`\]\(([^)#\s]+)[^)]*\)`)

// readPages returns the text of each page in the guide and the course, keyed by path.
//
// It skips translations. "labs check" verifies that an up-to-date translation has the same links
// and commands as its English page. An outdated translation must not cause a test to fail.
func readPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{
		"*.md", "doc/*.md", "doc/*/*.md", "labs/handouts/*.md", "kv/*/*.md", "kv/*/*/*.md",
		"labs/README.md", "scheduler/README.md", "examples/README.md",
	} {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, path := range paths {
			if strings.HasSuffix(path, ".zh.md") {
				continue
			}
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			pages[path] = string(text)
		}
	}
	return pages
}

// resolve returns the path of a link's target in the tree.
func resolve(page, target string) string {
	return filepath.Join(filepath.Dir(page), filepath.FromSlash(target))
}

func TestLinksHaveTargets(t *testing.T) {
	t.Chdir(treeRoot)
	checked := 0
	for page, text := range readPages(t) {
		for _, found := range link.FindAllStringSubmatch(text, -1) {
			target := found[1]
			if strings.Contains(target, "://") {
				continue // external link
			}
			checked++
			_, err := os.Stat(resolve(page, target))
			assert.NoError(t, err, "%s links to %s, which doesn't exist", page, target)
		}
	}
	require.GreaterOrEqual(t, checked, 10) // fewer would mean the pattern is missing links
}
