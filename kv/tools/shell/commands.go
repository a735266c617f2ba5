// The command table. Help, completion and suggestions are derived from it.

package shell

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// command is an entry in the table.
type command struct {
	name      string
	heading   string // its group's heading in help
	aliases   []string
	args      string   // for help: KEY VALUE
	choices   []string // possible argument values, if known
	min       int      // minimum argument count
	max       int      // maximum argument count; -1 means no limit
	flags     []flag
	onKeys    bool   // it reads or writes pairs, so a transaction changes what it does
	raw       bool   // works only on raw pairs, not in a transaction
	unlimited bool   // it may run for any time, so it applies Options.Timeout to each request itself
	short     string // one line
	long      string // more lines; may be empty
	example   []string
	run       func(ctx context.Context, s *Shell, in input) (result, error)
}

// input holds the parsed words after the command name.
type input struct {
	args  [][]byte
	flags map[string]string // the value of each flag given, by name; "" if it takes none
}

// arg returns argument i, or nil if there is none.
func (in input) arg(i int) []byte {
	if i < len(in.args) {
		return in.args[i]
	}
	return nil
}

func (in input) has(flag string) bool {
	_, ok := in.flags[flag]
	return ok
}

// table lists the commands in the order help shows them.
type table []command

// newTable returns a shell's commands. If processes is nil, the table omits the commands that
// control store processes, such as kill.
func newTable(processes Processes) table {
	cluster := under("The cluster", append(clusterCommands(), failPointCommand()))
	var faults table
	if processes != nil {
		faults = under("Store processes", processCommands(processes))
		// processCommands has a more detailed status command.
		cluster = slices.DeleteFunc(cluster, func(c command) bool { return c.name == "status" })
	}
	data := under("Keys and values", dataCommands())
	for i := range data {
		data[i].onKeys = true
	}
	return slices.Concat(data, under("Transactions", transactionCommands()),
		faults, cluster, under("Regions", regionCommands()), under("The shell", shellCommands()))
}

// under puts commands under a help heading.
func under(heading string, commands []command) table {
	for i := range commands {
		commands[i].heading = heading
	}
	return commands
}

// usage returns the command's syntax.
func (c command) usage() string {
	words := []string{c.name}
	if c.args != "" {
		words = append(words, c.args)
	}
	for _, f := range c.flags {
		if !f.shown {
			words = append(words, "["+f.usage()+"]")
		}
	}
	return strings.Join(words, " ")
}

// shortUsage returns the syntax shown in the list of all commands. A single flag appears without
// its value, and multiple flags appear as "[--...]".
func (c command) shortUsage() string {
	words := []string{c.name}
	if c.args != "" {
		words = append(words, c.args)
	}
	for i, f := range c.flags {
		switch {
		case f.shown: // c.args already includes the flag
		case i+1 < len(c.flags): // more flags follow
			return strings.Join(append(words, "[--...]"), " ")
		default:
			words = append(words, "[--"+f.name+"]")
		}
	}
	return strings.Join(words, " ")
}

// find looks up a command by name or alias, in any letter case. The error suggests the closest
// name.
func (all table) find(name string) (command, error) {
	lower := strings.ToLower(name)
	for _, c := range all {
		if c.name == lower || slices.Contains(c.aliases, lower) {
			return c, nil
		}
	}
	if near, ok := all.nearest(lower); ok {
		return command{}, fmt.Errorf("unknown command %s: did you mean %s? (see help)",
			truncate([]byte(name)), near)
	}
	return command{}, fmt.Errorf("unknown command %s: type help for a list", truncate([]byte(name)))
}

// nearest returns the command name or alias that is closest to name, and whether it is close enough
// to suggest.
func (all table) nearest(name string) (string, bool) {
	var names []string
	for _, c := range all {
		names = append(names, c.name)
		names = append(names, c.aliases...)
	}
	return nearest(name, names)
}

// nearest returns the one of names with the smallest edit distance to name. It also reports whether
// that word is close enough to suggest. The distance must be less than the word's length. It must
// also be 1, or at most a third of that length.
func nearest(name string, names []string) (string, bool) {
	const tooLong = 32 // far longer than any command or flag, so not worth comparing
	if len(name) > tooLong || len(names) == 0 {
		return "", false
	}
	best := slices.MinFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(distance(name, a), distance(name, b)), cmp.Compare(a, b))
	})
	edits := distance(name, best)
	maxEdits := max(1, len(best)/3)
	return best, edits <= maxEdits && edits < len(best)
}

// distance returns the number of single-letter insertions, deletions, replacements or adjacent
// swaps needed to turn a into b.
func distance(a, b string) int {
	// row[j] is the distance between a[:i] and b[:j]. above and twoAbove are the rows for i-1 and
	// i-2.
	var twoAbove []int
	above := make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row := make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			replace := above[j-1]
			if a[i-1] != b[j-1] {
				replace++
			}
			remove, insert := above[j]+1, row[j-1]+1
			row[j] = min(remove, insert, replace)
			// Do a[:i] and b[:j] end in the same two letters, in opposite order?
			swapped := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if swapped {
				row[j] = min(row[j], twoAbove[j-2]+1)
			}
		}
		twoAbove, above = above, row
	}
	return above[len(b)]
}
