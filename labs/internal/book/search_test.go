// Browser tests of the search. TestReader runs them.

package book

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// search opens a page and enters a query.
func (r *reader) search(page, query string) {
	r.visit(page, screens[0].width, screens[0].height)
	r.Click("#search")
	r.Await(fmt.Sprintf(`(search.value = %q) && (await show() ?? true)`, query))
}

// arrive waits until the reader has left the front page, and the next one has run its scripts.
func (r *reader) arrive() {
	r.AwaitPage(`!location.pathname.endsWith("/index.html")`)
	r.paint()
}

func backReturnsToTheHits(t *testing.T, r *reader) {
	r.search("/index.html", "lease")
	hits := r.text("#results")
	r.Click("#results a")
	r.arrive()
	r.Back()
	r.AwaitPage(`document.querySelector("main.front")`)
	for _, way := range []string{"from memory", "loaded again"} {
		r.paint()
		var query string
		r.Eval(`search.value`, &query)
		require.Equal(t, "lease", query, way)
		r.Await(`!results.hidden && document.activeElement === results.querySelector("a")`)
		assert.Equal(t, hits, r.text("#results"), way)
		r.Reload()
	}
}

func searchSaysThatNothingMatches(t *testing.T, r *reader) {
	for page, want := range map[string]string{"/index.html": "No section contains", "/zh/index.html": "没有找到"} {
		r.search(page, "xyzzy")
		assert.Contains(t, r.text("#results"), want)
	}
}

func searchIgnoresPunctuationAndTheWidthOfLetters(t *testing.T, r *reader) {
	r.search("/index.html", "lease")
	want := r.text("#results")
	for _, query := range []string{`"lease"`, "“lease”", "'lease'", "`lease`", "lease?", "(lease).", "ｌｅａｓｅ"} {
		r.Await(fmt.Sprintf(`(search.value = %q) && (await show() ?? true)`, query))
		assert.Equal(t, want, r.text("#results"), query)
	}
}

func excerptHasWholeWords(t *testing.T, r *reader) {
	r.search("/index.html", "lease")
	words := func(n int) string { return strings.Repeat(" follower", n) }
	for text, want := range map[string]string{
		"a short lease":                       "a short lease",
		"a" + words(9) + " lease" + words(20): "…follower" + words(4) + " lease" + words(11) + "…",
	} {
		var excerpt string
		const script = `hitOf({ u: "", p: "", t: %q }, [termOf("lease", indexes[""])], "").textContent`
		r.Eval(fmt.Sprintf(script, text), &excerpt)
		assert.Equal(t, want, excerpt)
	}
}

func searchFindsCodeAndNamesWithUnderscores(t *testing.T, r *reader) {
	for page, query := range map[string]string{"/index.html": "redis-cli", "/zh/index.html": "start_ts"} {
		r.search(page, query)
		assert.Contains(t, r.text("#results a small"), query)
	}
}

func chineseExcerptShowsThePhrase(t *testing.T, r *reader) {
	r.search("/zh/index.html", "日志")
	var excerpt string
	const script = `excerptOf(%q, wordsOf("日志压缩").map((word) => termOf(word, indexes["zh/"])))`
	r.Eval(fmt.Sprintf(script, "日志"+strings.Repeat("很长", 200)+"日志压缩"), &excerpt)
	assert.Contains(t, excerpt, "日志压缩")
}

func chineseWordOnAnEnglishPageFindsChinesePages(t *testing.T, r *reader) {
	r.search("/index.html", "租约")
	assert.True(t, r.has("#results a[href*='zh/']"))
}

func hitOpensAtItsMarkedWord(t *testing.T, r *reader) {
	for _, query := range sample([]string{"fsync", "lease", "Percolator", "tombstone", "2PC", "租约"}, 5) {
		for hit := 1; hit <= 2; hit++ {
			r.search("/index.html", query)
			require.True(t, r.has("#results a"), query)
			r.Await(fmt.Sprintf(`results.querySelectorAll("a:not([href*='index.html'])")[%d].click() ?? true`, hit-1))
			r.arrive()
			t.Logf("hit %d for %s must come into view", hit, query)
			r.AwaitPage(`[...document.querySelectorAll("mark, .marked")].some((mark) => {
				const [box] = mark.getClientRects();
				return box && document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === mark;
			})`)
		}
	}
	r.Screenshot("marked")
}

func keysChooseAHit(t *testing.T, r *reader) {
	r.search("/index.html", "lease")
	r.Press(kb.ArrowDown + kb.ArrowDown)
	require.True(t, r.has("#results li:nth-child(2) a:focus"))
	r.Screenshot("hits")
	r.Press(kb.ArrowUp + kb.ArrowUp)
	require.True(t, r.has("#search:focus"))
	var first string
	r.Eval(`results.querySelector("a").pathname`, &first)
	r.Press(kb.Enter)
	r.AwaitPage(fmt.Sprintf(`location.pathname === %q`, first))
}

func searchRecoversFromAFailedLoad(t *testing.T, r *reader) {
	site := build(t, nil)
	index := Files{"search.js": site["search.js"]}
	delete(site, "search.js")
	r.moveTo(site)
	r.Browser = r.NewTab() // the shared tab must report no errors
	r.ExpectError("search.js")
	r.visit("/index.html", desktopWidth, windowHeight)
	r.Await(`document.head.addEventListener("error", () => { window.hasFailed = true; }, true) ?? true`)
	r.Click("#search")
	r.Press("q")
	r.Await(`window.hasFailed`)
	r.paint()
	require.Contains(t, r.text("#results"), "could not be loaded")
	require.NoError(t, index.WriteTo(r.dir))
	r.Press("uorum")
	r.Await(`results.querySelector("a")`)
}
