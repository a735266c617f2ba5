package sandbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The lines follow the format in the macOS manual.
func TestPSOfMacOSIsRead(t *testing.T) {
	const table = `    1  13184  12:31.07 Ss
  471   2048   0:00.25 S
  471   1024   1:02.50 R+
 4711    512   0:03.00 S+
   88      0   0:00.00 U
`
	for group, want := range map[int]groupState{
		471:  {memory: 3 << 20, processes: 2, used: 62750 * time.Millisecond},
		4711: {memory: 512 << 10, processes: 1, used: 3 * time.Second, waits: true},
		88:   {processes: 1},
		47:   {waits: true},
	} {
		got, err := parsePS(table, group)
		require.NoError(t, err)
		assert.Equal(t, want, got, "group %d", group)
	}
}

func TestUnknownFormOfPSIsAnError(t *testing.T) {
	for _, line := range []string{"7 1024", "7 1M 0:00.00 R", "7 1024 0:00,25 R"} {
		_, err := parsePS(line, 7)
		assert.ErrorContains(t, err, line)
	}
}

func TestOwnTimeOnABusyMachine(t *testing.T) {
	// The arguments to add are the elapsed time and the CPU time since the start, and whether the
	// test is asleep waiting for an event. Sleeping counts, but waiting for a CPU doesn't.
	const waitsForEvent, runnable = true, false
	var took ownTime
	took.add(10*time.Second, time.Second, runnable) // it had a CPU for 1 second out of 10
	assert.Equal(t, time.Second, took.sum)
	took.add(12*time.Second, time.Second, waitsForEvent) // both new seconds count
	assert.Equal(t, 3*time.Second, took.sum)
	took.add(13*time.Second, 5*time.Second, runnable) // four threads ran for one second, which counts once
	assert.Equal(t, 4*time.Second, took.sum)
	took.add(14*time.Second, 2*time.Second, runnable) // a child exited, and its CPU time is gone
	assert.Equal(t, 4*time.Second, took.sum)
	took.add(time.Minute, 2*time.Second, waitsForEvent) // the grader was suspended
	assert.Equal(t, 6*time.Second, took.sum)
}
