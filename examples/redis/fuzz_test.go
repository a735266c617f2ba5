// Fuzz targets for the input that the front parses itself.

package main

import (
	"bufio"
	"math"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The parser must not panic on any input. Any command it accepts must yield the same words when
// encoded as an array and read back.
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
		// path.Match has different rules for non-ASCII characters, "/", classes, and the empty
		// name.
		special := func(r rune) bool { return r > '~' || r == '/' || r == '[' }
		want, err := path.Match(pattern, name)
		if err == nil && name != "" && !strings.ContainsFunc(pattern+name, special) {
			require.Equal(t, want, got)
		}
	})
}

// INCRBYFLOAT arithmetic must not panic on any string. Strings that are valid scores must keep
// their order and value when encoded.
func FuzzNumbers(f *testing.F) {
	f.Add("1.5", "-0x1p-3")
	f.Add("-inf", "1e4932")
	f.Fuzz(func(t *testing.T, a, b string) {
		c := &call{}
		c.addFloats(c.longDouble(a, errNotFloat), c.longDouble(b, errNotFloat))

		c = &call{} // discard any refusal from the first call
		if x, y := c.score(a), c.score(b); c.refusal == "" {
			require.False(t, math.IsNaN(x))
			require.Equal(t, x < y, encodeScore(x) < encodeScore(y), "the order of the index")
			printed := formatScore(decodeScore(encodeScore(x)))
			require.True(t, x == c.score(printed), "a score survives storage and printing")
		}
	})
}
