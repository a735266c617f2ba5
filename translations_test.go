// Translations say which version of the English page they follow.

package tinykv_test

import (
	"crypto/sha1"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// blobID returns the start of the name that git gives to a text. So git can show what has changed since a recorded version.
func blobID(text string) string {
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(text), text)))[:12]
}

// untranslated finds what a translation must keep: the targets of links, the commands and the figures at the end of a table's row.
var untranslated = regexp.MustCompile(`(?m)\]\([^)]*\)|\bmake \w+( [A-Z]+=[\w./]+)+|\| [\d,–]+ \|$`)

func TestTranslationsAreUpToDate(t *testing.T) {
	pages, checked := readPages(t), 0
	for name, text := range pages {
		base, isTranslation := strings.CutSuffix(name, ".zh.md")
		if !isTranslation {
			continue
		}
		checked++
		source := base + ".md"
		first, _, _ := strings.Cut(text, "\n")
		want := fmt.Sprintf("<!-- translated from %s, version %s -->", filepath.Base(source), blobID(pages[source]))
		if first != want {
			old := regexp.MustCompile(`[0-9a-f]{12}`).FindString(first)
			t.Errorf("%[1]s is out of date.\n1. See what has changed:  git diff %[2]s %[3]s\n2. Make the same change in %[1]s.\n"+
				"3. Replace its first line by:\n%[4]s", name, old, source, want)
			continue
		}
		assert.ElementsMatch(t, untranslated.FindAllString(strings.ReplaceAll(pages[source], ".zh.md", ".md"), -1),
			untranslated.FindAllString(strings.ReplaceAll(text, ".zh.md", ".md"), -1), "%s and %s differ in links, commands or figures", source, name)
	}
	require.GreaterOrEqual(t, checked, 2)
}
