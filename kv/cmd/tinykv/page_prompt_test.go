// Tests of the prompt on the "tinykv play" web page, in a browser.

//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/browser"
	"tinykv/internal/screen"
)

// pageTab is a browser tab that shows the page of a running tinykv play.
type pageTab struct {
	*browser.Browser
	t    *testing.T
	play *command
	url  string
}

// newTab starts tinykv play with the given number of stores, and opens its page on a laptop screen.
func newTab(t *testing.T, stores string) pageTab {
	t.Parallel() // it mostly waits
	b := browser.Start(t)
	c := newCommand(t, "play", "--stores", stores)
	c.startOnTerminal()
	url := pageURL.FindStringSubmatch(c.out.String())
	require.NotNil(t, url, c.out.String())
	return pageTab{b, t, c, url[1]}.open()
}

func (p pageTab) open() pageTab {
	p.t.Helper()
	p.Open(p.url, laptopWidth, laptopHeight)
	p.Await(`state.regions[0]?.leader && state.regions[0].peers.length === state.stores.length`)
	return p
}

// another opens the same page in a new tab.
func (p pageTab) another() pageTab {
	p.t.Helper()
	p.Browser = p.NewTab()
	return p.open()
}

// in returns the tab for a subtest.
func (p pageTab) in(t *testing.T) pageTab { return pageTab{p.In(t), t, p.play, p.url} }

// text returns the value of a JavaScript expression for a string.
func (p pageTab) text(expression string) (text string) {
	p.t.Helper()
	p.Eval(expression, &text)
	return text
}

// lastEntry is the log's entry for the latest command. It holds the time, the line and the reply.
const lastEntry = `[...document.querySelectorAll("#log .command")].at(-1)`

// start submits a line at the prompt.
func (p pageTab) start(line string) {
	p.t.Helper()
	quoted, err := json.Marshal(line)
	require.NoError(p.t, err)
	p.Await(fmt.Sprintf(`$("line").value = %s, $("prompt").requestSubmit(), true`, quoted))
}

// paste pastes text at the prompt.
func (p pageTab) paste(text string) {
	p.t.Helper()
	p.Await(fmt.Sprintf(`(() => {
		const clipboardData = new DataTransfer();
		clipboardData.setData("text", %q);
		$("line").dispatchEvent(new ClipboardEvent("paste", { clipboardData, cancelable: true }));
		return true;
	})()`, text))
}

// elapsed matches the notice that follows a command that took more than a second.
var elapsed = regexp.MustCompile(`(^|\n)\([\d.]+ s\)$`)

// reply waits for the latest command's reply, and returns it as the page shows it, without the time
// that it took.
func (p pageTab) reply() string {
	p.t.Helper()
	p.Await(lastEntry + `?.children.length > 2`)
	reply := p.text(`[...` + lastEntry + `.children].slice(2).map((part) => part.innerText).join("\n")`)
	return elapsed.ReplaceAllString(reply, "")
}

// enter runs lines at the prompt, one at a time, and returns the last reply.
func (p pageTab) enter(lines ...string) (reply string) {
	p.t.Helper()
	for _, line := range lines {
		p.start(line)
		reply = p.reply()
	}
	return reply
}

func (p pageTab) prompt() string {
	return p.text(`document.querySelector("#prompt label").textContent`)
}

// The subtests share a browser and a store, and use different keys.
func TestPageGivesEachTabASession(t *testing.T) {
	one := newTab(t, "1")
	two := one.another()

	t.Run("rollback keeps a key", func(t *testing.T) {
		one := one.in(t)
		one.enter("put keep 1", "begin", "delete keep")
		assert.Equal(t, "tinykv*>", one.prompt())
		assert.Equal(t, "OK", one.enter("rollback"))
		assert.Equal(t, "1", one.enter("get keep"))
	})
	t.Run("write conflict", func(t *testing.T) {
		one, two := one.in(t), two.in(t)
		one.enter("begin", "put a 1")
		assert.Equal(t, "(not found)", two.enter("begin", "get a"))
		assert.Equal(t, "OK", two.enter("put a 2", "commit"))
		assert.Contains(t, one.enter("commit"), "conflict")
	})
	t.Run("lock wait", func(t *testing.T) {
		one, two := one.in(t), two.in(t)
		one.enter("begin", "lock b", "put b 1")
		two.enter("begin")
		two.start("lock b")
		two.Await(lastEntry + `.children.length === 2`) // it has no reply yet
		assert.Equal(t, "OK", one.enter("commit"))
		assert.Contains(t, two.reply(), "OK")
		assert.Equal(t, "1", two.enter("get b"))
		two.enter("rollback")
	})
	t.Run("ctrl-C in a lock wait", func(t *testing.T) {
		one, two := one.in(t), two.in(t)
		one.enter("begin", "lock f")
		two.enter("begin")
		two.start("lock f")
		two.Await(`promptSession.interrupt(), ` + lastEntry + `.children.length > 2`)
		assert.Equal(t, "stopped; the open transaction was rolled back: nothing was written", two.reply())
		two.enter("rollback")
		one.enter("rollback")
	})
	t.Run("reload in a transaction", func(t *testing.T) {
		one, two := one.in(t), two.in(t)
		one.enter("put c 1", "begin", "lock c")
		one.Reload()
		assert.Contains(t, one.enter("delete c"), "didn't run")
		assert.Contains(t, two.enter("begin", "lock c"), "OK", "the lock is released")
		two.enter("rollback")
		assert.Equal(t, "1", one.enter("rollback", "get c"))
	})
	t.Run("socket closes in a transaction", func(t *testing.T) {
		one := one.in(t)
		one.enter("put d 1", "begin")
		one.Await(`promptSession.close(), true`)
		assert.Contains(t, one.enter("get d", "delete d"), "didn't run")
		assert.Contains(t, one.enter("commit"), "can't commit")
		assert.Equal(t, "1", one.enter("get d"))
	})
	t.Run("line is sent while the socket closes", func(t *testing.T) {
		one := one.in(t)
		one.Await(`promptSession.close(), promptSession.send("put e 1"), true`)
		assert.Equal(t, "1", one.enter("get e"))
	})
	t.Run("exit", func(t *testing.T) {
		one := one.in(t)
		assert.Contains(t, one.enter("begin", "exit"), "rolled back")
		assert.Equal(t, "tinykv>", one.prompt())
	})
}

func TestPageRunsCommandsInManyTabs(t *testing.T) {
	last := newTab(t, "1")
	const browserConnections = 6 // per host, for HTTP
	for range browserConnections {
		last.start("sleep 1h")
		last = last.another()
	}
	assert.Equal(t, "OK", last.enter("put a 1"))
}

func TestPageTakesWhatIsTyped(t *testing.T) {
	p := newTab(t, "3")
	t.Run("letters are not shortcuts", func(t *testing.T) {
		p := p.in(t)
		p.Press("put a 1" + kb.Enter)
		assert.Equal(t, "OK", p.reply())
		p.Click("#transactions summary") // now the prompt doesn't have the focus
		p.Press("get a" + kb.Enter)
		assert.Equal(t, "1", p.reply())
		p.Await(`$("summary").textContent === "3 stores, 1 region, all healthy"`)
	})
	t.Run("pasted lines", func(t *testing.T) {
		p := p.in(t)
		p.paste("batch-put b 1\r\nget b\n")
		p.Await(lastEntry + `.children[1].textContent === "get b"`)
		assert.Equal(t, "1", p.reply())
	})
	t.Run("ctrl-C drops the rest of a long paste", func(t *testing.T) {
		p := p.in(t)
		p.paste("sleep 1h\n" + strings.Repeat("put pasted 1\n", 100_000))
		p.PressWith(chromedp.ModifierCtrl, "c")
		assert.Contains(t, p.reply(), "stopped")
		assert.Equal(t, "(not found)", p.enter("get pasted"))
	})
	t.Run("ctrl-C", func(t *testing.T) {
		p := p.in(t)
		p.Press("sleep 1h" + kb.Enter)
		p.PressWith(chromedp.ModifierCtrl, "c")
		assert.Contains(t, p.reply(), "stopped")
	})
	t.Run("long line", func(t *testing.T) {
		p := p.in(t)
		p.Await(`$("line").value = "put big " + "v".repeat(1 << 20), $("prompt").requestSubmit(), true`)
		assert.Contains(t, p.reply(), "OK")
		assert.Contains(t, p.enter("export --prefix big"), "shows only the first 256 KiB")
	})
}

func TestPageShowsTextWhole(t *testing.T) {
	p := newTab(t, "3")
	t.Run("spaces", func(t *testing.T) {
		p := p.in(t)
		p.enter(`put "a  b" c` + "\u3000")
		assert.Equal(t, `put "a  b" c`+"\u3000", p.text(lastEntry+`.children[1].innerText`))
		assert.Equal(t, `c\xe3\x80\x80`, p.enter(`get "a  b"`))
		p.enter(`split "a  b"`)
		p.Await(`state.regions.length === 2`)
		assert.Equal(t, `"a  b"`, p.text(`document.querySelector(".region:nth-child(2) .key").innerText`))
	})

	// fits is true if nothing in the side panel is wider than its box or the window.
	const fits = `[...document.querySelectorAll("html, aside, #log, #log pre")].
		every((e) => e.scrollWidth <= e.clientWidth + 1) && $("log").clientHeight > 100`
	t.Run("long boundary, tables and help", func(t *testing.T) {
		p := p.in(t)
		p.enter("split " + strings.Repeat("0", 500))
		p.Await(`state.regions.length === 3`)
		for _, width := range []int{phoneWidth, laptopWidth} {
			p.Resize(width, laptopHeight)
			for _, line := range []string{"regions", "help all", "status"} {
				p.enter(line)
				assert.Equal(t, "true", p.text(`String(`+fits+`)`), "%s at %d pixels", line, width)
				p.Await(`$("prompt").scrollIntoView(), true`)
				p.Screenshot(fmt.Sprint(strings.Fields(line)[0], "-", width))
			}
		}
	})
	t.Run("the log follows events after a long reply", func(t *testing.T) {
		p := p.in(t)
		p.enter("help all")
		p.Await(`log("event", "news"), true`)
		p.Await(`$("log").scrollHeight - $("log").scrollTop < $("log").clientHeight + 5`)
	})
	t.Run("keyboard scrolls the log", func(t *testing.T) {
		p := p.in(t)
		p.enter("help all")
		p.Click("#line")
		p.Await(`$("log").scrollTop = 1`) // once the user has scrolled, events don't move the log
		p.Press(kb.PageDown)
		p.Await(`$("log").scrollTop > 1`)
	})
}

// randomLine returns a command on one of a few keys, or a mistake.
func randomLine(rng *rand.Rand) string {
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	key := func() string { return pick("a", "b", `"a  b"`, `\xff`, "张三") }
	value := func() string { return pick("1", `""`, `{"a":1}`, `'C:\temp  x'`, "v\u3000", "<b>", `a\b`, `"open`) }
	switch rng.IntN(5) {
	case 0:
		return pick("begin", "BEGIN", "commit", "commit", "rollback")
	case 1:
		return pick("put", "put", "batch-put", "cas "+key()) + " " + key() + " " + value()
	case 2:
		return "put " + key() + " " + value()
	case 3:
		return pick("get", "get", "delete", "lock", "mvcc", "ttl", "gte") + " " + key()
	}
	return pick("scan", "rscan --limit 1", "export", "checksum", "cf", "cf lock", "cf default", "cf default")
}

var clockTime = regexp.MustCompile(`\d\d:\d\d:\d\d\.\d{3}(\+\d+)? *`)

// comparableLines returns a reply's lines without anything that depends on the time. The page
// shows a notice after the output, so notices are moved to the end.
func comparableLines(reply string) (lines []string) {
	var notices []string
	for _, line := range strings.FieldsFunc(reply, func(r rune) bool { return r == '\r' || r == '\n' }) {
		switch {
		case strings.Contains(line, "exists as a"):
			notices = append(notices, line)
		case clockTime.MatchString(line): // the width of a timestamp affects the alignment
			lines = append(lines, strings.Join(strings.Fields(clockTime.ReplaceAllString(line, "TIME ")), " "))
		case !elapsed.MatchString(line) && !strings.HasPrefix(line, "exported "): // a terminal's progress
			lines = append(lines, line)
		}
	}
	return append(lines, notices...)
}

// The page and the terminal each have a store of their own.
func TestPageAndTerminalGiveTheSameResults(t *testing.T) {
	const lines = 150
	page := newTab(t, "1")
	terminal := newCommand(t, "play", "--stores", "1")
	terminal.startOnTerminal()
	require.NoError(t, pty.Setsize(terminal.input.(*os.File), &pty.Winsize{Rows: 40, Cols: 1000})) // no wrapping
	page.enter("put z 1")
	terminal.press("put z 1" + enter)
	terminal.await(`(?s)OK.*?tinykv> `)

	rng := rand.New(rand.NewPCG(*seed, 0))
	for i := range lines {
		line := randomLine(rng)
		terminal.press(line + enter)
		printed := terminal.await(`(?s)\n(.*?)(tinykv\*?>) `)
		// The line editor moves the cursor with escapes, spaces and backspaces.
		want := comparableLines(strings.ReplaceAll(screen.Plain(printed[0]), " \b", ""))
		page.start(line)
		page.Await(`!` + lastEntry + `.classList.contains("waiting")`)
		got := page.text(`[...` + lastEntry + `.children].slice(2).map((part) => part.innerText).join("\n")`)
		replay := fmt.Sprintf("line %d: %s\nreplay: go test ./kv/cmd/tinykv -run %s -seed %d", i, line, t.Name(), *seed)
		require.Equal(t, want, comparableLines(got), replay)
		require.Equal(t, printed[1], page.prompt(), replay)
	}
}
