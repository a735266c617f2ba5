package book

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// smallTree returns a tree with the required pages, and applies changes to it.
func smallTree(changes map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	pages := map[string]string{
		"README.md":                "# Home\n\n[The guide](doc/README.md)\n",
		"doc/README.md":            "# Guide\n\n[Second](second.md) [First](first.md)\n",
		"doc/first.md":             "# First\n",
		"doc/second.md":            "# Second\n\n## Elections\n\nA quorum elects a leader.\n",
		"labs/handouts/README.md":  "# Course\n",
		"labs/handouts/1a.md":      "# 1a\n",
		"labs/handouts/unknown.md": "# Not in the course\n",
	}
	for name, text := range changes {
		pages[name] = text
	}
	for name, text := range pages {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

func build(t *testing.T, changes map[string]string) Files {
	t.Helper()
	pages, err := Build(smallTree(changes))
	require.NoError(t, err)
	return pages
}

func TestWholeTreeHasNoDeadLinks(t *testing.T) {
	pages, err := Build(os.DirFS("../../.."))
	require.NoError(t, err)
	assert.Contains(t, pages, "index.html")
}

func TestDeadLinkIsAnErrorThatNamesThePage(t *testing.T) {
	_, err := Build(smallTree(map[string]string{"doc/first.md": "# First\n\n[gone](gone.md)\n"}))
	assert.ErrorContains(t, err, "doc/first.md links to gone.md")
}

func TestPagesFollowTheLinksOfTheGuide(t *testing.T) {
	pages := build(t, nil)
	assert.Contains(t, string(pages["doc/README.html"]), `<a rel="next" href="../doc/second.html">`)
	assert.Contains(t, string(pages["doc/second.html"]), `<a rel="next" href="../doc/first.html">`)
	assert.Contains(t, string(pages["doc/first.html"]), `<a rel="next" href="../labs/handouts/README.html">`)
}

func TestLinkedSourceFileGetsAPage(t *testing.T) {
	pages := build(t, map[string]string{"raft/log.go": "package raft\n", "doc/first.md": "# First\n\n[the log](../raft/log.go#L1)\n"})
	assert.Contains(t, string(pages["doc/first.html"]), `href="../source/raft/log.go.html#L1"`)
	assert.Contains(t, string(pages["source/raft/log.go.html"]), `id="L1"`)
}

func TestLinkedDirectoryListsItsFiles(t *testing.T) {
	pages := build(t, map[string]string{"raft/log.go": "package raft\n", "doc/first.md": "# First\n\n[raft](../raft)\n"})
	assert.Contains(t, string(pages["source/raft/index.html"]), `<a href="log.go.html">log.go</a>`)
	assert.Contains(t, pages, "source/raft/log.go.html")
}

func TestHintsStayFolded(t *testing.T) {
	pages := build(t, map[string]string{"labs/handouts/1a.md": "# 1a\n\n<details><summary>Nudge</summary>\n\nLook at `seek`.\n\n</details>\n"})
	page := string(pages["labs/handouts/1a.html"])
	assert.Contains(t, page, "<details><summary>Nudge</summary>")
	assert.Contains(t, page, "<code>seek</code>")
}

func TestSearchFindsSections(t *testing.T) {
	index := string(build(t, nil)["search.js"])
	assert.Contains(t, index, `{"u":"doc/second.html#elections","p":"Second","h":"Elections","t":"A quorum elects a leader."}`)
}

func TestTranslationGetsItsOwnDirectory(t *testing.T) {
	pages := build(t, map[string]string{"doc/first.de.md": "# Erste\n"})
	assert.Contains(t, string(pages["de/doc/first.html"]), "<h1 id=\"erste\">Erste</h1>")
	assert.Contains(t, string(pages["de/doc/second.html"]), "noch nicht übersetzt")
	assert.Contains(t, string(pages["doc/first.html"]), `href="../de/doc/first.html">Deutsch</a>`)
}

func TestWithoutTranslationsThereIsOneLanguage(t *testing.T) {
	for name := range build(t, nil) {
		assert.False(t, strings.HasPrefix(name, "de/"), name)
	}
}

func TestDiagramIsDrawn(t *testing.T) {
	drawing := draw("a ─► b\n")
	assert.Contains(t, drawing, `width="48" height="18"`)
	assert.Contains(t, drawing, ">a</text>")
	assert.Contains(t, drawing, ">b</text>")
	assert.NotContains(t, drawing, "─")
}

func TestTextWithoutLinesStaysText(t *testing.T) {
	page := string(build(t, map[string]string{"doc/first.md": "# First\n\n```\nleader 1/1 2/1\n```\n"})["doc/first.html"])
	assert.Contains(t, page, "<pre>leader 1/1 2/1\n</pre>")
}
