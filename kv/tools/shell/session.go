// A session at a prompt: what a front end needs to run typed lines, and to carry a session over a
// lost connection. The terminal and the web page share this code, so they behave alike.

package shell

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/kv/client"
)

// Prompt is the text before the cursor outside a transaction.
const Prompt = "tinykv> "

const rolledBack = "the open transaction was rolled back: nothing was written"

// ErrQuit is returned by the command that exits the shell.
var ErrQuit = errors.New("quit")

// State is what earlier lines have left for the next one.
type State struct {
	Prompt        string `json:"prompt"`
	InTransaction bool   `json:"inTransaction"`
	CF            string `json:"cf"`
}

// State returns the session's state.
func (s *Shell) State() State {
	return State{Prompt: s.prompt(Prompt), InTransaction: s.txn != nil || s.failed, CF: s.cf}
}

// Resume makes a new shell continue a session that was lost. That session's transaction can't
// continue, so it counts as failed.
func (s *Shell) Resume(lost State) {
	s.failed = lost.InTransaction
	if slices.Contains(columnFamilies, lost.CF) {
		s.cf = lost.CF
	}
}

// Resize sets the width to which tables and help are fitted if Options.Out is not a terminal.
func (s *Shell) Resize(columns int) { s.columns = columns }

// Close ends the session. If a transaction is open, Close rolls it back and says so.
func (s *Shell) Close() {
	if s.endSession() != nil {
		fmt.Fprintln(s.opts.Err, rolledBack)
	}
}

// prompt returns the prompt. As in psql, an asterisk indicates an open transaction, and an
// exclamation mark a failed one.
func (s *Shell) prompt(text string) string {
	switch {
	case s.opts.Language != nil:
		return s.opts.Language.Prompt()
	case s.failed:
		return strings.Replace(text, ">", "!>", 1)
	case s.txn != nil:
		return strings.Replace(text, ">", "*>", 1)
	}
	return text
}

// RejectLine reports a line that couldn't be read. A statement or a transaction must not run
// without one of its lines, so it also drops any earlier ones.
func (s *Shell) RejectLine(reason error) {
	fmt.Fprintln(s.opts.Err, "error:", reason)
	if s.opts.Language != nil {
		s.opts.Language.Discard()
	}
	if s.txn != nil {
		s.fail()
		fmt.Fprintln(s.opts.Err, rolledBack)
	}
}

// RunTyped runs a line that was typed at a prompt, and prints its result or its error. It also
// returns that error, or ErrQuit if the session must end. ctx must be derived from session, and
// cancelling it stops only the command.
func (s *Shell) RunTyped(session, ctx context.Context, line string) error {
	start, wasOpen := time.Now(), s.txn != nil
	err := s.RunLine(ctx, line)
	if err != nil && s.txn == nil && s.commandName(line) == "begin" { // it may be mistyped
		s.fail()
	}
	stopped := err != nil && errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, errPartial)
	switch {
	case errors.Is(err, ErrQuit), session.Err() != nil: // the caller reports why the session ended
		return ErrQuit
	case stopped && errors.Is(err, client.ErrUndetermined):
		fmt.Fprintln(s.opts.Err, "stopped, but the outcome is undetermined: the write may still take effect")
	case stopped && wasOpen && s.txn == nil:
		fmt.Fprintln(s.opts.Err, "stopped;", rolledBack)
	case stopped:
		// An order to the scheduler or an SQL statement can also outlive the command.
		fmt.Fprintln(s.opts.Err, "stopped waiting; the cluster may still finish what it started")
	case err != nil:
		fmt.Fprintln(s.opts.Err, "error:", err)
	case time.Since(start) > time.Second:
		fmt.Fprintf(s.opts.Err, "(%.1f s)\n", time.Since(start).Seconds())
	}
	return err
}
