// Failure output: the story, told in sentences, and a file containing every message.

package stage6a_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/internal/tracedir"
)

// event is an entry in the trace: a sentence describing a test step, a message that a node
// receives, or something that a node does.
type event struct {
	node  int    // 0 means text is a sentence
	verb  string // what the node does, such as "applies"
	from  int    // the sender of a message that the node receives
	text  string
	noted bool // the event appears in the story, not just in the file
}

func (e event) String() string {
	switch {
	case e.node == 0:
		return e.text
	case e.from != 0:
		return fmt.Sprintf("node %d receives from %d: %s", e.node, e.from, explain.Text(e.text))
	}
	return strings.TrimSpace(fmt.Sprintf("node %d %s %s", e.node, e.verb, explain.Text(e.text)))
}

// say begins a new step in the story.
func (c *cluster) say(format string, args ...any) { c.note(event{text: fmt.Sprintf(format, args...)}) }

// note records an event that appears in the story.
func (c *cluster) note(e event) {
	e.noted = true
	c.trace = append(c.trace, e)
}

// writeFile writes the events to the file, keeping only the beginning and end of a very long step.
// It ignores errors because the story is useful even without the file.
func (c *cluster) writeFile() {
	const kept = 200 // events at each end of a step
	var all strings.Builder
	write := func(events []event) {
		for _, e := range events {
			fmt.Fprintf(&all, "    %.1000s\n", e)
		}
	}
	for rest := c.trace; len(rest) > 0; {
		fmt.Fprintln(&all, rest[0]) // the sentence that begins the step
		step := rest[1:]
		if end := slices.IndexFunc(step, func(e event) bool { return e.node == 0 }); end >= 0 {
			step = step[:end]
		}
		rest = rest[1+len(step):]
		if omitted := len(step) - 2*kept; omitted > 0 {
			write(step[:kept])
			fmt.Fprintf(&all, "    (%d more events)\n", omitted)
			step = step[kept+omitted:]
		}
		write(step)
	}
	_ = os.MkdirAll(filepath.Dir(c.file()), 0o755)
	_ = os.WriteFile(c.file(), []byte(all.String()), 0o644)
}

// report returns the story: one line per sentence from the test, followed by a line showing what
// the nodes did in that step. The file is written only if the test reports this failure.
func (c *cluster) report() string {
	c.t.Reported = c.writeFile
	var lines, effects []string // effects holds the nodes' actions since the last sentence
	flush := func() {
		if len(effects) > 0 {
			lines = append(lines, "  → "+strings.Join(shorten(effects), "; "))
			effects = nil
		}
	}
	var previous event
	for _, e := range c.trace {
		switch {
		case !e.noted:
			continue
		case e.node == 0:
			flush()
			lines = append(lines, e.text)
		case e.node == previous.node && e.verb == previous.verb && e.text != "":
			// A repeated action extends the last effect: "node 1 applies c1, c2".
			last := len(effects) - 1
			extended := fmt.Sprintf("%s, %.40s", effects[last], explain.Text(e.text))
			items := shorten(strings.Split(extended, ", "))
			effects[last] = strings.Join(items, ", ")
		default:
			effects = append(effects, fmt.Sprintf("%.70s", e))
		}
		previous = e
	}
	flush()
	return strings.Join(lines, "\n")
}

// shorten replaces the middle of a list of more than five items with "…".
func shorten(list []string) []string {
	if n := len(list); n > 5 {
		return []string{list[0], list[1], "…", list[n-2], list[n-1]}
	}
	return list
}

// file returns the path of the file containing all events. The grader keeps the files that failed
// runs leave in this directory.
func (c *cluster) file() string {
	return tracedir.Path("6a-" + c.t.Name() + ".txt")
}

// whereDetailsAre returns the sentence that points to the file in a failure message.
func (c *cluster) whereDetailsAre() string { return "the messages and Saves are in " + c.file() }

// fail ends the test because a rule is broken. want describes what was expected, and format and
// args describe what happened instead.
func (c *cluster) fail(rule explain.Rule, want, format string, args ...any) {
	repeats := ""
	if rule == progress || rule == stable {
		repeats = c.repeating()
	}
	rule.Broken(c.t, c.report(), want, fmt.Sprintf(format, args...), repeats, "details: "+c.whereDetailsAre())
}

// group is a set of nodes.
type group []*host

// String returns "node 1" or "nodes 1, 2 and 3".
func (g group) String() string {
	text := fmt.Sprint(g[0].id)
	if len(g) == 1 {
		return "node " + text
	}
	for _, h := range g[1 : len(g)-1] {
		text += fmt.Sprint(", ", h.id)
	}
	return fmt.Sprintf("nodes %s and %d", text, g[len(g)-1].id)
}
