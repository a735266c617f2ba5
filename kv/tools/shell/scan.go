// The scan and rscan commands. They print pairs as they arrive, so a range of any size takes the
// same memory.

package shell

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"strconv"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/client"
)

const (
	// screenful is how many pairs a scan shows on a terminal: one or two screens. Longer output is
	// aligned in blocks of this many rows.
	screenful = 100
	// flushBytes is how much output a command collects before it writes it.
	flushBytes = 64 << 10
	// distantDeadline replaces the client's own timeout for each request, which applies only if
	// the context has no deadline.
	distantDeadline = 365 * 24 * time.Hour
)

// runScan returns the run function for the scan command, or for rscan if reverse is true.
func runScan(reverse bool) func(context.Context, *Shell, input) (result, error) {
	return func(ctx context.Context, s *Shell, in input) (result, error) {
		opts, err := in.bounds(reverse)
		if err != nil {
			return nil, err
		}
		opts.KeyOnly = in.has("keys")
		limit, err := s.limit(in)
		if err != nil {
			return nil, err
		}
		if limit < math.MaxInt {
			opts.FirstPage = limit + 1 // the extra pair shows whether there are more
		}
		var printer pairPrinter = &textPrinter{shell: s}
		if s.opts.JSON {
			printer = newJSONPrinter(s.opts.Out)
		}

		count, next := 0, ""
		var last []byte
		for p, err := range s.pairs(ctx, opts) {
			if err != nil {
				return nil, errors.Join(err, printer.abort())
			}
			if count == limit {
				next = s.nextPage(in, opts, last)
				break
			}
			if err := printer.add(pair(p)); err != nil {
				return nil, err
			}
			count++
			last = p.Key
		}
		return nil, printer.finish(count, next)
	}
}

// pairs yields the pairs in a range, stopping after an error. The timeout applies to each wait for
// the cluster, and not to the time that the caller spends on a pair. It stops after the pair that
// fills the room for the output, and shortens that pair's value.
func (s *Shell) pairs(ctx context.Context, opts client.ScanOptions) iter.Seq2[client.Pair, error] {
	timeout := cmp.Or(max(s.opts.Timeout, 0), client.DefaultTimeout)
	if s.room() != unlimitedRoom {
		opts.FirstPage = 1 // the first value may fill the room
	}
	return func(yield func(client.Pair, error) bool) {
		room := s.room()
		reading, cancel := context.WithTimeout(ctx, distantDeadline)
		defer cancel()
		watchdog := time.AfterFunc(timeout, cancel)
		defer watchdog.Stop()
		for p, err := range s.kv().All(reading, opts) {
			watchdog.Stop()
			if err != nil && reading.Err() != nil && ctx.Err() == nil {
				err = timeoutError{timeout, err}
			}
			if p.Value == nil && !opts.KeyOnly { // a transaction may return an empty value as nil
				p.Value = []byte{}
			}
			room.take(p.Key)
			p.Value = room.take(p.Value)
			if !yield(p, err) || room == 0 {
				return
			}
			watchdog.Reset(timeout)
		}
	}
}

// timeoutError is the error of a scan that waited too long for its next pair. It doesn't wrap the
// cause, because the caller would take context.Canceled for a signal.
type timeoutError struct {
	timeout time.Duration
	cause   error
}

func (e timeoutError) Error() string {
	return fmt.Sprintf("no response for %v: %v", e.timeout, e.cause)
}

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// nextPage returns the command that continues a scan. last is the last key shown.
func (s *Shell) nextPage(in input, opts client.ScanOptions, last []byte) string {
	name := "rscan" // its START is exclusive, so that key isn't shown again
	bounds := [][]byte{last}
	if !opts.Reverse {
		name = "scan"
		bounds[0] = append(bytes.Clone(last), 0) // the smallest key after that one
	}
	if len(opts.End) > 0 {
		bounds = append(bounds, opts.End)
	}
	var flags []string
	if opts.KeyOnly {
		flags = append(flags, "--keys")
	}
	if in.has("limit") {
		flags = append(flags, "--limit", in.flags["limit"])
	}
	return s.hint(name, bounds, flags...)
}

// bounds returns the range that the arguments START and END or the flag --prefix specify.
func (in input) bounds(reverse bool) (client.ScanOptions, error) {
	if !in.has("prefix") {
		return client.ScanOptions{Start: in.arg(0), End: in.arg(1), Reverse: reverse}, nil
	}
	if len(in.args) > 0 {
		return client.ScanOptions{}, errors.New("use --prefix or bounds, not both")
	}
	// upper is the first key after all keys with the prefix. To compute it, drop the trailing 0xff
	// bytes and increment the last byte. If no bytes remain, there is no upper bound.
	prefix := []byte(in.flags["prefix"])
	upper := bytes.Clone(prefix)
	for len(upper) > 0 && upper[len(upper)-1] == 0xff {
		upper = upper[:len(upper)-1]
	}
	if len(upper) > 0 {
		upper[len(upper)-1]++
	}
	if reverse {
		return client.ScanOptions{Start: upper, End: prefix, Reverse: true}, nil
	}
	return client.ScanOptions{Start: prefix, End: upper}, nil
}

// limit returns how many pairs a scan prints at most.
func (s *Shell) limit(in input) (int, error) {
	text, given := in.flags["limit"]
	if !given && s.opts.Terminal {
		return screenful, nil
	}
	limit, err := strconv.Atoi(text)
	switch {
	case given && (err != nil || limit < 0):
		return 0, fmt.Errorf("invalid --limit %s: use a number of pairs, or 0 for all", truncate([]byte(text)))
	case limit == 0:
		return math.MaxInt, nil
	}
	return limit, nil
}

// pairPrinter prints the result of a scan.
type pairPrinter interface {
	add(p pair) error
	// finish ends a scan of count pairs. next is the command that continues it, or "" at the end of
	// the range.
	finish(count int, next string) error
	// abort ends a scan that has failed.
	abort() error
}

// textPrinter prints a row for each pair.
type textPrinter struct {
	shell *Shell
	rows  [][]string // not yet written
	bytes int        // the size of rows
}

func (t *textPrinter) add(p pair) error {
	row := []string{Quote(p.Key)}
	if p.Value != nil {
		row = append(row, Quote(p.Value))
	}
	t.rows = append(t.rows, row)
	t.bytes += len(row[len(row)-1])
	if len(t.rows) < screenful && t.bytes < flushBytes {
		return nil
	}
	return t.flush()
}

func (t *textPrinter) flush() error {
	if len(t.rows) == 0 {
		return nil
	}
	_, err := fmt.Fprintln(t.shell.opts.Out, alignColumns(t.rows))
	t.rows, t.bytes = t.rows[:0], 0
	return err
}

func (t *textPrinter) finish(count int, next string) error {
	if err := t.flush(); err != nil {
		return err
	}
	footer := "(" + wording.Plural(count, "pair") + ")"
	if next != "" {
		footer = "(" + wording.Plural(count, "pair") + "; this command shows more)\n" + next
	}
	out := t.shell.opts.Out
	if t.shell.printsForProgram() { // the program would take the footer for a pair
		if next == "" {
			return nil
		}
		out = t.shell.rawErr()
	}
	_, err := fmt.Fprintln(out, footer)
	return err
}

func (t *textPrinter) abort() error { return t.flush() }

// jsonPrinter prints one line: {"pairs":[...],"more":false}.
type jsonPrinter struct {
	*jsonBuffer
	count   int
	started bool // part of the line has been written
}

func newJSONPrinter(out io.Writer) *jsonPrinter {
	j := &jsonPrinter{jsonBuffer: newJSONBuffer(out)}
	j.WriteString(`{"pairs":[`)
	return j
}

func (j *jsonPrinter) add(p pair) error {
	if j.count > 0 {
		j.WriteByte(',')
	}
	j.count++
	if err := j.writePair(p); err != nil || j.Len() < flushBytes {
		return err
	}
	j.started = true
	return j.flush()
}

func (j *jsonPrinter) finish(_ int, next string) error {
	fmt.Fprintf(j, "],\"more\":%t}\n", next != "")
	return j.flush()
}

// abort leaves the JSON unclosed, so that no program takes it for the whole range.
func (j *jsonPrinter) abort() error {
	if !j.started {
		return nil
	}
	j.WriteByte('\n')
	return j.flush()
}
