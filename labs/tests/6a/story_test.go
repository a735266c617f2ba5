// What a failure prints: the story in sentences, and a file with every message.

package stage6a_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"tinykv/labs/tests/explain"
)

// event is a sentence of the test, or something that a node does.
type event struct {
	node  int // 0: text is a sentence
	verb  string
	from  int // the sender of a message that the node receives
	text  string
	noted bool // the story has it, and not only the file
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

// say begins a step of the story.
func (c *cluster) say(format string, args ...any) { c.note(event{text: fmt.Sprintf(format, args...)}) }

func (c *cluster) note(e event) {
	e.noted = true
	c.trace = append(c.trace, e)
}

// writeFile writes all events to the file. It ignores errors, because the story is useful without
// the file.
func (c *cluster) writeFile() {
	var all strings.Builder
	for _, e := range c.trace {
		if e.node != 0 {
			all.WriteString("    ")
		}
		fmt.Fprintln(&all, e)
	}
	_ = os.MkdirAll(filepath.Dir(c.file()), 0o755)
	_ = os.WriteFile(c.file(), []byte(all.String()), 0o644)
}

// report returns the story. The file is written only if the test reports this failure.
func (c *cluster) report() string {
	c.t.Reported = c.writeFile
	var lines, effects []string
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

func shorten(list []string) []string {
	if n := len(list); n > 5 {
		return []string{list[0], list[1], "…", list[n-2], list[n-1]}
	}
	return list
}

// file is in the directory from which the grader keeps the files of failed runs.
func (c *cluster) file() string {
	return filepath.Join(os.TempDir(), "tinykv-traces", "6a-"+c.t.Name()+".txt")
}

func (c *cluster) fail(rule explain.Rule, want, format string, args ...any) {
	rule.Broken(c.t, c.report(), want, fmt.Sprintf(format, args...),
		"details: every message and every Save is in "+c.file())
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
