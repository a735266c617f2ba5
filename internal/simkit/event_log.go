// Parsing event logs, for the story of a failure (story.go) and for the HTML page (timeline.go).
//
// Each line has a time, a lane and text. The lane says where the event happens: n1 is node 1, and
// s1 is store 1. Client events and cluster-wide events have no lane:
//
//	12.031  s1 sends region 2: 1->2 PreVote t6          a message is sent
//	12.140  s2 receives region 2: 1->2 PreVote t6       the same message arrives
//	12.500  s1 region 2 is leader t6 commit 5 log ...   a state, which a page draws
//	13.000  client 1 calls store 1: request 7: get a    a request is sent
//	14.000  ! store 1 is killed                         a fault
//
// Any other text is shown as is.

package simkit

import (
	"regexp"
	"strings"
)

// row is a parsed event. The script in timeline.html reads its fields.
type row struct {
	At     string
	Lane   string // "n1", "s2", clientLane; empty for a cluster-wide event
	Kind   string // send, receive, state, fault, or empty
	Text   string
	Region string // the id of the first region named in Text, or empty
	Link   int    // a number shared by a message's send and receive rows; otherwise 0
}

const clientLane = "cl"

var (
	// eventLine splits "12.031  s1 sends ..." into the time, the optional lane and the text.
	eventLine = regexp.MustCompile(`(?s)^\s*(\S+)\s+(?:([ns]\d+) )?\s*(.*)$`)
	regionID  = regexp.MustCompile(`\bregion (\d+)`)
	// redundant matches events that other events show more clearly, such as "applied [2 7]" or
	// "publishes region 2: ...".
	redundant = regexp.MustCompile(`^(?:(?:answer|applied|log|start|crash) \[|publishes |lead \d|start \d+$)`)
	// fault matches the text of a fault, such as "! store 1 is killed" or "cut 1->2".
	fault = regexp.MustCompile(
		`^(?:! |crash|stop|drop|duplicate|cut|delay|pause|stall|jump|drift|disk|flip|forge|network)`)
)

// eventKinds determines an event's kind. The first pattern that matches the event's text wins. A
// message's send and receive have the same channel, and their patterns capture the same text: the
// whole message if it is between peers, or the client's request number.
var eventKinds = []struct {
	kind, channel string
	pattern       *regexp.Regexp
}{
	{"state", "", regexp.MustCompile(`^(?:region \d+ )?is `)},
	{"send", "peers", regexp.MustCompile(`^sends (.*\d->\d.*)`)},
	{"receive", "peers", regexp.MustCompile(`^(?:gets|receives) (.*)`)},
	{"send", "request", regexp.MustCompile(`^client \d+ calls .*?request (\d+)`)},
	{"receive", "request", regexp.MustCompile(`^request \[(\d+)`)},
	{"send", "reply", regexp.MustCompile(`^(?:answers|serves) .*?request (\d+)`)},
	{"receive", "reply", regexp.MustCompile(`^client \d+ gets the reply to request (\d+)`)},
	{"fault", "", fault},
}

// firstGroup returns the first capture group of pattern's match in text, or "".
func firstGroup(pattern *regexp.Regexp, text string) string {
	if match := pattern.FindStringSubmatch(text); len(match) > 1 {
		return match[1]
	}
	return ""
}

// parseEvent parses an event log line into a row, leaving Kind and Link unset. It reports whether
// the line has the form of an event.
func parseEvent(line string) (row, bool) {
	match := eventLine.FindStringSubmatch(line)
	if match == nil {
		return row{}, false
	}
	r := row{At: match[1], Lane: match[2], Text: match[3]}
	r.Region = firstGroup(regionID, r.Text)
	if strings.HasPrefix(r.Text, "client ") {
		r.Lane = clientLane
	}
	return r, true
}

// parseEvents turns an event log into rows, omitting redundant events. If identical messages were
// sent, it links a receive to the most recent send.
func parseEvents(log []string) []row {
	var rows []row
	links := map[string]int{} // maps a message to the line that sent it, counting from 1
	for i, line := range log {
		r, ok := parseEvent(line)
		if !ok || redundant.MatchString(r.Text) {
			continue
		}
		kind, message := classify(r.Text)
		if kind == "send" {
			links[message] = i + 1
		}
		r.Kind = kind
		r.Link = links[message]
		r.Text = strings.TrimPrefix(r.Text, "! ")
		rows = append(rows, r)
	}
	return rows
}

// classify returns an event's kind and the message it sends or receives.
func classify(text string) (kind, message string) {
	for _, k := range eventKinds {
		if k.pattern.MatchString(text) {
			return k.kind, k.channel + firstGroup(k.pattern, text)
		}
	}
	return "", ""
}
