//go:build darwin || dragonfly || freebsd || netbsd || openbsd

package shell

import "golang.org/x/sys/unix"

// The ioctl requests that get and set the terminal mode on macOS and the BSDs.
const getTermios, setTermios = unix.TIOCGETA, unix.TIOCSETA
