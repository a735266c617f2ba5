// Tests that the code names its invariants exactly as the list in doc.go does.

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

// invariants returns the names listed in doc.go.
func invariants(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	_, list, _ := strings.Cut(string(text), "// # Invariants\n")
	list, _, _ = strings.Cut(list, "// # ")
	// A list entry consists of "//", a tab, a name such as "one-answer", and a space.
	entry := regexp.MustCompile(`(?m)^//\t([a-z-]+) `)
	for _, match := range entry.FindAllStringSubmatch(list, -1) {
		names = append(names, match[1])
	}
	require.GreaterOrEqual(t, len(names), 30)
	return names
}

// The test searches the source files for invariant names and looks each one up in the list. This
// catches misspellings and alternative names for the same invariant.
func TestAllChecksUseTheListedNames(t *testing.T) {
	listed := append(invariants(t), "panic") // package simkit reports a panic under this name

	// Each file pattern maps to a regular expression that captures the names in those files. The
	// first captures fresh in r.fail("fresh", ...). The last captures the key of a map entry whose
	// value is a call to Headline.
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
