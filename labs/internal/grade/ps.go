// The state of a process group as the command ps shows it. macOS has no /proc. This file has no
// build constraint, so its tests run on Linux too.

package grade

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// psTimeout bounds a call of ps, which takes some milliseconds.
const psTimeout = 10 * time.Second

// byPS is the observer for systems without /proc. A call of ps is too slow for every poll, so it
// sees memory only together with the whole group.
var byPS = observer{memory: func(int) int64 { return 0 }, group: groupByPS}

func groupByPS(group int) (groupState, error) {
	ctx, cancel := context.WithTimeout(context.Background(), psTimeout)
	defer cancel()
	ps := exec.CommandContext(ctx, "ps", "-A", "-o", "pgid=", "-o", "rss=", "-o", "time=", "-o", "state=")
	ps.Env = append(ps.Environ(), "LC_ALL=C") // other locales have a decimal comma
	table, err := ps.Output()
	if err != nil {
		return groupState{}, fmt.Errorf("run ps: %w", err)
	}
	return parsePS(string(table), group)
}

// parsePS adds up the lines of a process group. A line has the group, the resident memory in KiB,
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
		// R: the process runs or could run. U or D: it waits for the disk. T: it is stopped.
		if strings.Contains("RUDT", state[:1]) {
			all.waits = false
		}
	}
	return all, nil
}

// parseCPUTime reads minutes and seconds as macOS prints them, "1:02.50", or hours, minutes and
// seconds, "00:01:02".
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
