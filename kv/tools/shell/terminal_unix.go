//go:build linux || darwin || dragonfly || freebsd || netbsd || openbsd

// Terminal modes. By default, readline switches the terminal back to line mode while a command
// runs. In line mode the kernel interprets whatever the user types ahead: it consumes ctrl-D, for
// instance. This file therefore keeps the terminal in character mode for the whole session, so
// bytes typed ahead stay unchanged until readline reads them.

package shell

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// foregroundPoll is how often a background process checks whether it has the terminal. A running
// process receives no signal when it gets the terminal.
const foregroundPoll = 100 * time.Millisecond

// terminalMode switches the mode of the terminal on standard input.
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

// edit sets the mode in which readline reads a line: ctrl-C is a character. In the background, it
// first waits for "fg" or until ctx is done.
func (m *terminalMode) edit(ctx context.Context) error {
	for m.inBackground() && ctx.Err() == nil {
		time.Sleep(foregroundPoll)
	}
	return m.set(false)
}

// execute sets the mode in which a command runs: ctrl-C is a signal.
func (m *terminalMode) execute() error { return m.set(true) }

// set puts the terminal in character mode. signals controls whether keys such as ctrl-C send
// signals.
func (m *terminalMode) set(signals bool) error {
	mode := *m.original
	// Pass input through unchanged: no line-ending translation and no flow control.
	mode.Iflag &^= unix.IGNBRK | unix.BRKINT | unix.PARMRK | unix.ISTRIP | unix.INLCR | unix.IGNCR |
		unix.ICRNL | unix.IXON
	// The kernel neither echoes input nor edits lines.
	mode.Lflag &^= unix.ECHO | unix.ECHONL | unix.ICANON | unix.IEXTEN
	if !signals {
		mode.Lflag &^= unix.ISIG
	}
	// A read returns as soon as one byte is available, with no timeout.
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	return m.apply(&mode)
}

// restore returns the terminal to its mode before the session.
func (m *terminalMode) restore() error { return m.apply(m.original) }

// apply sets a mode, unless the process is in the background, where the kernel would stop it.
func (m *terminalMode) apply(mode *unix.Termios) error {
	if m.inBackground() {
		return nil
	}
	return unix.IoctlSetTermios(m.fd, setTermios, mode)
}

func (m *terminalMode) inBackground() bool {
	foreground, err := unix.IoctlGetInt(m.fd, unix.TIOCGPGRP)
	return err == nil && foreground != unix.Getpgrp()
}

// suspend does what ctrl-Z does in line mode: it stops the whole process group. Readline would stop
// only this process, so make would keep the terminal and wait.
//
// suspend returns after "fg" or when ctx is done. Without a job-control shell, the kernel drops the
// signal and suspend returns after a moment.
func (m *terminalMode) suspend(ctx context.Context) error {
	const ownGroup = 0
	err := errors.Join(m.restore(), unix.Kill(ownGroup, unix.SIGTSTP))
	time.Sleep(foregroundPoll) // the signal may reach another thread first
	return errors.Join(err, m.edit(ctx))
}
