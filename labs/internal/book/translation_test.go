package book

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/translation"
	"tinykv/labs/scene"
)

// firstPage is the English text of doc/first.md at the time it was translated.
const firstPage = "# First\n\n[Second](second.md)\n"

// withTranslation returns doc/first.md and its Chinese translation, with the given contents. The
// translation says it is based on firstPage, so it is outdated unless english equals firstPage.
func withTranslation(english, chinese string) map[string]string {
	stamp := "<!-- translated from first.md, version " + translation.Version([]byte(firstPage)) + " -->\n"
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
	assert.Contains(t, warnings[0], "git diff "+translation.Version([]byte(firstPage))+" doc/first.md")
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

// withScene returns a translated page with a one-step scene, and the scene's translation.
func withScene(sentence, captions string) map[string]string {
	const picture = "\n![](../labs/handouts/scenes/vote.svg)\n"
	figure := scene.Figure{Title: "A vote", Steps: []scene.Step{{Number: 1, Sentence: sentence}}}
	english := firstPage + picture
	stamp := "<!-- translated from first.md, version " + translation.Version([]byte(english)) + " -->\n"
	return map[string]string{
		"doc/first.md":                  english,
		"doc/first.zh.md":               stamp + "# 第一\n\n[第二](second.md)\n" + picture,
		"labs/handouts/scenes/vote.svg": string(figure.SVG()),
		"labs/handouts/scenes/vote.zh":  captions,
	}
}

const voteCaptions = "A vote\n投票\n\nNode 1 wins.\n节点 1 当选。\n"

func TestSceneHasTheCaptionsOfTheReadersLanguage(t *testing.T) {
	files := withScene("Node 1 wins.", voteCaptions)
	warnings, _ := CheckTranslations(smallTree(files))
	assert.Empty(t, warnings)
	pages := build(t, files)
	assert.Contains(t, string(pages["zh/doc/first.html"]), "<span>节点 1 当选。</span>")
	assert.Contains(t, string(pages["doc/first.html"]), "<span>Node 1 wins.</span>")
}

func TestChangedCaptionIsOnlyAWarning(t *testing.T) {
	warnings, problems := CheckTranslations(smallTree(withScene("Node 2 wins.", voteCaptions)))
	assert.Empty(t, problems)
	require.Len(t, warnings, 1)
	assert.Contains(t, warnings[0], "its translation below it: Node 2 wins.")
	assert.Contains(t, warnings[0], "Delete this line and its translation: Node 1 wins.")
}

// problemsOf returns the problems in a tree where doc/first.md has an up-to-date translation.
func problemsOf(english, chinese, second string) []string {
	stamp := "<!-- translated from first.md, version " + translation.Version([]byte(english)) + " -->\n"
	_, problems := CheckTranslations(smallTree(map[string]string{
		"doc/first.md": english, "doc/first.zh.md": stamp + chinese, "doc/second.md": second,
	}))
	return problems
}

func TestCurrentTranslationKeepsCommandsRulesHintsAndPictures(t *testing.T) {
	const shared = "[a](second.md) ![b](b.svg) `make hint STAGE=1a` INV-1a.2\n\n```sh\nmake project1a\n```\n\n"
	const english = "# 1a. First\n\n" + shared + "## Hints\n\n### Hint 1a.1: Why?\n\n" +
		"<details><summary>Nudge</summary>a</details>\n<details><summary>Idea</summary>b</details>\n"
	const chinese = "# 1a. 第一\n\n" + shared + "## 提示\n\n### 提示 1a.1：为什么？\n\n" +
		"<details><summary>启发</summary>a</details>\n<details><summary>思路</summary>b</details>\n"
	require.Empty(t, problemsOf(english, chinese, ""))

	for _, c := range []struct{ old, new, differsIn string }{
		{"[a](second.md)", "", "links and pictures"},
		{"b.svg", "c.svg", "links and pictures"},
		{"STAGE=1a", "STAGE=1b", "commands"},
		{"project1a", "project1", "code blocks"},
		{"INV-1a.2", "INV-1a.3", "rules"},
		{"提示 1a.1", "提示 1a.2", "hints"},
		{"思路", "想法", "hints"},
	} {
		problems := problemsOf(english, strings.Replace(chinese, c.old, c.new, 1), "")
		require.Len(t, problems, 1, "%q in place of %q", c.new, c.old)
		assert.Contains(t, problems[0], "doc/first.md and doc/first.zh.md differ in their "+c.differsIn)
	}
}

func TestLinkMustReachItsAnchorInEveryLanguage(t *testing.T) {
	const english, link = "# First\n\n## The tasks\n", "[tasks](first.md#the-tasks)\n"
	assert.Empty(t, problemsOf(english, "# 第一\n\n<a id=\"the-tasks\"></a>\n\n## 任务\n", link))

	problems := problemsOf(english, "# 第一\n\n## 任务\n", link)
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0], "doc/second.md links to #the-tasks, which doesn't exist in doc/first.zh.md")

	problems = problemsOf(english, "# 第一\n\n## 任务\n", "[gone](#gone)\n")
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0], "doc/second.md links to #gone, which doesn't exist in doc/second.md")
}

func TestOutdatedTranslationMayLackAnAnchor(t *testing.T) {
	pages := withTranslation("# First\n\n## New\n", "# 第一\n")
	pages["doc/second.md"] = "[new](first.md#new)\n"
	_, problems := CheckTranslations(smallTree(pages))
	assert.Empty(t, problems)
}
