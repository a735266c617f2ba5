package simkit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The report about a failed run fits one screen. The whole event log is in its trace.

// The lengths of the parts of a report, in lines. With the files and commands below them, and with
// what the course's grader adds, the output has at most 60.
const (
	bodyLines    = 36 // for the failure, the story, the last events and the state together
	failureLines = 10
	storyLines   = 14 // for a story that doesn't fit whole
	eventLines   = 6  // at least
	stateLines   = 6
	lineRunes    = 160
)

// notSafety lists the invariants that a run can break although all its results are right.
var notSafety = []string{"panic", "flood", "rest", "liveness", "converge", "locks", "errors"}

// headline returns the first line of a failure. It names a rule only if that rule is broken.
func (s *Simulation) headline(invariant string) string {
	rule := s.Rules[invariant]
	if !slices.Contains(notSafety, invariant) {
		rule = cmp.Or(rule, s.Rules[""])
	}
	return cmp.Or(rule, "The simulation fails: "+cmp.Or(invariant, "error")+".")
}

// failureText returns the report about a run that violated an invariant.
func (s *Simulation) failureText(out Outcome, when string) string {
	text := out.Err.Error()
	if s.Scenario != "" {
		when += fmt.Sprintf(", in the scenario %q", s.Scenario)
	}
	got := first(strings.Split(strings.TrimSpace(text), "\n"), failureLines)
	head := s.headline(Invariant(out.Err)) + "\n" + part("got:", got) +
		part("when:", []string{when + "; times are in " + cmp.Or(s.Unit, "ticks")})
	room := bodyLines - len(got)
	if len(out.Story) > 0 {
		return head + part("story:", last(out.Story, room))
	}
	region := ""
	if m := regionID.FindStringSubmatch(text); m != nil {
		region = m[1]
	}
	states := first(statesOf(out.State, region), stateLines)
	story := tell(out.Causes, parseEvents(out.EventLog), region, room-len(states)-eventLines)
	events := lastEvents(out.EventLog, region, storeID.FindString(text), room-len(story)-len(states))
	return head + part("story:", story) + part("at last:", events) + part("nodes:", states)
}

// last returns at most n lines.
func last(lines []string, n int) []string {
	if more := len(lines) - n + 1; more > 1 {
		return append([]string{fmt.Sprintf("(%d earlier steps are in the trace)", more)}, lines[more:]...)
	}
	return lines
}

// part returns lines under a label; "" if there are none.
func part(label string, lines []string) (text string) {
	for _, line := range lines {
		text += fmt.Sprintf("    %-9s %s\n", label, line)
		label = ""
	}
	return text
}

// first returns at most n lines.
func first(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	return append(lines[:n-1:n-1], fmt.Sprintf("(%d more lines are in the trace)", len(lines)-n+1))
}

var (
	storeID = regexp.MustCompile(`\bstore \d+`)
	// milestone matches the events that belong to the story of a run.
	milestone      = regexp.MustCompile(`^(?:crashes|starts again|creates region|installs |client \d+ ends)`)
	heartbeatRound = regexp.MustCompile(` round \d+`)
	leads          = regexp.MustCompile(`\bis [Ll]eader t(\d+)`)
)

// tell merges the causes of a run with its milestones. A story of at most room lines stays whole.
// Otherwise tell prefers the steps that aren't about clients or other regions, and then the latest.
func tell(causes []string, rows []row, region string, room int) []string {
	type line struct {
		at   float64
		text string
		rank int
	}
	var lines []line
	add := func(at, text string) {
		l := line{text: text}
		l.at, _ = strconv.ParseFloat(at, 64)
		m := regionID.FindStringSubmatch(text)
		if m != nil && region != "" && !strings.Contains(text+" ", "region "+region+" ") &&
			!strings.Contains(text, " split region") {
			l.rank = 2
		} else if strings.Contains(text, "client ") {
			l.rank = 1
		}
		if !slices.ContainsFunc(lines, func(o line) bool {
			return o == l || o.text == text && strings.Contains(text, " leads ")
		}) {
			lines = append(lines, l)
		}
	}
	for _, cause := range causes {
		at, text, _ := strings.Cut(cause, " ")
		add(at, text)
	}
	for _, r := range rows {
		who := strings.NewReplacer("s", "store ", "n", "node ").Replace(r.Lane)
		switch m := leads.FindStringSubmatch(r.Text); {
		case m != nil && r.Region != "":
			add(r.At, fmt.Sprintf("%s leads region %s in term %s", who, r.Region, m[1]))
		case m != nil:
			add(r.At, fmt.Sprintf("%s leads in term %s", who, m[1]))
		case !milestone.MatchString(r.Text):
		case r.Lane == clientLane:
			add(r.At, r.Text)
		default:
			add(r.At, who+" "+r.Text)
		}
	}
	byTime := func(a, b line) int { return cmp.Compare(a.at, b.at) }
	slices.SortStableFunc(lines, byTime)
	var story []string
	if more := len(lines) - storyLines; len(lines) > room {
		ranked := slices.Clone(lines)
		slices.SortStableFunc(ranked, func(a, b line) int { return b.rank - a.rank })
		lines = slices.DeleteFunc(lines, func(l line) bool { return slices.Contains(ranked[:more+1], l) })
		story = append(story, fmt.Sprintf("(%d more steps are in the trace)", more+1))
	}
	for _, l := range lines {
		story = append(story, clip(fmt.Sprintf("%7.2f  %s", l.at, l.text)))
	}
	return story
}

// lastEvents returns the last n events. It omits repetitions, heartbeats that tell nothing new, and
// the events of other regions and stores if the failure names one.
func lastEvents(log []string, region, store string, n int) (events []string) {
	told := map[string]string{} // by event and link, the term and commit index of its last heartbeat
	shown := map[string]bool{}
	for i, line := range log {
		if m := eventLine.FindStringSubmatch(line); m != nil && i < len(log)-1 {
			id := regionID.FindStringSubmatch(m[3])
			otherRegion := id != nil && region != "" && id[1] != region
			otherStore := store != "" &&
				(strings.HasPrefix(m[3], "client ") || m[2] != "" && "store "+m[2][1:] != store)
			if otherRegion || otherStore || repeated.MatchString(m[3]) {
				continue
			}
			if link, news, ok := strings.Cut(m[3], " Heartbeat"); ok {
				news = heartbeatRound.ReplaceAllString(news, "")
				if told[link] == news || strings.HasPrefix(news, "Resp") {
					continue
				}
				told[link] = news
			}
		}
		if !shown[line] {
			shown[line] = true
			events = append(events, clip(line))
		}
	}
	return events[max(len(events)-n, 0):]
}

// statesOf returns the lines of a state. If the failure names a region, a store's line has only
// that region.
func statesOf(state, region string) (lines []string) {
	for line := range strings.Lines(state) {
		line = strings.TrimRight(line, "\n")
		switch {
		case region == "" || lines == nil || !strings.HasPrefix(line, "  region "):
			lines = append(lines, line)
		case strings.HasPrefix(line, "  region "+region+":"):
			lines[len(lines)-1] += ";" + line[1:]
		}
	}
	return lines
}

func clip(line string) string {
	line, _, _ = strings.Cut(line, "\n")
	if runes := []rune(line); len(runes) > lineRunes {
		return string(runes[:lineRunes-1]) + "…"
	}
	return line
}
