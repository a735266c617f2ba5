// The listing in the chapter "The life of a put".

package store_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

// listingColumns is the terminal width minus the indentation of a block in make read.
const listingColumns = 78

// The guide lists every effect of one put. With -v, the test prints that listing.
func TestGuideFollowsAPut(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	c.Tick(2)

	var listing strings.Builder
	lastTurn := map[uint64]uint64{} // by store id
	turns := 0
	c.After = func(s *storetest.Store, e store.Effect) {
		heading := ""
		if turn := s.Core.Stats().Turns; turn != lastTurn[s.ID] {
			lastTurn[s.ID] = turn
			turns++
			heading = fmt.Sprintf("turn %d, store %d", turns, s.ID)
		}
		name := strings.TrimPrefix(fmt.Sprintf("%T", e), "store.")
		for _, detail := range effectDetails(s, e) {
			line := fmt.Sprintf("%-17s%-11s%s", heading, name, detail)
			assert.LessOrEqual(t, len(line), listingColumns, line)
			listing.WriteString(line + "\n")
			heading, name = "", ""
		}
	}
	leader.MustPut("a", "1")
	c.After = nil
	t.Log("\n" + listing.String())

	page, err := os.ReadFile("../../../doc/architecture/life-of-a-put.md")
	require.NoError(t, err)
	assert.True(t, strings.Contains(string(page), "```\n"+listing.String()+"```\n"), "the page lacks this listing")
}

// effectDetails describes an effect that s has just carried out, one line per part.
func effectDetails(s *storetest.Store, e store.Effect) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	switch e := e.(type) {
	case store.Send:
		for _, m := range e.Messages {
			add("to store %d: %s", m.To.StoreID, messageDetails(&m))
		}
	case store.WriteLog:
		state := s.LogState(1)
		synced := "not synced"
		if e.Durability == engine.Synced {
			synced = "SYNCED"
		}
		add("last entry %s, commit index %d; %s", storetest.FormatPosition(state.Last), state.Hard.Commit, synced)
	case store.WriteData:
		add("%s", storetest.FormatBatch(e.Batch))
	case store.Answer:
		for _, a := range e.Answers {
			add("to the client: error %v, term %d", a.Err, a.Term)
		}
	case store.Publish:
		for _, v := range e.Views {
			add("view: leader on store %d, applied %s", v.Leader.StoreID, storetest.FormatPosition(v.Applied))
		}
	default:
		add("%v", e)
	}
	return lines
}

func messageDetails(m *replica.Message) string {
	if m.Raft.Type == raft.MsgApp {
		return fmt.Sprintf("MsgApp %s, commit %d", storetest.FormatEntries(m.Raft.Entries), m.Raft.Commit)
	}
	return fmt.Sprintf("Msg%v, index %d", m.Raft.Type, m.Raft.Index)
}
