// Tests of the "tinykv play" web page (kv/tools/play/page) in a browser, using mouse and keyboard.
//
// The page shows a grid with a cell for each region and store. The conditions below are JavaScript
// and use the page's own variables: state is the cluster as the page sees it, selected holds the
// selected cell's region and store, and $(id) finds an element. These keys act on the selected
// cell:
//
//	k kill      p pause or resume   c cut off   d drain     l lead all regions
//	r restart   a add a store       h heal      u undrain
//	s split     g merge             t transfer the leader here   m move a replica here

//go:build unix

package main

import (
	"flag"
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/browser"
)

// Browser window sizes, in CSS pixels.
const (
	phoneWidth   = 390
	desktopWidth = 1280
	windowHeight = 800
	laptopWidth  = 1366
	laptopHeight = 650
)

// pageURL finds the page's address in the greeting that tinykv play prints.
var pageURL = regexp.MustCompile(`See it in a browser:\s+(http://\S+)`)

var picture = flag.String("picture", "", "save the README's screenshot as `PREFIX`-light.png and PREFIX-dark.png")

// playInBrowser starts tinykv play and a browser. The returned function opens the page in a window
// of the given width. It waits until the page shows the given number of regions, each with a leader
// and three replicas.
func playInBrowser(t *testing.T) (b *browser.Browser, open func(width, regions int)) {
	b = browser.Start(t)
	c := newCommand(t, "play")
	c.startOnTerminal()
	url := pageURL.FindStringSubmatch(c.out.String())
	require.NotNil(t, url, c.out.String())
	return b, func(width, regions int) {
		b.Open(url[1], width, windowHeight)
		b.Await(fmt.Sprintf(
			`state.regions.length === %d && state.regions.every((r) => r.leader && r.peers.length === 3)`, regions))
		b.Press(kb.Escape) // from the prompt to the map, where letters are shortcuts
	}
}

// click waits until the page's rows have stopped growing and then clicks an element. A click
// targets coordinates, so on a slow machine it misses an element that is still moving.
func click(b *browser.Browser, selector string) {
	b.Await(`[...document.querySelectorAll(".region")].every((r) => r.getAnimations().length === 0)`)
	b.Click(selector)
}

// useButton calls use, which clicks the button with the given key or presses that key, and waits
// for the result. While the scheduler moves a leader, some buttons are disabled for a moment, so it
// tries again if the button was disabled when it was used.
func useButton(b *browser.Browser, key string, use func(), result string) {
	const attempts = 3
	for range attempts {
		b.Await(fmt.Sprintf(`document.querySelector('[data-key="%s"]')?.ariaDisabled === "false" || %s`, key, result))
		// A key also clicks its button.
		b.Await(`window.refused = false, addEventListener("click", (event) => {
			refused = event.target.closest("button")?.ariaDisabled === "true";
		}, { capture: true, once: true }), true`)
		use()
		var refused bool
		b.Eval(`refused`, &refused)
		if !refused {
			break
		}
	}
	b.Await(result)
}

func pressButton(b *browser.Browser, key, result string) {
	useButton(b, key, func() { b.Press(key) }, result)
}

func clickButton(b *browser.Browser, key, result string) {
	useButton(b, key, func() { click(b, fmt.Sprintf(`[data-key="%s"]`, key)) }, result)
}

func TestPageShowsAFollowerFallBehindAndCatchUp(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(desktopWidth, 1)
	b.Await(`$("summary").textContent === "3 stores, 1 region, all healthy"`)
	b.Screenshot("start")

	// Split twice and give the second region a different leader.
	for regions := 2; regions <= 3; regions++ {
		pressButton(b, "s", fmt.Sprintf(`state.regions.length === %d && state.regions.every((r) => r.leader)`, regions))
	}
	click(b, `.region:nth-child(2) .cell[aria-label$="follower"]`)
	pressButton(b, "t", `document.querySelector(".member.selected .role").textContent === "leader"`)

	// All three regions fit on a laptop screen.
	b.Resize(laptopWidth, laptopHeight)
	b.Await(`$("regions").getBoundingClientRect().bottom <= $("cluster").getBoundingClientRect().bottom + 1`)
	b.Screenshot("laptop")
	b.Resize(desktopWidth, windowHeight)

	// Turn on the page's background writes and select one of that region's followers.
	click(b, "#writing")
	click(b, `.region.selected .cell[aria-label$="follower"]`)
	const region = `state.regions.find((r) => r.id === selected.region)`
	const follower = region + `.peers.find((p) => p.store === selected.store).raft`
	b.Await(follower + `.applied > 20`)

	// Kill the follower's store. The page must show how far it falls behind.
	b.Press("k")
	b.Await(`parseInt(document.querySelector(".member.selected .note").textContent) >= 12`) // "12 behind"
	b.Await(`/^store \d+ killed; every region still has a leader$/.test($("summary").textContent)`)
	b.Await(`$("problems").textContent.includes("run restart " + selected.store)`)
	if *picture != "" {
		b.Save(*picture)
	}
	for _, width := range []int{phoneWidth, desktopWidth} {
		b.Resize(width, windowHeight)
		b.Screenshot(fmt.Sprint("behind-", width))
	}
	var committed int
	b.Eval(`Math.max(...state.regions.find((r) => r.id === selected.region).peers.map((p) => p.raft.committed))`,
		&committed)

	// After a restart it catches up.
	b.Press("r")
	b.Await(fmt.Sprintf(`%s.applied >= %d`, follower, committed))
	b.Await(`$("summary").textContent === "3 stores, 3 regions, all healthy"`)

	// When it is cut off, it tries and fails to start an election.
	b.Press("c")
	b.Await(`document.querySelector(".member.selected .role").textContent === "pre-candidate"`)
	b.Screenshot("cut-off")
}

func TestPageRunsCommandsOnTheCluster(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)

	// At each width, the page must fit in the window and its buttons must work. Each round adds a
	// region.
	for i, width := range []int{phoneWidth, desktopWidth} {
		regions := i + 1
		open(width, regions)
		var pageWidth int
		b.Eval(`document.documentElement.scrollWidth`, &pageWidth)
		assert.Equal(t, width, pageWidth)

		clickButton(b, "s", fmt.Sprintf(`state.regions.length === %d`, regions+1))

		click(b, `.cell[aria-label$="follower"]`)
		clickButton(b, "t", `document.querySelector(".cell[tabindex='0']").ariaLabel.endsWith("leader")`)
		b.Screenshot(fmt.Sprint("width-", width))
	}

	// Using only the keyboard, select the second store, kill it, and restart it.
	open(desktopWidth, 3)
	b.Await(`document.activeElement.className === "cell"`)
	b.Press(kb.ArrowRight)
	b.Press("k")
	b.Await(`state.stores[1].state === "killed"`)
	b.Screenshot("killed")
	b.Press("r")
	b.Await(`state.stores[1].state === "alive"`)

	// Drain that store, then cancel the drain.
	b.Press("d")
	b.Await(`state.stores[1].drain`)
	b.Press("a") // the replicas move to the new store
	b.Await(`document.getElementById("log").textContent.includes("the scheduler starts a change")`)
	b.Screenshot("drain")
	b.Press("u")
	b.Await(`!state.stores[1].drain`)
}

// After quorum loss, the page must show the recovery commands without scrolling.
func TestPageSaysHowToUndoQuorumLoss(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(desktopWidth, 1)
	b.Resize(laptopWidth, laptopHeight)
	b.Await(`run("kill 1", "kill 2") && true`)
	b.Await(`$("summary").textContent === "stores 1, 2 killed; 1 of 1 region out of service"`)
	b.Screenshot("quorum-loss")
	var advice string
	b.Eval(`$("problems").textContent`, &advice)
	assert.Contains(t, advice, "run restart 1")
	assert.Contains(t, advice, "run restart 2")
	assert.NotRegexp(t, "leader|move|replace", advice)
	b.Await(`$("problems").getBoundingClientRect().bottom <= innerHeight`)

	b.Await(`run("restart 2") && true`)
	b.Await(`$("summary").textContent === "store 1 killed; the region still has a leader"`)
}

// This test covers the buttons that the other tests don't.
func TestPageMovesReplicasAndMergesRegions(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(desktopWidth, 1)
	pressButton(b, "a", `state.stores.length === 4 && state.stores[3].state === "alive"`)
	b.Await(`document.activeElement.className === "cell"`)
	for range 3 { // select the new, fourth store
		b.Press(kb.ArrowRight)
	}
	pressButton(b, "m",
		`state.regions[0].peers.length === 3 && state.regions[0].peers.some((p) => p.store === state.stores[3].id)`)
	pressButton(b, "l", `state.regions[0].leader === state.stores[3].id`)
	pressButton(b, "s", `state.regions.length === 2`)
	pressButton(b, "g", `state.regions.length === 1`)
	pressButton(b, "p", `state.stores[3].state === "paused"`)
	pressButton(b, "p", `state.stores[3].state === "alive"`)
	pressButton(b, "c", `state.stores[3].cut`)
	pressButton(b, "h", `!state.stores[3].cut`)
}

// The page has two accounts, which start with 100 each. Its buttons transfer 10 from the first to
// the second and can make the client die during the commit. A reader must then complete the
// transfer if the primary key is committed, and roll it back otherwise.
func TestPageShowsAReaderFinishTheTransferOfADeadClient(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(desktopWidth, 1)
	click(b, "#transactions summary")
	// click clicks a button and waits until the two accounts' newest records match the given text.
	click := func(button, records string) {
		t.Helper()
		b.Await(`accounts.every((account) => account.shown)`)
		b.Await(fmt.Sprintf(`document.querySelector(%q).ariaDisabled !== "true"`, button))
		click(b, button)
		b.Await(fmt.Sprintf(`accounts.map((a) => a.records.firstChild.textContent.split("\n")[0]).join(", ") === %q`,
			records))
	}
	click(`[data-end="commit"]`, "put 90, put 110")
	click(`[data-end$="primary"]`, "put 80, lock: put 120") // the client dies after committing the primary
	for _, width := range []int{phoneWidth, desktopWidth} {
		b.Resize(width, windowHeight)
		b.Screenshot(fmt.Sprint("locked-", width))
	}
	click("#reader", "put 80, put 120")
	click(`[data-end$="prewrite"]`, "lock: put 70, lock: put 130") // the client dies after the prewrite
	// A reader leaves these locks alone until they expire, so read again every 500 ms.
	b.Await(`setInterval(() => $("reader").click(), 500)`)
	click("#reader", "rollback, rollback")
}
