package rafttest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
)

// A run's HTML page links the row where a message is received to the row where it was sent: both
// rows have the same Link. The test checks that linked rows show the same message.
func TestEveryReceivedMessageHasItsSenderOnThePage(t *testing.T) {
	page := simkit.Timeline{EventLog: Run(1, Options{Ticks: 30, LogEvents: true}).EventLog}
	html := string(page.HTML())

	// The page embeds its rows in a JSON object whose first key is Title.
	var run struct {
		Rows []struct {
			Kind, Text string
			Link       int
		}
	}
	data := html[strings.Index(html, `{"Title":`):]
	require.NoError(t, json.NewDecoder(strings.NewReader(data)).Decode(&run))

	sent := map[int]string{} // the text of each message, by Link
	received := 0
	for _, r := range run.Rows {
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
