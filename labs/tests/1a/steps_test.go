// Tests for the functions that a student writes first. Snapshots can't be read yet at that point,
// so these tests don't read any. Each test needs one more function than the previous one.

package stage1a_test

import (
	"bytes"
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
	"tinykv/kv/engine/enginetest"
)

// sortedKeys lists keys in ascending order.
var sortedKeys = []string{"\x00", "a", "a\x00", "ab", "b", "cat", "\xff", "\xff\xff\xff"}

// encodeCall formats a call to EncodeKey for a failure message.
func encodeCall(cf engine.CF, key string) string { return fmt.Sprintf("EncodeKey(%v, %q)", cf, key) }

// TestEncodeKey encodes every key in sortedKeys for every column family and checks four properties
// of the results.
func TestEncodeKey(t *testing.T) {
	calls := map[string]string{} // maps each result so far to the call that returned it
	for _, cf := range engine.CFs {
		var previous []byte
		for _, key := range sortedKeys {
			call := encodeCall(cf, key)
			argument := append(make([]byte, 0, 16), key...) // has spare capacity, which EncodeKey must not use
			encoded := badger.EncodeKey(cf, argument)
			want := string(encoded)

			// The result is a prefix followed by the key.
			if len(encoded) <= len(key) || !bytes.HasSuffix(encoded, []byte(key)) {
				explain.NoRule.Failed(t, call, fmt.Sprintf("the prefix for %v, then %q", cf, key),
					explain.Bytes(encoded))
			}

			// No two calls return the same result.
			if other, taken := calls[want]; taken {
				enginetest.FamiliesIndependent.Broken(t, other+"\n"+call, "two different results",
					"both are "+explain.Bytes(encoded))
			}
			calls[want] = call

			// Within a column family, the encoding preserves key order.
			if bytes.Compare(previous, encoded) >= 0 {
				enginetest.EncodingOrdered.Broken(t, calls[string(previous)]+"\n"+call,
					"the second result is greater, like its key",
					explain.Bytes(previous)+", then "+explain.Bytes(encoded))
			}
			previous = bytes.Clone(encoded)

			// The result doesn't share memory with the argument or with the result of a later call.
			clear(argument[:cap(argument)])
			badger.EncodeKey(cf, []byte("x"))
			if string(encoded) != want {
				enginetest.BytesOwned.Broken(t, call+"\nthe caller overwrites the argument\n"+encodeCall(cf, "x"),
					fmt.Sprintf("the first result is still %q", want), explain.Bytes(encoded))
			}
		}
	}
}

func TestEncodeRange(t *testing.T) {
	bounds := append([]string{""}, sortedKeys...)
	for _, cf := range engine.CFs {
		for _, start := range bounds {
			for _, end := range bounds {
				checkRange(t, cf, start, end)
			}
		}
	}
}

// checkRange checks which keys, across all column families, fall within the encoded range.
func checkRange(t *testing.T, cf engine.CF, start, end string) {
	t.Helper()
	lower, upper := badger.EncodeRange(cf, []byte(start), []byte(end))
	for _, family := range engine.CFs {
		for _, key := range sortedKeys {
			encoded := badger.EncodeKey(family, []byte(key))
			inside := bytes.Compare(lower, encoded) <= 0 && bytes.Compare(encoded, upper) < 0
			belowEnd := key < end || end == "" // an empty end means no upper bound
			want := family == cf && start <= key && belowEnd
			if inside == want {
				continue
			}
			rule := enginetest.FamiliesIndependent
			relation := "outside"
			if family == cf {
				rule = enginetest.EncodingOrdered
			}
			if want {
				relation = "inside"
			}
			rule.Broken(t, fmt.Sprintf("EncodeRange(%v, %q, %q)", cf, start, end),
				fmt.Sprintf("%s, which is %q, is %s the range", encodeCall(family, key), encoded, relation),
				fmt.Sprintf("the range [%q, %q)", lower, upper))
		}
	}
}

// wantStored checks whether the engine has a key. It asks for the size of the key's range, because
// that doesn't require a snapshot.
func wantStored(t *testing.T, h *enginetest.Harness, cf engine.CF, key string, want bool) {
	t.Helper()
	size := h.ApproximateSize(cf, key, key+"\x00")
	switch {
	case want && size == 0:
		h.Fail("more than 0 bytes: the key is stored", "0 bytes")
	case !want && size > 0:
		h.Fail("0 bytes: the key is not stored", fmt.Sprintf("%d bytes", size))
	}
}

func TestWriteStoresPairs(t *testing.T) {
	h := suite.Begin(t, explain.NoRule)
	h.Write(enginetest.Put(engine.Lock, "a", "1"), enginetest.Put(engine.Lock, "b", "2"))
	const stored, missing = true, false
	wantStored(t, h, engine.Lock, "a", stored)
	wantStored(t, h, engine.Lock, "b", stored)
	h.Write(enginetest.Delete(engine.Lock, "a"))
	wantStored(t, h, engine.Lock, "a", missing)
	wantStored(t, h, engine.Lock, "b", stored)
}

func TestSnapshotNeedsAnOpenEngine(t *testing.T) {
	// This test leaves an engine open, so no other test may open one afterwards (see
	// Harness.Reopen). As the only parallel test in the package, it runs last.
	t.Parallel()
	h := suite.Begin(t, enginetest.ErrorsNamed)
	closed := h.Engine
	h.Close()
	h.Step("Snapshot()")
	_, err := closed.Snapshot()
	h.WantError(err, engine.ErrClosed)

	h = suite.Begin(t, enginetest.ReadsNewest)
	h.Step("Snapshot()")
	s, err := h.Engine.Snapshot()
	// Keep the harness from closing the engine. Close would wait until the snapshot is closed, and
	// the student may not have written snapshot.Close yet.
	h.Engine = nil
	if s == nil || err != nil {
		h.Fail("a snapshot, and no error", fmt.Sprintf("%v, %s", s, explain.Error(err)))
	}
}
