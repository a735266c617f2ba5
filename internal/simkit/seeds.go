// The flags that select a test's seeds.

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

// Seeds returns the first seed a test runs and the number of seeds. The seeds are 1 to n, unless
// the -seed and -seeds flags select others.
func Seeds(n int) (first, count uint64) {
	if *seedFlag != 0 {
		return *seedFlag, cmp.Or(*seedsFlag, 1)
	}
	return 1, cmp.Or(*seedsFlag, uint64(n))
}
