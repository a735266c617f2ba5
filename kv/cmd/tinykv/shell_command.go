// The "shell" command. It reads commands from a prompt or a pipe, or runs the single command given
// in its arguments.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/kv/client"
	"tinykv/kv/security"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/shell"
)

const (
	historyName = ".tinykv_history" // in the home directory
	// defaultCommandTimeout is how long a single shell command may take.
	defaultCommandTimeout = 10 * time.Second
	// connectTimeout is how long the shell waits for the scheduler at startup.
	connectTimeout = 3 * time.Second
)

func newShellCommand() *cobra.Command {
	var schedulers []string
	var certificates security.Files
	var asJSON, escapes bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "shell [COMMAND [ARGUMENT]...]",
		Short: "Talk to a cluster: put, get, scan and more",
		Long: `Talk to a cluster.

Without a command, the shell prompts for commands, with history and completion, or reads them from a
pipe. When reading from a pipe, it reports each failed command with its line number and exits with
status 1. A failure inside a transaction rolls the transaction back and skips its remaining
commands.

A command's arguments are taken as they are. Put -- before keys and values that may begin with a
dash. Unless the output is a terminal, get prints the value's bytes and a newline, and scan prints
the whole range. The exit status is 3 if a key has no value or cas didn't swap, and 1 after an
error. "tinykv shell help" lists the commands.`,
		Example: `  tinykv shell
  tinykv shell put a 1
  tinykv shell --json scan a c
  tinykv shell put logo --file logo.png
  tinykv shell export --prefix user: > users.jsonl
  printf 'put a 1\nget a\n' | tinykv shell`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if timeout <= 0 {
				return fmt.Errorf("--timeout %v: use a positive duration, such as 10s or 24h", timeout)
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), endingSignals()...)
			defer stop()
			tls, err := certificates.Load()
			if err != nil {
				return err
			}
			c, err := client.New(client.Options{Scheduler: schedulers, DialOptions: tls.DialOptions()})
			if err != nil {
				return err
			}
			defer c.Close()
			onlyHelp := len(args) > 0 && strings.EqualFold(args[0], "help") // help doesn't need a cluster
			if !onlyHelp {
				if err := checkScheduler(ctx, c, min(timeout, connectTimeout)); err != nil {
					return err
				}
			}
			t := terminalOf(cmd)
			opts := t.shellOptions(c, tls)
			opts.JSON, opts.Escapes = asJSON, escapes
			opts.Timeout = timeout
			opts.Invocation = invocation(args)
			return t.run(ctx, shell.New(opts), args)
		},
	}
	addSchedulerFlag(cmd, &schedulers)
	cmd.Flags().BoolVar(&escapes, "escapes", false, `read \xNN in the command's arguments as the byte NN`)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print each result as a line of JSON")
	cmd.Flags().DurationVar(&timeout, "timeout", defaultCommandTimeout,
		"time limit per command, or per request for scan, export and import")
	certificates.AddFlags(cmd.Flags())
	cmd.Flags().SetInterspersed(false) // flags after the command belong to the command
	return cmd
}

// endingSignals lists the signals after which the shell cleans up and exits. It removes an
// unfinished export, and rolls back its transaction.
func endingSignals() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) { // as under nohup
		return []os.Signal{syscall.SIGTERM}
	}
	return []os.Signal{syscall.SIGTERM, syscall.SIGHUP}
}

// invocation returns the program's name and the arguments that precede the shell's command.
func invocation(command []string) []string {
	before := slices.Clone(os.Args[:max(0, len(os.Args)-len(command))])
	return slices.DeleteFunc(before, func(arg string) bool { return arg == "--" }) // a hint may add a flag
}

// checkScheduler returns an error if no scheduler responds within timeout. Commands call it first
// so that a wrong address is reported immediately.
func checkScheduler(ctx context.Context, c *client.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.Scheduler().Members(ctx)
	return err
}

// terminal holds the shell's input and outputs.
type terminal struct {
	in       *os.File
	out, err io.Writer
	language shell.Language // a language, such as SQL, that sees each line before the shell does; may be nil

	stopAtError bool // stop reading a pipe at the first line that fails
}

// terminalOf returns a command's terminal. Its errors and notices are word-wrapped.
func terminalOf(cmd *cobra.Command) terminal {
	return terminal{in: os.Stdin, out: cmd.OutOrStdout(), err: screen.NewWriter(cmd.ErrOrStderr())}
}

// shellOptions returns the options for a shell on this terminal.
func (t terminal) shellOptions(c *client.Client, tls *security.TLS) shell.Options {
	opts := clusterOptions(c, tls)
	opts.In = t.in
	opts.Out, opts.Err = t.out, t.err
	opts.Terminal = screen.IsTerminal(t.out)
	opts.Files = true
	opts.Language, opts.StopAtError = t.language, t.stopAtError
	return opts
}

// clusterOptions returns the options that connect a shell to c's cluster. tls is nil if the cluster
// doesn't use TLS.
func clusterOptions(c *client.Client, tls *security.TLS) shell.Options {
	return shell.Options{
		KV:           func(cf string) shell.KV { return c.Raw().CF(cf) },
		Transactions: c,
		Cluster:      c.Scheduler(),
		Regions:      admin.Regions{Scheduler: c.Scheduler(), TLS: tls},
		FailPoints:   admin.FailPoints{Scheduler: c.Scheduler(), TLS: tls},
		Timeout:      defaultCommandTimeout,
	}
}

// run runs the single command in args. If args is empty, it runs all commands from the prompt or a
// pipe.
func (t terminal) run(ctx context.Context, s *shell.Shell, args []string) error {
	switch {
	case len(args) > 0:
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
		defer stop()
		context.AfterFunc(ctx, stop) // if the command is blocked on its output, a second signal ends it
		return s.RunArgs(ctx, args)
	case t.interactive():
		return s.RunInteractive(ctx, shell.Terminal{Prompt: shell.Prompt, HistoryFile: historyFile()})
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	err := s.RunPipe(ctx, t.in)
	if errors.Is(err, context.Canceled) {
		return errors.New("stopped by a signal")
	}
	return err
}

// interactive reports whether the input is a terminal.
func (t terminal) interactive() bool {
	return screen.IsTerminal(t.in)
}

// historyFile returns the path to the shell's history file, or "" if the user has no home
// directory.
func historyFile() string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, historyName)
}
