package simkit

import (
	_ "embed"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"tinykv/doc/style"
)

// A run as one HTML page that needs no network. This file turns the event log of this simulator or
// of kv/sim into rows, and the script in timeline.html draws them.

//go:embed timeline.html
var timelinePage string

// Timeline is the content of a page.
type Timeline struct {
	Title    string
	Summary  string
	Unit     string   // the unit of the times in EventLog
	Causes   []string // faults and client calls
	Failure  string   // the rule that broke after the last event; may be empty
	EventLog []string `json:"-"`
}

// row is an event on the page.
type row struct {
	At     string
	Lane   string // "n1", "s2", clientLane; empty for an event of the whole cluster
	Kind   string // send, receive, state, fault, or empty
	Text   string
	Region string
	Link   int // the same number in the rows in which a message is sent and received; otherwise 0
}

const (
	clientLane = "cl"
	maxRows    = 50_000 // about 6 MB; the page folds most of them
)

// HTML returns the page. For a long run the page shows only the last events, and the faults and the
// states of the nodes before them.
func (t *Timeline) HTML() []byte {
	rows := parseEvents(t.EventLog)
	omitted := max(0, len(rows)-maxRows)
	var states []row
	for _, r := range rows[:omitted] {
		if r.Kind == "state" {
			states = append(slices.DeleteFunc(states, func(s row) bool {
				return s.Lane == r.Lane && s.Region == r.Region
			}), r)
		} else if r.Kind == "fault" {
			states = append(states, r)
		}
	}
	data, _ := json.Marshal(struct { // it can't fail, and it escapes "<", so no text ends the script
		*Timeline
		Rows    []row
		Omitted int
	}{t, append(states, rows[omitted:]...), omitted - len(states)})
	return []byte(strings.NewReplacer("SHARED_STYLE", style.CSS, "RUN_AS_JSON", string(data)).Replace(timelinePage))
}

var (
	eventLine = regexp.MustCompile(`(?s)^\s*(\S+)\s+(?:([ns]\d+) )?\s*(.*)$`)
	regionID  = regexp.MustCompile(`\bregion (\d+)`)

	// eventKinds are tried in this order. A message is identified by its channel and by the
	// pattern's group.
	eventKinds = []struct {
		kind, channel string
		pattern       *regexp.Regexp
	}{
		{"state", "", regexp.MustCompile(`^(?:region \d+ )?is `)},
		{"send", "raft", regexp.MustCompile(`^sends (.*\d->\d.*)`)},
		{"receive", "raft", regexp.MustCompile(`^(?:gets|receives) (.*)`)},
		{"send", "request", regexp.MustCompile(`^client \d+ calls .*?request (\d+)`)},
		{"receive", "request", regexp.MustCompile(`^request \[(\d+)`)},
		{"send", "reply", regexp.MustCompile(`^(?:answers|serves) .*?request (\d+)`)},
		{"receive", "reply", regexp.MustCompile(`^client \d+ gets the reply to request (\d+)`)},
		{
			"fault",
			"",
			regexp.MustCompile(
				`^(?:! |crash|stop|drop|duplicate|cut|delay|pause|stall|jump|drift|disk|flip|forge|network)`),
		},
		{"", "", regexp.MustCompile(``)},
	}

	// repeated matches redundant events: other events show the same more clearly.
	repeated = regexp.MustCompile(`^(?:(?:answer|applied|log|start|crash) \[|publishes |lead \d|start \d+$)`)
)

// parseEvents turns an event log into rows. An event that begins with "! " is a fault. If equal
// messages were sent, it links a receive to the newest send.
func parseEvents(log []string) []row {
	var rows []row
	links := map[string]int{}
	for i, line := range log {
		m := eventLine.FindStringSubmatch(line)
		if m == nil || repeated.MatchString(m[3]) {
			continue
		}
		r := row{At: m[1], Lane: m[2], Text: m[3]}
		if strings.HasPrefix(r.Text, "client ") {
			r.Lane = clientLane
		}
		if id := regionID.FindStringSubmatch(r.Text); id != nil {
			r.Region = id[1]
		}
		for _, k := range eventKinds {
			if m := k.pattern.FindStringSubmatch(r.Text); m != nil {
				message := k.channel + m[len(m)-1]
				if k.kind == "send" {
					links[message] = i + 1
				}
				r.Kind, r.Link = k.kind, links[message]
				break
			}
		}
		r.Text = strings.TrimPrefix(r.Text, "! ")
		rows = append(rows, r)
	}
	return rows
}
