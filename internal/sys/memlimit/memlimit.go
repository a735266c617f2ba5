// Enforce, and the search for the code that allocated the most.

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
	// DefaultMiB is low enough for three stores to reach the limit on an 8 GB laptop.
	DefaultMiB = 1024
	// Variable names an environment variable that holds a limit in MiB, or 0 for none. It overrides
	// the argument to Enforce.
	Variable = "TINYKV_MAX_MIB"

	// pollInterval allows a loop allocating 2 GB/s to overshoot the limit by 100 MB.
	pollInterval = 50 * time.Millisecond
	// maxPlaces is enough to get from a provided helper to the loop that calls it.
	maxPlaces = 3
)

// Enforce returns immediately. When the heap exceeds limitMiB, it prints one line to standard
// error, calls cleanUp if it is non-nil, and exits with status 2. A limit of 0 means no limit.
// Enforce also exits if Variable is set but is not a number.
func Enforce(limitMiB int, cleanUp func()) {
	exit := func(format string, args ...any) {
		// Print first, because cleanUp may make the program exit with a different error.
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
	debug.SetMaxStack(int(limit / 16)) // an infinite recursion fills the stack, not the heap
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

// origin describes this module's innermost calls in the stack that allocated most of the heap. It
// returns "" if the heap profile has no such calls.
func origin() string {
	const spare = 100 // for records added between the two calls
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
