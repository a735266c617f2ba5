package shell

import "golang.org/x/sys/unix"

// The ioctl requests that read and set the mode of a terminal on Linux.
const getTermios, setTermios = unix.TCGETS, unix.TCSETS
