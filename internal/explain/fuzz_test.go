package explain

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The input has three groups of bytes: one for the choices before the loop and one for each of two
// steps, so the loop ends after two of its five steps. The byte 12 is drawn as 12 % 10 = 2, and the
// missing last byte as 0.
func TestEachByteOfAFuzzInputIsOneChoice(t *testing.T) {
	padded := func(choices ...byte) []byte { return append(choices, make([]byte, bytesPerStep-len(choices))...) }
	input := slices.Concat(padded(7), padded(1, 12), []byte{3})
	var drawn []int
	c := &Case{TB: t, given: choicesOf(input)}
	c.run(func(c *Case) {
		drawn = append(drawn, c.IntN(10))
		for range c.Steps(5) {
			drawn = append(drawn, c.IntN(10), c.IntN(10))
		}
	})
	require.Equal(t, []int{7, 1, 2, 3, 0}, drawn)
}
