// The story of a failed run: the few lines of its event log that a reader needs first.

package simkit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	storeID = regexp.MustCompile(`\bstore (\d+)`)
	// milestone matches the events that belong to the story of a run.
	milestone      = regexp.MustCompile(`^(?:crashes|starts again|creates region|installs |client \d+ ends)`)
	leaderTerm     = regexp.MustCompile(`\bis [Ll]eader t(\d+)`)
	heartbeatRound = regexp.MustCompile(` round \d+`)
	laneNames      = strings.NewReplacer("s", "store ", "n", "node ")
)

// subject has the ids of the region and the store that a failure names. Each may be empty.
type subject struct{ region, store string }

func subjectOf(failure string) subject {
	return subject{region: firstGroup(regionID, failure), store: firstGroup(storeID, failure)}
}

// sentence is one line of a story.
type sentence struct {
	at   float64
	text string
}

// story merges the causes of a run with its milestones. A story of at most room lines stays whole.
func (s subject) story(causes, eventLog []string, room int) (lines []string) {
	sentences := allSentences(causes, eventLog)
	if len(sentences) > room {
		total := len(sentences)
		sentences = s.mostImportant(sentences, storyLines-1)
		lines = append(lines, fmt.Sprintf("(%d more steps are in the trace)", total-len(sentences)))
	}
	for _, line := range sentences {
		lines = append(lines, clip(fmt.Sprintf("%7.2f  %s", line.at, line.text)))
	}
	return lines
}

// allSentences returns the causes and the milestones by time, without repetitions.
func allSentences(causes, eventLog []string) (sentences []sentence) {
	add := func(at, text string) {
		next := sentence{text: text}
		next.at, _ = strconv.ParseFloat(at, 64)
		isElection := strings.Contains(text, " leads ") // each later state of the leader repeats it
		repeats := func(old sentence) bool { return old.text == text && (isElection || old.at == next.at) }
		if !slices.ContainsFunc(sentences, repeats) {
			sentences = append(sentences, next)
		}
	}
	for _, cause := range causes {
		at, text, _ := strings.Cut(cause, " ")
		add(at, text)
	}
	for _, r := range parseEvents(eventLog) {
		if text := milestoneText(r); text != "" {
			add(r.At, text)
		}
	}
	slices.SortStableFunc(sentences, func(a, b sentence) int { return cmp.Compare(a.at, b.at) })
	return sentences
}

// milestoneText returns the sentence for an event, or "" if the event is no milestone.
func milestoneText(r row) string {
	who := laneNames.Replace(r.Lane)
	term := firstGroup(leaderTerm, r.Text)
	switch {
	case term != "" && r.Region != "":
		return fmt.Sprintf("%s leads region %s in term %s", who, r.Region, term)
	case term != "":
		return fmt.Sprintf("%s leads in term %s", who, term)
	case !milestone.MatchString(r.Text):
		return ""
	case r.Lane == clientLane:
		return r.Text
	}
	return who + " " + r.Text
}

// mostImportant returns at most n sentences, in their order. Of equally important sentences it
// keeps the latest.
func (s subject) mostImportant(sentences []sentence, n int) []sentence {
	ranked := slices.Clone(sentences)
	slices.SortStableFunc(ranked, func(a, b sentence) int { return s.importance(a.text) - s.importance(b.text) })
	omitted := ranked[:max(0, len(ranked)-n)]
	return slices.DeleteFunc(sentences, func(line sentence) bool { return slices.Contains(omitted, line) })
}

// importance is lowest for a sentence about another region, and low for one about a client. A split
// of another region may have created the subject's region.
func (s subject) importance(text string) int {
	namesSubject := s.region == "" || strings.Contains(text+" ", "region "+s.region+" ")
	switch {
	case regionID.MatchString(text) && !namesSubject && !strings.Contains(text, " split region"):
		return 0
	case strings.Contains(text, "client "):
		return 1
	}
	return 2
}

// concerns reports whether an event may have to do with the subject.
func (s subject) concerns(r row) bool {
	if s.region != "" && r.Region != "" && r.Region != s.region {
		return false
	}
	return s.store == "" || r.Lane == "" || r.Lane == "s"+s.store
}

// lastEvents returns the last n events that concern the subject. It omits repetitions, and
// heartbeats that tell nothing new. It never omits the very last event.
func (s subject) lastEvents(eventLog []string, n int) (events []string) {
	told := heartbeats{}
	shown := map[string]bool{}
	for i, line := range eventLog {
		r, isEvent := parseEvent(line)
		mayOmit := isEvent && i < len(eventLog)-1
		if mayOmit && (!s.concerns(r) || redundant.MatchString(r.Text) || told.repeats(r.Text)) {
			continue
		}
		if !shown[line] {
			shown[line] = true
			events = append(events, clip(line))
		}
	}
	return events[max(len(events)-n, 0):]
}

// heartbeats has the content of the last heartbeat that was sent or received on each link.
type heartbeats map[string]string

// repeats records an event, and reports whether it is a heartbeat without news, or the response to
// a heartbeat.
func (last heartbeats) repeats(event string) bool {
	link, content, isHeartbeat := strings.Cut(event, " Heartbeat")
	if !isHeartbeat {
		return false
	}
	content = heartbeatRound.ReplaceAllString(content, "")
	if last[link] == content || strings.HasPrefix(content, "Resp") {
		return true
	}
	last[link] = content
	return false
}

// states returns the lines of Outcome.State. If the subject has a region, each store has one line,
// with only that region.
func (s subject) states(state string) (lines []string) {
	for line := range strings.Lines(state) {
		line = strings.TrimRight(line, "\n")
		switch {
		case s.region == "" || lines == nil || !strings.HasPrefix(line, "  region "):
			lines = append(lines, line)
		case strings.HasPrefix(line, "  region "+s.region+":"):
			lines[len(lines)-1] += "; " + strings.TrimSpace(line)
		}
	}
	return lines
}

// clip returns the beginning of a text's first line.
func clip(text string) string {
	const maxRunes = 160
	line, _, _ := strings.Cut(text, "\n")
	if runes := []rune(line); len(runes) > maxRunes {
		return string(runes[:maxRunes-1]) + "…"
	}
	return line
}
