// A run as a single HTML page that works offline. The script in timeline.html draws the rows of the
// event log.

package simkit

import (
	_ "embed"
	"encoding/json"
	"slices"
	"strings"

	"tinykv/internal/style"
)

//go:embed timeline.html
var timelinePage string

// Timeline is the content of a page.
type Timeline struct {
	Title    string
	Summary  string
	Unit     string   // the time unit of EventLog
	Causes   []string // faults and client calls
	Failure  string   // the rule violated after the last event; may be empty
	EventLog []string `json:"-"`
}

// maxRows limits a page to about 6 MB. The page collapses most of the rows.
const maxRows = 50_000

// pageData is the data that the page's script reads.
type pageData struct {
	*Timeline
	Rows    []row
	Omitted int // the number of rows left out of the page
}

// HTML returns the page. For a long run, the page shows the last maxRows events. From the earlier
// events, it keeps only the faults and each node's last state.
func (t *Timeline) HTML() []byte {
	all := parseEvents(t.EventLog)
	early := max(0, len(all)-maxRows)
	rows := append(faultsAndLastStates(all[:early]), all[early:]...)

	// Marshal can't fail for these types. It escapes "<", so a "</script>" in a string can't close
	// the script that the data is inserted into.
	data, _ := json.Marshal(pageData{Timeline: t, Rows: rows, Omitted: len(all) - len(rows)})
	placeholders := strings.NewReplacer("SHARED_STYLE", style.CSS, "RUN_AS_JSON", string(data))
	return []byte(placeholders.Replace(timelinePage))
}

// faultsAndLastStates returns all faults, and the last state of each lane and region.
func faultsAndLastStates(rows []row) (kept []row) {
	for _, r := range rows {
		switch r.Kind {
		case "state":
			kept = slices.DeleteFunc(kept, func(old row) bool {
				return old.Kind == "state" && old.Lane == r.Lane && old.Region == r.Region
			})
			kept = append(kept, r)
		case "fault":
			kept = append(kept, r)
		}
	}
	return kept
}
