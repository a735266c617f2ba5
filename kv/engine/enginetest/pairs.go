// Cases about single pairs: put, get, delete, column families, unusual keys and values.

package enginetest

import "tinykv/kv/engine"

var pairCases = []Case{
	{"put_then_get", "a snapshot sees everything written before it", func(h *harness) {
		h.put("a", "1")
		h.put("b", "2")
		h.wantGet(engine.Default, "a", "1")
		h.wantGet(engine.Default, "b", "2")
		h.put("a", "3")
		h.wantGet(engine.Default, "a", "3")
	}},
	{"missing_key", "ErrNotFound: the key has no value in this snapshot", func(h *harness) {
		h.wantMissing(engine.Default, "a")
		h.put("b", "2")
		for _, key := range []string{"a", "", "b\x00", "B", "c"} {
			h.wantMissing(engine.Default, key)
		}
	}},
	{"delete", "Delete removes the key; it is not an error if it has no value", func(h *harness) {
		h.put("a", "1")
		h.write(engine.Buffered, del("a"))
		h.wantMissing(engine.Default, "a")
		h.write(engine.Buffered, del("a"))
		h.write(engine.Buffered, del("never"))
		h.wantMissing(engine.Default, "a")
		h.put("a", "2")
		h.wantGet(engine.Default, "a", "2")
	}},
	{"empty_value", "an empty value is a value", func(h *harness) {
		h.put("a", "")
		h.wantGet(engine.Default, "a", "")
		h.wantPairs(engine.Default, "a=")
		h.put("b", "1")
		h.put("b", "")
		h.wantGet(engine.Default, "b", "")
		h.write(engine.Buffered, del("a"))
		h.wantMissing(engine.Default, "a")
	}},
	{"value_is_a_copy", "Get returns a copy of the value, which the caller owns", func(h *harness) {
		h.put("a", "12345")
		s := h.snapshot()
		got, err := s.Get(engine.Default, []byte("a"))
		h.wantErr(err, nil)
		for i := range got {
			got[i] = 'x'
		}
		h.step("(the caller overwrites the slice that %s.Get(default, \"a\") returned)", s.name)
		s.wantGet(engine.Default, "a", "12345")
		s.wantPairs(engine.Default, engine.IterOptions{}, "a=12345")
	}},
	{"binary_keys", "keys are any bytes, in the order of bytes.Compare", func(h *harness) {
		keys := []string{"\x00", "\x00\x00", "\x00\xff", "!badger!", "a", "a\x00", "a\x00\x00", "a\x01", "aa",
			"b", "\xfe", "\xff", "\xff\x00", "\xff\xff"}
		var want []string
		for i := range keys {
			key := keys[(i*5)%len(keys)] // not in key order
			h.put(key, "v"+key)
		}
		for _, key := range keys {
			h.wantGet(engine.Default, key, "v"+key)
			want = append(want, key+"=v"+key)
		}
		h.wantPairs(engine.Default, want...)
	}},
	{"binary_values", "values are any bytes", func(h *harness) {
		for key, value := range map[string]string{"a": "\x00", "b": "\xff\x00\xff", "c": fill(1<<16, 0), "d": "\n=\r"} {
			h.put(key, value)
			h.wantGet(engine.Default, key, value)
		}
	}},
	{"families", "column families are independent key spaces", func(h *harness) {
		h.write(engine.Buffered,
			putIn(engine.Default, "a", "d"), putIn(engine.Lock, "a", "l"), putIn(engine.Write, "a", "w"),
			putIn(engine.Write, "b", "w2"))
		h.wantGet(engine.Default, "a", "d")
		h.wantGet(engine.Lock, "a", "l")
		h.wantGet(engine.Write, "a", "w")
		h.wantMissing(engine.Lock, "b")
		h.write(engine.Buffered, engine.Op{Kind: engine.OpDelete, CF: engine.Lock, Key: []byte("a")})
		h.wantPairs(engine.Default, "a=d")
		h.wantPairs(engine.Lock)
		h.wantPairs(engine.Write, "a=w", "b=w2")
	}},
	{
		"families_do_not_touch",
		"an iterator returns no key of another column family, not even before the first or after the last key",
		func(h *harness) {
			for _, cf := range engine.CFs {
				h.write(engine.Buffered, putIn(cf, "\x00", cf.String()), putIn(cf, "\xff\xff\xff", cf.String()))
			}
			for _, cf := range engine.CFs {
				h.wantPairs(cf, "\x00="+cf.String(), "\xff\xff\xff="+cf.String())
			}
			s := h.snapshot()
			for _, cf := range engine.CFs {
				it := s.iterator(cf, engine.IterOptions{})
				h.step("it.SeekGE(\"\\xff\\xff\\xff\\xff\") in %v", cf)
				if it.SeekGE([]byte("\xff\xff\xff\xff")) {
					h.fail("false: no pair is after the last one", show(string(it.Key())))
				}
				h.step("it.SeekLT(\"\\x00\") in %v", cf)
				if it.SeekLT([]byte{0}) {
					h.fail("false: no pair is before the first one", show(string(it.Key())))
				}
			}
		},
	},
	{"unknown_family", "ErrUnknownCF: there is no such column family", func(h *harness) {
		const none = engine.CF(99)
		h.wantErr(h.tryWrite(engine.Synced, put("a", "1"), putIn(none, "b", "1")), engine.ErrUnknownCF)
		h.wantMissing(engine.Default, "a")
		s := h.snapshot()
		h.step("%s.Get(%v, \"a\")", s.name, none)
		_, err := s.Get(none, []byte("a"))
		h.wantErr(err, engine.ErrUnknownCF)
		h.step("%s.Iterator(%v, …)", s.name, none)
		_, err = s.Iterator(none, engine.IterOptions{})
		h.wantErr(err, engine.ErrUnknownCF)
		h.step("ApproximateSize(%v, nil, nil)", none)
		_, err = h.e.ApproximateSize(none, nil, nil)
		h.wantErr(err, engine.ErrUnknownCF)
	}},
}
