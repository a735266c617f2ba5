// The flags that choose the seeds of a test.

package simkit

import (
	"cmp"
	"flag"
)

var (
	seedFlag   = flag.Uint64("seed", 0, "run only this seed (with -seeds, start from it)")
	seedsFlag  = flag.Uint64("seeds", 0, "number of seeds; 0 means the test's default")
	replayFlag = flag.String("replay", "", "replay this trace")
)

// Seeds returns the first seed that a test runs, and the number of seeds. The seeds are 1 to n,
// unless the flags -seed and -seeds choose others.
func Seeds(n int) (first, count uint64) {
	if *seedFlag != 0 {
		return *seedFlag, cmp.Or(*seedsFlag, 1)
	}
	return 1, cmp.Or(*seedsFlag, uint64(n))
}
