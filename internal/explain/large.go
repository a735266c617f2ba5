// Large cases. They catch code that passes all the small cases but has a hard-coded limit, such as
// "at most 16 entries".

package explain

import "testing"

// largeEvery makes one case in twenty large: seed 1 and every 19th seed after it have a large case
// as well as a small one.
const largeEvery = 19

// largeCost is roughly how many small cases take as long as one large case.
const largeCost = 10

// largeNumber returns the number of a seed's large case, counting from 1. It returns 0 if the seed
// has none, or under go test -short.
func largeNumber(seed uint64) int {
	if seed%largeEvery != 1 || testing.Short() {
		return 0
	}
	return int(seed/largeEvery) + 1
}

// Large reports whether this is a large case. Generate runs large cases after all the small ones,
// and only if the test asks for them by calling Large, Scale or Grows.
func (c *Case) Large() bool {
	c.asked = true
	return c.large > 0
}

// Scale returns n in a small case, without drawing. In a large case it adds 0, extra/16, extra/4 or
// extra to n. For example, an extra of 1100 adds 68, 275 or 1100, which just exceed the likely
// limits of 64, 256 and 1024. The result shrinks towards n.
func (c *Case) Scale(n, extra int) int {
	if !c.Large() {
		return n
	}
	return n + Pick(c, 0, extra/16, extra/4, extra)
}

// Grows chooses which aspect of a large case is large and returns that alternative. In a small case
// it returns the zero value. Successive large cases cycle through the alternatives, so a few cases
// cover them all. A case in which everything is large would take too long.
func Grows[T any](c *Case, alternatives ...T) (what T) {
	if c.Large() {
		what = alternatives[(c.large-1)%len(alternatives)]
	}
	return what
}
