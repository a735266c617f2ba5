package study

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/doc/browser"
	"tinykv/kv/sim/simkit"
	"tinykv/labs/study/request"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

func TestBrowserDrawsAPut(t *testing.T) {
	b := browser.Start(t)
	file := filepath.Join(t.TempDir(), "put.html")
	require.NoError(t, Virtual.run(t.Context(), io.Discard,
		&request.Request{Names: []string{"parallel-append"}, HTML: file}))
	for _, width := range []int{390, 1280} {
		b.Open("file://"+file, width, 844)
		var page struct{ Arrows, Width int }
		b.Eval(`({ arrows: document.querySelectorAll(".arrow").length, width: document.documentElement.scrollWidth })`,
			&page)
		assert.Equal(t, 6, page.Arrows, "the request, two appends, two acknowledgements and the reply")
		assert.Equal(t, width, page.Width)
		b.Click(".row.send")
		b.Press(kb.ArrowDown)
		b.Await(`document.querySelector("#states").textContent.startsWith("Logs at 0.500 ms")`)
	}
}

func TestBrowserDrawsEveryRole(t *testing.T) {
	b := browser.Start(t)
	var page simkit.Timeline
	for _, role := range []raft.StateType{
		raft.StateFollower, raft.StatePreCandidate, raft.StateCandidate, raft.StateLeader,
	} {
		page.EventLog = append(page.EventLog, "1.0 n1 "+rafttest.FormatState(role.String(), 1, 0, 1, 0, nil))
	}
	file := filepath.Join(t.TempDir(), "roles.html")
	require.NoError(t, os.WriteFile(file, page.HTML(), 0o644))
	b.Open("file://"+file, 390, 844)
	b.Await(`document.querySelectorAll(".row.state").length === 4 && ` +
		`document.querySelectorAll("[stroke-width='11']").length === 1`)
}
