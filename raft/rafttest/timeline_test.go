package rafttest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryReceivedMessageHasItsSender(t *testing.T) {
	sent, received := map[int]string{}, 0
	for _, r := range parseEvents(Run(1, Options{Ticks: 30, Trace: true}).EventLog) {
		switch r.Kind {
		case "send":
			sent[r.Link] = strings.TrimPrefix(r.Text, "sends ")
		case "receive":
			received++
			require.Equal(t, "gets "+sent[r.Link], r.Text)
		}
	}
	assert.Positive(t, received)
}

func TestLongTimelineKeepsTheLastState(t *testing.T) {
	log := []string{"1.0 n1 is Candidate t1 commit 0 log from 1:", "2.0 n1 is Leader t1 commit 0 log from 1:"}
	page := string((&Timeline{EventLog: append(log, slices.Repeat([]string{"3.0 heal"}, maxRows)...)}).HTML())
	assert.Contains(t, page, "is Leader t1")
	assert.NotContains(t, page, "is Candidate t1")
}

func TestTextCannotEndTheScript(t *testing.T) {
	assert.Equal(t, 1, strings.Count(string((&Timeline{Failure: "</script>"}).HTML()), "</script>"))
}
