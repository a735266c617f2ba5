// The generated reads.

package txnmodel

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// read draws the options for a read. It also returns the command text, which begins with command,
// the timestamp and the keys.
func (s *store) read(command string, keys ...string) (txn.Read, *line) {
	// The timestamp is near a transaction's start or commit, or far above both.
	near := s.start(explain.Pick(s.c, s.names...))
	ts := explain.Pick(s.c, near+5, near, near+1, near-1, near+9, near+10,
		999, 999, txn.Latest, txn.Latest, txn.MaxTimestamp)
	read := txn.Read{TS: ts}
	words := append([]string{command, tsText(read.TS)}, keys...)
	l := s.line("%s", strings.Join(words, " "))

	// In a large case, the read may ignore the locks on the first n additional keys.
	if n := s.c.Scale(0, len(s.bulk)); n > 0 {
		const firstTS = 7 // fillKeys makes transactions 7, 8, 9 and so on lock these keys
		l.text += fmt.Sprintf(" --resolved=%d…%d", firstTS, firstTS+n-1)
		for i := range uint64(n) {
			read.Resolved = append(read.Resolved, firstTS+i)
		}
	}

	// The read may know the outcomes of a few more transactions.
	for range explain.Pick(s.c, 0, 0, 1, 2, 4) {
		start := s.start(explain.Pick(s.c, s.names...))
		switch {
		case slices.Contains(read.Resolved, start) || slices.Contains(read.Committed, start):
			// The read already names this transaction.
		case s.c.OneIn(2):
			read.Committed = append(read.Committed, l.ts("committed", start))
		default:
			read.Resolved = append(read.Resolved, l.ts("resolved", start))
		}
	}
	read.IgnoreLocks = l.flag("ignore-locks", 10)
	return read, l
}

// answer is the result of Get.
type answer struct {
	Value []byte
	Found bool
}

func (s *store) get() {
	key := explain.Pick(s.c, s.names...)
	if s.bulk != nil && s.c.OneIn(2) {
		key = explain.Pick(s.c, s.bulk...)
	}
	read, l := s.read("get", key)
	input := explain.Input(key)
	get := func(snap engine.Snapshot) (any, *engine.Batch, error) {
		value, found, err := txn.Get(snap, input, read)
		return answer{Value: value, Found: found}, nil, err
	}
	check := func(got outcome) {
		want, locked := got.read(key, read)
		s.expect(got, []error{locked}, answer{Value: want, Found: want != nil}, got.before)
	}
	s.run("4b", l.text, []any{input, read}, get, check)
}

func (s *store) scan() {
	read, l := s.read("scan")
	options := txn.ScanOptions{Reverse: l.flag("reverse", 2), KeyOnly: l.flag("keys", 4)}
	options.Start = l.bound("from")
	options.End = l.bound("to")
	options.Limit = explain.Pick[uint32](s.c, 100, 1, 2, 100, 1, 2, 3, 0, math.MaxUint32)
	if s.bulk != nil && s.c.OneIn(2) {
		options.Limit = uint32(len(s.bulk) - 1)
	}
	if options.Limit != 100 { // 100 is the default in package scripttest
		l.text += fmt.Sprint(" --limit=", options.Limit)
	}
	scan := txn.Scan
	if s.c.OneIn(4) {
		scan = firstPairs
		l.text += " --with-an-iterator"
	}
	command := func(snap engine.Snapshot) (any, *engine.Batch, error) {
		pairs, err := scan(snap, options, read)
		return pairs, nil, err
	}
	check := func(got outcome) { s.expect(got, nil, got.scan(options, read), got.before) }
	s.run("4c", l.text, []any{options, read}, command, check)
}

// bound draws a scan bound option, which may be empty.
func (l *line) bound(name string) []byte {
	key := explain.Pick(l.Case, "", "", "", "", "a", "aa", "ab", "b", "c")
	if key != "" {
		l.text += " --" + name + "=" + key
	}
	return explain.Input(key)
}

// firstPairs is like txn.Scan but uses a txn.Iterator. It counts the pairs itself and passes a
// limit of 0 to the iterator, which must ignore it.
func firstPairs(snap engine.Snapshot, options txn.ScanOptions, read txn.Read) (pairs []txn.Pair, err error) {
	limit := int(options.Limit)
	options.Limit = 0
	it, err := txn.NewIterator(snap, options, read)
	if err != nil {
		return nil, err
	}
	var readErr error
	for len(pairs) < limit {
		pair, ok := it.Next()
		if !ok {
			break
		}
		locked := errors.As(pair.Err, new(*txn.KeyIsLockedError))
		if pair.Err != nil && !locked {
			readErr = pair.Err
			break
		}
		pairs = append(pairs, pair)
	}

	closeErr := it.Close()
	if readErr != nil {
		return nil, readErr
	}
	if closeErr != nil {
		return nil, closeErr
	}
	return pairs, nil
}
