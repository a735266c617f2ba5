// Cases about iterators: order, bounds, positions, seeks, lifetime of slices.

package enginetest

import (
	"fmt"
	"strings"

	"tinykv/kv/engine"
)

var iteratorCases = []Case{
	{"iterate", "an iterator yields the pairs in key order, in both directions", func(h *harness) {
		h.wantPairs(engine.Default)
		h.write(engine.Buffered, put("c", "3"), put("a", "1"), put("d", "4"), put("b", "2"))
		h.write(engine.Buffered, del("d"), put("b", "two"))
		h.wantPairs(engine.Default, "a=1", "b=two", "c=3")
	}},
	{"iterate_bounds", "an iterator stays in [Lower, Upper)", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("b", ""), put("bb", ""), put("c", ""), put("d", ""))
		s := h.snapshot()
		for _, c := range []struct{ lower, upper, want string }{
			{"", "", "a b bb c d"}, {"b", "", "b bb c d"}, {"", "c", "a b bb"}, {"b", "c", "b bb"}, {"b\x00",
				"c\x00", "bb c"},
			{"a", "b", "a"}, {"e", "", ""}, {"", "a", ""}, {"bba", "bbb", ""}, {"", "zzz", "a b bb c d"},
		} {
			want := strings.Fields(c.want)
			for i := range want {
				want[i] += "="
			}
			s.wantPairs(engine.Default, bounds(c.lower, c.upper), want...)
		}
	}},
	{"iterate_empty_range", "an inverted or empty range holds no pairs", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("b", ""), put("c", ""))
		s := h.snapshot()
		for _, b := range []engine.IterOptions{bounds("c", "a"), bounds("b", "b"), bounds("b", "a\xff"),
			bounds("z", "y")} {
			s.wantPairs(engine.Default, b)
			it := s.iterator(engine.Default, b)
			for _, key := range []string{"", "a", "b", "c", "zz"} {
				h.step("it.SeekGE(%q), it.SeekLT(%q)", key, key)
				if it.SeekGE([]byte(key)) || it.SeekLT([]byte(key)) {
					h.fail("false: the range is empty", show(string(it.Key())))
				}
			}
		}
	}},
	{"iterate_seek",
		"SeekGE goes to the first key >= k, SeekLT to the last < k, both within the bounds", func(h *harness) {
			h.write(engine.Buffered, put("b", ""), put("d", ""), put("f", ""), put("h", ""), put("j", ""))
			s := h.snapshot()
			for _, c := range []struct{ lower, upper, key, ge, lt string }{
				{"", "", "d", "d", "b"}, {"", "", "c", "d", "b"}, {"", "", "d\x00", "f", "d"}, {"", "", "a", "b", ""},
				{"", "", "k", "", "j"},
				{"", "", "", "b", ""}, {"d", "h", "a", "d", ""}, {"d", "h", "d", "d", ""}, {"d", "h", "e", "f", "d"},
				{"d", "h", "g", "", "f"},
				{"d", "h", "h", "", "f"}, {"d", "h", "z", "", "f"}, {"c", "i", "d", "d", ""}, {"d", "h", "", "d", ""},
			} {
				it := s.iterator(engine.Default, bounds(c.lower, c.upper))
				h.wantAt(it, fmt.Sprintf("it.SeekGE(%q)", c.key), it.SeekGE([]byte(c.key)), c.ge)
				h.wantAt(it, fmt.Sprintf("it.SeekLT(%q)", c.key), it.SeekLT([]byte(c.key)), c.lt)
				h.wantAt(it, fmt.Sprintf("it.SeekGE(%q)", c.key), it.SeekGE([]byte(c.key)), c.ge)
			}
		}},
	{"iterate_positions", "Next and Prev of an unpositioned iterator, and of one past an end", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("b", ""), put("c", ""))
		s := h.snapshot()
		for _, c := range []struct{ moves, want string }{
			{"next next next next next", "a b c - -"},
			{"prev prev prev prev prev", "c b a - -"},
			{"first prev prev next next", "a - - a b"},
			{"last next next prev prev", "c - - c b"},
			{"next prev next", "a - a"},
			{"prev next prev", "c - c"},
			{"next next prev next next prev", "a b a b c b"},
			{"prev prev next prev prev next", "c b c b a b"},
			{"first last first", "a c a"},
			{"last next last first prev first", "c - c a - a"},
		} {
			it := s.iterator(engine.Default, engine.IterOptions{})
			h.step("(unpositioned) it.Valid()")
			if it.Valid() || it.Key() != nil || it.Err() != nil {
				h.fail("an invalid iterator with a nil key and no error", fmt.Sprint(it.Valid(), it.Key(), it.Err()))
			}
			h.walk(it, c.moves, c.want)
		}
	}},
	{"iterate_positions_after_seek", "a seek that finds nothing moves past that end", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("c", ""), put("e", ""), put("g", ""))
		s := h.snapshot()
		for _, c := range []struct{ lower, upper, moves, want string }{
			{"", "", "ge:c prev next next", "c a c e"},
			{"", "", "lt:e next prev prev", "c e c a"},
			{"", "", "ge:z next prev prev", "- - g e"},
			{"", "", "lt:a prev next next", "- - a c"},
			{"", "", "lt:a prev ge:b prev", "- - c a"},
			{"b", "f", "ge:f next prev prev prev next", "- - e c - c"},
			{"b", "f", "lt:b prev next next next prev", "- - c e - e"},
			{"b", "f", "ge:e next prev", "e - e"},
			{"b", "f", "lt:d prev next", "c - c"},
		} {
			h.walk(s.iterator(engine.Default, bounds(c.lower, c.upper)), c.moves, c.want)
		}
	}},
	{"iterate_turns", "Next and Prev may alternate, also among deleted keys and old versions", func(h *harness) {
		for i := range 12 {
			h.put(fmt.Sprintf("%02d", i), "old")
			if i%2 == 0 {
				h.put(fmt.Sprintf("%02d", i), "new")
			}
			if i%3 == 0 {
				h.write(engine.Buffered, del(fmt.Sprintf("%02d", i)))
			}
		}
		h.walk(h.snapshot().iterator(engine.Default, engine.IterOptions{}),
			"next next prev next next next prev prev next prev last prev next prev prev prev next",
			"01 02 01 02 04 05 04 02 04 02 11 10 11 10 08 07 08")
	}},
	{"iterate_slices", "Key and Value are valid until the iterator moves: copies of them stay", func(h *harness) {
		var want []string
		for i := range 50 {
			h.put(fmt.Sprintf("k%02d", i), fmt.Sprintf("v%d", i))
			want = append(want, fmt.Sprintf("k%02d=v%d", i, i))
		}
		it := h.snapshot().iterator(engine.Default, engine.IterOptions{})
		h.step("walk it, copying each key and value")
		var keys, values [][]byte
		for ok := it.First(); ok; ok = it.Next() {
			if first := string(it.Key()); string(it.Key()) != first || !it.Valid() {
				h.fail("the same key twice", "another one")
			}
			keys = append(keys, append([]byte{}, it.Key()...))
			values = append(values, append([]byte{}, it.Value()...))
		}
		var got []string
		for i := range keys {
			got = append(got, string(keys[i])+"="+string(values[i]))
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			h.fail(showList(want), showList(got))
		}
	}},
	{"iterate_bounds_copied", "the engine copies the bounds", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("b", ""), put("c", ""), put("d", ""))
		opts := bounds("b", "d")
		it := h.snapshot().iterator(engine.Default, opts)
		opts.Lower[0], opts.Upper[0] = 'x', 'a'
		h.step("(the caller overwrites the slices of the bounds)")
		h.walk(it, "next next next prev", "b c - c")
		h.walk(it, "ge:a prev next lt:z next", "b - b c -")
	}},
	{"iterate_its_snapshot", "later writes don't change what an iterator shows", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("b", "1"), put("c", "1"))
		s := h.snapshot()
		it := s.iterator(engine.Default, engine.IterOptions{})
		h.walk(it, "next", "a")
		h.write(engine.Synced, put("a\x00", "2"), del("b"), put("c", "2"), put("d", "2"))
		h.walk(it, "next next", "b c")
		h.step("it.Value()")
		if got := string(it.Value()); got != "1" {
			h.fail("\"1\"", show(got))
		}
		h.walk(it, "next prev prev prev prev", "- c b a -")
		s.wantPairs(engine.Default, engine.IterOptions{}, "a=1", "b=1", "c=1")
	}},
	{"iterate_two_at_once", "iterators of one snapshot are independent", func(h *harness) {
		h.write(engine.Buffered, put("a", ""), put("b", ""), put("c", ""), putIn(engine.Lock, "l", ""))
		s := h.snapshot()
		one := s.iterator(engine.Default, engine.IterOptions{})
		two := s.iterator(engine.Default, bounds("b", ""))
		three := s.iterator(engine.Lock, engine.IterOptions{})
		h.walk(one, "next", "a")
		h.walk(two, "prev", "c")
		h.walk(three, "next", "l")
		h.walk(one, "next", "b")
		h.walk(two, "prev", "b")
		h.step("the first iterator: Close()")
		h.wantErr(one.Close(), nil)
		h.walk(two, "prev next", "- b")
		h.walk(three, "next prev", "- l")
	}},
	{"iterator_closed", "a closed iterator is on no pair; a second Close returns nil", func(h *harness) {
		h.put("a", "1")
		s := h.snapshot()
		it := s.iterator(engine.Default, engine.IterOptions{})
		h.walk(it, "first", "a")
		for range 2 {
			h.step("it.Close()")
			h.wantErr(it.Close(), nil)
		}
		h.walk(it, "next prev first last ge:a lt:z", "- - - - - -")
		s.wantGet(engine.Default, "a", "1")
	}},
	{"iterator_forgotten", "Close of a snapshot closes its iterators", func(h *harness) {
		h.put("a", "1")
		s := h.snapshot()
		it := s.iterator(engine.Default, engine.IterOptions{})
		h.walk(it, "first", "a")
		s.close()
		h.walk(it, "next prev first", "- - -")
		h.step("it.Err()")
		h.wantErr(it.Err(), engine.ErrClosed)
		h.close()
	}},
}

// wantAt checks the key after a move. An empty want means no pair and no error.
func (h *harness) wantAt(it engine.Iterator, move string, moved bool, want string) {
	h.t.Helper()
	h.step("%s", move)
	got := "true, on " + show(string(it.Key()))
	if !moved {
		got = "false"
	}
	if want == "" {
		if moved {
			h.fail("false", got)
		}
		if it.Valid() || it.Key() != nil || it.Value() != nil {
			h.fail("false, and then neither Valid nor a key nor a value", fmt.Sprint(it.Valid(), it.Key(), it.Value()))
		}
		return
	}
	if !moved || !it.Valid() || string(it.Key()) != want {
		h.fail("true, on "+show(want), got)
	}
}

// walk moves an iterator and checks the key after each move, "-" for none. Moves are first, last,
// next, prev, ge:KEY and lt:KEY.
func (h *harness) walk(it engine.Iterator, moves, stops string) {
	h.t.Helper()
	stop := strings.Fields(stops)
	for i, move := range strings.Fields(moves) {
		var moved bool
		name, key, _ := strings.Cut(move, ":")
		switch name {
		case "first":
			moved = it.First()
		case "last":
			moved = it.Last()
		case "next":
			moved = it.Next()
		case "prev":
			moved = it.Prev()
		case "ge":
			moved = it.SeekGE([]byte(key))
		case "lt":
			moved = it.SeekLT([]byte(key))
		}
		h.wantAt(it, "it: "+move, moved, strings.TrimPrefix(stop[i], "-"))
	}
}
