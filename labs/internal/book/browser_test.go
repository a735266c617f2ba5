// Tests that open the real tree's book in a browser, at phone and desktop widths.

package book

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/scene"
)

// Browser window sizes, in CSS pixels.
const (
	phoneWidth   = 390
	desktopWidth = 1280
	windowHeight = 800
)

var checksAll = flag.Bool("all", false, "open every page, scene and challenge, instead of a sample")

// sample returns every nth element of a list, or all of it with the flag -all.
func sample[T any](list []T, n int) (chosen []T) {
	for i, element := range list {
		if i%n == 0 || *checksAll {
			chosen = append(chosen, element)
		}
	}
	return chosen
}

// measurePage is JavaScript that scrolls to the middle of the page and returns three values:
//   - Width: the width of the whole page, including any part that overflows the window.
//   - Scale: the smallest ratio of a drawing's displayed width to its natural width, at most 1.
//   - CurrentInView: whether the menu is collapsed or its link to this page is visible.
const measurePage = `(() => {
	const scales = [...document.querySelectorAll("main img[src$='.svg'], .drawing svg")].map((e) => e.clientWidth / (e.naturalWidth ?? e.getAttribute("width")));
	scrollTo(0, document.body.scrollHeight / 2); // the menu must stay
	const current = document.querySelector("nav [aria-current]"), box = current.getBoundingClientRect();
	return {
		width: document.documentElement.scrollWidth, scale: Math.min(1, ...scales),
		currentInView: !menu.open || document.elementFromPoint(box.x + 20, box.y + 10) === current,
	};
})()`

func TestPagesFitPhoneAndDesktop(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	b := newReaderWith(t, nil)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(b.pages)), func(name string) bool {
		isPage := path.Ext(name) == ".html" && !strings.HasPrefix(strings.TrimPrefix(name, "zh/"), "source/")
		// Skip pages with a note that the translation is missing or out of date.
		return !isPage || bytes.Contains(b.pages[name], []byte(`class="note"`))
	})
	for width, n := range map[int]int{phoneWidth: 4, desktopWidth: 12} { // a phone has less room
		t.Run(fmt.Sprint(width), func(t *testing.T) {
			for _, name := range sample(names, n) {
				b.Open(b.url+"/"+name, width, windowHeight)
				if strings.Contains(name, "README") || strings.HasSuffix(name, "index.html") {
					b.Screenshot(fmt.Sprint(strings.ReplaceAll(name, "/", "-"), "-", width))
				}
				var page struct {
					Width         int
					Scale         float64
					CurrentInView bool
				}
				b.Eval(measurePage, &page)
				assert.LessOrEqual(t, page.Width, width, name)
				assert.GreaterOrEqual(t, page.Scale, 0.69, "%s: the scale of its smallest drawing", name)
				assert.True(t, page.CurrentInView, "%s: the menu should show the open page", name)
			}
		})
	}
}

// stepThrough is JavaScript that presses Next to the end of each figure on a page, then Back to its
// start. It returns a list of problems: each press that shows the wrong frame, and each label that
// overlaps another or overflows its panel.
const stepThrough = `[...document.querySelectorAll(".scene")].flatMap((figure) => {
	const frames = [...figure.querySelectorAll(".frame")], problems = [];
	const press = (button, i) => {
		figure.querySelector(button).click();
		const shown = frames.filter((f) => f.classList.contains("shown"));
		if (shown.length !== 1 || shown[0] !== frames[i]) problems.push(button + " doesn't lead to frame " + i);
	};
	frames.forEach((_, i) => press(".next", Math.min(i + 1, frames.length - 1)));
	frames.forEach((_, i) => press(".back", Math.max(frames.length - 2 - i, 0)));
	for (const panel of figure.querySelectorAll(".panel")) {
		const edge = panel.getBoundingClientRect();
		const texts = [...panel.querySelectorAll("text")].map((t) => [t.textContent, t.getBoundingClientRect()]);
		texts.forEach(([text, a], i) => {
			if (a.left < edge.left || a.right > edge.right || a.bottom > edge.bottom + 1) problems.push(text + " is cut off");
			for (const [other, b] of texts.slice(0, i)) {
				if (a.left < b.right && b.left < a.right && a.top + 3 < b.bottom && b.top + 3 < a.bottom) problems.push(text + " overlaps " + other);
			}
		});
	}
	return problems;
})`

// A scene is a figure that the reader steps through frame by frame. The test opens each scene's
// page and tries the buttons and an arrow key.
func TestEachSceneStepsToItsEndAndBack(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	b := newReaderWith(t, nil)
	pictures, err := filepath.Glob("../../handouts/scenes/*.svg")
	require.NoError(t, err)
	require.NotEmpty(t, pictures)

	for _, file := range sample(pictures, 3) {
		name := strings.TrimSuffix(filepath.Base(file), ".svg")
		figure, ok := scene.Read(b.pages["labs/handouts/scenes/"+name+".svg"])
		require.True(t, ok, name)
		b.Open("file://"+b.dir+"/"+pageOfScene(t, name), desktopWidth, windowHeight)
		for _, width := range []int{phoneWidth, desktopWidth} {
			b.Resize(width, windowHeight)
			var problems []string
			b.Eval(stepThrough, &problems)
			assert.Empty(t, problems, "%s at %d pixels", name, width)

			// Go to the last step of this scene. The left arrow must then show the previous step.
			// Await needs a truthy value, so "?? true" follows each call that returns nothing.
			b.Await(fmt.Sprintf(`(window.figure = [...document.querySelectorAll(".scene")]
				.find((f) => f.firstChild.textContent === %q)).scrollIntoView() ?? true`, figure.Title))
			b.Await(`figure.querySelector(".steps").lastChild.click() ?? true`)
			b.Press(kb.ArrowLeft)
			var shown int
			b.Eval(`[...figure.querySelectorAll(".frame")].findIndex((f) => f.classList.contains("shown"))`, &shown)
			assert.Equal(t, len(figure.Steps)-2, shown, "%s: the frame after an arrow key", name)
			b.Screenshot(fmt.Sprint(name, "-", width))

			// Return to the first step.
			b.Await(`figure.querySelector(".steps button").click() ?? true`)
		}
	}
}

// The subtests share a browser and a book, because each takes seconds to set up.
func TestReader(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	module, err := builtModule()
	require.NoError(t, err)
	shared := newReaderWith(t, module)
	shared.Prefer("light") // reduced motion makes scrolling instant
	for _, test := range []struct {
		name string
		run  func(*testing.T, *reader)
	}{
		{"WalksFromTheFrontPage", readerWalksFromTheFrontPageToAHandoutAndItsChallenge},
		{"SkipsTheMenu", skipLinkLeadsPastTheMenu},
		{"ClicksAHeading", headingLinksToItself},
		{"CopiesCode", buttonCopiesCodeWithoutLineNumbers},
		{"Searches", searchShowsAtMostTwoHitsOfOnePage},
		{"KeepsThePlace", typingAQueryDoesNotScroll},
		{"ClicksAHit", hitOnTheSamePageClosesTheList},
		{"UsesAnInputMethod", escapeDuringACompositionKeepsTheQuery},
		{"FindsTheSubjectsPage", searchRanksThePageOfASubjectHigh},
		{"IsWarnedOfASolution", solutionAppearsOnlyAfterAWarning},
		{"SeesTheQuickStart", frontPageShowsItsQuickStartOnALaptop},
		{"SeesTheMessages", challengeShowsItsMessagesWithoutScrolling},
		{"CopiesTranscripts", buttonsCopyWhatIsTypedInEachTranscript},
		{"CopiesOverPlainHTTP", buttonCopiesWithoutTheClipboardAPI},
		{"GoesBackToTheHits", backReturnsToTheHits},
		{"FindsNothing", searchSaysThatNothingMatches},
		{"QuotesAWord", searchIgnoresPunctuationAndTheWidthOfLetters},
		{"ReadsAnExcerpt", excerptHasWholeWords},
		{"SearchesInChinese", chineseWordOnAnEnglishPageFindsChinesePages},
		{"SearchesForCode", searchFindsCodeAndNamesWithUnderscores},
		{"ReadsAChineseExcerpt", chineseExcerptShowsThePhrase},
		{"WinsInChinese", challengeSpeaksChinese},
		{"ReadsAChartOnAPhone", chartsFitASmallPhone},
		{"SeesTheWord", hitOpensAtItsMarkedWord},
		{"ChoosesAHitByKeys", keysChooseAHit},
		{"SearchesAfterAFailure", searchRecoversFromAFailedLoad},
		{"SwitchesOnProvidedCode", switchStaysOnProvidedCode},
		{"SwitchesOnAnyPage", switchLeadsToTheSamePage},
		{"ReadsSourceInChinese", sourcePageKeepsTheLanguage},
		{"SwitchesInASection", switchKeepsTheSection},
		{"SwitchesInAChallenge", switchKeepsTheRun},
		{"SwitchesAfterAChallenge", switchForgetsARunThatIsOutOfView},
		{"PressesAnArrow", arrowTurnsThePageOnlyIfItHasNoOtherJob},
		{"GoesToTheNextChallenge", nextChallengeShowsItsGoal},
		{"PlaysOnASmallPhone", outcomeNeverCoversTheStores},
		{"DoubleClicks", doubleClickMakesOneMove},
		{"ReadsTwiceWithoutAnOK", earlierReadIsNoAcknowledgedWrite},
		{"ReadsARejection", rejectionSaysWhichEntryIsMissing},
		{"PrefersDarkMode", picturesAreDarkInDarkMode},
		{"UsesAStaticHost", exportHasNoHiddenFiles},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := *shared
			r.Browser, r.t = shared.In(t), t
			test.run(t, &r)
		})
	}
}

func readerWalksFromTheFrontPageToAHandoutAndItsChallenge(t *testing.T, r *reader) {
	for _, language := range []string{"", "/zh"} {
		r.Open(r.url+language+"/index.html", desktopWidth, windowHeight)
		r.Follow("main a[href*=challenges]")
		assert.Equal(t, 12, r.count(".challenge"), language)
		r.Follow("main a[href*='handouts/2ac']")
		r.Follow("main a[href*=challenges]")
		assert.Equal(t, 1, r.count(":target + .challenge"), language)
	}
}

func skipLinkLeadsPastTheMenu(t *testing.T, r *reader) {
	r.Open(r.url+"/zh/index.html", desktopWidth, windowHeight)
	r.Press(kb.Tab)
	assert.Equal(t, "跳到正文", r.text(":focus"))
	r.Press(kb.Enter)
	r.Press(kb.Tab)
	assert.True(t, r.has("main :focus"))
}

func headingLinksToItself(t *testing.T, r *reader) {
	r.Open(r.url+"/labs/handouts/2ab.html", desktopWidth, windowHeight)
	r.Follow("#background a")
	assert.Equal(t, "Background", r.text(":target"))
}

func buttonCopiesCodeWithoutLineNumbers(t *testing.T, r *reader) {
	const file = "labs/scene/doc.go"
	source, err := os.ReadFile(filepath.Join(treeRoot, file))
	require.NoError(t, err)
	r.Open(r.url+"/"+sourceURL(file, false), desktopWidth, windowHeight)
	r.Await(fakeClipboard)
	r.click(".code > button")
	var copied string
	r.Eval(`clipboardText`, &copied)
	assert.Equal(t, strings.TrimSpace(string(source)), copied)
}

func searchShowsAtMostTwoHitsOfOnePage(t *testing.T, r *reader) {
	r.Open(r.url+"/index.html", desktopWidth, windowHeight)
	r.Click("#search")
	r.Press("challenges")
	r.Await(`await show() ?? true`)
	assert.Equal(t, 2, r.count("#results a[href*='challenges.html']"))
}

func typingAQueryDoesNotScroll(t *testing.T, r *reader) {
	r.Open(r.url+"/labs/handouts/2ab.html", desktopWidth, windowHeight)
	r.Await(`(scrollTo(0, 2000), scrollY === 2000)`)
	r.Press("/lease")
	r.Await(`!results.hidden`)
	var top int
	r.Eval(`Math.round(scrollY)`, &top)
	assert.Equal(t, 2000, top)
}

func hitOnTheSamePageClosesTheList(t *testing.T, r *reader) {
	r.Open(r.url+"/labs/handouts/2ab.html", desktopWidth, windowHeight)
	r.Await(`(search.value = "2ab sendAppend") && (await show() ?? true)`)
	r.Click("#results a[href*='2ab.html'][href*='#']")
	r.AwaitPage(`document.querySelector("mark")`)
	assert.Zero(t, r.count("#results a"))
	assert.Contains(t, r.text("code mark"), "sendAppend")
}

func escapeDuringACompositionKeepsTheQuery(t *testing.T, r *reader) {
	const escape = `new KeyboardEvent("keydown", { key: "Escape", isComposing: true, bubbles: true })`
	r.Open(r.url+"/index.html", desktopWidth, windowHeight)
	var query string
	r.Eval(`(search.value = "Raft", search.dispatchEvent(`+escape+`), search.value)`, &query)
	assert.Equal(t, "Raft", query)
}

func searchRanksThePageOfASubjectHigh(t *testing.T, r *reader) {
	const topThree = `[...results.querySelectorAll("a")].slice(0, 3).map((link) => link.href).join(" ")`
	for _, c := range []struct{ language, query, page string }{
		{"", "lease read", "optimizations/leases.html"},
		{"", "2PC", "handouts/4d.html"},
		{"", "Ready(", ""}, // a query isn't a pattern, so the page must not report an error
		{"/zh", "2pc", "handouts/4d.html"},
		{"/zh", "Leader选举", "handouts/2aa.html"},
		{"/zh", "Raft日志", "handouts/2ab.html"},
	} {
		r.search(c.language+"/index.html", c.query)
		var found string
		r.Eval(topThree, &found)
		assert.Contains(t, found, c.page, c.query)
	}
}

// The link points to a line, because browsers expand whatever hides a link's target.
func solutionAppearsOnlyAfterAWarning(t *testing.T, r *reader) {
	r.Open(r.url+"/"+sourceURL("raft/replication.go", false)+"#L300", desktopWidth, windowHeight)
	assert.False(t, r.has("main pre"))
	r.Screenshot("spoiler")
	r.click(".spoiler summary")
	r.Await(fmt.Sprintf(inSight, "#L300"))
}

// inSight is JavaScript that reports whether a selector matches any elements and the top and bottom
// of each are in the window and unobscured.
const inSight = `((all) => all.length > 0 && all.every((e) => {
	const box = e.getBoundingClientRect();
	return [box.top + 2, box.bottom - 2].every((y) => e.contains(document.elementFromPoint(box.x + box.width / 2, y)));
}))([...document.querySelectorAll(%q)])`

// screens are the browser window sizes of a laptop and a phone, in CSS pixels.
var screens = []struct{ width, height int }{{1366, 650}, {phoneWidth, 844}}

// frontPages maps each language to its front page URL.
var frontPages = map[string]string{"en": "/index.html", "zh": "/zh/index.html"}

// onFrontPages opens the front page at its challenge, in each language and on each screen, and
// calls check.
func onFrontPages(r *reader, check func(name string)) {
	for language, page := range frontPages {
		for _, screen := range screens {
			r.visit(page+"#"+firstChallenge, screen.width, screen.height)
			check(fmt.Sprint("front-", language, "-", screen.width))
		}
	}
}

// sees reports whether all elements matching selector are in view.
func (r *reader) sees(selector string) (visible bool) {
	r.Eval(fmt.Sprintf(inSight, selector), &visible)
	return visible
}

func frontPageShowsItsQuickStartOnALaptop(t *testing.T, r *reader) {
	laptop := screens[0]
	for language, page := range frontPages {
		r.visit(page, laptop.width, laptop.height)
		r.Screenshot("quick-start-" + language)
		assert.True(t, r.sees("main > :nth-child(1 of .code)"), language)
	}
}

func challengeShowsItsMessagesWithoutScrolling(t *testing.T, r *reader) {
	onFrontPages(r, func(name string) {
		r.Screenshot(name)
		assert.True(t, r.sees(".letter"), name)
	})
}

func TestTranscriptIsNoDrawing(t *testing.T) {
	assert.False(t, isDiagram("two> mvcc a\n└ 12:00:06.310  put 100\n"))
	assert.True(t, isDiagram("a ──► b\n"))
}

// pageOfScene returns the book page that shows a scene: its stage's handout, or else one of the
// chapters.
func pageOfScene(t *testing.T, name string) string {
	stage, _, _ := strings.Cut(name, "-")
	pages := []string{"labs/handouts/" + stage}
	for _, subject := range []string{"put", "split", "transaction"} {
		pages = append(pages, "doc/architecture/life-of-a-"+subject)
	}
	for _, page := range pages {
		text, err := os.ReadFile("../../../" + page + ".md")
		require.NoError(t, err)
		if strings.Contains(string(text), "scenes/"+name+".svg") {
			return page + ".html"
		}
	}
	require.FailNow(t, "no handout or chapter shows the scene "+name)
	return ""
}
