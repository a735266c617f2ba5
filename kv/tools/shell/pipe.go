// Commands from a pipe or a file.

package shell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"unicode"

	"tinykv/kv/client"
)

// maxLineBytes limits the length of a line. It leaves room for the largest value with every byte
// escaped, plus a key.
const maxLineBytes = 64 << 20

// byteOrderMark is an invisible character that some editors write at the start of a file.
const byteOrderMark = "\ufeff"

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
	lines := readLines(ctx, r)
	failed, lineNumber := 0, 0
	skipping := false // the lines belong to a failed transaction
	for {
		var l line
		select {
		case l = <-lines:
		case <-ctx.Done():
			return ctx.Err()
		}
		if errors.Is(l.err, io.EOF) {
			return errors.Join(summary(failed, lineNumber), s.endSession())
		}
		lineNumber++
		if l.err != nil {
			return fmt.Errorf("line %d: %w", lineNumber, l.err)
		}
		if lineNumber == 1 {
			l.text = strings.TrimPrefix(l.text, byteOrderMark)
		}
		name := s.commandName(l.text)
		endsTransaction := name == "commit" || name == "rollback"
		if skipping && name != "quit" {
			skipping = !endsTransaction
			continue
		}
		inTransaction := skipping || s.txn != nil || name == "begin"
		err := s.RunLine(ctx, l.text)
		if errors.Is(err, errQuit) {
			return errors.Join(summary(failed, lineNumber), s.endSession())
		}
		if ctx.Err() != nil {
			if errors.Is(err, client.ErrUndetermined) {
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
	if s.opts.Language != nil {
		// The language has its own begin and commit. Shell commands start with a backslash.
		var isCommand bool
		if line, isCommand = strings.CutPrefix(strings.TrimSpace(line), `\`); !isCommand {
			return ""
		}
		line = strings.TrimSuffix(line, ";")
	}
	words, err := ParseWords(line)
	if err != nil { // the mistake is probably in an argument
		first, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		words = []Word{{Text: first}}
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
		return fmt.Errorf("%w: %d of %s", ErrFailed, failed, plural(n, "line"))
	}
	return nil
}

// line is one line from a pipe. err is io.EOF after the last one.
type line struct {
	text string
	err  error
}

// readLines sends the lines of r on the returned channel. It reads in a goroutine because a read
// from a pipe can't be interrupted. The goroutine exits at the end of r, or when a read returns
// after ctx is done.
func readLines(ctx context.Context, r io.Reader) <-chan line {
	lines := make(chan line)
	send := func(l line) bool {
		select {
		case lines <- l:
			return true
		case <-ctx.Done():
			return false
		}
	}
	go func() {
		scanner := bufio.NewScanner(r)
		scanner.Buffer(make([]byte, 0, 64<<10), maxLineBytes)
		for scanner.Scan() {
			if !send(line{text: scanner.Text()}) {
				return
			}
		}
		if err := scanner.Err(); err != nil {
			send(line{err: err})
			return
		}
		send(line{err: io.EOF})
	}()
	return lines
}
