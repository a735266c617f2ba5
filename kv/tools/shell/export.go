// The export and import commands. Their format is JSON Lines, with one pair on each line. "ttl" is
// the remaining time to live in seconds, and is absent if the pair never expires:
//
//	{"key":"a","value":"1"}
//	{"key_base64":"/w==","value":"2","ttl":60}

package shell

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"tinykv/internal/screen"
	"tinykv/internal/wording"
	"tinykv/kv/client"
)

// An import writes its pairs in batches of at most this size.
const (
	batchPairs = 4096
	batchBytes = 2 << 20
)

// errPartial ends the error of an import that has written some pairs. The user must see that error
// even after stopping the import.
var errPartial = errors.New("importing again is safe")

func runExport(ctx context.Context, s *Shell, in input) (result, error) {
	opts, err := in.bounds(false)
	if err != nil {
		return nil, err
	}
	opts.TTLs = true
	path := standardStream
	if in.has("file") {
		path = in.flags["file"]
	}
	progress := s.newProgress("exported")
	if s.isOutput(path) && s.opts.Terminal {
		progress.out = io.Discard // the pairs themselves show the progress
	}
	err = s.create(ctx, path, func(w io.Writer) error { return s.export(ctx, opts, w, progress) })
	progress.erase()
	if err != nil {
		return nil, fmt.Errorf("the export is incomplete: %w", err)
	}
	if progress.pairs == 0 {
		s.noteOtherPairs(ctx, opts)
	}
	if s.isOutput(path) { // the output must hold nothing but pairs
		fmt.Fprintln(progress.out, progress.result().text())
		return nil, nil
	}
	return progress.result(), nil
}

// noteOtherPairs prints a notice if a range that an export found empty has pairs in the other API.
// It ignores errors because the export itself has succeeded.
func (s *Shell) noteOtherPairs(ctx context.Context, opts client.ScanOptions) {
	ctx, cancel := context.WithTimeout(ctx, otherAPITimeout)
	defer cancel()
	other, notice := s.opts.KV(""), "there are raw pairs: export them outside a transaction"
	if s.txn == nil {
		txn, err := s.opts.Transactions.Begin(ctx)
		if err != nil {
			return
		}
		defer txn.Rollback()
		other = transactional{txn: txn}
		notice = "there are transactional pairs: export them between begin and commit, at the prompt or in a pipe"
	}
	first := client.ScanOptions{Start: opts.Start, End: opts.End, KeyOnly: true, FirstPage: 1}
	for _, err := range other.All(ctx, first) {
		if err == nil {
			fmt.Fprintln(s.opts.Err, "the export is empty, but", notice)
		}
		break
	}
}

// export writes a line for each pair in a range.
func (s *Shell) export(ctx context.Context, opts client.ScanOptions, w io.Writer, progress *progress) error {
	out := newJSONBuffer(w)
	for p, err := range s.pairs(ctx, opts) {
		if err != nil {
			return err
		}
		if err := out.writePair(pair(p)); err != nil {
			return err
		}
		out.WriteByte('\n')
		progress.pairs++
		if out.Len() >= flushBytes {
			progress.show()
			if err := out.flush(); err != nil {
				return err
			}
		}
	}
	return out.flush()
}

func runImport(ctx context.Context, s *Shell, in input) (result, error) {
	file, err := s.open(ctx, string(in.args[0]))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	im := importer{shell: s, progress: s.newProgress("imported")}
	err = im.read(ctx, file)
	im.progress.erase()
	switch {
	case err == nil:
		return im.progress.result(), nil
	case s.txn != nil: // a later commit must not write part of the file
		s.fail()
		return nil, fmt.Errorf("%w; the transaction was rolled back, so nothing was written", err)
	case im.progress.pairs == 0 && len(im.batch) == 0:
		return nil, fmt.Errorf("%w; nothing was written", err)
	}
	written := wording.Plural(im.progress.pairs, "pair")
	if len(im.batch) > 0 {
		return nil, fmt.Errorf("%w; written: %s before line %d, and perhaps some from that line to line %d; %w",
			err, written, im.first, im.last, errPartial)
	}
	return nil, fmt.Errorf("%w; written: the %s before that line; %w", err, written, errPartial)
}

// importer writes the pairs in a file.
type importer struct {
	shell    *Shell
	progress *progress // counts the pairs that are written

	batch       []client.Pair // read, but not known to be written
	bytes       int           // the size of batch
	first, last int           // the lines that batch comes from
}

// read imports each line of r, up to the first one that is invalid.
func (im *importer) read(ctx context.Context, r io.Reader) error {
	number := 0
	for line, err := range lines(r, anyLineEnd) {
		number++
		if err == nil && len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var p client.Pair
		if err == nil {
			p, err = parsePair(line)
		}
		if err == nil && p.TTL > 0 && im.shell.txn != nil {
			err = errors.New(`the pair has a "ttl", which transactions don't support: import it outside one`)
		}
		if errors.Is(err, ErrLongLine) {
			err = fmt.Errorf("%w: put each pair on a line of its own", err)
		}
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable && number == 1 {
			return err
		}
		if err != nil {
			return errors.Join(fmt.Errorf("input line %d: %w", number, err), im.write(ctx))
		}
		im.batch = append(im.batch, p)
		im.bytes += len(p.Key) + len(p.Value)
		im.first, im.last = cmp.Or(im.first, number), number
		if len(im.batch) == batchPairs || im.bytes >= batchBytes {
			if err := im.write(ctx); err != nil {
				return err
			}
		}
	}
	return im.write(ctx)
}

// write writes the batch and starts a new one.
func (im *importer) write(ctx context.Context) error {
	if len(im.batch) == 0 {
		return nil
	}
	ctx, cancel := im.shell.withTimeout(ctx)
	defer cancel()
	if err := im.shell.kv().BatchPut(ctx, im.batch); err != nil {
		return err
	}
	im.progress.pairs += len(im.batch)
	im.progress.show()
	im.batch = nil
	im.bytes, im.first = 0, 0
	return nil
}

// progressInterval is how often the count on the terminal changes.
const progressInterval = 200 * time.Millisecond

// progress counts the pairs that a command has moved, and shows the count on a terminal.
type progress struct {
	out   io.Writer // io.Discard if there is no terminal
	verb  string
	noun  string
	pairs int
	shown time.Time
}

func (s *Shell) newProgress(verb string) *progress {
	p := &progress{out: io.Discard, verb: verb, noun: "raw pair", shown: time.Now()}
	if s.txn != nil {
		p.noun = "transactional pair"
	}
	if screen.IsTerminal(s.opts.Err) {
		p.out = s.rawErr()
	}
	return p
}

func (p *progress) show() {
	if time.Since(p.shown) >= progressInterval {
		p.shown = time.Now()
		fmt.Fprint(p.out, "\r", p.result().text())
	}
}

func (p *progress) erase() { fmt.Fprint(p.out, "\r\x1b[K") }

func (p *progress) result() report {
	return report{p.verb + " " + wording.Plural(p.pairs, p.noun), object{p.verb: p.pairs}}
}
