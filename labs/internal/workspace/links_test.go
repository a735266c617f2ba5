package workspace

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// One dead link would make the book of every workspace fail.
func TestPagesLinkOnlyToWhatAWorkspaceHas(t *testing.T) {
	files, err := tracked("../../..")
	require.NoError(t, err)
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return !IsHandedOut(name) && name != "README.md" })
	require.True(t, files.Has("doc/README.md"))
	names, link := files.Paths(), regexp.MustCompile(`\]\(([^)#:\s]+)[#)]`)
	for page, text := range files {
		if path.Ext(page) != ".md" || !strings.HasPrefix(page, "doc/") && !strings.HasPrefix(page, "labs/handouts/") {
			continue
		}
		for _, found := range link.FindAllSubmatch(text, -1) {
			target := path.Join(path.Dir(page), string(found[1]))
			inside := func(name string) bool { return strings.HasPrefix(name, target+"/") }
			assert.True(t, files.Has(target) || slices.ContainsFunc(names, inside), "%s links to %s, which a workspace lacks: name it without a link", page, target)
		}
	}
}
