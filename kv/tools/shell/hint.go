// Commands that the shell suggests. Each must work where the user will paste it: at the prompt, at
// another language's prompt, or in the system shell.

package shell

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/internal/wording"
	scheduler "tinykv/scheduler/client"
)

// hint returns a command with the given keys as its arguments, followed by flags.
func (s *Shell) hint(name string, keys [][]byte, flags ...string) string {
	if s.onCommandLine {
		return s.commandLineHint(name, keys, flags)
	}
	words := []string{name}
	for _, key := range keys {
		words = append(words, Quote(key))
	}
	line := strings.Join(append(words, flags...), " ")
	if s.opts.Language != nil {
		return `\` + line + ";" // the language drops a final semicolon, which must not be a key's
	}
	return line
}

// commandLineHint is hint for the system shell. It repeats the program's own flags, so that the
// command reaches the same cluster.
func (s *Shell) commandLineHint(name string, keys [][]byte, flags []string) string {
	program := s.opts.Invocation
	var args []string
	for _, key := range keys {
		arg := strings.ReplaceAll(string(key), `\`, `\x5c`)
		if LooksLikeFlag(arg) && key[0] != '\\' { // an argument that begins with an escape is data
			arg = fmt.Sprintf(`\x%02x`, arg[0]) + arg[1:]
		}
		arg = wording.Escape(arg)
		if arg != string(key) && !s.opts.Escapes {
			program = append(slices.Clone(s.opts.Invocation), "--escapes")
		}
		args = append(args, arg)
	}
	return CommandLine(slices.Concat(program, []string{name}, args, flags)...)
}

// remedyPrefix begins each command that the scheduler suggests in a remedy.
const remedyPrefix = "tinykv shell "

// withHints returns the problems with the commands in their remedies rewritten for this session.
func (s *Shell) withHints(health scheduler.Health) scheduler.Health {
	prefix := ""
	switch {
	case s.onCommandLine:
		prefix = CommandLine(s.opts.Invocation...) + " "
	case s.opts.Language != nil:
		prefix = `\`
	}
	return WithCommandPrefix(health, prefix)
}

// WithCommandPrefix returns the problems with prefix in place of the "tinykv shell " that begins
// each command in their remedies.
func WithCommandPrefix(health scheduler.Health, prefix string) scheduler.Health {
	health = slices.Clone(health)
	for i := range health {
		health[i].Remedy = strings.ReplaceAll(health[i].Remedy, remedyPrefix, prefix)
	}
	return health
}
