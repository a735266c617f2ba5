package memcomparable

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEncodingIsTiKVs(t *testing.T) {
	for _, c := range []struct{ key, encoded string }{
		{"", "\x00\x00\x00\x00\x00\x00\x00\x00\xf7"},
		{"abc", "abc\x00\x00\x00\x00\x00\xfa"},
		{"abc\x00", "abc\x00\x00\x00\x00\x00\xfb"},
		{"abcdefgh", "abcdefgh\xff\x00\x00\x00\x00\x00\x00\x00\x00\xf7"},
		{"abcdefghi", "abcdefgh\xffi\x00\x00\x00\x00\x00\x00\x00\xf8"},
	} {
		assert.Equal(t, c.encoded, string(Encode([]byte(c.key))), "%q", c.key)
	}
}

func TestDecodeReturnsKeyAndRest(t *testing.T) {
	for _, key := range keys() {
		got, rest, err := Decode(append(Encode(key), "suffix"...))
		require.NoError(t, err)
		assert.Equal(t, string(key), string(got))
		assert.Equal(t, "suffix", string(rest))
	}
}

func TestSuffixesKeepTheOrderOfKeys(t *testing.T) {
	all := keys()
	for _, a := range all {
		for _, b := range all {
			if bytes.Equal(a, b) {
				continue
			}
			// If the suffixes could affect the order, they would put a after b.
			longA := append(Encode(a), 0xff)
			longB := append(Encode(b), 0)
			assert.Equal(t, bytes.Compare(a, b), bytes.Compare(longA, longB), "%q and %q", a, b)
		}
	}
}

func TestDecodeRejectsOtherBytes(t *testing.T) {
	whole := Encode([]byte("abcdefghi"))
	for n := range whole {
		_, _, err := Decode(whole[:n])
		assert.ErrorIs(t, err, ErrInvalid, "the first %d bytes", n)
	}
	for _, encoded := range []string{
		"abcdefgh\xf6",                // the marker is just below the lowest valid one
		"abc\x00\x00\x00\x00\x01\xfa", // the padding is not zero
		"abcdefgh\x00",                // the marker is far too low
	} {
		_, _, err := Decode([]byte(encoded))
		assert.ErrorIs(t, err, ErrInvalid, "%q", encoded)
	}
}

// keys returns the empty key followed by random keys of up to 17 bytes, which is just over two
// groups. They use only three distinct byte values, so many are prefixes of others.
func keys() [][]byte {
	random := rand.New(rand.NewPCG(1, 0))
	alphabet := []byte{0, 1, 0xff}
	all := [][]byte{{}}
	for range 150 {
		key := make([]byte, random.IntN(18))
		for i := range key {
			key[i] = alphabet[random.IntN(len(alphabet))]
		}
		all = append(all, key)
	}
	return slices.Clip(all)
}

func TestCeilIsTheFirstEncodingAtOrAfterTheBytes(t *testing.T) {
	var encodings [][]byte
	for _, key := range keys()[1:] {
		encodings = append(encodings, Encode(key))
	}
	for _, b := range slices.Concat(keys(), encodings) {
		first := Ceil(b)
		_, rest, err := Decode(first)
		require.NoError(t, err)
		assert.Empty(t, rest)
		assert.GreaterOrEqual(t, string(first), string(b))
		for _, encoded := range encodings {
			if bytes.Equal(encoded, Encode(nil)) {
				continue // Ceil never returns the encoding of the empty key
			}
			between := string(b) <= string(encoded) && string(encoded) < string(first)
			assert.False(t, between, "%q: %q comes before %q", b, encoded, first)
		}
	}

	// Examples: each input and the key whose encoding Ceil returns for it.
	for b, key := range map[string]string{
		"g":                "g",
		"usertable:1":      "usertabl",
		"usertabl\xff\xff": "usertabl\xff",
		"":                 "\x00",
	} {
		assert.Equal(t, string(Encode([]byte(key))), string(Ceil([]byte(b))), "%q", b)
	}
}
