// The seeds of a test, and the command that replays one.

package explain

import (
	"flag"
	"fmt"
	"strconv"
	"testing"
)

// Another package of the test binary may have defined the same flags.
func init() {
	for name, usage := range map[string]string{
		"seed":  "run this seed only (with -seeds: begin with it)",
		"seeds": "number of seeds; 0: the test's default",
	} {
		if flag.Lookup(name) == nil {
			flag.Uint64(name, 0, usage)
		}
	}
}

// Seeds returns the seeds that a test runs: 1 to n, unless the flags -seed and -seeds choose
// others.
func Seeds(n int) []uint64 {
	first, count := uint64(1), uint64(n)
	seed, seeds := flagValue("seed"), flagValue("seeds")
	if seed != 0 {
		first, count = seed, 1
	}
	if seeds != 0 {
		count = seeds
	}
	var s []uint64
	for i := range count {
		s = append(s, first+i)
	}
	return s
}

func flagValue(name string) uint64 {
	v, err := strconv.ParseUint(flag.Lookup(name).Value.String(), 10, 64)
	if err != nil {
		return 0
	}
	return v
}

// Replay returns the last line of a seeded test's failure: the command that replays the seed. It is
// the course's own command, which completes the learner's code with the reference. stage is the
// name of the directory under labs/tests.
func Replay(t testing.TB, stage string, seed uint64) string {
	return fmt.Sprintf("replay: make project%s RUN=%s SEED=%d", stage, t.Name(), seed)
}
