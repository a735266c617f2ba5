// Runs that make no progress: when to give up, and which messages show the cause.

package stage6a_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/labs/textbook/raft"
)

// livelock detects that a group is only repeating itself. A correct group may be slow, but then its
// messages vary: they refer to different terms or entries.
type livelock struct {
	seen        map[message]bool
	ticks, cost int // since the last new message
}

// stuck takes the next tick's messages and reports whether no new message has appeared for a long
// time or during a flood of messages.
func (l *livelock) stuck(messages []message) bool {
	if l.seen == nil {
		l.seen = map[message]bool{}
	}
	l.ticks++
	for _, m := range messages {
		l.cost += m.cost()
		if !l.seen[m] {
			l.seen[m] = true
			l.ticks, l.cost = 0, 0
		}
	}
	const maxCost = 10 * maxFlying
	return l.ticks > 20*raft.MaxElectionTicks || l.ticks > raft.MaxElectionTicks && l.cost > maxCost
}

// countCopies takes one tick's messages and counts the bytes in long messages that are duplicates.
// A correct node sends a few such copies, for example one snapshot per command. A node whose
// messages multiply would use up the time limit on them.
func (c *cluster) countCopies(messages []message) {
	const (
		longBytes = 1 << 10
		maxBytes  = 16 << 20 // the reference stays below 1 MiB
	)
	seen := map[message]bool{}
	for _, m := range messages {
		if len(m.data) < longBytes {
			continue
		}
		if seen[m] {
			c.copies += len(m.data)
		}
		seen[m] = true
	}
	if c.copies > maxBytes {
		c.fail(stable, fmt.Sprintf("at most %d bytes in duplicates of long messages that arrive together", maxBytes),
			"%d bytes, with %d messages in flight", c.copies, len(messages))
	}
}

// number matches a number in a message, as text or as an escaped byte.
var number = regexp.MustCompile(`\d+|\\x..|\\.`)

// repeating returns a note listing the messages that keep arriving at the end of the run, or "".
// Messages that differ only in their numbers count as one, and the note shows the last of them.
func (c *cluster) repeating() string {
	const recent, shown = 200, 8 // messages
	last := c.lastMessages(recent)
	kindOf := func(e event) event {
		e.text = number.ReplaceAllString(fmt.Sprintf("%.200s", explain.Text(e.text)), "0")
		return e
	}
	counts := map[event]int{}
	for _, e := range last {
		counts[kindOf(e)]++
	}
	var lines []string
	for _, e := range last {
		if n := counts[kindOf(e)]; n > 2 && len(lines) < shown {
			text := explain.Text(e.text)
			lines = append(lines, fmt.Sprintf("%d× node %d to node %d: %.160s", n, e.from, e.node, text))
		}
		delete(counts, kindOf(e))
	}
	if len(lines) == 0 {
		return ""
	}
	slices.Reverse(lines)
	return fmt.Sprintf("repeats: in the last %d messages, ignoring the numbers in them:\n%s",
		len(last), strings.Join(lines, "\n"))
}

// lastMessages returns up to n messages that arrived during the last step, newest first.
func (c *cluster) lastMessages(n int) (last []event) {
	for _, e := range slices.Backward(c.trace) {
		if e.node == 0 || len(last) == n {
			break
		}
		if e.from != 0 {
			last = append(last, e)
		}
	}
	return last
}
