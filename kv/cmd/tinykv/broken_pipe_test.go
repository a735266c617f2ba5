// The process reading a server's output exits, as tee does on ctrl-C. The server must still shut
// down cleanly.

package main

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startUntil starts the command with stdout and stderr on one pipe and sends it the input. It reads
// the output up to a line with the given prefix, then closes the pipe.
func (c *command) startUntil(input, prefix string) {
	c.t.Helper()
	reader, writer, err := os.Pipe()
	require.NoError(c.t, err)
	defer reader.Close()
	c.Stdout, c.Stderr = writer, writer
	c.start()
	require.NoError(c.t, writer.Close())
	c.press(input)
	for lines := bufio.NewScanner(reader); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), prefix) {
			return
		}
	}
	require.Fail(c.t, "the output has ended", "no line begins with %q", prefix)
}

func TestStoreStopsInOrderWithoutAReaderOfItsLog(t *testing.T) {
	c := newCommand(t, serveArgs(filepath.Join(t.TempDir(), "data"), "pebble")...)
	c.startUntil("", "ready ")
	require.NoError(t, c.Process.Signal(os.Interrupt))
	assert.NoError(t, c.Wait())
}

func TestSchedulerStopsInOrderWithoutAReaderOfItsLog(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	c := newCommand(t, "scheduler", "--data-dir", dir, "--addr", anyPort, "--log-level", "debug")
	c.startUntil("", "ready ")
	require.NoError(t, c.Process.Signal(os.Interrupt))
	assert.NoError(t, c.Wait())
}

// The input stays open, so only the failed write can make play exit. The sql command shares this
// code.
func TestPlayEndsAndCleansUpWithoutAReaderOfItsOutput(t *testing.T) {
	c := newCommand(t, "play", "--stores", "1")
	c.startUntil("put a 1\n", "OK")
	c.press("get a\n")
	_ = c.Wait()
	assert.Equal(t, 1, c.ProcessState.ExitCode())
	c.assertNoDirectory()
}
