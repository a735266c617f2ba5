// The store under test: running a command and checking what it did.

package txnmodel

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/spy"
)

// keyState is everything stored for a key.
type keyState struct {
	Lock    *mvcc.Lock
	Records []mvcc.Version // newest first
	Values  []longValue    // newest first
}

// longValue is a value that is too long for a lock or a record and is therefore stored separately.
type longValue struct {
	StartTS uint64
	Value   []byte
}

// state is the stored data, indexed by user key. Its slices and locks are immutable.
type state map[string]keyState

// store is the state of a generated case.
type store struct {
	explain.History
	c      *explain.Case
	stage  string
	rules  []explain.Rule
	engine engine.Engine
	snap   engine.Snapshot
	now    state

	names      []string // the keys used in this case
	bulk       []string // see bulkPrefix
	asyncOneIn int      // one in this many prewrites requests async commit
}

// outcome is what a command did.
type outcome struct {
	command       string // its name, such as "prewrite"
	result        any
	err           error
	diskFailed    bool
	before, after state
	reader        *mvcc.Reader // reads the prior state
	repeats       bool         // a prewrite finds a key that its transaction has already prewritten
}

func newStore(c *explain.Case, stage string, rules []explain.Rule) *store {
	s := &store{History: explain.History{T: c}, c: c, stage: stage, rules: rules, now: state{}}
	var err error
	s.engine, err = mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	s.Must("opening an engine", err)
	s.load()
	return s
}

// load takes a new snapshot and reads all of it.
func (s *store) load() {
	snap, err := s.engine.Snapshot()
	s.Must("a snapshot", err)
	s.snap = snap
	s.now = state{}
	addLock := func(key mvcc.Key, l *mvcc.Lock) (bool, error) {
		return true, s.now.change(key, func(k *keyState) { k.Lock = l })
	}
	addRecord := func(key mvcc.Key, v mvcc.Version) (bool, error) {
		return true, s.now.change(key, func(k *keyState) { k.Records = append(k.Records, v) })
	}
	s.Must("reading the locks", mvcc.WalkLocks(snap, nil, nil, addLock))
	s.Must("reading the write records", mvcc.WalkVersions(snap, nil, nil, addRecord))
	s.loadLongValues()
}

func (s *store) loadLongValues() {
	it, err := s.snap.Iterator(engine.Default, engine.IterOptions{})
	s.Must("an iterator", err)
	for ok := it.First(); ok; ok = it.Next() {
		key, _ := mvcc.KeyOf(engine.Default, it.Key())
		startTS := ^binary.BigEndian.Uint64(it.Key()[len(key):]) // a stored key ends with ^startTS
		value := longValue{StartTS: startTS, Value: slices.Clone(it.Value())}
		err := s.now.change(key, func(k *keyState) { k.Values = append(k.Values, value) })
		s.Must("reading the long values", err)
	}
	s.Must("closing the iterator", it.Close())
}

// change modifies a key's state. It fails if the key's encoding is invalid.
func (st state) change(key mvcc.Key, f func(*keyState)) error {
	user, err := key.User()
	k := st[string(user)]
	f(&k)
	st[string(user)] = k
	return err
}

// run runs a command and writes its batch. line is the command text for the report. input holds the
// command's arguments, which the command must not modify. If the stage under test grades the
// command, one disk read may fail, and check is called with the outcome.
func (s *store) run(
	gradedIn string,
	line string,
	input any,
	command func(engine.Snapshot) (any, *engine.Batch, error),
	check func(outcome),
) {
	disk := &spy.Snapshot{Snapshot: s.snap, Once: true}
	if gradedIn == s.stage && s.c.OneIn(8) {
		disk.FailAt = 1 + s.c.IntN(explain.Pick(s.c, 2, 8))
		line += fmt.Sprintf("    (disk read %d fails)", disk.FailAt)
	}
	s.Logf("%s", line)
	unchanged := s.Unchanged("the request", input)
	result, batch, err := command(disk)
	unchanged()
	s.Check(disk.Open == 0, "the command closes its iterators", "%d are open", disk.Open)
	s.Check(err == nil || batch == nil, "no batch with an error", "a batch and %v", err)
	got := outcome{result: result, err: err, diskFailed: disk.Failed, before: s.now, reader: mvcc.NewReader(s.snap)}
	defer got.reader.Close()
	got.command, _, _ = strings.Cut(line, " ")
	if batch != nil && batch.Len() > 0 {
		s.Must("writing the batch", s.engine.Write(batch, engine.Buffered))
		s.load()
	}
	got.after = s.now
	if gradedIn == s.stage {
		check(got)
	}
}

// expect checks that a command failed with one of errs, ignoring nil elements. If no errors remain,
// the command must succeed, and the last two arguments are the expected result and the expected
// state after the command.
func (s *store) expect(got outcome, errs []error, result any, after state) {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	// After a failed read, the command may return the disk error. It may also return the usual
	// answer, because another key may have determined it.
	if got.diskFailed && errors.Is(got.err, spy.ErrDisk) {
		errs = []error{spy.ErrDisk}
	}
	fail := func(rules, want, has string) {
		if got.diskFailed {
			rules = reported
		}
		s.Rule = explain.Find(s.rules, rules)
		s.Check(false, want, "%s", has)
	}
	if len(errs) > 0 {
		var wants []string
		for _, err := range errs {
			wants = append(wants, errorText(err))
		}
		wants = slices.Compact(wants)
		if !slices.Contains(wants, errorText(got.err)) {
			fail(got.rulesOfMissing(errs[0]), strings.Join(wants[:min(len(wants), 4)], " or "), errorText(got.err))
		}
		s.Check(text(got.result) == "", "no result with the error", "%s", text(got.result))
		return
	}

	// Values are compared by their text, which omits irrelevant details. DeepEqual only avoids the
	// cost of building the text.
	if got.err != nil || !reflect.DeepEqual(result, got.result) {
		want := cmp.Or(text(result), "no error and an empty result")
		if got.err != nil {
			fail(got.rulesOfRefusal(), want, errorText(got.err))
		}
		if text(got.result) != text(result) {
			fail(got.rulesOfResult(result), want, cmp.Or(text(got.result), "an empty result"))
		}
	}
	both := union(after, got.after)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		want, has := after[key], got.after[key]
		if !reflect.DeepEqual(want, has) && want.lines(key) != has.lines(key) {
			fail(got.rulesOfKey(got.before[key], want, has), want.lines(key), has.lines(key))
		}
	}
}

// union returns the keys from both states. If a key is in both, the value from b is used.
func union(a, b state) state {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

// lines returns one line per record.
func (k keyState) lines(key string) string {
	lines := []string{"the key " + key + " has"}
	if k.Lock != nil {
		lines = append(lines, "the lock "+text(k.Lock))
	}
	for _, r := range k.Records {
		lines = append(lines, fmt.Sprintf("at %d the record %s", r.CommitTS, text(r.Write)))
	}
	for _, v := range k.Values {
		lines = append(lines, "the long value "+text(v))
	}
	if len(lines) == 1 {
		return lines[0] + " nothing"
	}
	return strings.Join(lines, "\n  ")
}

// errorText formats an error. If err wraps an error named in the contracts, the text shows only
// that error, with all its fields.
func errorText(err error) string {
	if err == nil {
		return "no error"
	}
	for _, known := range []error{
		spy.ErrDisk, txn.ErrEmptyKey, txn.ErrKeyTooLarge, txn.ErrBadTimestamp, txn.ErrBadMutation,
	} {
		if errors.Is(err, known) {
			return "error: " + known.Error()
		}
	}
	if typed := scripttest.Typed(err); typed != nil {
		v := reflect.ValueOf(typed).Elem()
		return v.Type().Name() + text(v.Interface())
	}
	return explain.Error(err)
}

// text formats a value, omitting zero fields. It also omits LastChange.Records, which is only an
// estimate.
func text(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case error:
		return errorText(v)
	case []byte:
		return explain.Bytes(v)
	case mvcc.LastChange:
		return fmt.Sprint("at ", v.CommitTS)
	}
	var parts []string
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Pointer:
		return text(v.Elem().Interface())
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, text(v.Index(i).Interface()))
		}
		return strings.Join(parts, " ")
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanInterface() && !f.IsZero() && text(f.Interface()) != "" {
				parts = append(parts, v.Type().Field(i).Name+": "+text(f.Interface()))
			}
		}
		if parts == nil {
			return ""
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprint(value)
}
