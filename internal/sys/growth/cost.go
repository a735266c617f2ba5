// What this process and its descendants use, as /proc reports it.

package growth

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// clockTick is the unit of CPU time in /proc. It is the same on every Linux system.
	clockTick = 10 * time.Millisecond
	// sampleInterval is how often memory is read, because a process may exit before the work ends.
	sampleInterval = 200 * time.Millisecond
	// flushDelay covers the flush with which a store revises a region's size estimate, up to five
	// seconds after making it (kv/node/splits.go). The store looks idle until then.
	flushDelay = 6 * time.Second
	// settleTimeout is long enough for the compactions after the largest preparation.
	settleTimeout = 10 * time.Second
)

// cost is what some work has used.
type cost struct {
	measured bool
	cpu      time.Duration // of all processes
	peakMiB  int           // the resident memory of the largest process
}

// String returns the CPU time in seconds, or nothing if there is no measurement.
func (c cost) String() string {
	if !c.measured {
		return ""
	}
	return fmt.Sprintf("%.2f", c.cpu.Seconds())
}

// settle waits for flushDelay, and then until the processes are nearly idle or settleTimeout has
// passed. Otherwise the compactions that follow a job's preparation would count as its work.
func settle() {
	time.Sleep(flushDelay)
	for end := time.Now().Add(settleTimeout); time.Now().Before(end); {
		before := familyCPU()
		time.Sleep(sampleInterval)
		if familyCPU()-before <= sampleInterval/10 {
			return
		}
	}
}

func measure(work func()) cost {
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	for _, dir := range family("/proc/self") {
		_ = os.WriteFile(dir+"/clear_refs", []byte(resetPeak), 0) // the process may have exited
	}
	c := cost{measured: true}
	before := familyCPU()

	done := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for ended := false; !ended; {
			select {
			case <-done:
				ended = true
			case <-time.After(sampleInterval):
			}
			for _, dir := range family("/proc/self") {
				c.peakMiB = max(c.peakMiB, peakMiB(dir))
			}
		}
	})
	func() {
		defer close(done) // also if the work fails the test
		work()
	}()
	sampler.Wait()
	c.cpu = familyCPU() - before
	return c
}

// measureLessIdle measures work that waits for the system's timers, and subtracts the idle
// system's CPU time. The wait is about as long at both sizes, so it would lower the ratio.
//
// After the work, it watches the system for as long again, in several periods. The median period
// counts as idle, so the CPU time of a late compaction in one of the others counts as work.
func measureLessIdle(work func()) cost {
	const periods = 3
	start := time.Now()
	c := measure(work)
	period := time.Since(start) / periods
	var later []time.Duration
	for range periods {
		cpu := measure(func() { time.Sleep(period) }).cpu
		later = append(later, cpu)
		c.cpu += cpu
	}
	slices.Sort(later)
	idle := periods * later[periods/2]
	c.cpu -= 2 * idle // during the work, and after it
	return c
}

// family returns a process's directory in /proc, and those of its descendants.
func family(dir string) []string {
	dirs := []string{dir}
	lists, _ := filepath.Glob(dir + "/task/*/children") // the pattern is valid
	for _, list := range lists {
		for _, pid := range strings.Fields(read(list)) {
			dirs = append(dirs, family("/proc/"+pid)...)
		}
	}
	return dirs
}

// familyCPU returns the CPU time of this process and its descendants, including those that have
// exited.
func familyCPU() (total time.Duration) {
	for _, dir := range family("/proc/self") {
		_, rest, isRunning := strings.Cut(read(dir+"/stat"), ") ") // the command name may contain spaces
		if !isRunning {
			continue
		}
		for _, word := range strings.Fields(rest)[11:15] { // utime, stime, cutime, cstime
			ticks, _ := strconv.Atoi(word) // the kernel writes numbers
			total += time.Duration(ticks) * clockTick
		}
	}
	return total
}

// peakMiB returns a process's peak resident memory, or 0 if it has exited.
func peakMiB(dir string) int {
	_, rest, _ := strings.Cut(read(dir+"/status"), "VmHWM:")
	var kib int
	_, _ = fmt.Sscan(rest, &kib)
	return kib >> 10
}

// read returns a file in /proc, or nothing if its process or thread has exited.
func read(name string) string {
	text, _ := os.ReadFile(name)
	return string(text)
}
