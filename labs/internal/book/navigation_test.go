// Browser tests of switching languages, turning pages and keeping the reader's place. TestReader
// runs them.

package book

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// visit loads a page from scratch.
func (r *reader) visit(page string, width, height int) {
	r.Open("about:blank", width, height)
	r.Open(r.url+page, width, height)
}

// paint waits until the page has handled its pending events and has been drawn.
func (r *reader) paint() {
	r.Await(`await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))`)
}

// switchTo presses the link to the other language.
func (r *reader) switchTo(code string) {
	r.Click(".language")
	r.AwaitPage(fmt.Sprintf(`document.documentElement.lang === %q`, code))
	r.paint()
}

func (r *reader) path() (path string) {
	r.Eval(`location.pathname`, &path)
	return path
}

// Only a workspace has pages of provided code.
func switchStaysOnProvidedCode(t *testing.T, r *reader) {
	r.moveTo(build(t, map[string]string{"README.zh.md": "# 首页\n", "labs/handouts/1a.code.md": "# Provided\n"}))
	r.visit("/labs/handouts/1a.code.html", desktopWidth, windowHeight)
	r.switchTo("zh")
	assert.Equal(t, "/zh/labs/handouts/1a.code.html", r.path())
}

func switchLeadsToTheSamePage(t *testing.T, r *reader) {
	switchLink := regexp.MustCompile(`<a class="language" [^>]*href="([^"]+)"`)
	for name, page := range r.pages {
		if path.Ext(name) == ".html" {
			match := switchLink.FindSubmatch(page)
			require.NotNil(t, match, name)
			other := path.Join(path.Dir(name), string(match[1]))
			assert.True(t, r.pages[other] != nil && (other == "zh/"+name || name == "zh/"+other), name)
		}
	}
}

func sourcePageKeepsTheLanguage(t *testing.T, r *reader) {
	r.visit("/zh/doc/README.html", desktopWidth, windowHeight)
	r.Follow("main a[href*='source/']")
	require.Contains(t, r.text("nav"), "课程")
	r.Follow("nav a[href*=handouts]")
	assert.Equal(t, "/zh/labs/handouts/README.html", r.path())
}

func switchKeepsTheSection(t *testing.T, r *reader) {
	const heading = "main > h2:nth-of-type(4)"
	r.visit("/labs/handouts/2ab.html", desktopWidth, windowHeight)
	r.Await(fmt.Sprintf(`document.querySelector(%q).scrollIntoView() ?? true`, heading))
	for _, code := range []string{"zh", "en"} {
		r.switchTo(code)
		assert.True(t, r.sees(heading), code)
	}
}

func switchKeepsTheRun(t *testing.T, r *reader) {
	r.open(challengesPage, firstChallenge)
	r.move("crash_2", "restart_2")
	r.Await(`history.replaceState(null, "", "#a-heading") ?? true`)
	r.switchTo("zh")
	r.wait()
	assert.Contains(t, r.text(".last"), "第 2 步。")
}

func switchForgetsARunThatIsOutOfView(t *testing.T, r *reader) {
	const heading = "main > h2:nth-of-type(6)"
	r.open(challengesPage, firstChallenge)
	r.move("crash_2")
	r.Await(fmt.Sprintf(`document.querySelector(%q).scrollIntoView() ?? true`, heading))
	r.switchTo("zh")
	assert.True(t, r.sees(heading))
}

func arrowTurnsThePageOnlyIfItHasNoOtherJob(t *testing.T, r *reader) {
	const countTurns = `(window.turns = 0, document.querySelector("a[rel=next]").onclick = () => (turns++, false))`
	for _, c := range []struct {
		name, prepare string
		modifier      chromedp.Modifier
		turns         int
	}{
		{name: "in the text", prepare: `0`, turns: 1},
		{
			name: "with Shift", prepare: `getSelection().collapse(document.querySelector("h1"))`,
			modifier: chromedp.ModifierShift,
		},
		{name: "in a selection", prepare: `getSelection().selectAllChildren(document.querySelector("h1"))`},
		{name: "on a hint", prepare: `document.querySelector("main summary").focus()`},
		{name: "on a figure's button", prepare: `document.querySelector(".scene .next").focus(), scrollTo(0, 1e6)`},
	} {
		r.visit("/labs/handouts/2ab.html", desktopWidth, 400) // no figure is in view
		r.Await(fmt.Sprintf(`(%s, %s, true)`, countTurns, c.prepare))
		r.PressWith(c.modifier, kb.ArrowRight)
		var turns int
		r.Eval(`turns`, &turns)
		assert.Equal(t, c.turns, turns, c.name)
	}
}

func nextChallengeShowsItsGoal(t *testing.T, r *reader) {
	for _, screen := range screens {
		r.visit(challengesPage+"#play/2ac-forgotten-vote/1w/crash_2,restart_2,settle", screen.width, screen.height)
		r.wait()
		r.Follow(".onward")
		r.paint()
		r.Screenshot(fmt.Sprint("next-challenge-", screen.width))
		assert.True(t, r.sees(":target .goal"), screen.width)
	}
}

func outcomeNeverCoversTheStores(t *testing.T, r *reader) {
	r.visit(challengesPage, 360, 600)
	r.lookAt("2bc-stale-read")
	for _, move := range []string{"cut_1", "timeout_2", "settle", "write_2_a", "settle"} {
		r.move(move)
		// The reader has the moves above the cards in the middle of the window.
		r.Await(fmt.Sprintf(`document.querySelector(%q).scrollIntoView({block: "center"}) ?? true`, r.figure+".bar"))
		var overlap float64
		r.Eval(fmt.Sprintf(`document.querySelector(%q).getBoundingClientRect().bottom -
			document.querySelector(%q).getBoundingClientRect().top`, r.figure+".cards", r.figure+".outcome"), &overlap)
		assert.LessOrEqual(t, overlap, 0.0, move)
	}
	r.Screenshot("small-phone")
}

func doubleClickMakesOneMove(t *testing.T, r *reader) {
	r.open(challengesPage+"#"+firstChallenge, firstChallenge)
	r.DoubleClick(r.figure+button("crash_2"), fmt.Sprintf(`document.querySelector(%q)`, button("restart_2")))
	r.wait()
	assert.Contains(t, r.text(".last"), "Move 1.")
}

// The second read goes back in time, but the put of the newer value is still waiting.
func earlierReadIsNoAcknowledgedWrite(t *testing.T, r *reader) {
	const moves = "write_1_a,deliver_1-2_App_r1_1,cut_1,timeout_2,settle,get_2_a,get_1_a"
	r.open(challengesPage+"#play/2bc-stale-read/1w/"+moves, "2bc-stale-read")
	require.Contains(t, r.text(".last"), "Move 7.")
	r.Screenshot("earlier-read")
	assert.False(t, r.has(".won"))
	assert.Contains(t, r.text(".problem"), "store 1 answers get a with 1, although store 2 had already answered with 2")
}

func rejectionSaysWhichEntryIsMissing(t *testing.T, r *reader) {
	r.open("/labs/handouts/2ab.html", "2ab-conflicting-tail")
	assert.Contains(t, r.text(".frames"), "Append rejected: term 4, no 4, try 4/2")
}

func picturesAreDarkInDarkMode(t *testing.T, r *reader) {
	const brightness = `[...document.querySelectorAll("main img")].map((image) => {
		const canvas = document.createElement("canvas").getContext("2d");
		canvas.drawImage(image, 0, 0);
		return canvas.getImageData(10, 10, 1, 1).data[1];
	})`
	r.Prefer("dark")
	defer r.Prefer("light")
	r.visit("/doc/architecture/balancing.html", desktopWidth, windowHeight)
	var levels []int
	r.Eval(brightness, &levels)
	r.Screenshot("balancing")
	require.NotEmpty(t, levels)
	for _, level := range levels {
		assert.Less(t, level, 64)
	}
	for name, content := range r.pages {
		if path.Ext(name) == ".svg" {
			assert.True(t, strings.Contains(string(content), "prefers-color-scheme"), "%s has no dark colours", name)
		}
	}
}

// Static hosts may omit files and directories whose names begin with a dot or an underscore.
func exportHasNoHiddenFiles(t *testing.T, r *reader) {
	hidden := regexp.MustCompile(`(^|/)[._]`)
	for name := range r.pages {
		assert.NotRegexp(t, hidden, name)
	}
	r.visit("/doc/testing/which-test.html", desktopWidth, windowHeight)
	r.Follow("main a[href*='ci/run']")
	assert.Contains(t, r.text("h1"), ".ci/")
}

func challengeSpeaksChinese(t *testing.T, r *reader) {
	r.visit("/zh/doc/architecture/challenges.html", desktopWidth, windowHeight)
	for _, f := range sample(r.figures("challenges"), 4) {
		r.lookAt(f.Name)
		r.move(f.Challenge.Moves...)
		for _, part := range []string{".goal b", ".harm", ".won p + p", ".tools .next", ".correct figcaption"} {
			if r.has(part) || part != ".correct figcaption" { // one challenge has no buggy program
				assert.Regexp(t, `^[^.]*\p{Han}`, r.text(part), "%s in %s", part, f.Name)
			}
		}
	}
	r.Screenshot("won-in-chinese")
}

func chartsFitASmallPhone(t *testing.T, r *reader) {
	r.visit("/doc/optimizations/ladder.html", 360, windowHeight)
	r.AwaitPage(`[...document.querySelectorAll("main p:has(img)")].every((p) => p.scrollWidth <= p.clientWidth)`)
	r.visit("/doc/architecture/life-of-a-transaction.html", 360, windowHeight)
	r.Await(`document.querySelector(".turns:has([data-terminal=two])").scrollIntoView() ?? true`)
	r.Screenshot("turns")
}
