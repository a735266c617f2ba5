package book

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// firstPage is the English text of doc/first.md at the time of its translation.
const firstPage = "# First\n\n[Second](second.md)\n"

// withTranslation returns doc/first.md and its Chinese translation, with the given texts. The
// translation says that it follows firstPage, so it is outdated unless english is firstPage.
func withTranslation(english, chinese string) map[string]string {
	stamp := "<!-- translated from first.md, version " + versionOf([]byte(firstPage)) + " -->\n"
	return map[string]string{"doc/first.md": english, "doc/first.zh.md": stamp + chinese}
}

func TestCurrentTranslationHasNoWarningAndNoNote(t *testing.T) {
	pages := withTranslation(firstPage, "# 第一\n\n[第二](second.md)\n")
	warnings, problems := CheckTranslations(smallTree(pages))
	assert.Empty(t, warnings)
	assert.Empty(t, problems)
	assert.NotContains(t, string(build(t, pages)["zh/doc/first.html"]), `class="note"`)
}

func TestOutdatedTranslationIsOnlyAWarning(t *testing.T) {
	pages := withTranslation("# First\n", "[第二](second.md)\n")
	warnings, problems := CheckTranslations(smallTree(pages))
	assert.Empty(t, problems)
	require.Len(t, warnings, 1)
	assert.Contains(t, warnings[0], "git diff "+versionOf([]byte(firstPage))+" doc/first.md")
}

func TestBookLeadsFromAnOutdatedTranslationToTheEnglishPage(t *testing.T) {
	pages := build(t, withTranslation("# First\n", "# 第一\n"))
	assert.Contains(t, string(pages["zh/doc/first.html"]), `可能已过时。 <a href="../../doc/first.html">`)
	assert.NotContains(t, string(pages["doc/first.html"]), `class="note"`)
}

func TestDeadLinkOfAnOutdatedTranslationIsNoError(t *testing.T) {
	_, err := Build(smallTree(withTranslation("# First\n", "[第三](third.md)\n")))
	assert.NoError(t, err)
}

func TestCurrentTranslationKeepsTheLinks(t *testing.T) {
	pages := withTranslation(firstPage, "# 第一\n") // the translation lacks the link to second.md
	_, problems := CheckTranslations(smallTree(pages))
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0], "doc/first.md and doc/first.zh.md differ")
}
