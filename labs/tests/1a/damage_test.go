// Bit rot: the tests change the files of an open engine. A read must find the damage, and never
// return a wrong value.

package stage1a_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"tinykv/kv/engine"
	"tinykv/labs/tests/explain"
)

// location is the place of a pair.
type location struct {
	cf  engine.CF
	key string
}

func (at location) String() string { return fmt.Sprintf("%v %q", at.cf, at.key) }

// value returns the value that the tests write there. All values are different.
func (at location) value() string { return fmt.Sprintf("<%-7s|%s|as it was written>", at.cf, at.key) }

// damageKeys exist in each column family.
var damageKeys = []string{"key 0", "key 1", "key 2", "key 3", "key 4"}

// damageCases each change one stored value.
var damageCases = []struct {
	what string
	at   location
	do   func(value []byte)
}{
	{"flip a bit", location{engine.Default, "key 2"}, flipBit},
	{"flip a bit", location{engine.Lock, "key 0"}, flipBit},
	{"flip a bit", location{engine.Write, "key 4"}, flipBit},
	{"write zeros", location{engine.Write, "key 3"}, func(value []byte) { clear(value) }},
}

func flipBit(value []byte) { value[10] ^= 4 }

// eachDamage damages an engine as each of damageCases says, and runs check on a snapshot of it.
// check reports whether it read the damaged value from the file.
func eachDamage(t *testing.T, check func(s *snapshot, damaged location) bool) {
	found := 0
	for _, c := range damageCases {
		h := open(t, damageReported)
		var ops []engine.Op
		for _, cf := range engine.CFs {
			for _, key := range damageKeys {
				ops = append(ops, put(cf, key, location{cf, key}.value()))
			}
		}
		h.write(ops...)
		h.close()
		h.step("open the directory again")
		h.reopen()
		h.step("in the files of the engine: %s in the value of %v", c.what, c.at)
		h.changeFiles([]byte(c.at.value()), c.do)
		s := h.snapshot()
		if check(s, c.at) {
			found++
		}
		s.close()
		h.close()
	}
	if found == 0 {
		t.Fatal("the test damaged nothing that the engine reads")
	}
}

// changeFiles changes a value wherever the engine stores it. It writes in place, so an engine that
// maps the file sees it.
func (h *harness) changeFiles(value []byte, change func(value []byte)) {
	h.t.Helper()
	changed := false
	err := filepath.WalkDir(h.dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		at := bytes.Index(content, value)
		if err != nil || at < 0 {
			return err
		}
		changed = true
		change(content[at : at+len(value)])
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(content[at:at+len(value)], int64(at))
		return errors.Join(err, f.Close())
	})
	if err != nil || !changed {
		h.t.Fatalf("no file of the engine contains the value (%v)", err)
	}
}

func TestDamagedValueIsErrCorrupt(t *testing.T) {
	eachDamage(t, func(s *snapshot, damaged location) (found bool) {
		for _, cf := range engine.CFs {
			for _, key := range damageKeys {
				at := location{cf, key}
				if at != damaged {
					s.wantValue(cf, key, at.value())
					continue
				}
				got, err := s.get(cf, key)
				if err == nil && string(got) == at.value() {
					continue // from a cache
				}
				found = true
				if !errors.Is(err, engine.ErrCorrupt) {
					s.h.fail("an error that is engine.ErrCorrupt", explain.Value(got, err))
				}
			}
		}
		return found
	})
}

func TestIteratorStopsAtDamage(t *testing.T) {
	eachDamage(t, func(s *snapshot, damaged location) (found bool) {
		for _, cf := range engine.CFs {
			found = s.walkUntilDamage(cf, damaged, false) || found
			found = s.walkUntilDamage(cf, damaged, true) || found
		}
		// A range without the damaged pair is readable.
		var below, above []pair
		for _, key := range damageKeys {
			if p := (pair{key, location{damaged.cf, key}.value()}); key < damaged.key {
				below = append(below, p)
			} else if key > damaged.key {
				above = append(above, p)
			}
		}
		s.wantPairs(damaged.cf, "", damaged.key, below...)
		s.wantPairs(damaged.cf, damaged.key+"\x00", "", above...)
		return found
	})
}

// walkUntilDamage walks over a column family, and reports whether the damaged pair stopped the
// iterator.
func (v *snapshot) walkUntilDamage(cf engine.CF, damaged location, backward bool) bool {
	v.h.t.Helper()
	w := v.iterator(cf, "", "")
	keys := slices.Clone(damageKeys)
	start := w.first
	move := w.next
	if backward {
		slices.Reverse(keys)
		start, move = w.last, w.prev
	}
	moved := start()
	for _, key := range keys {
		at := location{cf, key}
		if !moved && at == damaged {
			w.wantDamage()
			return true
		}
		w.wantPair(moved, key, at.value())
		moved = move()
	}
	w.wantNoPair(moved)
	w.close()
	return false
}

// wantDamage checks an iterator that a damaged pair has stopped, and closes it.
func (w *iterator) wantDamage() {
	h := w.s.h
	h.t.Helper()
	for _, again := range []func() bool{func() bool { return false }, w.next, w.prev} {
		if again() || w.it.Valid() || w.it.Key() != nil || !errors.Is(w.it.Err(), engine.ErrCorrupt) {
			h.fail("false, on no pair, and Err() is engine.ErrCorrupt", w.describe(w.it.Valid()))
		}
	}
	w.step("Close()")
	if err := w.it.Close(); !errors.Is(err, engine.ErrCorrupt) {
		h.fail("Close returns Err(), which is engine.ErrCorrupt", explain.Error(err))
	}
}
