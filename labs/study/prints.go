// Output from the measured code. A student's code runs in this process, and a leftover print
// statement would bury the results under thousands of lines.

package study

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// maxPrintsBytes keeps a print in a loop from filling the disk.
const maxPrintsBytes = 8 << 20

// divertPrints redirects standard output and standard error to a new file and returns the two
// originals. It replaces the file descriptors because println doesn't use os.Stderr.
func divertPrints(name string) (stdout, stderr *os.File, err error) {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o644)
	if err != nil {
		return os.Stdout, os.Stderr, err
	}
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			if info, err := file.Stat(); err == nil && info.Size() > maxPrintsBytes {
				_ = file.Truncate(maxPrintsBytes / 2) // on error, the next round retries
			}
		}
	}()
	divert := func(output *os.File) *os.File {
		original, dupErr := unix.FcntlInt(output.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		err = errors.Join(err, dupErr, unix.Dup2(int(file.Fd()), int(output.Fd())))
		return os.NewFile(uintptr(original), output.Name())
	}
	stdout, stderr = divert(os.Stdout), divert(os.Stderr)
	return stdout, stderr, err
}
