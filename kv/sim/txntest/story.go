// The event log, and the story of a failure.

package txntest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tinykv/kv/txn"
)

var (
	timestamps = regexp.MustCompile(`\b\d{9,}\b`)
	// currentTS matches the only part in which the repetitions of a status check differ.
	currentTS = regexp.MustCompile(` --now=\d+`)
)

// event logs what happens.
func (s *simulation) event(format string, values ...any) {
	s.log = append(s.log, strconv.FormatInt(s.millis, 10)+"  "+fmt.Sprintf(format, values...))
}

// responseText returns a response for the event log.
func responseText(result any, err error) string {
	if err != nil {
		return err.Error()
	}
	switch r := result.(type) {
	case txn.Prewritten:
		if len(r.Locked) > 0 {
			return r.Locked[0].Error()
		}
		if ts := max(r.MinCommitTS, r.OnePCCommitTS); ts > 0 {
			return fmt.Sprintf("ok at %d", ts)
		}
	case txn.Status:
		return fmt.Sprintf("alive %t, committed at %d", r.Lock != nil, r.CommitTS)
	}
	return "ok"
}

// story returns the events that have a timestamp which the failure names: what those transactions
// have done, and what others have done to them. It omits lost requests and repetitions.
func (s *simulation) story() (lines []string) {
	isNamed := func(ts string) bool { return slices.Contains(s.history.named, ts) }
	told := map[string]bool{}
	for _, line := range s.log {
		_, event, _ := strings.Cut(currentTS.ReplaceAllString(line, ""), "  ")
		if told[event] || strings.HasPrefix(event, "lost: ") {
			continue
		}
		request, _, _ := strings.Cut(event, " -> ") // the response may name the owner of any lock
		if slices.ContainsFunc(timestamps.FindAllString(request, -1), isNamed) {
			told[event] = true
			lines = append(lines, readable(line))
		}
	}
	return lines
}

// readable prints the timestamps of a text in milliseconds, with the counter if it is not 0.
func readable(text string) string {
	return timestamps.ReplaceAllStringFunc(text, func(number string) string {
		ts, _ := strconv.ParseUint(number, 10, 64)
		if logical := ts % millisecond; logical > 0 {
			return fmt.Sprintf("%d+%d", ts/millisecond, logical)
		}
		return fmt.Sprint(ts / millisecond)
	})
}
