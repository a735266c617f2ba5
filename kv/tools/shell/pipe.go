// Commands from a pipe or a file.

package shell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
)

// maxLineBytes bounds a line: the largest value with each byte escaped, and a key.
const maxLineBytes = 64 << 20

// ErrFailed means that a command of a pipe failed. The failure was reported when it happened.
var ErrFailed = errors.New("a command failed")

// RunPipe runs each line of r until its end or quit. It reports failed commands with their line
// numbers, continues, and then returns ErrFailed. Empty lines and lines that begin with # are
// ignored.
func (s *Shell) RunPipe(ctx context.Context, r io.Reader) error {
	defer s.rollback()
	lines := readLines(ctx, r)
	failed, lineNumber := 0, 0
	for {
		var l line
		select {
		case l = <-lines:
		case <-ctx.Done():
			return ctx.Err()
		}
		if errors.Is(l.err, io.EOF) {
			return summary(failed, lineNumber)
		}
		lineNumber++
		if l.err != nil {
			return fmt.Errorf("line %d: %w", lineNumber, l.err)
		}
		err := s.RunLine(ctx, l.text)
		if errors.Is(err, errQuit) {
			return summary(failed, lineNumber)
		}
		if ctx.Err() != nil {
			return ctx.Err() // the command failed because ctx ended
		}
		if err != nil {
			failed++
			fmt.Fprintf(s.opts.Err, "line %d: %v\n", lineNumber, err)
		}
	}
}

// summary returns the result of a pipe of n lines: ErrFailed with the number of failed lines, or
// nil if no line has failed.
func summary(failed, n int) error {
	if failed > 0 {
		return fmt.Errorf("%w: %d of %s", ErrFailed, failed, plural(n, "line"))
	}
	return nil
}

// line is one line of a pipe. err is io.EOF after the last one.
type line struct {
	text string
	err  error
}

// readLines sends the lines of r to the channel that it returns. It reads in a goroutine, because a
// read from a pipe can't be interrupted. The goroutine ends at the end of r, or when a read returns
// after ctx has ended.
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
