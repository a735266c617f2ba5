// Test cases for pairs and column families. In WantPairs and Iterator, the two strings after the
// column family are the range bounds, and "" means no bound.

package enginetest

import (
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

func (suite Suite) TestPutThenGet(t *testing.T) {
	h := suite.Begin(t, ReadsNewest)
	h.Write(Put(engine.Default, "a", "1"), Put(engine.Default, "b", "2"))
	s := h.Snapshot()
	s.WantValue(engine.Default, "a", "1")
	s.WantValue(engine.Default, "b", "2")
	s.Close()

	h.Write(Put(engine.Default, "a", "one"))
	s = h.Snapshot()
	s.WantValue(engine.Default, "a", "one")
	s.WantValue(engine.Default, "b", "2")
	s.Close()

	h.Write(Delete(engine.Default, "a"), Delete(engine.Default, "never written"))
	h.Write(Put(engine.Default, "b", ""))
	h.Write(Put(engine.Default, "b", "two"))
	s = h.Snapshot()
	s.WantValue(engine.Default, "b", "two")
	s.Close()
}

func (suite Suite) TestEmptyValueIsNotMissing(t *testing.T) {
	h := suite.Begin(t, EmptyIsValue)
	h.Write(Put(engine.Default, "empty", ""), Put(engine.Default, "gone", "x"), Put(engine.Default, "back", "x"))
	h.Write(Delete(engine.Default, "gone"), Delete(engine.Default, "back"))
	h.Write(Put(engine.Default, "back", ""))
	s := h.Snapshot()
	for _, key := range []string{"empty", "back"} {
		got, err := s.Get(engine.Default, key)
		if err != nil || len(got) != 0 {
			h.Fail(`the value "", and no error`, explain.Value(got, err))
		}
		if got == nil {
			h.Fail(`[]byte{}: Get's contract says that an empty value is not nil`, "nil")
		}
	}
	s.WantMissing(engine.Default, "gone")
	s.WantMissing(engine.Default, "never written")
	s.WantMissing(engine.Default, "empt")
	s.WantMissing(engine.Default, "emptyy")
	s.WantMissing(engine.Default, "")
	s.WantMissing(engine.Lock, "empty")

	// An iterator yields the empty values too.
	s.WantPairs(engine.Default, "", "", Pair{"back", ""}, Pair{"empty", ""})
}

func (suite Suite) TestColumnFamiliesAreIndependent(t *testing.T) {
	h := suite.Begin(t, FamiliesIndependent)
	for _, cf := range engine.CFs {
		h.Write(Put(cf, "k", "in "+cf.String()))
	}
	s := h.Snapshot()
	for _, cf := range engine.CFs {
		s.WantValue(cf, "k", "in "+cf.String())
	}
	s.Close()

	h.Write(Delete(engine.Lock, "k"))
	s = h.Snapshot()
	s.WantValue(engine.Default, "k", "in default")
	s.WantMissing(engine.Lock, "k")
	s.WantValue(engine.Write, "k", "in write")
	s.Close()

	// An engine may prefix each key to mark its column family. Keys that look like such a prefix
	// must not show up in another column family.
	h.Write(Put(engine.Lock, "k", "in lock"))
	lookalikes := []string{
		"default_k", "lock_k", "lockk", "write_k", "default:k", "write:k", "write/k", "\x00k", "\x01k", "\x02k",
		"\x00", "\x01", "\x02", "0k", "1k", "2k", "dk", "lk", "wk", "d", "l", "w", "_k",
	}
	var all []Pair
	for _, key := range lookalikes {
		h.Write(Put(engine.Default, key, "mine"))
		all = append(all, Pair{key, "mine"})
	}
	all = append(all, Pair{"k", "in default"})
	sortPairs(all)
	s = h.Snapshot()
	for _, p := range all {
		s.WantValue(engine.Default, p.Key, p.Value)
		if p.Key != "k" {
			s.WantMissing(engine.Lock, p.Key)
			s.WantMissing(engine.Write, p.Key)
		}
	}
	s.WantPairs(engine.Default, "", "", all...)
	s.WantPairs(engine.Lock, "", "", Pair{"k", "in lock"})
	s.WantPairs(engine.Write, "", "", Pair{"k", "in write"})
	s.Close()
}

func (suite Suite) TestIteratorStaysInItsColumnFamily(t *testing.T) {
	// For each column family cf, the test fills all the others. At first cf is empty, and its
	// iterators must not find anything. Then the test writes keys to cf at both ends of the key
	// space, and its iterators must stop at those keys.
	for _, cf := range engine.CFs {
		h := suite.Begin(t, FamiliesIndependent)
		for _, other := range engine.CFs {
			if other != cf {
				h.Write(Put(other, "\x00", "low"), Put(other, "m", "middle"), Put(other, "\xff\xff\xff", "high"))
			}
		}
		s := h.Snapshot()
		s.WantPairs(cf, "", "")
		s.WantPairs(cf, "a", "")
		s.WantPairs(cf, "", "z")
		w := s.Iterator(cf, "", "")
		w.WantNoPair(w.SeekGE("a"))
		w.WantNoPair(w.SeekLT("z"))
		w.Close()
		s.Close()

		h.Write(Put(cf, "\x00", "l"), Put(cf, "n", "m"), Put(cf, "\xff\xff\xff\xff", "h"))
		s = h.Snapshot()
		s.WantPairs(cf, "", "", Pair{"\x00", "l"}, Pair{"n", "m"}, Pair{"\xff\xff\xff\xff", "h"})
		w = s.Iterator(cf, "", "")
		h.Rule = IteratorPosition
		w.WantPair(w.Last(), "\xff\xff\xff\xff", "h")
		w.WantNoPair(w.Next())
		w.WantPair(w.Prev(), "\xff\xff\xff\xff", "h")
		w.WantPair(w.First(), "\x00", "l")
		w.WantNoPair(w.Prev())
		w.WantPair(w.Next(), "\x00", "l")
		w.Close()
		s.Close()
		h.Close()
	}
}

func (suite Suite) TestKeysAreArbitraryBytes(t *testing.T) {
	h := suite.Begin(t, IteratorComplete)
	// The keys cover extreme byte values, badger's reserved prefix "!badger!", and the maximum
	// length.
	keys := []string{
		"\x00", "\x00\x00", "\x00\xff", "!", "!!", "!badger!", "!badger!txn",
		"a", "a\x00", "a\x00\x00", "a\x01", "a\xff", "aa", "b", "\x7f", "\x80", "\xc3\xa9", "\xfe",
		"\xff", "\xff\x00", "\xff\xff", "\xff\xff\xff\xff\xff\xff\xff\xff",
		strings.Repeat("k", engine.MaxKeySize),
	}
	var all []Pair
	for _, key := range keys {
		all = append(all, Pair{key, "v" + key[:1]})
	}
	for _, cf := range engine.CFs {
		h.Write(putAll(cf, all)...)
	}
	sortPairs(all)
	s := h.Snapshot()
	for _, cf := range engine.CFs {
		h.Rule = IteratorComplete
		s.WantPairs(cf, "", "", all...)
		h.Rule = ReadsNewest
		for _, p := range all {
			s.WantValue(cf, p.Key, p.Value)
		}
	}
	// Bytes that look like badger's version suffix are part of the key.
	s.WantMissing(engine.Default, "b\x00")
	s.WantMissing(engine.Default, "b\xff\xff\xff\xff\xff\xff\xff\xff")
}

// TestEngineCopiesBytes overwrites every slice it has passed to or received from the engine. The
// engine's data must not change.
func (suite Suite) TestEngineCopiesBytes(t *testing.T) {
	h := suite.Begin(t, BytesOwned)

	// The caller may modify keys, values and the batch as soon as Write returns.
	key, value := []byte("key"), []byte("value")
	var b engine.Batch
	b.Put(engine.Default, key, value)
	b.Put(engine.Write, key, value)
	h.Step(`Write{put default "key"="value", put write "key"="value"}`)
	h.wantNoError(h.Engine.Write(&b, engine.Buffered))
	h.Step("overwrite the slices passed in, Reset the batch, and refill it without writing it")
	copy(key, "xxx")
	copy(value, "xxxxx")
	b.Reset()
	b.Put(engine.Default, []byte("yek"), []byte("eulav"))
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"key", "value"})

	// The caller may modify a slice returned by Get, including its spare capacity.
	got, err := s.Get(engine.Default, "key")
	if err != nil {
		h.Fail("the value", err.Error())
	}
	h.Step("overwrite the slice that Get returned")
	clear(got[:cap(got)])
	s.WantValue(engine.Default, "key", "value")

	// Two slices returned by Get don't share a buffer.
	one, _ := s.Get(engine.Default, "key")
	other, _ := s.Get(engine.Write, "key")
	h.Step("append to what the first Get returned")
	_ = append(one, "!!!!!!!!"...)
	if string(other) != "value" {
		h.Fail(`the other value is still "value"`, string(other))
	}
	s.WantPairs(engine.Default, "", "", Pair{"key", "value"})

	// The caller may modify the bounds as soon as Iterator returns.
	h.Write(Put(engine.Default, "a", "1"), Put(engine.Default, "z", "26"))
	s.Close()
	s = h.Snapshot()
	lower, upper := []byte("b"), []byte("m")
	h.Step(`it := %s.Iterator(default, ["b", "m")), then overwrite the two bounds`, s.name)
	it, err := s.Raw.Iterator(engine.Default, engine.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		h.Fail("an iterator", explain.Error(err))
	}
	lower[0], upper[0] = 'a', '~' // these bounds would include a and z
	w := &Iterator{Raw: it, h: h, name: "it"}
	w.WantPair(w.First(), "key", "value")
	w.WantNoPair(w.Next())
	w.WantPair(w.Last(), "key", "value")
	w.WantNoPair(w.Prev())
	w.Close()

	// A slice returned by Get stays valid after its snapshot is closed.
	h.Step("close %s and keep what Get returned", s.name)
	kept, err := s.Get(engine.Default, "key")
	s.Close()
	h.Write(Put(engine.Default, "key", "other"))
	if err != nil || string(kept) != "value" {
		h.Fail(`the value Get returned is still "value"`, string(kept))
	}
}

func (suite Suite) TestValuesAreArbitraryBytes(t *testing.T) {
	h := suite.Begin(t, ReadsNewest)
	all := []Pair{{"a", "\x00"}, {"b", "\xff\x00\xff"}, {"c", strings.Repeat("\x00", 1<<16)}, {"d", "\n=\r"}}
	h.Write(putAll(engine.Default, all)...)
	s := h.Snapshot()
	for _, p := range all {
		s.WantValue(engine.Default, p.Key, p.Value)
	}
	s.WantPairs(engine.Default, "", "", all...)
}
