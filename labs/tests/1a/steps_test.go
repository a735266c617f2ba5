// The first test of each function. Each test needs one function more than the test before it.

package stage1a_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
	"tinykv/labs/tests/explain"
)

// sortedKeys are keys in ascending order.
var sortedKeys = []string{"\x00", "a", "a\x00", "ab", "b", "cat", "\xff", "\xff\xff\xff"}

func encodeCall(cf engine.CF, key string) string { return fmt.Sprintf("EncodeKey(%v, %q)", cf, key) }

func TestEncodeKey(t *testing.T) {
	calls := map[string]string{} // by their result
	for _, cf := range engine.CFs {
		var previous []byte
		for _, key := range sortedKeys {
			call := encodeCall(cf, key)
			argument := append(make([]byte, 0, 16), key...)
			encoded := badger.EncodeKey(cf, argument)
			want := string(encoded)
			if len(encoded) <= len(key) || !bytes.HasSuffix(encoded, []byte(key)) {
				familiesIndependent.Broken(t, call, fmt.Sprintf("the prefix of %v, then %q", cf, key),
					explain.Bytes(encoded))
			}
			if other, taken := calls[want]; taken {
				familiesIndependent.Broken(t, other+"\n"+call, "two different results",
					"both are "+explain.Bytes(encoded))
			}
			calls[want] = call
			if bytes.Compare(previous, encoded) >= 0 {
				encodingOrdered.Broken(t, calls[string(previous)]+"\n"+call,
					"the second result is greater, as its key is",
					explain.Bytes(previous)+", then "+explain.Bytes(encoded))
			}
			previous = bytes.Clone(encoded)

			clear(argument[:cap(argument)])
			badger.EncodeKey(cf, []byte("x"))
			if string(encoded) != want {
				bytesOwned.Broken(t, call+"\nthe caller overwrites the argument\n"+encodeCall(cf, "x"),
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

// checkRange checks which keys of all column families are in the encoded range.
func checkRange(t *testing.T, cf engine.CF, start, end string) {
	t.Helper()
	lower, upper := badger.EncodeRange(cf, []byte(start), []byte(end))
	for _, family := range engine.CFs {
		for _, key := range sortedKeys {
			encoded := badger.EncodeKey(family, []byte(key))
			inside := bytes.Compare(lower, encoded) <= 0 && bytes.Compare(encoded, upper) < 0
			want := family == cf && start <= key && (key < end || end == "")
			if inside == want {
				continue
			}
			rule, relation := familiesIndependent, "outside"
			if family == cf {
				rule = encodingOrdered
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
// that needs no snapshot.
func (h *harness) wantStored(cf engine.CF, key string, want bool) {
	h.t.Helper()
	h.step("ApproximateSize(%v, [%q, %q))", cf, key, key+"\x00")
	size, err := h.e.ApproximateSize(cf, []byte(key), []byte(key+"\x00"))
	switch {
	case err != nil:
		h.fail("no error", explain.Error(err))
	case want && size == 0:
		h.fail("more than 0 bytes: the key is stored", "0 bytes")
	case !want && size > 0:
		h.fail("0 bytes: the key is not stored", fmt.Sprintf("%d bytes", size))
	}
}

func TestWriteStoresPairs(t *testing.T) {
	h := open(t, batchInOrder)
	h.write(put(engine.Lock, "a", "1"), put(engine.Lock, "b", "2"))
	h.wantStored(engine.Lock, "a", true)
	h.wantStored(engine.Lock, "b", true)
	h.write(del(engine.Lock, "a"))
	h.wantStored(engine.Lock, "a", false)
	h.wantStored(engine.Lock, "b", true)
}

func TestSnapshotNeedsAnOpenEngine(t *testing.T) {
	h := open(t, errorsNamed)
	closed := h.e
	h.close()
	h.step("Snapshot()")
	if _, err := closed.Snapshot(); !errors.Is(err, engine.ErrClosed) {
		h.fail("an error that is engine.ErrClosed", explain.Error(err))
	}

	h = open(t, readsNewest)
	h.step("Snapshot()")
	s, err := h.e.Snapshot()
	h.e = nil // The engine stays open, because this test must not need snapshot.Close.
	if s == nil || err != nil {
		h.fail("a snapshot, and no error", fmt.Sprintf("%v, %s", s, explain.Error(err)))
	}
}

func TestSnapshotClosesOnce(t *testing.T) {
	h := open(t, errorsNamed)
	s := h.snapshot()
	s.close()
	h.step("%s.Close()", s.name)
	if err := s.s.Close(); !errors.Is(err, engine.ErrClosed) {
		h.fail("an error that is engine.ErrClosed", explain.Error(err))
	}
	h.close()
}

func TestNewIteratorIsOnNoPair(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	w := s.iterator(engine.Lock, "", "")
	w.wantNoPair(false)
	w.close()
}

func TestSeekForward(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	w := s.iterator(engine.Lock, "c", "h")
	w.wantPair(w.first(), "d", "4")
	w.wantPair(w.seekGE("e"), "f", "6")
	w.wantNoPair(w.seekGE("g"))
	w.close()
}

func TestForwardIteration(t *testing.T) {
	_, s := fourPairs(t, iteratorComplete)
	w := s.iterator(engine.Lock, "c", "")
	w.wantPair(w.next(), "d", "4")
	w.wantPair(w.next(), "f", "6")
	w.wantPair(w.next(), "h", "8")
	w.wantNoPair(w.next())
	w.wantNoPair(w.next())
	w.close()
}
