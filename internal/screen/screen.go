// The terminal size, and a writer that fits lines to it.

package screen

import (
	"io"
	"os"

	"golang.org/x/term"
)

// The size of a new terminal window. It is also assumed for output that has no size.
const (
	DefaultColumns = 80
	DefaultRows    = 24
)

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := Unwrap(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Size returns the size of the terminal that w writes to, falling back to the default size.
func Size(w io.Writer) (columns, rows int) {
	if f, ok := Unwrap(w).(*os.File); ok {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 && rows > 0 {
			return columns, rows
		}
	}
	return DefaultColumns, DefaultRows
}

// Columns returns the first result of [Size].
func Columns(w io.Writer) int {
	columns, _ := Size(w)
	return columns
}

// NewWriter returns a writer that applies [Fit] to each write, so callers should write whole lines.
// If w is not a terminal, NewWriter returns w.
func NewWriter(w io.Writer) io.Writer {
	if !IsTerminal(w) {
		return w
	}
	return writer{Unwrap(w)}
}

// Unwrap undoes [NewWriter]. It is for text that must arrive unchanged, and for a child process
// that needs the terminal itself.
func Unwrap(w io.Writer) io.Writer {
	if fitting, ok := w.(writer); ok {
		return fitting.terminal
	}
	return w
}

type writer struct{ terminal io.Writer }

// Write implements io.Writer. It queries the width on every call because the window can be resized.
func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.terminal, Fit(string(p), Columns(w.terminal))); err != nil {
		return 0, err
	}
	return len(p), nil
}
