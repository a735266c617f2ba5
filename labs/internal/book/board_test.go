// Browser tests that take control of scenes and play the challenges.

package book

import (
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/browser"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/wasm"
	"tinykv/labs/scene"
)

var (
	withModule = flag.Bool("wasm", false, "run the tests that compile the scenes to WebAssembly")
	axeScript  = flag.String("axe", "", "the file axe.min.js of axe-core, which checks accessibility")
)

const (
	treeRoot       = "../../.."
	challengesPage = "/doc/architecture/challenges.html"
	firstChallenge = "2ac-forgotten-vote"
)

var (
	builtPages  = sync.OnceValues(func() (Files, error) { return Build(os.DirFS(treeRoot)) })
	builtModule = sync.OnceValues(func() ([]byte, error) { return wasm.ForBook(context.Background(), treeRoot) })
)

// reader has the book open and is looking at one figure.
type reader struct {
	*browser.Browser
	t      *testing.T
	pages  Files
	dir    string // the exported book
	url    string // a static server for dir
	figure string // a CSS selector
}

func newReader(t *testing.T) *reader {
	if !*withModule {
		t.Skip("compiles for minutes: make stress NAME=scenes")
	}
	module, err := builtModule()
	require.NoError(t, err)
	return newReaderWith(t, module)
}

func newReaderWith(t *testing.T, module []byte) *reader {
	r := &reader{Browser: browser.Start(t), t: t}
	pages, err := builtPages()
	require.NoError(t, err)
	r.moveTo(pages)
	require.NoError(t, Files{Module: module}.WriteTo(r.dir))
	return r
}

// moveTo exports a book and makes it the one that the reader opens.
func (r *reader) moveTo(pages Files) {
	r.pages, r.dir = pages, r.t.TempDir()
	require.NoError(r.t, pages.WriteTo(r.dir))
	server := httptest.NewServer(http.FileServer(http.Dir(r.dir)))
	r.t.Cleanup(server.Close)
	r.url = server.URL
}

// open loads a page from scratch and looks at the named figure.
func (r *reader) open(page, name string) {
	r.visit(page, desktopWidth, windowHeight)
	r.lookAt(name)
	r.wait()
}

func (r *reader) lookAt(name string) { r.figure = fmt.Sprintf("[data-name=%q] ", name) }

// wait blocks until the page has done everything the reader asked for.
func (r *reader) wait() { r.Await(`await lastAction ?? true`) }

func (r *reader) has(selector string) (found bool) {
	r.Eval(fmt.Sprintf(`document.querySelector(%q)?.checkVisibility() ?? false`, r.figure+selector), &found)
	return found
}

func (r *reader) text(selector string) (text string) {
	r.Eval(fmt.Sprintf(`document.querySelector(%q)?.textContent ?? ""`, r.figure+selector), &text)
	return text
}

// click finishes all animations and clicks an element in the figure.
func (r *reader) click(selector string) {
	r.t.Helper()
	r.Await(`document.getAnimations().forEach((animation) => animation.finish()) ?? true`)
	require.True(r.t, r.has(selector), "%s is missing. %s", r.figure+selector, r.text(".notice"))
	r.Await(fmt.Sprintf(`document.querySelector(%q).scrollIntoView({block: "center"}) ?? true`, r.figure+selector))
	r.Click(r.figure + selector)
	r.wait()
}

func button(move string) string { return fmt.Sprintf("[data-move=%q]", move) }

func (r *reader) move(moves ...string) {
	r.t.Helper()
	for _, move := range moves {
		r.click(button(move))
	}
}

// figures returns the reader-controllable figures in a directory under labs/handouts.
func (r *reader) figures(dir string) (figures []scene.Figure) {
	for _, file := range overlay.Files(r.pages).Under("labs/handouts/" + dir).Paths() {
		if f, _ := scene.Read(r.pages[file]); f.Name != "" {
			figures = append(figures, f)
		}
	}
	return figures
}

// checkFit checks that the figure fits on a phone and a desktop, and takes screenshots of both.
func (r *reader) checkFit(name string) {
	const tallWindow = 1300
	for _, width := range []int{phoneWidth, desktopWidth} {
		r.Resize(width, tallWindow)
		var pageWidth int
		r.Eval(fmt.Sprintf(`document.querySelector(%q).scrollIntoView(), document.documentElement.scrollWidth`,
			r.figure), &pageWidth)
		assert.LessOrEqual(r.t, pageWidth, width, name)
		r.Screenshot(fmt.Sprint(name, "-", width))
	}
}

// count returns the number of visible elements on the page that match selector.
func (r *reader) count(selector string) (n int) {
	r.Eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].filter((e) => e.checkVisibility()).length`, selector), &n)
	return n
}

// The reader starts at the front page and advances only by clicking "Next challenge".
func TestBoardWinsEachChallengeByClicks(t *testing.T) {
	r := newReader(t)
	r.open("/index.html", firstChallenge)
	unsolved := map[string]scene.Figure{}
	for _, f := range r.figures("challenges") {
		unsolved[f.Name] = f
	}
	require.Len(t, unsolved, 12)
	for name := firstChallenge; ; {
		require.Contains(t, unsolved, name)
		r.lookAt(name)
		r.win(unsolved[name])
		delete(unsolved, name)
		r.Follow(r.figure + ".onward")
		if len(unsolved) == 0 {
			break
		}
		r.Eval(`document.querySelector(":target").dataset.name`, &name)
	}
	assert.Equal(t, "/"+pageURL(courseIntroduction), r.path(), "the last challenge leads to the course")

	r.open(challengesPage, firstChallenge)
	assert.Equal(t, 12, r.count(".challenge.solved"))
	assert.Equal(t, 12, r.count("nav a.solved"))
}

// win plays a challenge's solution.
func (r *reader) win(f scene.Figure) {
	r.checkFit(f.Name + "-start")
	if r.has(button("settle")) { // otherwise it has already settled
		r.move("settle")
		assert.False(r.t, r.has(".won"), "%s: settling alone wins", f.Name)
		r.click(".reset")
	}
	moves := f.Challenge.Moves
	r.move(moves[:len(moves)-1]...)
	r.checkFit(f.Name)
	r.move(moves[len(moves)-1])
	assert.Contains(r.t, r.text(".won"), f.Challenge.Lesson, f.Name)
	if f.Challenge.Mistake != "" {
		assert.Equal(r.t, "The correct program withstands the same moves", r.text(".correct figcaption"), f.Name)
	}
	r.checkFit(f.Name + "-won")
}

// The reader never scrolls.
func TestBoardOnTheFrontPageShowsEachMessageAndThenTheCorrectProgram(t *testing.T) {
	r := newReader(t)
	r.lookAt(firstChallenge)
	r.Prefer("light") // reduced motion makes scrolling instant
	onFrontPages(r, func(name string) {
		for _, move := range []string{"crash_2", "restart_2", "deliver_3-2_Vote_1", "deliver_2-3_VoteResp_1"} {
			require.True(t, r.sees(".letter"), "%s, before %s", name, move)
			require.True(t, r.sees(button(move)), "%s: %s", name, move)
			r.Screenshot(name + "-before-" + move)
			r.Click(button(move))
			r.wait()
		}
		r.Screenshot(name + "-won")
		for _, part := range []string{".won", ".correct figcaption", ".correct .sentences .shown"} {
			assert.True(t, r.sees(part), "%s: %s", name, part)
		}
	})
}

func TestBoardOpensWithFewMovesAndShowsAllOnRequest(t *testing.T) {
	r := newReader(t)
	r.open("/index.html", firstChallenge)
	assert.Equal(t, 5, r.count("[data-move]"))
	r.click(".more")
	assert.Equal(t, 19, r.count("[data-move]"))
}

// positions is JavaScript that returns the position of each visible move in a figure, keyed by ID.
const positions = `Object.fromEntries([...document.querySelectorAll(%q)].filter((e) => e.checkVisibility()).map((e) => {
	const box = e.getBoundingClientRect(), figure = e.closest(".scene").getBoundingClientRect();
	return [e.dataset.move, Math.round(box.x - figure.x) + " " + Math.round(box.y - figure.y)];
}))`

func TestBoardKeepsItsButtonsInPlace(t *testing.T) {
	r := newReader(t)
	for _, width := range []int{phoneWidth, desktopWidth} {
		r.open(challengesPage, firstChallenge)
		r.Resize(width, windowHeight)
		var before, after map[string]string
		r.Eval(fmt.Sprintf(positions, r.figure+"[data-move]"), &before)
		r.move("crash_2", "restart_2", "deliver_3-1_Vote_1")
		r.Eval(fmt.Sprintf(positions, r.figure+"[data-move]"), &after)
		for _, move := range []string{"crash_1", "crash_2", "crash_3", "deliver_3-2_Vote_1"} {
			require.Contains(t, before, move)
			assert.Equal(t, before[move], after[move], "%s at %d pixels", move, width)
		}
	}
}

func TestBoardFitsTheScreenOfAPhoneWithManyMessages(t *testing.T) {
	const phoneHeight, headerHeight = 844, 54
	r := newReader(t)
	r.open(challengesPage+"#play/2ab-earlier-term/1w/campaign_2,campaign_3,campaign_4,campaign_5", "2ab-earlier-term")
	r.Resize(phoneWidth, phoneHeight)
	require.Equal(t, 16, r.count(r.figure+".flight"))
	var height int
	r.Eval(fmt.Sprintf(`[".cards", ".network", ".outcome"]
		.reduce((sum, part) => sum + document.querySelector(%q + part).offsetHeight, 0)`, r.figure), &height)
	assert.LessOrEqual(t, height, phoneHeight-headerHeight)
}

func TestBoardMovesNothingForAReaderWhoAsksForLessMotion(t *testing.T) {
	r := newReader(t)
	r.open(challengesPage, firstChallenge)
	r.click(".flight .envelope") // delivers, like the label above it
	animated := func() (n int) {
		r.Eval(`[...document.querySelectorAll(".board *")]
			.filter((e) => getComputedStyle(e).animationName !== "none").length`, &n)
		return n
	}
	assert.Positive(t, animated())
	r.Prefer("light")
	assert.Zero(t, animated())
}

// fakeClipboard is JavaScript that redirects a page's clipboard writes to a global variable.
const fakeClipboard = `navigator.clipboard.writeText = async (text) => { window.clipboardText = text; }`

func TestBoardCopiesTheLinkOfAWin(t *testing.T) {
	r := newReader(t)
	page := challengesPage + "#play/2ac-forgotten-vote/1w/crash_2,restart_2,settle"
	r.open(page, firstChallenge)
	r.Await(fakeClipboard)
	r.click(".share")
	var copied string
	r.Eval(`clipboardText`, &copied)
	assert.Equal(t, r.url+page, copied)
}

// runAxe is JavaScript that sets window.findings to axe-core's serious findings.
const runAxe = `window.findings = (await axe.run({resultTypes: ["violations"]})).violations
	.filter((v) => ["serious", "critical"].includes(v.impact))
	.map((v) => v.id + ": " + v.nodes.slice(0, 3).map((node) => node.html + node.failureSummary))`

func TestBoardAndBookPassAxe(t *testing.T) {
	if *axeScript == "" {
		t.Skip("needs axe-core: make stress NAME=scenes AXE=axe.min.js")
	}
	axe, err := os.ReadFile(*axeScript)
	require.NoError(t, err)
	r := newReader(t)
	for _, page := range []string{
		"/index.html#play/2ac-forgotten-vote/1w/crash_2,restart_2,settle",
		"/zh/index.html#play/2ac-forgotten-vote/1w/crash_2",
		challengesPage + "#play/2ab-earlier-term/1w/campaign_2,campaign_3,campaign_4,deliver_2-5_Vote_1",
		"/labs/handouts/2ab.html",
		"/doc/optimizations/README.html",
	} {
		for scheme, width := range map[string]int{"light": desktopWidth, "dark": phoneWidth} {
			r.Prefer(scheme)
			r.visit(page, width, windowHeight)
			r.wait()
			var findings []string
			r.Eval(string(axe)+"; []", &findings)
			r.Await(runAxe)
			r.Eval(`findings`, &findings)
			assert.Empty(t, findings, "%s, %s", page, scheme)
		}
	}
}

// The native program drew a figure's steps, but WebAssembly draws the board. The test takes control
// at the end of both branches, in a book opened from disk.
func TestBoardBeginsWithTheStateOfItsStep(t *testing.T) {
	const texts = `[...document.querySelectorAll(%q)].map((e) => e.textContent)`
	r := newReader(t)
	r.url = "file://" + r.dir
	for _, f := range r.figures("scenes") {
		r.open("/"+pageOfScene(t, f.Name), f.Name)
		lastWrong := slices.IndexFunc(f.Steps, func(s scene.Step) bool { return s.Program != "" && !s.Wrong }) - 1
		for _, i := range []int{max(0, lastWrong), len(f.Steps) - 1} {
			r.click(fmt.Sprintf(".steps :nth-child(%d)", i+1))
			r.click(".take")
			var want, got []string
			for _, row := range f.Steps[i].Rows {
				want = append(want, wordsOf(row)...)
			}
			r.Eval(fmt.Sprintf(texts, r.figure+".card :is(b, .fault, .role, .term, .box :not(.spoken), .remark)"), &got)
			assert.Equal(t, strings.Fields(strings.Join(want, " ")), strings.Fields(strings.Join(got, " ")),
				"%s, frame %d", f.Name, i)
			if i == lastWrong {
				r.checkFit(f.Name)
			}
			r.click(".leave")
		}
	}
}

// wordsOf returns the text that a row's card must show.
func wordsOf(row scene.Row) []string {
	words := []string{row.Name, row.Fault, row.Role}
	if row.Term > 0 {
		words = append(words, fmt.Sprint("term ", row.Term))
	}
	for _, box := range row.Boxes {
		words = slices.Concat(words, box.Lines[:1], []string{box.Place}, box.Lines[1:])
	}
	return append(words, row.Note)
}

func TestBoardWorksByKeyboardAlone(t *testing.T) {
	r := newReader(t)
	r.open(challengesPage, firstChallenge)
	activate := func(selector string, maxTabs int) {
		for tabs := 0; !r.has(selector + ":focus"); tabs++ {
			require.Less(t, tabs, maxTabs, "Tab doesn't reach %s", selector)
			r.Press(kb.Tab)
		}
		r.Press(kb.Enter)
		r.wait()
	}
	activate(button("crash_2"), 100)
	activate(button("restart_2"), 0) // focus stayed in the card
	activate(button("deliver_3-2_Vote_1"), 5)
	assert.Contains(t, r.text(".news"), "Node 2 votes for node 3")
	activate(button("deliver_2-3_VoteResp_1"), 0) // the reply has replaced its request
	assert.True(t, r.has(".onward:focus"))
	r.Press(kb.ArrowLeft)
	r.wait()
	assert.Contains(t, r.text(".last"), "Move 3.")
}

func TestBoardComesBackFromItsAddress(t *testing.T) {
	r := newReader(t)
	r.open(challengesPage, firstChallenge)
	r.click(".more")
	r.move("crash_2", "write_1", "crash_3")
	r.click(".tools .back")
	board := r.text(".board")
	var hash string
	r.Eval(`location.hash`, &hash)
	assert.Equal(t, "#play/2ac-forgotten-vote/1w/crash_2,write_1", hash)
	r.open(challengesPage+hash, firstChallenge)
	assert.Equal(t, board, r.text(".board"))
}

func TestBoardStepsThroughASolution(t *testing.T) {
	r := newReader(t)
	r.open(challengesPage, firstChallenge)
	r.click("details:last-child summary")
	r.click(".solve")
	r.click(".tools .next")
	r.click(".upcoming")
	r.click(".tools .next")
	r.click(".tools .next")
	assert.True(t, r.has(".won"))
}

func TestBoardRefusesHostileAddresses(t *testing.T) {
	const run = firstChallenge + "/1w/"
	const markup = `"><img/src=x/onerror=console.error(1)>`
	r := newReader(t)
	for _, c := range []struct{ address, want string }{
		{"", "malformed"},
		{"%", "malformed"},
		{run + markup, "malformed"},
		{run + "crash_2%0A>tick_all_9999999", "malformed"},
		{firstChallenge + "/-1/", "malformed"},
		{"<svg onload=console.error(1)>/1/", "any scene"},
		{"__proto__/1/", "any scene"},
		{firstChallenge + "/1/", "any step"},
		{firstChallenge + "/99999999999999999999w/", "any step"},
		{run + "tick_all_999999999", "move 1 is not possible"},
		{run + "crash_2,,", "move 2 is not possible"},
		{run + strings.Repeat("write_1,", scene.MaxMoves) + "write_1", "at most 200 moves"},
		{run + strings.Repeat("a", 1<<20), "too long"},
	} {
		r.open(challengesPage+"#play/"+c.address, firstChallenge)
		assert.Contains(t, r.text(".notice"), c.want, "%.80s", c.address)
		assert.False(t, r.has(".notice *"), "%.80s", c.address)
		assert.True(t, r.has(button("crash_2")), "%.80s", c.address)
	}
}

func TestBoardSaysWhyItCannotLoadAndTheSceneStillSteps(t *testing.T) {
	r := newReaderWith(t, nil)
	r.open("/labs/handouts/2aa.html", "2aa-split-vote")
	var loaded bool
	r.Eval(`performance.getEntries().some((entry) => entry.name.endsWith("play.js"))`, &loaded)
	assert.False(t, loaded, "the page loads the module before the reader takes over")
	r.click(".take")
	assert.Contains(t, r.text(".notice"), "play.js could not be loaded")
	r.click(".next")
	assert.Equal(t, "2", r.text(".steps .shown"))
}

// In this student's code, nodes 2 to 5 each fail in a different way when they campaign.
func TestBoardReportsBrokenCodeAndGoesOn(t *testing.T) {
	const name, file = "2ab-figure-8", "raft/rawnode.go"
	r := newReader(t)
	tree, err := overlay.ReadFiles(treeRoot, []string{file})
	require.NoError(t, err)
	changes, err := overlay.Apply(tree, []overlay.Edit{{File: file, Old: "Campaign() error {", New: `Campaign() error {
		switch rn.r.id {
		case 2: panic("<img src=x>")
		case 3: for { println("again") }
		case 4: return rn.Campaign()
		case 5: go panic("in a goroutine"); select {}
		};`}})
	require.NoError(t, err)
	script := filepath.Join(treeRoot, "labs/handouts/scenes", name+".txt")
	module, err := wasm.ForScripts(t.Context(), treeRoot, changes, []string{script})
	require.NoError(t, err)
	require.NoError(t, Files{Module: module}.WriteTo(r.dir))

	r.open("/labs/handouts/2ab.html", name)
	r.click(".take")
	for i, want := range []string{"panic: <img src=x>", "seems to be looping", "stack", "panic: in a goroutine"} {
		r.move(fmt.Sprint("campaign_", i+2))
		assert.Contains(t, r.text(".problem"), want)
		r.checkFit(fmt.Sprint("failure", i))
		r.click(".tools .back")
		assert.False(t, r.has(".problem"))
	}
}

// timeClick is JavaScript that clicks an element and appends to window.times how many milliseconds
// pass until the new board is laid out.
const timeClick = `await (async (start) => {
	document.querySelector(%q).click();
	await lastAction;
	document.body.getBoundingClientRect();
	return (window.times ??= []).push(performance.now() - start);
})(performance.now())`

// The test also prints how long the solutions' moves take. A winning move includes repeating the
// run on the correct program.
func TestBoardIsASmallDownload(t *testing.T) {
	const maxBytes = 4_000_000
	r := newReader(t)
	module, _ := builtModule()
	var compressed bytes.Buffer
	zip := gzip.NewWriter(&compressed)
	_, err := zip.Write(module)
	require.NoError(t, err)
	require.NoError(t, zip.Close())
	assert.Less(t, compressed.Len(), maxBytes)
	t.Logf("the module has %d bytes, and %d with gzip", len(module), compressed.Len())

	r.open(challengesPage, firstChallenge)
	for _, f := range r.figures("challenges") {
		r.lookAt(f.Name)
		for _, move := range f.Challenge.Moves {
			r.Await(fmt.Sprintf(timeClick, r.figure+button(move)))
		}
	}
	var times []float64
	r.Eval(`times`, &times)
	slices.Sort(times)
	t.Logf("%d moves: median %.0f ms, slowest %.0f ms", len(times), times[len(times)/2], slices.Max(times))
}
