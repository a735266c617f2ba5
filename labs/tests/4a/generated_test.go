// Tests with generated keys and histories. They compare each result with a model: a plain list of
// write records for each key.
//
// A few of the generated cases are "large". explain.Grows and Case.Scale increase a count in a
// large case and add 0 otherwise. Passing an alternative to explain.Pick several times makes it
// more likely.

package stage4a_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/labs/tests/spy"
)

// pieces are the building blocks of generated keys. The encoding splits a key into eight-byte
// groups, each followed by a marker from 0xf7 to 0xff. The pieces produce keys that end at any
// position in a group and that contain these markers and the padding byte 0x00.
var pieces = []string{
	"a",
	"\x00",
	"\xff",
	"\xf7",
	"\xfe",
	"é",
	"abcdefg",
	"\x00\x00\x00\x00\x00\x00\x00\x00",
	strings.Repeat("long", 64),
}

// The test checks the encoding of a series of similar keys, and how each key sorts relative to the
// previous one.
func TestGeneratedKeys(t *testing.T) {
	explain.Generate(t, "4a", 300, func(c *explain.Case) {
		h := &explain.History{T: c}
		var key, last string
		var lastTS uint64
		for range c.Steps(10) {
			h.ForgetSteps(0)
			ts := explain.Pick[uint64](c, 1, 0, 255, 256, 1<<32, 1<<63, math.MaxUint64)
			checkEncoding(c, h, key)
			checkOrder(h, key, ts, last, lastTS)
			last, lastTS = key, ts

			// The next key shares all but the last few bytes with this one.
			dropped := c.IntN(min(len(key), 2) + 1)
			piece := explain.Pick(c, pieces...)
			key = key[:len(key)-dropped] + strings.Repeat(piece, c.Scale(1, 17))
		}
	})
}

// checkEncoding encodes a key and decodes it again. Then it corrupts the encoding, which Decode
// must reject unless the result is another valid encoding.
func checkEncoding(c *explain.Case, h *explain.History, key string) {
	h.Logf("Encode(%s)", explain.Bytes([]byte(key)))
	input := explain.Input(key)
	unchanged := h.Unchanged("the buffer holding the key", input)
	encoded := memcomparable.Encode(input)
	h.Rule = explain.NoRule // the format is a detail of the contract
	groups := len(key)/8 + 1
	lastMarker := 0xf7 + len(key)%8
	h.Check(len(encoded) == 9*groups && int(encoded[len(encoded)-1]) == lastMarker,
		"nine bytes per group, and a final marker that counts the padding", "%x", encoded)

	// The encoding is followed by other bytes. Neither function may modify its input or share
	// memory with it.
	rest := explain.Pick(c, "", "\x00", "\xff", "12345678\xff", "\x00\x00\x00\x00\x00\x00\x00\x00\xf7")
	stored := string(encoded) + rest
	clear(encoded) // the caller may do this
	unchanged()

	decode := func(text string) (key, rest string, err error) {
		h.Logf("Decode(%x)", text)
		input := explain.Input(text)
		unchanged := h.Unchanged("the buffer holding the encoding", input)
		k, r, err := memcomparable.Decode(input)
		key = string(k)
		rest = string(r)
		h.Rule = copies
		clear(k)
		unchanged()
		h.Rule = decoded
		return key, rest, err
	}
	k, r, err := decode(stored)
	h.Check(err == nil && k == key && r == rest, fmt.Sprintf("key %q and remainder %q", key, rest),
		"%q and %q, %s", k, r, explain.Error(err))

	// Replace or remove one byte, and perhaps everything after it.
	at := len(stored) - 1 - c.IntN(min(len(stored), 30))
	replacement := explain.Pick(c, "", "\x00", "\x01", "\x80", "\xf6", "\xf7", "\xfa", "\xfe", "\xff")
	tail := explain.Pick(c, stored[at+1:], "")
	stored = stored[:at] + replacement + tail
	k, r, err = decode(stored)
	stillValid := err == nil && string(memcomparable.Encode([]byte(k)))+r == stored
	h.Check(errors.Is(err, memcomparable.ErrInvalid) || stillValid,
		"ErrInvalid, or a key that has this encoding", "%q and remainder %q, %s", k, r,
		explain.Mismatch(err, memcomparable.ErrInvalid))
}

// checkOrder checks that the stored keys of two versions sort by key and then newest first. It also
// checks that KeyOf strips the timestamp.
func checkOrder(h *explain.History, a string, aTS uint64, b string, bTS uint64) {
	h.Logf("NewKey(%q).At(%d); NewKey(%q).At(%d)", a, aTS, b, bTS)
	key := inputKey(a)
	h.Rule = explain.NoRule
	unchanged := h.Unchanged("the buffer holding the key", key)
	first := key.At(aTS)
	second := mvcc.NewKey([]byte(b)).At(bTS)
	unchanged()

	h.Rule = newestFirst
	want := cmp.Or(strings.Compare(a, b), cmp.Compare(bTS, aTS))
	h.Check(bytes.Compare(first, second) == want, fmt.Sprint("bytes.Compare returns ", want),
		"%x and %x", first, second)
	h.Rule = explain.NoRule
	h.Check(fmt.Sprintf("%x", first) == fmt.Sprintf("%x%016x", key, ^aTS),
		"the encoded key and the inverted timestamp", "%x", first)
	back, ok := mvcc.KeyOf(engine.Write, first)
	h.Check(ok && bytes.Equal(back, key), fmt.Sprintf("KeyOf returns %x", key), "%x, %v", back, ok)

	// Truncate the stored key to between 0 and 11 bytes. A timestamp is 8 bytes long.
	n := len(a) % 12
	h.Logf("KeyOf(the first %d bytes of the first one)", n)
	_, ok = mvcc.KeyOf(engine.Write, first[:n])
	h.Rule = reported
	longerThanTimestamp := n > 8
	h.Check(ok == longerThanTimestamp, "true if and only if that is longer than a timestamp", "%v", ok)
}

// inputKey returns an encoded key inside a larger buffer, so that History.Unchanged can detect code
// that appends to the key.
func inputKey(user string) mvcc.Key {
	encoded := mvcc.NewKey([]byte(user))
	return mvcc.Key(explain.Input(string(encoded)))
}

// record is a write record in the model.
type record struct {
	mvcc.Version
	value   []byte // the value of a put
	damaged bool
}

// changes reports whether the record changes the key's value.
func (r record) changes() bool { return r.Kind == mvcc.KindPut || r.Kind == mvcc.KindDelete }

// age is the time from the start of the record's transaction to its commit.
func (r record) age() uint64 { return r.CommitTS - r.StartTS }

func (r record) hasLastChange() bool { return r.LastChange.Records > 0 }

// allowsSkip reports whether a reader can jump from this record straight to the last change: the
// newest put or delete below the record, which LastChange points to.
func (r record) allowsSkip() bool { return r.hasLastChange() && r.LastChange.CommitTS < r.CommitTS }

// drawTimestamp draws a timestamp within 1 of a record's timestamp or an extreme value. first is
// the timestamp at which the history begins.
func drawTimestamp(c *explain.Case, records []record, first uint64) uint64 {
	near := []uint64{first, math.MaxUint64 - 1, 1}
	for _, r := range records {
		near = append(near, r.CommitTS, r.StartTS)
	}
	if c.Large() && len(records) > 0 && c.OneIn(2) { // the ends of the history
		near = []uint64{records[0].CommitTS, records[len(records)-1].StartTS, first}
	}
	ts := explain.Pick(c, near...)
	return explain.Pick(c, ts, ts, ts-1, ts+1)
}

// The test stores random write records for three keys and then checks random reads against the
// model. Transactions overlap in time, and their timestamps are close together. The reads share one
// reader and run in any order.
func TestGeneratedHistories(t *testing.T) {
	explain.Generate(t, "4a", 400, func(c *explain.Case) {
		h := newHarness(c, asOf)
		keys := explain.Pick(c, []string{"a", "b", "c"}, []string{"", "\x00", "\xff"},
			[]string{"abcdefgh", "abcdefg", "abcdefgh\x00"})
		if c.Large() && c.OneIn(3) {
			long := strings.Repeat("k", 1100)
			keys = []string{long + "a", long + "b", long}
		}

		// first is the timestamp at which the history begins. Some choices make the history's
		// timestamps cross 2^8, 2^32 or 2^63.
		first := explain.Pick[uint64](c, 10, 1, 250, 1<<32-9, 1<<63-9)
		model := map[string][]record{} // newest first
		for range c.Steps(c.IntN(12) + explain.Grows(c, 6)) {
			key := explain.Pick(c, keys[0], keys[0], keys[1], keys[2])
			model[key] = h.addRecords(c, key, model[key], first)
		}

		// Each read must also leave the value returned by the previous read unchanged.
		var kept, want []byte // the value returned by the previous read, and a copy of it
		for range c.Steps(30) {
			key := explain.Pick(c, keys[0], keys[0], keys[1], keys[2])
			ts := drawTimestamp(c, model[key], first)
			call := explain.Pick(c, "Get", "Newest", "Change", "Outcome", "Outcome", "LastChange")
			value := h.checkRead(c, call, key, model[key], ts)
			h.Rule = copies
			h.Check(bytes.Equal(kept, want), "the value from the previous read is still "+explain.Bytes(want), "%s",
				explain.Bytes(kept))
			clear(kept) // the caller may do this
			kept, want = value, slices.Clone(value)
		}

		// Ask for the outcome of each key's slowest transaction, which has the most records between
		// its start and its end.
		for _, key := range keys {
			if records := model[key]; len(records) > 0 {
				slowest := slices.MaxFunc(records, func(a, b record) int { return cmp.Compare(a.age(), b.age()) })
				h.checkRead(c, "Outcome", key, records, slowest.StartTS)
			}
		}

		h.read()
		h.reader.Close()
		h.Rule = explain.NoRule
		h.Check(h.disk.Open == 0, "Reader.Close closes all iterators", "%d are open", h.disk.Open)
	})
}

// addRecords stores a record, or a run of similar records, above the key's existing records. It
// takes the key's model in records, newest first, and returns the new model. Except in a run of
// rollbacks, the last record in a run gets the lowest unused start timestamp, so many records lie
// between its start and its commit.
func (h *harness) addRecords(c *explain.Case, key string, records []record, first uint64) []record {
	// Draw the properties shared by all records in the run.
	kind := explain.Pick(c, mvcc.KindPut, mvcc.KindPut, mvcc.KindDelete, mvcc.KindLock, mvcc.KindLock,
		mvcc.KindRollback)
	gap := explain.Pick[uint64](c, 1, 1, 2, 5) // from one commit timestamp to the next
	age := explain.Pick[uint64](c, 1, 2, 4, 9) // from a start timestamp to its commit timestamp
	hint := c.IntN(8)                          // selects the LastChange of a lock or a rollback
	size := explain.Pick(c, 1, 0, 300)         // a short, empty or long value
	overlapped := c.OneIn(5)
	damaged := c.OneIn(40)
	count := 1
	if c.OneIn(8) {
		count = 15
	}
	steps := h.Steps()
	if len(records) > 0 && len(records) < 70 { // a long run hides the records below it
		count += explain.Grows(c, 270, 70, 270, 1100)
	}

	for i := range count {
		// Choose the timestamps. A rollback is stored at its start timestamp.
		r := record{Version: mvcc.Version{CommitTS: first + gap, Write: mvcc.Write{Kind: kind}}, damaged: damaged}
		if len(records) > 0 {
			r.CommitTS = records[0].CommitTS + gap
		}
		r.StartTS = r.CommitTS
		if kind != mvcc.KindRollback {
			r.StartTS = r.CommitTS - min(age, r.CommitTS-1)
			r.OverlappedRollback = overlapped
			if i > 0 && i == count-1 {
				r.StartTS = 1
			}
			r.skipUsedStarts(records)
		}

		// Add the value of a put, or the LastChange of a lock or a rollback.
		switch {
		case kind == mvcc.KindPut && size > mvcc.MaxShortValue:
			r.value = fmt.Appendf(nil, "%-*d", size, r.StartTS)
			h.store(func(b *engine.Batch) {
				mvcc.PutValue(b, mvcc.NewKey([]byte(key)), r.StartTS, slices.Clone(r.value))
			})
		case kind == mvcc.KindPut:
			r.value = []byte(strings.Repeat(fmt.Sprint("v", len(records)), size))
			r.ShortValue = r.value
		case !r.changes():
			invalidTS := r.CommitTS + age - 1 // a LastChange that is not below its own record counts as unknown
			r.LastChange = lastChangeFor(hint, records, invalidTS)
		}

		// Store the record. The report shows the first record in a run and one line for the rest.
		h.write(key, r.CommitTS, r.Write)
		if damaged {
			h.Logf("that record is corrupt")
			h.store(func(b *engine.Batch) { b.Put(engine.Write, mvcc.NewKey([]byte(key)).At(r.CommitTS), []byte("X")) })
		}
		records = slices.Insert(records, 0, r)
		if i > 0 {
			h.ForgetSteps(steps + 1)
			h.Logf("%d more like it, up to %d; the last one started at %d", i, r.CommitTS, r.StartTS)
		}
	}
	return records
}

// skipUsedStarts increments r.StartTS until no transaction with that start timestamp has ended in
// records, because a transaction ends only once. It keeps r.CommitTS above r.StartTS.
func (r *record) skipUsedStarts(records []record) {
	for slices.ContainsFunc(records, func(o record) bool { return o.ended(r.StartTS) }) {
		r.StartTS++
		r.CommitTS = max(r.CommitTS, r.StartTS+1)
	}
}

// lastChangeFor returns the LastChange for a new lock or rollback above records. Hints 0 to 2 yield
// none, 3 to 6 yield the correct one, and 7 yields one that points to invalidTS.
func lastChangeFor(hint int, records []record, invalidTS uint64) (last mvcc.LastChange) {
	switch {
	case hint < 3:
	case hint < 7:
		last.Records = uint64(hint - 2) // an estimate
		if at := slices.IndexFunc(records, record.changes); at >= 0 {
			last.CommitTS = records[at].CommitTS
		}
	default:
		last = mvcc.LastChange{CommitTS: invalidTS, Records: 1}
	}
	return last
}

// ended reports whether the record shows how the transaction with this start timestamp ended.
func (r record) ended(startTS uint64) bool {
	return r.StartTS == startTS || r.OverlappedRollback && r.CommitTS == startTS
}

// checkRead calls the reader method named by call and compares the result with the model. user is
// the key, and records is that key's model. checkRead sometimes makes the disk fail during the
// call. It returns the value if the method is Get.
func (h *harness) checkRead(c *explain.Case, call, user string, records []record, ts uint64) (value []byte) {
	key := inputKey(user)
	reader := h.read()
	unchanged := h.Unchanged("the buffer holding the key", key)
	if call == "Outcome" {
		ts = max(ts, 1) // no transaction starts at 0
	}
	h.Logf("%s(%s, %d)", call, name(user), ts)
	h.disk.Moves = 0
	if c.OneIn(8) {
		h.close()
		reader = h.read()
		h.disk.FailAt, h.disk.Once = 1+c.IntN(5), true
		h.Logf("this uses a new reader, and its disk read %d fails", h.disk.FailAt)
		defer h.close()
	}

	var read comparison
	h.Rule = explain.NoRule
	switch call {
	case "Get":
		h.Rule = asOf
		value, read = compareGet(reader, key, records, ts)
	case "Newest":
		read = compareVersion(reader.Newest, key, records, ts, func(record) bool { return true })
	case "Change":
		read = compareVersion(reader.Change, key, records, ts, record.changes)
	case "LastChange":
		h.Rule = lastChange
		read = compareLastChange(reader, key, records, ts)
	case "Outcome":
		h.Rule = ended
		read = compareOutcome(reader, key, records, ts)
	}
	h.checkComparison(read, records)
	h.Rule = explain.NoRule
	unchanged()
	return value
}

// checkComparison checks a read's result, error and cost.
func (h *harness) checkComparison(read comparison, records []record) {
	want := read.want
	got := read.got
	err := read.err
	isDamaged := func(r record) bool { return r.damaged }
	mustMeetDamage := slices.ContainsFunc(read.needed, isDamaged)
	mayMeetDamage := slices.ContainsFunc(records, isDamaged)
	switch {
	case h.disk.Failed:
		h.Rule = reported
		h.Check(errors.Is(err, spy.ErrDisk), "the disk error", "%s, %s", got, explain.Mismatch(err, spy.ErrDisk))
	case mustMeetDamage, mayMeetDamage && errors.Is(err, engine.ErrCorrupt):
		h.Rule = reported
		h.Check(errors.Is(err, engine.ErrCorrupt), "engine.ErrCorrupt", "%s, %s", got,
			explain.Mismatch(err, engine.ErrCorrupt))
	default:
		h.Check(err == nil && got == want, want, "%s, %s", got, explain.Error(err))
		h.Rule = cheap
		// The reader may make two moves per needed record, plus four.
		h.requireMoves(2*len(read.needed) + 4)
	}
}

// comparison holds the model's and the reader's results for one read.
type comparison struct {
	want, got string
	err       error    // the reader's error
	needed    []record // the records that no algorithm can skip
}

// search returns the newest matching record at or below ts, and the records that a reader must
// visit to find it.
func search(records []record, ts uint64, matches func(record) bool) (answer record, found bool, needed []record) {
	needed = slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.CommitTS > ts })
	if at := slices.IndexFunc(needed, matches); at >= 0 {
		answer, found = needed[at], true
		needed = needed[:at+1]
	}
	// From a record with a usable LastChange, the reader can jump to the answer.
	if at := slices.IndexFunc(needed, record.allowsSkip); at >= 0 {
		needed = needed[:at+1]
		if found {
			needed = append(needed, answer)
		}
	}
	return answer, found, needed
}

// compareGet calls Reader.Get. It returns the value and the comparison with the model.
func compareGet(reader *mvcc.Reader, key mvcc.Key, records []record, ts uint64) ([]byte, comparison) {
	r, _, needed := search(records, ts, record.changes)
	value, found, err := reader.Get(key, ts)
	want := describe(r.value, r.value != nil, nil)
	got := describe(value, found, nil)
	if want == got && !bytes.Equal(value, r.value) { // describe truncates long values
		got = fmt.Sprintf("the value %q", value)
	}
	return value, comparison{want: want, got: got, err: err, needed: needed}
}

// versionRead is Reader.Newest or Reader.Change.
type versionRead func(mvcc.Key, uint64) (mvcc.Version, bool, error)

// compareVersion calls read and compares the result with the newest record at or below ts that
// satisfies matches.
func compareVersion(read versionRead, key mvcc.Key, records []record, ts uint64, matches func(record) bool) comparison {
	text := func(v mvcc.Version, found bool) string {
		if !found {
			return "nothing"
		}
		return fmt.Sprintf("%+v", v)
	}
	r, exists, needed := search(records, ts, matches)
	v, found, err := read(key, ts)
	return comparison{want: text(r.Version, exists), got: text(v, found), err: err, needed: needed}
}

// compareLastChange calls Reader.LastChange and compares the result with the newest put or delete
// at or below ts.
func compareLastChange(reader *mvcc.Reader, key mvcc.Key, records []record, ts uint64) comparison {
	r, _, needed := search(records, ts, record.changes)
	last, err := reader.LastChange(key, ts)
	const text = "commit timestamp %d, Records above 0: %v"
	want := fmt.Sprintf(text, r.CommitTS, true)
	got := fmt.Sprintf(text, last.CommitTS, last.Records > 0)

	// A LastChange that is not below its own record is invalid. The reader may return it unchanged.
	// A later read that follows it lands at or above that record and searches down from there to
	// the same version.
	passedOn := slices.ContainsFunc(needed, func(r record) bool {
		return r.LastChange.CommitTS == last.CommitTS && last.CommitTS >= r.CommitTS
	})
	if passedOn {
		want = got
	}

	// The reader may stop at the first record that has a LastChange, so it doesn't have to detect
	// corruption in the records below.
	if at := slices.IndexFunc(needed, record.hasLastChange); at >= 0 {
		for i := at + 1; i < len(needed); i++ {
			needed[i].damaged = false
		}
	}
	return comparison{want: want, got: got, err: err, needed: needed}
}

// compareOutcome calls Reader.Outcome and compares the result with the model. The needed records
// are those visited by a search upwards from the start timestamp.
func compareOutcome(reader *mvcc.Reader, key mvcc.Key, records []record, startTS uint64) comparison {
	needed := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.CommitTS < startTS })
	slices.Reverse(needed)
	want := "Unknown at 0"
	at := slices.IndexFunc(needed, func(r record) bool { return r.ended(startTS) })
	if at >= 0 {
		needed = needed[:at+1]
		want = fmt.Sprint("Committed at ", needed[at].CommitTS)
		if needed[at].CommitTS == startTS {
			want = "RolledBack at 0"
		}
	}

	outcome, commitTS, err := reader.Outcome(key, startTS)
	names := []string{"Unknown", "Committed", "RolledBack"}
	got := fmt.Sprint(names[min(outcome, 2)], " at ", commitTS)
	return comparison{want: want, got: got, err: err, needed: needed}
}
