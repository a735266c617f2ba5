// The list of invariants in doc.go.

package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// invariants returns the names that doc.go lists.
func invariants(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	_, list, _ := strings.Cut(string(text), "// # Invariants\n")
	list, _, _ = strings.Cut(list, "// # ")
	for _, match := range regexp.MustCompile(`(?m)^//\t([a-z-]+) `).FindAllStringSubmatch(list, -1) {
		names = append(names, match[1])
	}
	require.GreaterOrEqual(t, len(names), 30)
	return names
}

// A second name for an invariant would be missing in the list, and so would a misspelled one.
func TestAllChecksUseTheListedNames(t *testing.T) {
	listed := append(invariants(t), "panic") // package simkit reports a panic under this name
	for pattern, naming := range map[string]string{
		"*.go":                                  `\.(?:fail|await)\("([^"]+)"`,
		"regionmodel/*.go":                      `violation\("([^"]+)"`,
		"../../labs/tests/storemodel/*.go":      `(?:Invariant|named|tickUntil)\("([^"]+)"`,
		"../../labs/tests/*/simulation_test.go": `"([^"]+)": +\w+\.Headline\(\)`,
	} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		uses := 0
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, match := range regexp.MustCompile(naming).FindAllStringSubmatch(string(text), -1) {
				assert.Contains(t, listed, match[1], "%s names an invariant that doc.go doesn't list", file)
				uses++
			}
		}
		assert.NotZero(t, uses, pattern)
	}
}
