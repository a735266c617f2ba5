// The state of a process group as reported by the ps command, since macOS has no /proc. This file
// has no build constraint, so its tests also run on Linux.

package sandbox

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// psTimeout bounds a call to ps, which takes a few milliseconds.
const psTimeout = 10 * time.Second

// byPS is the observer for systems without /proc. Running ps on every poll is too slow, so it sees
// memory usage only when it reads the whole group.
var byPS = observer{memory: func(int) int64 { return 0 }, group: groupByPS}

func groupByPS(group int) (groupState, error) {
	ctx, cancel := context.WithTimeout(context.Background(), psTimeout)
	defer cancel()
	ps := exec.CommandContext(ctx, "ps", "-A", "-o", "pgid=", "-o", "rss=", "-o", "time=", "-o", "state=")
	ps.Env = append(ps.Environ(), "LC_ALL=C") // other locales use a decimal comma
	table, err := ps.Output()
	if err != nil {
		return groupState{}, fmt.Errorf("run ps: %w", err)
	}
	return parsePS(string(table), group)
}

// parsePS sums the lines for a process group. Each line has the group, the resident memory in KiB,
// the CPU time and the state: "4711  20480   0:01.25 R+".
func parsePS(table string, group int) (groupState, error) {
	all := groupState{waits: true}
	for line := range strings.Lines(table) {
		if !strings.HasPrefix(strings.TrimSpace(line), strconv.Itoa(group)+" ") {
			continue
		}
		var kib int64
		var clock, state string
		if _, err := fmt.Sscan(line, new(int), &kib, &clock, &state); err != nil {
			return groupState{}, fmt.Errorf("parse ps output line %q: %w", line, err)
		}
		used, err := parseCPUTime(clock)
		if err != nil {
			return groupState{}, fmt.Errorf("parse ps output line %q: %w", line, err)
		}
		all.processes++
		all.memory += kib << 10
		all.used += used
		// R: the process is running or runnable. U or D: it is waiting for the disk. T: it is
		// stopped.
		if strings.Contains("RUDT", state[:1]) {
			all.waits = false
		}
	}
	return all, nil
}

// parseCPUTime parses minutes and seconds as macOS prints them ("1:02.50"), or hours, minutes and
// seconds ("00:01:02").
func parseCPUTime(clock string) (time.Duration, error) {
	seconds := 0.0
	for part := range strings.SplitSeq(clock, ":") {
		value, err := strconv.ParseFloat(part, 64)
		if err != nil {
			return 0, err
		}
		seconds = seconds*60 + value
	}
	return time.Duration(seconds * float64(time.Second)), nil
}
