// The page of a running cluster, as people use it: in a browser, with clicks and keys.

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

	"tinykv/doc/browser"
)

var pageURL = regexp.MustCompile(`See it in a browser:\s+(http://\S+)`)

var picture = flag.String("picture", "", "save the README's screenshot as `PREFIX`-light.png and PREFIX-dark.png")

// playInBrowser starts kv play and a browser. open opens the page, and returns when it shows that
// many regions, each with a leader and three replicas.
func playInBrowser(t *testing.T) (b *browser.Browser, open func(width, regions int)) {
	b = browser.Start(t)
	c := newCommand(t, "play")
	c.startOnTerminal()
	url := pageURL.FindStringSubmatch(c.out.String())
	require.NotNil(t, url, c.out.String())
	return b, func(width, regions int) {
		b.Open(url[1], width, 800)
		b.Await(fmt.Sprintf(
			`state.regions.length === %d && state.regions.every((r) => r.leader && r.peers.length === 3)`, regions))
	}
}

func TestPageShowsAFollowerFallBehindAndCatchUp(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(1280, 1)
	b.Await(`$("summary").textContent === "3 stores, 1 region, all healthy"`)
	b.Screenshot("start")
	for regions := 2; regions <= 3; regions++ {
		b.Press("s")
		b.Await(fmt.Sprintf(`state.regions.length === %d && state.regions.every((r) => r.leader)`, regions))
	}
	b.Click(`.region:nth-child(2) .cell[aria-label$="follower"]`)
	b.Press("t") // transfer
	b.Await(`document.querySelector(".member.selected .role").textContent === "leader"`)
	b.Click("#writing")
	b.Click(`.region.selected .cell[aria-label$="follower"]`)
	const region = `state.regions.find((r) => r.id === selected.region)`
	const follower = region + `.peers.find((p) => p.store === selected.store).raft`
	b.Await(follower + `.applied > 20`)

	b.Press("k")
	b.Await(`parseInt(document.querySelector(".member.selected .note").textContent) >= 12`) // "12 behind"
	b.Await(`/^store \d+ killed; every region still has a leader$/.test($("summary").textContent)`)
	b.Await(`/the replica on store \d+ doesn't respond/.test($("problems").textContent)`)
	if *picture != "" {
		b.Save(*picture)
	}
	for _, width := range []int{390, 1280} {
		b.Resize(width, 800)
		b.Screenshot(fmt.Sprint("behind-", width))
	}
	var committed int
	b.Eval(`Math.max(...state.regions.find((r) => r.id === selected.region).peers.map((p) => p.raft.committed))`,
		&committed)

	b.Press("r")
	b.Await(fmt.Sprintf(`%s.applied >= %d`, follower, committed))
	b.Await(`$("summary").textContent === "3 stores, 3 regions, all healthy"`)

	b.Press("c")
	b.Await(`document.querySelector(".member.selected .role").textContent === "pre-candidate"`)
	b.Screenshot("cut-off")
}

func TestPageRunsCommandsOnTheCluster(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	for i, width := range []int{390, 1280} {
		open(width, i+1)
		var pageWidth int
		b.Eval(`document.documentElement.scrollWidth`, &pageWidth)
		assert.Equal(t, width, pageWidth)

		b.Click(`[data-key="s"]`) // split
		b.Await(fmt.Sprintf(`state.regions.length === %d`, i+2))

		b.Click(`.cell[aria-label$="follower"]`)
		b.Click(`[data-key="t"]`) // transfer
		b.Await(`document.querySelector(".cell[tabindex='0']").ariaLabel.endsWith("leader")`)
		b.Screenshot(fmt.Sprint("width-", width))
	}

	open(1280, 3)
	b.Await(`document.activeElement.className === "cell"`)
	b.Press(kb.ArrowRight)
	b.Press("k")
	b.Await(`state.stores[1].state === "killed"`)
	b.Screenshot("killed")
	b.Press("r")
	b.Await(`state.stores[1].state === "alive"`)

	b.Press("d")
	b.Await(`state.stores[1].drain`)
	b.Press("a") // the replicas move to the new store
	b.Await(`document.getElementById("log").textContent.includes("the scheduler starts a change")`)
	b.Screenshot("drain")
	b.Press("u")
	b.Await(`!state.stores[1].drain`)
}

// These are the buttons that the other tests leave out.
func TestButtonsMoveReplicasAndMergeRegions(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(1280, 1)
	press := func(key, result string) {
		t.Helper()
		b.Await(fmt.Sprintf(`document.querySelector('[data-key="%s"]')?.ariaDisabled === "false"`, key))
		b.Press(key)
		b.Await(result)
	}
	press("a", `state.stores.length === 4 && state.stores[3].state === "alive"`)
	b.Await(`document.activeElement.className === "cell"`)
	for range 3 {
		b.Press(kb.ArrowRight)
	}
	press("m",
		`state.regions[0].peers.length === 3 && state.regions[0].peers.some((p) => p.store === state.stores[3].id)`)
	press("l", `state.regions[0].leader === state.stores[3].id`)
	press("s", `state.regions.length === 2`)
	press("g", `state.regions.length === 1`)
	press("p", `state.stores[3].state === "paused"`)
	press("p", `state.stores[3].state === "alive"`)
	press("c", `state.stores[3].cut`)
	press("h", `!state.stores[3].cut`)
}

func TestPageShowsAReaderFinishTheTransferOfADeadClient(t *testing.T) {
	t.Parallel() // it mostly waits
	b, open := playInBrowser(t)
	open(1280, 1)
	b.Click("#transactions summary")
	click := func(button, records string) {
		t.Helper()
		b.Await(fmt.Sprintf(`document.querySelector(%q).ariaDisabled !== "true" && accounts[1].shown`, button))
		b.Click(button)
		b.Await(fmt.Sprintf(`accounts.map((a) => a.records.firstChild.textContent.split("\n")[0]).join(", ") === %q`,
			records))
	}
	click(`[data-end="commit"]`, "put 90, put 110")
	click(`[data-end$="primary"]`, "put 80, lock: put 120")
	for _, width := range []int{390, 1280} {
		b.Resize(width, 800)
		b.Screenshot(fmt.Sprint("locked-", width))
	}
	click("#reader", "put 80, put 120")
	click(`[data-end$="prewrite"]`, "lock: put 70, lock: put 130")
	b.Await(`setInterval(() => $("reader").click(), 500)`) // readers pass the locks until those expire
	click("#reader", "rollback, rollback")
}
