package shell

import "golang.org/x/sys/unix"

// The ioctl requests that get and set the terminal mode on Linux.
const getTermios, setTermios = unix.TCGETS, unix.TCSETS
