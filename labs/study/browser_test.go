// These tests open the pages produced by "labs study --html" and simkit.Timeline in a browser.

package study

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/browser"
	"tinykv/internal/simkit"
	"tinykv/labs/study/request"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Browser window sizes, in pixels.
const phoneWidth, desktopWidth, windowHeight = 390, 1280, 844

func TestBrowserFitsTheReportIntoTheWindow(t *testing.T) {
	b := browser.Start(t)
	file := filepath.Join(t.TempDir(), "report.html")
	output(t, request.Request{Names: []string{"parallel-append"}, Runs: 1, HTML: file})
	for _, width := range []int{phoneWidth, desktopWidth} {
		b.Open("file://"+file, width, windowHeight)
		var page struct{ Arrows, Width int }
		b.Eval(`({ arrows: document.querySelectorAll("polygon").length, width: document.documentElement.scrollWidth })`,
			&page)
		assert.Equal(t, 8, page.Arrows, "on each side: the request, an append, its acknowledgement and the reply")
		assert.Equal(t, width, page.Width)
	}
}

// The reader selects a message and moves to the next event. The page shows the logs at that time.
func TestBrowserStepsThroughATimeline(t *testing.T) {
	b := browser.Start(t)
	timeline := simkit.Timeline{Unit: "ms", EventLog: []string{
		"0.000 s1 " + rafttest.FormatState("leader", 1, 0, 1, 0, nil),
		"0.000 client 0 calls store 1: request 1",
		"0.500 s1 request [1]",
		"0.500 s1 sends 1->2 App",
		"1.000 s2 receives 1->2 App",
	}}
	file := filepath.Join(t.TempDir(), "timeline.html")
	require.NoError(t, os.WriteFile(file, timeline.HTML(), 0o644))
	for _, width := range []int{phoneWidth, desktopWidth} {
		b.Open("file://"+file, width, windowHeight)
		b.Await(`document.querySelectorAll(".arrow").length === 2`)
		b.Await(`document.documentElement.scrollWidth === innerWidth`)
		b.Click(".row.send")
		b.Press(kb.ArrowDown)
		b.Await(`document.querySelector("#states").textContent.startsWith("Logs at 0.500 ms")`)
	}
}

// A node goes through all four roles. The page must show four state changes and draw the node's
// line thick (11 pixels) only while it is the leader.
func TestBrowserDrawsEveryRole(t *testing.T) {
	b := browser.Start(t)
	var page simkit.Timeline
	for _, role := range []raft.StateType{
		raft.StateFollower, raft.StatePreCandidate, raft.StateCandidate, raft.StateLeader,
	} {
		const term, committed = 1, 0
		const first, last = 1, 0 // an empty log, so FormatState needs no term function
		state := rafttest.FormatState(role.String(), term, committed, first, last, nil)
		page.EventLog = append(page.EventLog, "1.0 n1 "+state)
	}
	file := filepath.Join(t.TempDir(), "roles.html")
	require.NoError(t, os.WriteFile(file, page.HTML(), 0o644))
	b.Open("file://"+file, phoneWidth, windowHeight)
	b.Await(`document.querySelectorAll(".row.state").length === 4 && ` +
		`document.querySelectorAll("[stroke-width='11']").length === 1`)
}
