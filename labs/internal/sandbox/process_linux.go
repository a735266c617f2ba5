// Linux-only features: /proc, and setting limits on another process.

package sandbox

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// system reads process state from /proc.
var system = observer{memory: processMemory, group: stateOf}

// limitFiles limits the size of each file that the process and its children write, and disables
// core dumps.
func limitFiles(p *os.Process, size uint64) {
	const rlimitFileSize, rlimitCore = 1, 4 // Linux's numbers for RLIMIT_FSIZE and RLIMIT_CORE
	limits := map[uintptr]syscall.Rlimit{rlimitFileSize: {Cur: size, Max: size}, rlimitCore: {}}
	for resource, limit := range limits {
		syscall.RawSyscall6(syscall.SYS_PRLIMIT64, uintptr(p.Pid), resource, uintptr(unsafe.Pointer(&limit)), 0, 0, 0)
	}
}

// Allocate reserves disk space for a file. A file system that doesn't support this is assumed to
// have enough space.
func Allocate(file *os.File, size int64) error {
	err := syscall.Fallocate(int(file.Fd()), 0, 0, size)
	if err == syscall.EOPNOTSUPP {
		return nil
	}
	return err
}

// processMemory returns the process's resident memory in bytes, excluding file-backed pages.
func processMemory(pid int) int64 {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(data)) // in pages: size, resident, shared (file-backed), ...
	if len(fields) < 3 {
		return 0
	}
	resident, _ := strconv.ParseInt(fields[1], 10, 64)
	shared, _ := strconv.ParseInt(fields[2], 10, 64)
	return (resident - shared) * int64(os.Getpagesize())
}

// Indexes of the /proc/PID/stat fields in readStat's result. See man 5 proc.
const (
	statState = 0
	statGroup = 2
	// Four CPU times start here: user time, system time, and the same two for children that have
	// exited.
	statTimes  = 11
	statFields = 15                // the number of fields up to the last of these times
	statTick   = time.Second / 100 // the unit for these times on all Linux architectures
)

// stateOf returns the state of a process group. It never fails.
func stateOf(group int) (groupState, error) {
	all := groupState{waits: true}
	for _, pid := range procEntries() {
		fields := readStat(fmt.Sprintf("/proc/%d/stat", pid))
		if len(fields) < statFields || fields[statGroup] != strconv.Itoa(group) {
			continue
		}
		all.processes++
		all.memory += processMemory(pid)
		for _, text := range fields[statTimes : statTimes+4] {
			ticks, _ := strconv.ParseInt(text, 10, 64)
			all.used += time.Duration(ticks) * statTick
		}
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, thread := range threads {
			// R: the thread is running or runnable. D: it is waiting for the disk. T: it is
			// stopped.
			threadFields := readStat(thread)
			if len(threadFields) > 0 && strings.Contains("RDT", threadFields[statState]) {
				all.waits = false
			}
		}
	}
	return all, nil
}

// readStat returns the fields that follow the command name in a stat file.
func readStat(name string) []string {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil
	}
	// The file begins with "PID (NAME) ", and NAME may contain spaces and parentheses.
	afterName := data[bytes.LastIndexByte(data, ')')+1:]
	return strings.Fields(string(afterName))
}

// procEntries returns the ids of all processes.
func procEntries() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var pids []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// killMarked kills every process that has the mark in its environment, in any group. It repeats
// until it finds none, because they may start others in the meantime.
func killMarked(mark string) {
	const maxRounds = 100
	for range maxRounds {
		found := false
		for _, pid := range procEntries() {
			if pid == os.Getpid() {
				continue
			}
			environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
			if err != nil || !bytes.Contains(environ, []byte(mark)) {
				continue
			}
			if err := syscall.Kill(pid, syscall.SIGKILL); err == nil {
				found = true
			}
		}
		if !found {
			return
		}
	}
}
