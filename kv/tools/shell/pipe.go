// Commands from a pipe or a file.

package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"unicode"

	"tinykv/internal/wording"
	"tinykv/kv/client"
)

// ErrFailed means that a piped command failed. The failure was reported when it happened.
var ErrFailed = errors.New("a command failed")

// RunPipe runs each line of r until EOF or quit. Unless Options.StopAtError is set, it reports
// failed commands with their line numbers, continues, and returns ErrFailed at the end. Empty lines
// and lines beginning with # are ignored.
//
// A failure inside a transaction rolls it back, and RunPipe skips ahead to its commit or rollback.
// Otherwise a typo would commit half a transaction, or its puts would write raw pairs. It is also
// an error if the input ends inside a transaction, which is then rolled back.
//
// A failed cf always ends the script, because its next lines would use the wrong column family.
func (s *Shell) RunPipe(ctx context.Context, r io.Reader) error {
	defer s.rollback()
	input := interruptibleReader(ctx, r)
	defer input.Close()
	ends := anyLineEnd
	if s.opts.Language != nil {
		ends = "\n" // a CR may be part of a string that spans lines
	}
	failed, lineNumber := 0, 0
	skipping := false // the lines belong to a failed transaction
	for text, err := range lines(input, ends) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		lineNumber++
		if err != nil {
			return fmt.Errorf("stopped at line %d: %w", lineNumber, err)
		}
		line := string(text)
		name := s.commandName(line)
		endsTransaction := name == "commit" || name == "rollback"
		if skipping && name != "quit" {
			skipping = !endsTransaction
			continue
		}
		inTransaction := skipping || s.txn != nil || name == "begin"
		err := s.RunLine(ctx, line)
		if errors.Is(err, ErrQuit) {
			break
		}
		if ctx.Err() != nil {
			if errors.Is(err, client.ErrUndetermined) || errors.Is(err, errPartial) {
				fmt.Fprintf(s.opts.Err, "line %d: %v\n", lineNumber, err)
			}
			return ctx.Err() // the command failed because ctx is done
		}
		if err == nil {
			continue
		}
		if s.opts.StopAtError || isClosedOutput(err) || name == "cf" {
			return fmt.Errorf("stopped at line %d: %w", lineNumber, err)
		}
		failed++
		fmt.Fprintf(s.opts.Err, "line %d: %v\n", lineNumber, err)
		skipping = inTransaction && !endsTransaction
		switch {
		case skipping:
			fmt.Fprintf(s.opts.Err, "line %d: the transaction was rolled back; skipping to its commit or rollback\n",
				lineNumber)
		case s.txn != nil: // the line was a commit or rollback with invalid arguments
			fmt.Fprintf(s.opts.Err, "line %d: the transaction was rolled back\n", lineNumber)
		}
		s.rollback()
	}
	return errors.Join(summary(failed, lineNumber), s.endSession())
}

// isClosedOutput reports whether err means that the program reading the output has exited, as head
// does. A broken network connection has the same errno but is not an fs.PathError.
func isClosedOutput(err error) bool {
	failed, isFile := errors.AsType[*fs.PathError](err)
	return isFile && errors.Is(failed, syscall.EPIPE)
}

// commandName returns the name of the shell command that a line refers to, or "". It guesses only
// for begin, since the puts after "begn" weren't meant to write raw pairs either. Wrongly guessing
// commit would end the skipping too early.
func (s *Shell) commandName(line string) string {
	line, isCommand := s.commandIn(line)
	if !isCommand { // a language has its own begin and commit
		return ""
	}
	words, err := ParseWords(line)
	if err != nil { // the mistake is probably in an argument
		for first := range strings.FieldsSeq(line) {
			words = []Word{{Text: first}}
			break
		}
	}
	if len(words) == 0 {
		return ""
	}
	if c, err := s.table.find(words[0].Text); err == nil {
		return c.name
	}
	// Pasted or concatenated text may have invisible characters, such as a no-break space.
	letters := strings.TrimFunc(words[0].Text, func(r rune) bool { return !unicode.IsLetter(r) })
	if near, ok := s.table.nearest(strings.ToLower(letters)); ok && near == "begin" {
		return near
	}
	return ""
}

// summary returns the result for n piped lines: ErrFailed with the number of failed lines, or nil
// if none failed.
func summary(failed, n int) error {
	if failed > 0 {
		return fmt.Errorf("%w: %d of %s", ErrFailed, failed, wording.Plural(n, "line"))
	}
	return nil
}
