//go:build linux || darwin || dragonfly || freebsd || netbsd || openbsd

// The mode of the terminal. Readline switches the terminal to line mode between two lines. There
// the kernel interprets what a person types ahead: it takes ctrl-D away, for instance. So during a
// session the terminal stays in character mode, and the bytes wait for readline.

package shell

import (
	"os"

	"golang.org/x/sys/unix"
)

// terminalMode switches the terminal on standard input.
type terminalMode struct {
	fd       int
	original *unix.Termios
}

func newTerminalMode() (*terminalMode, error) {
	fd := int(os.Stdin.Fd())
	original, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil, err
	}
	return &terminalMode{fd: fd, original: original}, nil
}

// edit is the mode in which readline reads a line: ctrl-C is a character.
func (m *terminalMode) edit() error { return m.set(false) }

// execute is the mode in which a command runs: ctrl-C is a signal.
func (m *terminalMode) execute() error { return m.set(true) }

func (m *terminalMode) set(signals bool) error {
	mode := *m.original
	mode.Iflag &^= unix.IGNBRK | unix.BRKINT | unix.PARMRK | unix.ISTRIP | unix.INLCR | unix.IGNCR |
		unix.ICRNL | unix.IXON
	mode.Lflag &^= unix.ECHO | unix.ECHONL | unix.ICANON | unix.IEXTEN
	if !signals {
		mode.Lflag &^= unix.ISIG
	}
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	return unix.IoctlSetTermios(m.fd, setTermios, &mode)
}

// restore returns to the mode from before the session.
func (m *terminalMode) restore() error { return unix.IoctlSetTermios(m.fd, setTermios, m.original) }
