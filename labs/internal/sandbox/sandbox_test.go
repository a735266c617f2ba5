// The processes are shell scripts. Package grade tests the limits on Go programs.

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
)

// script returns a command for a shell script, and its output.
func script(t *testing.T, text string) (Command, *strings.Builder) {
	output, dir := &strings.Builder{}, t.TempDir()
	return Command{
		Path: "/bin/sh", Input: text, Dir: dir, Temp: dir, Output: output,
		Timeout: time.Minute, StartTimeout: time.Minute, MemoryBytes: 1 << 30,
	}, output
}

// observeAsOnMacOS makes the sandbox use ps until the test ends. The test must not be parallel.
func observeAsOnMacOS(t *testing.T) {
	before := system
	system = byPS
	t.Cleanup(func() { system = before })
}

func TestLimitsHoldWithoutProc(t *testing.T) {
	observeAsOnMacOS(t)
	assert.Empty(t, Notices())
	for text, isBusy := range map[string]bool{"exec sleep 600": false, "kill -STOP $$": true} {
		c, _ := script(t, text)
		c.StartTimeout = time.Second
		if isBusy {
			c.StartTimeout /= 10
		}
		result := Run(t.Context(), c)
		assert.True(t, result.TimedOut, text)
		assert.Equal(t, isBusy, result.Busy, text)
	}
	c, _ := script(t, "exec sleep 600")
	c.MemoryBytes = 1
	assert.Positive(t, Run(t.Context(), c).Memory)
}

func TestTimeLimitHoldsIfPSIsForbidden(t *testing.T) {
	observeAsOnMacOS(t)
	t.Setenv("PATH", t.TempDir())
	c, _ := script(t, "while :; do :; done")
	c.StartTimeout = time.Second / 10
	assert.True(t, Run(t.Context(), c).TimedOut)
	assert.Contains(t, strings.Join(Notices(), ""), "tests have no memory limit here")
}

func TestUntrustedProcessDoesNotSeeTheEnvironment(t *testing.T) {
	t.Setenv("LABS_TEST_SECRET", "a token")
	c, output := script(t, `echo "secret: $LABS_TEST_SECRET."`)
	c.Untrusted = true
	require.Zero(t, Run(t.Context(), c).Exit, output)
	assert.Equal(t, "secret: .\n", output.String())
}

func TestConfinementComesBeforeMostInitializers(t *testing.T) {
	if !CanConfine() {
		prerequisite.Missing(t, "this system has no Landlock")
	}
	c, output := script(t, "")
	c.Untrusted, c.Env = true, []string{"GODEBUG=inittrace=1"}
	require.Zero(t, Run(t.Context(), c).Exit, output)
	assert.Contains(t, output.String(), "init os @")
	assert.NotContains(t, output.String(), "init unicode @")
}

// The test reruns itself in a child process, which acts as the grader, and then kills it.
func TestEndlessLoopEndsWithAKilledGrader(t *testing.T) {
	if os.Getenv("LABS_TEST_GRADER") != "" {
		c, _ := script(t, "sleep 1; echo $$; while :; do :; done")
		c.Output = os.Stdout
		Run(t.Context(), c)
		return
	}
	grader := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	grader.Env = append(os.Environ(), "LABS_TEST_GRADER=1", "TMPDIR="+t.TempDir())
	output, err := grader.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, grader.Start())
	var pid int
	_, err = fmt.Fscan(output, &pid)
	require.NoError(t, errors.Join(err, grader.Process.Kill()))
	require.Error(t, grader.Wait())
	assert.Eventually(t, func() bool {
		group, err := system.group(pid)
		return err == nil && group.waits // a zombie may remain
	}, time.Minute, 10*time.Millisecond, "process %d still loops", pid)
}
