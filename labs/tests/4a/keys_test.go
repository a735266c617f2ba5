// Keys: how they are encoded, and where each version is stored.
//
// The encoding (package memcomparable) splits a key into eight-byte groups and pads the last group
// with zeros. Each group is followed by a marker: 0xff minus the number of padding bytes. A version
// is stored under the encoded key plus an eight-byte timestamp.

package stage4a_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/mvcc/memcomparable"
)

// testKeys are in ascending order. Some keys are prefixes of others, some contain the encoding's
// padding and marker bytes, and some fill whole groups.
var testKeys = []string{
	"",
	"\x00",
	"\x00\x00",
	"\x00\x00\x00\x00\x00\x00\x00\x00",
	"\x00\x00\x00\x00\x00\x00\x00\x00\x00",
	"\x00\xff",
	"a",
	"a\x00",
	"a\x00\x00",
	"a\x00b",
	"aa",
	"ab",
	"abcdefg",
	"abcdefg\x00",
	"abcdefgh",
	"abcdefgh\x00",
	"abcdefgh\x00\x00\x00\x00\x00\x00\x00\x00",
	"abcdefghi",
	"abcdefgi",
	"b",
	"\xff",
	"\xff\x00",
	"\xff\xff\xff\xff\xff\xff\xff\xff",
	"\xff\xff\xff\xff\xff\xff\xff\xff\xff",
}

func (h *harness) encode(key string) []byte {
	h.Logf("Encode(%q)", key)
	return memcomparable.Encode([]byte(key))
}

func TestEncodedKeysSortLikeKeys(t *testing.T) {
	for i, a := range testKeys {
		for _, b := range testKeys[i+1:] {
			h := newHarness(t, sorted)
			first, second := h.encode(a), h.encode(b)
			h.Check(bytes.Compare(first, second) < 0,
				"the first encoding sorts before the second one", "%x and %x", first, second)
		}
	}
}

func TestSuffixNeverChangesTheOrder(t *testing.T) {
	suffixes := []string{"", "\x00", "\xff\xff\xff\xff\xff\xff\xff\xff"}
	for i, a := range testKeys {
		for _, b := range testKeys[i+1:] {
			for _, suffixOfA := range suffixes {
				for _, suffixOfB := range suffixes {
					h := newHarness(t, sorted)
					first := append(h.encode(a), suffixOfA...)
					second := append(h.encode(b), suffixOfB...)
					h.Check(bytes.Compare(first, second) < 0,
						fmt.Sprintf("the first one with %x sorts before the second one with %x", suffixOfA, suffixOfB),
						"%x and %x", first, second)
				}
			}
		}
	}
}

func TestEncodingIsTiKVs(t *testing.T) {
	for key, want := range explain.InOrder(map[string]string{
		"":          "\x00\x00\x00\x00\x00\x00\x00\x00\xf7",
		"abc":       "abc\x00\x00\x00\x00\x00\xfa",
		"abcdefgh":  "abcdefgh\xff\x00\x00\x00\x00\x00\x00\x00\x00\xf7",
		"abcdefghi": "abcdefgh\xffi\x00\x00\x00\x00\x00\x00\x00\xf8",
	}) {
		h := newHarness(t, explain.NoRule)
		got := h.encode(key)
		h.Check(string(got) == want, fmt.Sprintf("%x", want), "%x", got)
	}
}

func TestDecodeReturnsTheKeyAndTheRest(t *testing.T) {
	for _, key := range testKeys {
		for _, rest := range []string{"", "\x00", "after the key"} {
			h := newHarness(t, decoded)
			encoded := append(h.encode(key), rest...)
			h.Logf("Decode(the encoding + %q)", rest)
			got, after, err := memcomparable.Decode(encoded)
			h.Check(err == nil && string(got) == key && string(after) == rest,
				fmt.Sprintf("key %q and remainder %q", key, rest),
				"key %s, remainder %s, %s", explain.Bytes(got), explain.Bytes(after), explain.Error(err))
		}
	}
}

func TestDecodeRefusesWhatEncodeNeverReturns(t *testing.T) {
	for name, encoded := range explain.InOrder(map[string]string{
		"nothing":                       "",
		"a partial group":               "abc",
		"a group without its marker":    "abcdefgh",
		"no group after a full one":     "abcdefgh\xff",
		"half a group after a full one": "abcdefgh\xffabc",
		"a marker below F7":             "\x00\x00\x00\x00\x00\x00\x00\x00\xf6",
		"the marker 0":                  "abcdefgh\x00",
		"padding that isn't zero":       "abc\x00\x00\x00\x00\x01\xfa",
		"padding after an empty group":  "\x01\x00\x00\x00\x00\x00\x00\x00\xf7",
	}) {
		h := newHarness(t, decoded)
		h.Logf("Decode(%x), which is %s", encoded, name)
		key, _, err := memcomparable.Decode([]byte(encoded))
		h.Check(errors.Is(err, memcomparable.ErrInvalid), "ErrInvalid",
			"the key %s, %s", explain.Bytes(key), explain.Mismatch(err, memcomparable.ErrInvalid))
	}
}

func TestKeysAreCopies(t *testing.T) {
	h := newHarness(t, copies)
	key := []byte("abc")
	h.Logf("encoded := Encode(key); change key")
	encoded := memcomparable.Encode(key)
	key[0] = '?'
	h.Check(bytes.HasPrefix(encoded, []byte("abc")), "encoded stays the same", "%q", encoded)
	h.Logf("key := Decode(encoded); change encoded")
	back, _, err := memcomparable.Decode(encoded)
	h.Must("Decode", err)
	encoded[0] = '?'
	h.Check(string(back) == "abc", "key stays the same", "%q", back)
}

func TestVersionsOfAKeyAreTogetherNewestFirst(t *testing.T) {
	type version struct {
		key string
		ts  uint64
	}
	var want []version
	for _, key := range testKeys {
		for _, ts := range []uint64{math.MaxUint64, 1 << 40, 256, 255, 1, 0} {
			want = append(want, version{key, ts})
		}
	}

	// Shuffle the versions, then sort them by their stored keys.
	got := slices.Clone(want)
	rng := rand.New(rand.NewPCG(1, 0))
	rng.Shuffle(len(got), func(i, j int) { got[i], got[j] = got[j], got[i] })
	slices.SortFunc(got, func(a, b version) int {
		storedA := mvcc.NewKey([]byte(a.key)).At(a.ts)
		storedB := mvcc.NewKey([]byte(b.key)).At(b.ts)
		return bytes.Compare(storedA, storedB)
	})
	for i := range want {
		h := newHarness(t, newestFirst)
		h.Logf("sort NewKey(key).At(ts) for many keys and timestamps")
		h.Check(got[i] == want[i], fmt.Sprintf("item %d is %q at %d", i+1, want[i].key, want[i].ts), "%q at %d",
			got[i].key, got[i].ts)
	}
}

// WalkVersions splits a stored key into the user key and the timestamp.
func TestStoredKeyIsDividedAgain(t *testing.T) {
	for _, key := range []string{"a", "abcdefgh", "\xff"} {
		for _, ts := range []uint64{0, 1, 1 << 63, math.MaxUint64} {
			h := newHarness(t, explain.NoRule)
			h.write(key, ts, mvcc.Write{Kind: mvcc.KindPut, StartTS: 7, ShortValue: []byte("v")})
			h.Logf("WalkVersions")
			var found []string
			h.read() // opens h.disk
			err := mvcc.WalkVersions(h.disk, nil, nil, func(k mvcc.Key, v mvcc.Version) (bool, error) {
				user, err := k.User()
				found = append(found, fmt.Sprintf("%q at %d", user, v.CommitTS))
				return true, err
			})
			h.Must("WalkVersions", err)
			want := fmt.Sprintf("%q at %d", key, ts)
			h.Check(strings.Join(found, ", ") == want, want, "%s", strings.Join(found, ", "))
		}
	}
}

func TestStoredKeyWithoutATimestampIsCorrupt(t *testing.T) {
	for _, stored := range []string{"a", "1234567", "12345678"} {
		h := newHarness(t, reported)
		h.Logf("put write %q: too short for a key and a timestamp", stored)
		// The value is the record for a put that started at 1.
		h.store(func(b *engine.Batch) { b.Put(engine.Write, []byte(stored), []byte("P\x01")) })
		h.Logf("WalkVersions")
		h.read() // opens h.disk
		err := mvcc.WalkVersions(h.disk, nil, nil, func(mvcc.Key, mvcc.Version) (bool, error) { return true, nil })
		h.Check(errors.Is(err, engine.ErrCorrupt), "engine.ErrCorrupt", "%s", explain.Mismatch(err, engine.ErrCorrupt))
	}
}
