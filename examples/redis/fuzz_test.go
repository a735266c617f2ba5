// Fuzz targets for what the front parses itself.

package main

import (
	"bufio"
	"math"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// No input may make the parser panic. A command that it accepts must give the same words when it is
// encoded as an array and read again.
func FuzzReadCommand(f *testing.F) {
	for _, seed := range []string{
		"*2\r\n$3\r\nget\r\n$1\r\na\r\n", "set 'a b' \"c\\n\"\r\n", "*-1\r\n", "$3 abc\r\n", "*1\r\n$7000000\r\n",
	} {
		f.Add(seed)
	}
	read := func(data string) ([]string, error) {
		return readCommand(bufio.NewReaderSize(strings.NewReader(data), maxLineBytes))
	}
	f.Fuzz(func(t *testing.T, data string) {
		if words, err := read(data); err == nil && len(words) > 0 {
			_, _ = parseRequest(words)
			again, err := read(string(bulks(words)))
			require.NoError(t, err)
			require.Equal(t, words, again)
		}
	})
}

// matches must agree with path.Match wherever their rules are the same. The second seed would take
// exponential time in a matcher that tries every position for every star.
func FuzzPattern(f *testing.F) {
	f.Add("a*b?[c-e]*", "axxbyd")
	f.Add(strings.Repeat("a*", 50)+"b", strings.Repeat("a", 100))
	f.Add(`[^\]a-`, "b")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		got := matches(pattern, name)
		// path.Match has other rules for characters beyond ASCII, for "/", for classes, and for the
		// empty name.
		special := func(r rune) bool { return r > '~' || r == '/' || r == '[' }
		want, err := path.Match(pattern, name)
		if err == nil && name != "" && !strings.ContainsFunc(pattern+name, special) {
			require.Equal(t, want, got)
		}
	})
}

// No text may make the arithmetic of INCRBYFLOAT panic. Texts that are valid scores must keep their
// order and their value when they are encoded.
func FuzzNumbers(f *testing.F) {
	f.Add("1.5", "-0x1p-3")
	f.Add("-inf", "1e4932")
	f.Fuzz(func(t *testing.T, a, b string) {
		c := &call{}
		c.addFloats(c.longDouble(a, errNotFloat), c.longDouble(b, errNotFloat))

		c = &call{} // without the refusal that the first call may have
		if x, y := c.score(a), c.score(b); c.refusal == "" {
			require.False(t, math.IsNaN(x))
			require.Equal(t, x < y, encodeScore(x) < encodeScore(y), "the order of the index")
			printed := formatScore(decodeScore(encodeScore(x)))
			require.True(t, x == c.score(printed), "a score survives storage and printing")
		}
	})
}
