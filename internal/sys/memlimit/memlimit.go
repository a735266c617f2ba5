// Enforce, and the search for the code that has allocated the most.

package memlimit

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// DefaultMiB lets three stores reach the limit on a laptop with 8 GB.
	DefaultMiB = 1024
	// Variable is an environment variable with a limit in MiB, or 0 for none. It overrides
	// the argument of Enforce.
	Variable = "TINYKV_MAX_MIB"

	// pollInterval lets a loop that allocates 2 GB/s exceed the limit by 100 MB.
	pollInterval = 50 * time.Millisecond
	// maxPlaces is enough to lead from a given helper to the loop that calls it.
	maxPlaces = 3
)

// Enforce returns immediately. When the heap exceeds limitMiB, it prints one line to standard
// error, calls cleanUp unless that is nil, and exits with status 2. A limit of 0 means none.
// Enforce also exits if Variable is set and not a number.
func Enforce(limitMiB int, cleanUp func()) {
	exit := func(format string, args ...any) {
		// The line comes first, because cleanUp may make the program end with another error.
		fmt.Fprintf(os.Stderr, format+"\n", args...)
		if cleanUp != nil {
			cleanUp()
		}
		os.Exit(2)
	}
	if text := os.Getenv(Variable); text != "" {
		var err error
		if limitMiB, err = strconv.Atoi(text); err != nil {
			exit("%s=%s: use a number of MiB, or 0 for no limit", Variable, text)
		}
	}
	if limitMiB <= 0 {
		return
	}

	// The garbage collector must run before garbage alone exceeds the limit.
	limit := int64(limitMiB) << 20
	const unchanged = -1
	debug.SetMemoryLimit(min(debug.SetMemoryLimit(unchanged), limit/4*3))
	debug.SetMaxStack(int(limit / 16)) // the stack of an endless recursion is no part of the heap
	go func() {
		for heapBytes() <= limit {
			time.Sleep(pollInterval)
		}
		exit("out of memory: more than %d MiB%s: look for an infinite loop, or raise %s", limitMiB, origin(), Variable)
	}()
}

func heapBytes() int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// origin names the innermost calls of this module in the stack that has allocated most of the heap.
// It returns "" if the heap profile has no such calls.
func origin() string {
	const spare = 100 // for records that are added between the two calls
	count, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, count+spare)
	count, ok := runtime.MemProfile(records, false)
	if !ok || count == 0 {
		return ""
	}
	largest := slices.MaxFunc(records[:count], func(a, b runtime.MemProfileRecord) int {
		return cmp.Compare(a.InUseBytes(), b.InUseBytes())
	})

	type here struct{}
	module, _, _ := strings.Cut(reflect.TypeFor[here]().PkgPath(), "internal/sys/")
	var places []string
	frames := runtime.CallersFrames(largest.Stack())
	for more := true; more && len(places) < maxPlaces; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasPrefix(frame.Function, module) {
			places = append(places, fmt.Sprintf("%s:%d", strings.TrimPrefix(frame.File, module), frame.Line))
		}
	}
	if len(places) == 0 {
		return ""
	}
	return ", most of it from " + strings.Join(places, ", called from ")
}
