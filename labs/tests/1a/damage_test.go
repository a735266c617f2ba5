// Bit rot: these tests corrupt the files of an open engine. A read must detect the corruption and
// never return a wrong value.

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

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
)

// location identifies a pair.
type location struct {
	cf  engine.CF
	key string
}

func (at location) String() string { return fmt.Sprintf("%v %q", at.cf, at.key) }

// value returns the value that the tests write at this location. Each value is unique, so a test
// can find it by searching the engine's files for its bytes.
func (at location) value() string { return fmt.Sprintf("<%-7s|%s|as it was written>", at.cf, at.key) }

// damageKeys are written to every column family.
var damageKeys = []string{"key 0", "key 1", "key 2", "key 3", "key 4"}

// damageCases each corrupt one stored value.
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

// flipBit flips one bit in a value. The choice of bit is arbitrary.
func flipBit(value []byte) { value[10] ^= 4 }

// damagedEngine is an engine with one corrupt value.
type damagedEngine struct {
	t        *testing.T
	h        *enginetest.Harness
	snapshot *enginetest.Snapshot
	damage   location
}

// eachDamage creates a corrupt engine for each case in damageCases and passes it to check, which
// returns true if the engine hit the corruption and false if it had the intact value cached. The
// engine must hit the corruption in at least one case.
func eachDamage(t *testing.T, check func(d *damagedEngine) bool) {
	found := 0
	for _, c := range damageCases {
		h := suite.Begin(t, enginetest.DamageReported)
		var ops []engine.Op
		for _, cf := range engine.CFs {
			for _, key := range damageKeys {
				ops = append(ops, enginetest.Put(cf, key, location{cf, key}.value()))
			}
		}
		h.Write(ops...)
		h.Restart()
		h.Step("in the engine's files: %s in the value of %v", c.what, c.at)
		changeFiles(t, h.Dir, []byte(c.at.value()), c.do)
		s := h.Snapshot()
		metDamage := check(&damagedEngine{t: t, h: h, snapshot: s, damage: c.at})
		if metDamage {
			found++
		}
		s.Close()
		h.Close()
	}
	if found == 0 {
		t.Fatal("the test did not corrupt anything the engine reads")
	}
}

// changeFiles modifies a value in every engine file that contains it. It overwrites the bytes in
// place, so an engine that has memory-mapped the file sees the change.
func changeFiles(t *testing.T, dir string, value []byte, change func(value []byte)) {
	t.Helper()
	changed := false
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !e.Type().IsRegular() {
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		at := bytes.Index(content, value)
		if at < 0 {
			return nil
		}
		changed = true
		stored := content[at : at+len(value)]
		change(stored)
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(stored, int64(at))
		return errors.Join(err, f.Close())
	})
	if err != nil || !changed {
		t.Fatalf("no engine file contains the value (%v)", err)
	}
}

func TestDamagedValueIsErrCorrupt(t *testing.T) {
	eachDamage(t, func(d *damagedEngine) (found bool) {
		for _, cf := range engine.CFs {
			for _, key := range damageKeys {
				at := location{cf, key}
				if at != d.damage {
					d.snapshot.WantValue(cf, key, at.value())
					continue
				}
				got, err := d.snapshot.Get(cf, key)
				if err == nil && string(got) == at.value() {
					continue // the engine had the intact value cached
				}
				found = true
				if !errors.Is(err, engine.ErrCorrupt) {
					d.h.Fail("an error matching engine.ErrCorrupt", explain.Value(got, err))
				}
			}
		}
		return found
	})
}

func TestIteratorStopsAtDamage(t *testing.T) {
	eachDamage(t, func(d *damagedEngine) (found bool) {
		for _, cf := range engine.CFs {
			for _, backward := range []bool{false, true} {
				if stopped := d.walkUntilDamage(cf, backward); stopped {
					found = true
				}
			}
		}
		// A range that excludes the corrupt pair is readable.
		cf := d.damage.cf
		model := enginetest.Model{}
		for _, key := range damageKeys {
			model.Apply(enginetest.Put(cf, key, location{cf, key}.value()))
		}
		// The ranges ["", below) and [above, "") cover all keys except the corrupt one.
		below, above := d.damage.key, d.damage.key+"\x00"
		d.snapshot.WantPairs(cf, "", below, model.Pairs(cf, "", below)...)
		d.snapshot.WantPairs(cf, above, "", model.Pairs(cf, above, "")...)
		return found
	})
}

// walkUntilDamage iterates over a column family and reports whether the corrupt pair stopped the
// iterator.
func (d *damagedEngine) walkUntilDamage(cf engine.CF, backward bool) bool {
	d.t.Helper()
	w := d.snapshot.Iterator(cf, "", "")
	keys := slices.Clone(damageKeys)
	start, move := w.First, w.Next
	if backward {
		slices.Reverse(keys)
		start, move = w.Last, w.Prev
	}
	moved := start()
	for _, key := range keys {
		at := location{cf, key}
		if !moved && at == d.damage {
			d.wantStopped(w)
			return true
		}
		w.WantPair(moved, key, at.value())
		moved = move()
	}
	w.WantNoPair(moved)
	w.Close()
	return false
}

// wantStopped checks and closes an iterator that was stopped by the corrupt pair.
func (d *damagedEngine) wantStopped(w *enginetest.Iterator) {
	d.t.Helper()
	wantCorrupt := func(moved bool) {
		d.t.Helper()
		onPair := moved || w.Raw.Valid() || w.Raw.Key() != nil
		if onPair || !errors.Is(w.Raw.Err(), engine.ErrCorrupt) {
			d.h.Fail("false, no current pair, and Err() is engine.ErrCorrupt", w.Describe(w.Raw.Valid()))
		}
	}
	wantCorrupt(false) // the result of the move that hit the corruption
	wantCorrupt(w.Next())
	wantCorrupt(w.Prev())
	w.Step("Close()")
	if err := w.Raw.Close(); !errors.Is(err, engine.ErrCorrupt) {
		d.h.Fail("Close returns Err(), which is engine.ErrCorrupt", explain.Mismatch(err, engine.ErrCorrupt))
	}
}
