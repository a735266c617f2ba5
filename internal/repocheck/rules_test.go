// Each stage rule is written twice: in the handout and in the test that prints it.

package repocheck

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
)

var (
	// ruleInHandout matches an item in a handout's "Rules" section, capturing its ID and text.
	ruleInHandout = regexp.MustCompile(`(?m)^- \*\*(INV-[\w.]+)\*\* (.*(?:\n  +.*)*)`)

	// ruleInCode matches an explain.Rule, capturing its ID and the string literals that form its
	// text.
	ruleInCode = regexp.MustCompile(`ID: +"(INV-[\w.]+)",\s*Says: +((?:"(?:[^"\\]|\\.)*"[\s+]*)+)`)

	word = regexp.MustCompile(`[a-z0-9]+`)
)

// A handout may add details after the text that a failing test prints.
func TestFailedTestsPrintTheRulesOfTheHandouts(t *testing.T) {
	t.Chdir(treeRoot)
	printed := printedRules(t)
	require.NotEmpty(t, printed)
	for _, stage := range course.Stages() {
		for _, rule := range ruleInHandout.FindAllStringSubmatch(readFile(t, stage.Handout), -1) {
			id, text := rule[1], rule[2]
			says, found := printed[id]
			if assert.True(t, found, "no test declares %s of %s", id, stage.Handout) {
				assert.True(t, strings.HasPrefix(onlyWords(text), onlyWords(says)),
					"%s differs.\nhandout: %s\ntest:    %s", id, text, says)
			}
		}
	}
}

// printedRules returns the text of each explain.Rule in the tree, keyed by ID.
func printedRules(t *testing.T) map[string]string {
	rules := map[string]string{}
	for _, root := range []string{gradedTests, "internal/explain", "kv"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" {
				return err
			}
			for _, rule := range ruleInCode.FindAllStringSubmatch(readFile(t, path), -1) {
				rules[rule[1]] = rule[2]
			}
			return nil
		})
		require.NoError(t, err)
	}
	return rules
}

// onlyWords strips what differs between Markdown and Go: case, punctuation and line breaks.
func onlyWords(text string) string {
	return strings.Join(word.FindAllString(strings.ToLower(text), -1), " ")
}
