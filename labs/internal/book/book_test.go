// Tests of Build. Most build a small tree in memory and inspect the HTML of its pages.

package book

import (
	"bytes"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// smallTree returns a tree with a few pages. changes maps paths to the contents of files that are
// added to the tree or replace its pages.
func smallTree(changes map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	pages := map[string]string{
		"README.md": "# Home\n\n[The guide](doc/README.md)\n",
		"doc/README.md": "# Guide\n\n## Operations\n\n[First](first.md)\n\n## Architecture\n" +
			"\n[Second](second.md)\n",
		"doc/first.md":            "# First\n",
		"doc/second.md":           "# Second\n\n## Elections\n\nA quorum elects a leader.\n",
		"labs/handouts/README.md": "# Course\n",
		"labs/handouts/1a.md":     "# 1a\n",
		"doc/unlisted.md":         "# Unlisted\n",
	}
	for name, text := range changes {
		pages[name] = text
	}
	for name, text := range pages {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

// build returns the site for smallTree(changes), which must not have any dead links.
func build(t *testing.T, changes map[string]string) Files {
	t.Helper()
	pages, err := Build(smallTree(changes))
	require.NoError(t, err)
	return pages
}

func TestWholeTreeHasNoDeadLinks(t *testing.T) {
	pages, err := builtPages()
	require.NoError(t, err)
	assert.Contains(t, pages, "index.html")
}

func TestExportOverwritesOnlyAnEarlierExport(t *testing.T) {
	site := build(t, nil)
	for _, name := range []string{"index.html", "style.css", Module} {
		dir := t.TempDir()
		require.NoError(t, Files{name: []byte("mine")}.WriteTo(dir))
		assert.ErrorContains(t, site.CheckExport(dir), name+" exists")
	}

	dir := t.TempDir()
	require.NoError(t, Files{"CNAME": []byte("mine")}.WriteTo(dir))
	assert.NoError(t, site.CheckExport(dir), "the first export")
	require.NoError(t, site.WriteTo(dir))
	assert.NoError(t, site.CheckExport(dir), "the second export")
}

// link matches a link on a page and captures its target, without the anchor.
var link = regexp.MustCompile(`<a [^>]*href="([^"#:]+)["#]`)

// linksOf returns the files in site that page links to.
func linksOf(site Files, page string) (targets []string) {
	for _, match := range link.FindAllSubmatch(site[page], -1) {
		targets = append(targets, path.Join(path.Dir(page), string(match[1])))
	}
	return targets
}

// A link to a Markdown file's source has a target that exists, so Build can't detect that mistake.
func TestEachLinkToAMarkdownFileLeadsToARenderedPage(t *testing.T) {
	site, err := builtPages()
	require.NoError(t, err)
	targets := map[string]string{} // maps a target to a page that links to it
	for page := range site {
		for _, target := range linksOf(site, page) {
			targets[target] = page
		}
	}
	require.Contains(t, targets, "source/scheduler/README.md.html")
	for target, page := range targets {
		content, exists := site[target]
		assert.True(t, exists && path.Ext(target) != ".md", "%s links to %s", page, target)
		if source, ok := strings.CutSuffix(target, ".md.html"); ok {
			_, source, _ = strings.Cut(source, "source/")
			assert.False(t, isPage(source+".md"), "%s links to a copy of the chapter %s", page, source)
			assert.False(t, bytes.Contains(content, []byte(`id="L1"`)), "%s links to the raw %s", page, target)
		}
	}
}

func TestLinksOfAMarkdownFileOutsideTheGuideAreFollowed(t *testing.T) {
	pages := build(t, map[string]string{
		"doc/first.md":   "[raft](../raft/README.md)\n",
		"raft/README.md": "# Raft\n\n[guide](../doc/second.md) [notes](notes.md)\n",
		"raft/notes.md":  "*Notes*\n",
	})
	targets := linksOf(pages, "source/raft/README.md.html")
	assert.Subset(t, targets, []string{"doc/second.html", "source/raft/notes.md.html"})
	assert.Contains(t, string(pages["source/raft/notes.md.html"]), "<em>Notes</em>")
}

func TestOnlySourceFilesWithSolutionsHaveAWarning(t *testing.T) {
	const warning = `class="spoiler"`
	for file, warns := range map[string]bool{
		"raft/replication.go":      true,
		"labs/walkthroughs/2ab.md": true,
		"labs/mutants/2ab.toml":    true,
		"raft/types.go":            false,
	} {
		pages := build(t, map[string]string{file: "text\n", "README.md": "[file](" + file + ")\n"})
		assert.Equal(t, warns, bytes.Contains(pages[sourceURL(file, false)], []byte(warning)), file)
	}
}

func TestAbbreviationsComeFromTheGlossary(t *testing.T) {
	const text = "- **lock**: a mark (TTL).\n- **time to live (TTL)**: a limit.\n" +
		"- **two-phase commit**（两阶段提交，2PC）：协议\n"
	want := map[string][]string{"ttl": {"time to live"}, "2pc": {"two-phase commit", "两阶段提交"}}
	assert.Equal(t, want, abbreviations(text))
}

func TestFrontPageHasTheFirstChallengeAndNoAdviceToOpenTheBook(t *testing.T) {
	pages, err := builtPages()
	require.NoError(t, err)
	for name, list := range map[string]string{"index.html": "", "zh/index.html": "../zh/"} {
		page := string(pages[name])
		next := `data-next="` + list + `doc/architecture/challenges.html#2aa-counted-twice"`
		assert.True(t, strings.Contains(page, next), "%s lacks %s", name, next)
		assert.False(t, strings.Contains(page, "make book"), name)
	}
}

func TestLinkToAPageInAFolderOfTheGuideOpensThatPage(t *testing.T) {
	pages := build(t, map[string]string{
		"doc/testing/seeds.md": "# Seeds\n",
		"doc/first.md":         "# First\n\n[seeds](testing/seeds.md#replay) [all](testing)\n",
	})
	assert.Contains(t, string(pages["doc/first.html"]), `href="../doc/testing/seeds.html#replay"`)
	assert.Contains(t, string(pages["source/doc/testing/index.html"]), `href="../../../doc/testing/seeds.html"`)
}

func TestBookShowsItsOwnVersionOfAPassage(t *testing.T) {
	pages := build(t, map[string]string{
		"doc/first.md": "A <!-- book: new -->old<!-- /book --> word.<!-- book: --> Gone.<!-- /book -->\n",
	})
	assert.Contains(t, string(pages["doc/first.html"]), "<p>A new word.</p>")
}

func TestOnlyALongPageHasATableOfContents(t *testing.T) {
	const short = "# First\n\n## One\n\n### Detail\n\n## Two\n\n## Three\n\n"
	assert.NotContains(t, menuOf(build(t, map[string]string{"doc/first.md": short})["doc/first.html"]), "One")
	long := build(t, map[string]string{"doc/first.md": short + strings.Repeat("word ", 1000)})["doc/first.html"]
	assert.Contains(t, menuOf(long), "First One Two Three")
	assert.Contains(t, string(long), `<a href="#two">Two</a>`)
}

func TestChallengesAreAtTheTopOfTheMenu(t *testing.T) {
	pages := build(t, map[string]string{challengeList: "# Challenges\n"})
	assert.Regexp(t, `^Home Challenges \* The course`, menuOf(pages["index.html"]))
}

func TestEachLanguageHasAllLabels(t *testing.T) {
	for _, l := range append([]language{english}, translations...) {
		labels := []string{l.Previous, l.Next, l.Search, l.Menu, l.Sections, l.Skip, l.Copy, l.Copied}
		labels = append(labels, l.NextChallenge, l.ToCourse, l.NoMatch, l.NoIndex, l.Spoiler, l.StageSpoiler)
		assert.NotContains(t, labels, "", l.Code)
	}
}

func TestDeadLinkIsAnErrorThatNamesThePage(t *testing.T) {
	_, err := Build(smallTree(map[string]string{"doc/first.md": "# First\n\n[gone](gone.md)\n"}))
	assert.ErrorContains(t, err, "doc/first.md links to gone.md")
}

func TestWalkthroughIsFoldedInItsHandoutAndHiddenFromTheSearch(t *testing.T) {
	pages := build(t, map[string]string{
		"labs/handouts/1a.md":     "# 1a\n\n## Hints\n\n## Optional\n\nA bonus.\n",
		"labs/walkthroughs/1a.md": "## `EncodeKey`\n\nBegin with the prefix.\n",
	})
	assert.Regexp(t, `(?s)Hints</h2>.*<summary>EncodeKey</summary>\s*<p>Begin with the prefix.*</details>.*Optional`,
		string(pages["labs/handouts/1a.html"]))
	assert.NotContains(t, string(pages["search.js"]), "the prefix")
	assert.Contains(t, string(pages["search.js"]), "A bonus")
}

// menuOf returns the words in a page's menu, with an asterisk before each open part.
func menuOf(page []byte) string {
	_, nav, _ := strings.Cut(string(page), "<nav>")
	nav, _, _ = strings.Cut(nav, "</nav>")
	nav = strings.NewReplacer("<details open>", "*", "</summary>", ":").Replace(nav)
	withoutTags := tag.ReplaceAllString(nav, " ")
	return strings.Join(strings.Fields(withoutTags), " ")
}

func TestCourseComesFirstAndTheGuideGroupsTheRest(t *testing.T) {
	assert.Equal(t, "Home * The course: Course 1a Architecture: Guide Second Operations: First Reference: Unlisted",
		menuOf(build(t, nil)["index.html"]))
}

func TestMenuOpensThePartOfThePage(t *testing.T) {
	assert.Equal(t, "Home The course: Course 1a Architecture: Guide Second * Operations: First Reference: Unlisted",
		menuOf(build(t, nil)["doc/first.html"]))
}

func TestPictureInHTMLIsCopied(t *testing.T) {
	pages := build(t, map[string]string{"doc/a.png": "light", "doc/b.png": "dark",
		"doc/first.md": `<picture><source srcset="b.png" media="print"><img src="a.png"></picture>`})
	assert.Contains(t, string(pages["doc/first.html"]),
		`<source srcset="../doc/b.png" media="print"><img src="../doc/a.png">`)
	assert.Equal(t, "dark", string(pages["doc/b.png"]))
}

func TestLinkedSourceFileGetsAPage(t *testing.T) {
	pages := build(t, map[string]string{
		"raft/log.go":  "package raft\n",
		"doc/first.md": "# First\n\n[the log](../raft/log.go#L1)\n",
	})
	assert.Contains(t, string(pages["doc/first.html"]), `href="../source/raft/log.go.html#L1"`)
	assert.Contains(t, string(pages["source/raft/log.go.html"]), `id="L1"`)
}

func TestLinkedDirectoryListsItsFiles(t *testing.T) {
	pages := build(t, map[string]string{
		"raft/log.go":  "package raft\n",
		"doc/first.md": "# First\n\n[raft](../raft)\n",
	})
	assert.Contains(t, string(pages["source/raft/index.html"]), `<a href="log.go.html">log.go</a>`)
	assert.Contains(t, pages, "source/raft/log.go.html")
}

func TestHintsStayFolded(t *testing.T) {
	pages := build(t, map[string]string{
		"labs/handouts/1a.md": "# 1a\n\n<details><summary>Nudge</summary>\n\nLook at `seek`.\n\n</details>\n",
	})
	page := string(pages["labs/handouts/1a.html"])
	assert.Contains(t, page, "<details><summary>Nudge</summary>")
	assert.Contains(t, page, "<code>seek</code>")
}

func TestSearchFindsSections(t *testing.T) {
	index := string(build(t, nil)["search.js"])
	assert.Contains(t, index,
		`{"u":"doc/second.html#elections","p":"Second","h":"Elections","t":"A quorum elects a leader."}`)
}

func TestTranslationGetsItsOwnDirectory(t *testing.T) {
	pages := build(t, map[string]string{"doc/first.zh.md": "# 第一\n"})
	assert.Contains(t, string(pages["zh/doc/first.html"]), "第一</h1>")
	assert.Contains(t, menuOf(pages["zh/index.html"]), "部署与运维: 第一 参考: Unlisted")
	assert.Contains(t, string(pages["zh/doc/second.html"]), "本页暂无中文版") // the note on an untranslated page
	assert.Contains(t, string(pages["doc/first.html"]), `href="../zh/doc/first.html">中文</a>`)
}

func TestLinksBetweenTranslationsLeadToTheirPages(t *testing.T) {
	pages := build(t, map[string]string{
		"README.md":       "[other](README.zh.md)",
		"README.zh.md":    "[other](README.md) [first](doc/first.zh.md)",
		"doc/first.zh.md": "",
	})
	assert.Contains(t, string(pages["index.html"]), `<a href="zh/index.html">other</a>`)
	assert.Contains(t, string(pages["zh/index.html"]),
		`<a href="../index.html">other</a> <a href="../zh/doc/first.html">first</a>`)
}

func TestWithoutTranslationsThereIsOneLanguage(t *testing.T) {
	for name := range build(t, nil) {
		assert.False(t, strings.HasPrefix(name, "zh/"), name)
	}
}

func TestDiagramIsDrawn(t *testing.T) {
	drawing := draw("a ─► b\n")
	assert.Contains(t, drawing, `width="48" height="18"`) // one row of six cells, each 8 by 18 pixels
	assert.Contains(t, drawing, ">a</text>")
	assert.Contains(t, drawing, ">b</text>")
	assert.NotContains(t, drawing, "─")
}

func TestTextWithoutLinesStaysText(t *testing.T) {
	pages := build(t, map[string]string{"doc/first.md": "# First\n\n```\nleader 1/1 2/1\n```\n"})
	page := string(pages["doc/first.html"])
	assert.Contains(t, page, "<pre>leader 1/1 2/1\n</pre>")
}

func TestPageWithCRLFLooksTheSame(t *testing.T) {
	const page = "# First\n\n```console\none> get a\n1\n```\n"
	saved := build(t, map[string]string{"doc/first.md": strings.ReplaceAll(page, "\n", "\r\n")})
	assert.Equal(t, build(t, map[string]string{"doc/first.md": page})["doc/first.html"], saved["doc/first.html"])
}
