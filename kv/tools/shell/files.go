// The files that commands read and write, and how input is split into lines. Only this file opens a
// path that a command names, so only this file checks Options.Files.

package shell

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"syscall"

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/tilde"
)

// standardStream is the path that means standard input or standard output.
const standardStream = "-"

// checkPath returns an error if this session must not use a path.
func (s *Shell) checkPath(path string) error {
	switch {
	case !s.opts.Files:
		return errors.New("this prompt has no access to files: use tinykv shell in a terminal")
	case path == "":
		return errors.New("the path is empty")
	}
	return tilde.Check(path)
}

// open returns a reader for a file or for standard input. The caller must close it.
func (s *Shell) open(ctx context.Context, path string) (io.ReadCloser, error) {
	if err := s.checkPath(path); err != nil {
		return nil, err
	}
	if !s.isStream(path, s.opts.In) {
		return interruptible(ctx, func(w io.Writer) error { return copyFile(w, path) }), nil
	}
	if !s.onCommandLine {
		return nil, errors.New("standard input holds the commands: name a file, or use the command line")
	}
	return interruptibleReader(ctx, s.opts.In), nil
}

func copyFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

// interruptible returns a reader for what produce writes. A read fails as soon as ctx is done.
// produce runs in a goroutine because opening or reading a pipe can't be interrupted. The goroutine
// exits at the end of the input, or at its next write once the reader is closed or ctx is done.
func interruptible(ctx context.Context, produce func(io.Writer) error) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		defer stop()
		w.CloseWithError(produce(w))
	}()
	return r
}

// interruptibleReader is interruptible for an open reader.
func interruptibleReader(ctx context.Context, r io.Reader) io.ReadCloser {
	return interruptible(ctx, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// create passes write a writer for a file or for standard output. A regular file is replaced only
// once write has succeeded, so a failed export can't destroy an earlier one or pass for a whole
// one.
func (s *Shell) create(ctx context.Context, path string, write func(io.Writer) error) error {
	if s.isOutput(path) {
		return write(s.opts.Out)
	}
	if err := s.checkPath(path); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { releaseWriter(path) })
	file, err := atomicfile.Replace(path, 0o600)
	stop()
	if err != nil {
		return err
	}
	if err = ctx.Err(); err == nil {
		err = write(file)
	}
	if err != nil {
		return errors.Join(err, file.Discard())
	}
	return file.Commit()
}

// releaseWriter ends the wait for a reader if path is a named pipe that is being opened.
func releaseWriter(path string) {
	if reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
		_ = reader.Close() // nothing was read
	}
}

// isOutput reports whether path means the shell's own output, which must then hold only the data.
func (s *Shell) isOutput(path string) bool { return s.isStream(path, s.opts.Out) }

// isStream reports whether path is "-", or another name for stream, such as /dev/stdout.
func (s *Shell) isStream(path string, stream any) bool {
	file, isFile := stream.(*os.File)
	if path == standardStream || !isFile || !s.opts.Files {
		return path == standardStream
	}
	named, namedErr := os.Stat(path)
	opened, openedErr := file.Stat()
	return namedErr == nil && openedErr == nil && os.SameFile(named, opened)
}

// MaxLineBytes limits the length of a line. It leaves room for the largest value with every byte
// escaped, plus a key.
const MaxLineBytes = 64 << 20

// ErrLongLine means that a line exceeds MaxLineBytes.
var ErrLongLine = fmt.Errorf("the line is longer than %d MiB", MaxLineBytes>>20)

// byteOrderMark is an invisible character that some editors write at the start of a file. In files
// that were concatenated, it can begin any line.
var byteOrderMark = []byte("\ufeff")

// lines yields each line of r, stopping after an error. A line ends with any of the bytes in ends,
// or with CRLF. It is valid only until the next one is yielded.
func lines(r io.Reader, ends string) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		scanner := bufio.NewScanner(r)
		scanner.Buffer(make([]byte, 0, 64<<10), MaxLineBytes)
		scanner.Split(splitLines(ends))
		for first := true; scanner.Scan(); first = false {
			if first && isUTF16(scanner.Bytes()) {
				yield(nil, errors.New("the input is in UTF-16: save it as UTF-8"))
				return
			}
			// After a failed read, the scanner still returns the part of a line that it has.
			if scanner.Err() != nil {
				break
			}
			if !yield(bytes.TrimPrefix(scanner.Bytes(), byteOrderMark), nil) {
				return
			}
		}
		if err := scanner.Err(); errors.Is(err, bufio.ErrTooLong) {
			yield(nil, ErrLongLine)
		} else if err != nil {
			yield(nil, err)
		}
	}
}

// anyLineEnd is the argument to lines that accepts the files of every system.
const anyLineEnd = "\r\n"

// splitLines returns the split function for lines. It returns a line as soon as it sees its end,
// because the writer of a pipe may wait for the result before it sends more.
func splitLines(ends string) bufio.SplitFunc {
	searched := 0    // the bytes at the start of the data that are known to have no line end
	afterCR := false // the last line ended with CR, so an LF may complete that line end
	return func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		start := 0
		if afterCR && bytes.HasPrefix(data, []byte("\n")) {
			start = 1
		}
		searched = max(searched, start)
		at := bytes.IndexAny(data[searched:], ends)
		switch {
		case at >= 0:
			end := searched + at
			searched, afterCR = 0, data[end] == '\r'
			return end + 1, bytes.TrimSuffix(data[start:end], []byte("\r")), nil
		case atEOF && len(data) > start:
			searched = 0
			return len(data), data[start:], nil
		}
		searched = len(data)
		return 0, nil, nil
	}
}

// isUTF16 reports whether a file's first line begins with a UTF-16 byte order mark, or with an
// ASCII character in UTF-16.
func isUTF16(line []byte) bool {
	start := string(line[:min(len(line), 2)])
	return start == "\xff\xfe" || start == "\xfe\xff" || bytes.IndexByte([]byte(start), 0) >= 0
}
