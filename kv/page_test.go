// The page of a running cluster, as people use it: in a browser, with clicks and keys.

//go:build unix

package main

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/doc/browser"
)

var pageURL = regexp.MustCompile(`See it in a browser:\s+(http://\S+)`)

func TestPageRunsCommandsOnTheCluster(t *testing.T) {
	t.Parallel() // it mostly waits
	b := browser.Start(t)
	c := newCommand(t, "play")
	c.startOnTerminal()
	url := pageURL.FindStringSubmatch(c.out.String())
	require.NotNil(t, url, c.out.String())
	// open returns when all regions have a leader and three replicas that vote.
	open := func(width, regions int) {
		b.Open(url[1], width, 800)
		b.Await(fmt.Sprintf(`state.regions.length === %d && state.regions.every((r) => r.leader && r.peers.length === 3)`, regions))
	}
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
