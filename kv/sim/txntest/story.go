// The event log and the story of a failure.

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
	// timestamps matches a timestamp in text. No other number in the log has nine digits.
	timestamps = regexp.MustCompile(`\b\d{9,}\b`)
	// currentTS matches the only part that differs between repeated status checks.
	currentTS = regexp.MustCompile(` --now=\d+`)
)

// event adds a line to the event log: the time, two spaces, and the text.
func (s *simulation) event(format string, values ...any) {
	s.log = append(s.log, strconv.FormatInt(s.millis, 10)+"  "+fmt.Sprintf(format, values...))
}

// responseText formats a response for the event log.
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

// story returns the events whose request contains a timestamp mentioned in the failure. They show
// what the transactions involved did, and what other clients did to them. The story omits lost
// requests and duplicates.
func (s *simulation) story() (lines []string) {
	isNamed := func(ts string) bool { return slices.Contains(s.history.named, ts) }
	told := map[string]bool{}
	for _, line := range s.log {
		_, event, _ := strings.Cut(currentTS.ReplaceAllString(line, ""), "  ")
		if told[event] || strings.HasPrefix(event, "lost: ") {
			continue
		}
		// Look only at the request: the response to an unrelated request may name a lock's owner.
		request, _, _ := strings.Cut(event, " -> ")
		if slices.ContainsFunc(timestamps.FindAllString(request, -1), isNamed) {
			told[event] = true
			lines = append(lines, readable(line))
		}
	}
	return lines
}

// readable shortens the timestamps in text. A timestamp consists of milliseconds and a counter, and
// is shown as "12000+3", or "12000" if the counter is 0.
func readable(text string) string {
	return timestamps.ReplaceAllStringFunc(text, func(number string) string {
		ts, _ := strconv.ParseUint(number, 10, 64)
		if logical := ts % millisecond; logical > 0 {
			return fmt.Sprintf("%d+%d", ts/millisecond, logical)
		}
		return fmt.Sprint(ts / millisecond)
	})
}

// legend returns a line that explains readable's format using the first timestamp in text, if any.
// Debug output shows the full number, and the reader must be able to match it to the report.
func legend(text string) string {
	ts := timestamps.FindString(text)
	if ts == "" {
		return ""
	}
	return fmt.Sprintf("\n(%s is the timestamp %s: a+b means a<<18 + b)", readable(ts), ts)
}
