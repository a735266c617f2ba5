// The story of a failed run: the few lines of its event log that a reader needs first. A story
// consists of causes (faults and client calls) and milestones (notable events such as an election
// or a restart).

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
	// milestone matches the text of every milestone except an election.
	milestone = regexp.MustCompile(`^(?:crashes|starts again|creates region|installs |client \d+ ends)`)
	// leaderTerm finds the term 6 in "region 2 is leader t6".
	leaderTerm     = regexp.MustCompile(`\bis [Ll]eader t(\d+)`)
	heartbeatRound = regexp.MustCompile(` round \d+`)
	// laneNames turns the lane "s1" into "store 1", and "n1" into "node 1".
	laneNames = strings.NewReplacer("s", "store ", "n", "node ")
)

// subject holds the ids of the region and the store named in a failure. Either may be empty.
type subject struct{ region, store string }

func subjectOf(failure string) subject {
	return subject{region: firstGroup(regionID, failure), store: firstGroup(storeID, failure)}
}

// sentence is one line of a story.
type sentence struct {
	at   float64
	text string
}

// story returns a run's causes and milestones in chronological order, one per line. If their number
// exceeds room, it keeps only the most important ones, in storyLines lines.
func (s subject) story(causes, eventLog []string, room int) (lines []string) {
	sentences := allSentences(causes, eventLog)
	if len(sentences) > room {
		total := len(sentences)
		sentences = s.mostImportant(sentences, storyLines-1) // leave one line for the note
		lines = append(lines, fmt.Sprintf("(%d more steps are in the trace)", total-len(sentences)))
	}
	for _, line := range sentences {
		lines = append(lines, clip(fmt.Sprintf("%7.2f  %s", line.at, line.text)))
	}
	return lines
}

// allSentences returns the causes and milestones, sorted by time and without duplicates.
func allSentences(causes, eventLog []string) (sentences []sentence) {
	add := func(at, text string) {
		next := sentence{text: text}
		next.at, _ = strconv.ParseFloat(at, 64)
		// Every logged leader state produces the same sentence, so an election counts as a
		// duplicate regardless of its time. Any other sentence is a duplicate only if the time
		// matches too.
		isElection := strings.Contains(text, " leads ")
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

// milestoneText returns the sentence for an event, or "" if the event isn't a milestone.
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

// mostImportant returns at most n sentences, in their original order. Among equally important
// sentences, it keeps the latest.
func (s subject) mostImportant(sentences []sentence, n int) []sentence {
	ranked := slices.Clone(sentences) // to be sorted with the least important first
	slices.SortStableFunc(ranked, func(a, b sentence) int { return s.importance(a.text) - s.importance(b.text) })
	omitted := ranked[:max(0, len(ranked)-n)]
	return slices.DeleteFunc(sentences, func(line sentence) bool { return slices.Contains(omitted, line) })
}

// importance ranks a sentence: 0 if it is about a region other than the subject's, 1 if it is about
// a client, and 2 otherwise. A split never has rank 0, because splitting another region may have
// created the subject's region.
func (s subject) importance(text string) int {
	namesSubject := s.region == "" || strings.Contains(text+" ", "region "+s.region+" ")
	aboutOtherRegion := regionID.MatchString(text) && !namesSubject
	switch {
	case aboutOtherRegion && !strings.Contains(text, " split region"):
		return 0
	case strings.Contains(text, "client "):
		return 1
	}
	return 2
}

// concerns reports whether an event may be related to the subject.
func (s subject) concerns(r row) bool {
	bothNameRegions := s.region != "" && r.Region != ""
	if bothNameRegions && r.Region != s.region {
		return false
	}
	if s.store == "" || r.Lane == "" {
		return true
	}
	return r.Lane == "s"+s.store
}

// lastEvents returns the last n events that concern the subject. It omits duplicates, as well as
// heartbeats that carry nothing new. It never omits the very last event.
func (s subject) lastEvents(eventLog []string, n int) (events []string) {
	told := heartbeats{}
	shown := map[string]bool{}
	for i, line := range eventLog {
		r, isEvent := parseEvent(line)
		mayOmit := isEvent && i < len(eventLog)-1
		if mayOmit {
			if !s.concerns(r) || redundant.MatchString(r.Text) {
				continue
			}
			isRepetition := told.repeats(r.Text) // also records the event
			if isRepetition {
				continue
			}
		}
		if !shown[line] {
			shown[line] = true
			events = append(events, clip(line))
		}
	}
	return events[max(len(events)-n, 0):]
}

// heartbeats holds the content of the last heartbeat sent or received on each link. For the event
// "gets 1->2 Heartbeat t1 round 3 commit 4", the link is "gets 1->2" and the content is the term
// and the commit index. The round only numbers the heartbeats, so a change of round alone doesn't
// count as new.
type heartbeats map[string]string

// repeats records an event and reports whether it is a heartbeat that carries nothing new, or a
// heartbeat response.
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

// states returns the lines of Outcome.State, where a store's line may be followed by an indented
// line for each of its regions. If the subject has a region, states appends that region's line to
// its store's line and drops the lines for other regions.
func (s subject) states(state string) (lines []string) {
	for line := range strings.Lines(state) {
		line = strings.TrimRight(line, "\n")
		isRegionOfStore := lines != nil && strings.HasPrefix(line, "  region ")
		switch {
		case s.region == "" || !isRegionOfStore:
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
