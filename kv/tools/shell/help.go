// Commands on the shell itself.

package shell

import (
	"context"
	"strings"
)

func shellCommands() []command {
	return []command{
		{
			name:    "help",
			aliases: []string{"?"},
			args:    "[COMMAND]",
			max:     1,
			short:   "list the commands, or describe one",
			example: []string{"help put"},
			run:     runHelp,
		},
		{
			name:    "quit",
			aliases: []string{"exit"},
			short:   "leave the shell, as ctrl-D does",
			run:     func(context.Context, *Shell, input) (result, error) { return nil, errQuit },
		},
	}
}

func runHelp(_ context.Context, s *Shell, in input) (result, error) {
	if len(in.args) == 0 {
		return textResult{s.table.help()}, nil
	}
	c, err := s.table.find(string(in.args[0]))
	if err != nil {
		return nil, err
	}
	return textResult{helpOne(c)}, nil
}

// helpColumn is the width of the first column of help, so that help fits a terminal of 80 columns.
const helpColumn = 26

// help returns the list of all commands. A usage that is wider than helpColumn gets a line of its
// own.
func (all table) help() string {
	var rows [][]string
	for _, c := range all {
		short := c.short
		if len(c.aliases) > 0 {
			short += " (also: " + strings.Join(c.aliases, ", ") + ")"
		}
		if usage := c.shortUsage(); len(usage) > helpColumn {
			rows = append(rows, []string{usage}, []string{"", short})
		} else {
			rows = append(rows, []string{usage, short})
		}
	}
	return joinLines(alignColumns(rows),
		"For more: help COMMAND. Keys and values may be \"quoted\"; \\xNN is the byte NN.")
}

// helpOne returns the full description of one command.
func helpOne(c command) string {
	lines := []string{c.usage(), "  " + c.short}
	if c.long != "" {
		lines = append(lines, "  "+c.long)
	}
	if len(c.aliases) > 0 {
		lines = append(lines, "  also: "+strings.Join(c.aliases, ", "))
	}
	var rows [][]string
	for _, f := range c.flags {
		rows = append(rows, []string{"  " + f.usage(), f.short})
	}
	lines = append(lines, alignColumns(rows))
	if len(c.example) > 0 {
		lines = append(lines, "examples:")
	}
	for _, e := range c.example {
		lines = append(lines, "  "+e)
	}
	return joinLines(lines...)
}
