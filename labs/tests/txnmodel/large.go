// Large cases: commands with hundreds of keys, and keys with hundreds of records.

package txnmodel

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// size says what a large case starts with: additional keys, or records on each of the usual keys.
type size struct{ keys, records int }

// sizes are the sizes that successive large cases cycle through. The numbers just exceed the powers
// of two that code might use as hard-coded limits.
var sizes = []size{
	{keys: 70}, {records: 70}, {keys: 270}, {records: 270}, {keys: 70}, {keys: 20}, {keys: 270},
	{keys: 1100}, {records: 1100}, {keys: 70}, {records: 20},
}

// bulkPrefix is the prefix of a large case's additional keys, which sort between a and ab. A
// command includes all of these keys or none, and treats them all alike. If each key drew its own
// operation, some key would nearly always make the command fail.
const bulkPrefix = "a-"

func isBulk(key string) bool { return strings.HasPrefix(key, bulkPrefix) }

// fill stores the initial data for a large case.
func (s *store) fill() {
	size := explain.Grows(s.c, sizes...)
	batch := &engine.Batch{}
	if size.keys > 0 {
		s.fillKeys(batch, size.keys)
	} else if size.records > 0 {
		s.fillRecords(batch, size.records)
	}
	if batch.Len() > 0 {
		s.Must("writing the batch", s.engine.Write(batch, engine.Buffered))
		s.load()
	}
}

// fillKeys creates n additional keys. Either transaction 7 has put or deleted all of them and
// committed at 8, or each key is locked by a different transaction: 7, 8, 9 and so on.
func (s *store) fillKeys(batch *engine.Batch, n int) {
	has := explain.Pick(s.c, "a value", "a value", "a delete", "a lock from its own transaction")
	for i := range n {
		s.bulk = append(s.bulk, fmt.Sprintf("%s%04d", bulkPrefix, i))
		key := mvcc.NewKey([]byte(s.bulk[i]))
		switch has {
		case "a value":
			mvcc.PutWrite(batch, key, 8, mvcc.Write{Kind: mvcc.KindPut, StartTS: 7, ShortValue: fmt.Append(nil, i)})
		case "a delete":
			mvcc.PutWrite(batch, key, 8, mvcc.Write{Kind: mvcc.KindDelete, StartTS: 7})
		default:
			mvcc.PutLock(batch, key, mvcc.Lock{
				Kind:    mvcc.KindDelete,
				Primary: []byte("p"),
				StartTS: uint64(7 + i),
				TTL:     1000,
			})
		}
	}
	s.Logf("# each of the keys %s has %s", list(s.bulk), has)
}

// fillRecords gives each of the usual keys n records, from transactions 10, 20, 30 and so on. The
// first record is a put. The rest share one drawn kind, except that the second is a rollback if
// that kind is KindLock.
func (s *store) fillRecords(batch *engine.Batch, n int) {
	kind := explain.Pick(s.c, mvcc.KindRollback, mvcc.KindPut, mvcc.KindLock)
	for _, name := range s.names {
		for i := range uint64(n) {
			w := mvcc.Write{Kind: kind, StartTS: 10 + 10*i}
			if i == 0 || kind == mvcc.KindPut {
				w.Kind = mvcc.KindPut
				w.ShortValue = fmt.Append(nil, i)
			} else if i == 1 {
				w.Kind = mvcc.KindRollback
			}
			commitTS := w.StartTS // a rollback record is stored at its start timestamp
			if w.Kind != mvcc.KindRollback {
				commitTS += 5
			}
			mvcc.PutWrite(batch, mvcc.NewKey([]byte(name)), commitTS, w)
		}
	}
	s.Logf("# on %s, transaction 10 has put a value, and transactions 20, 30, … %d each left a %v record",
		list(s.names), 10*n, kind)
}

// withBulk may prepend the additional keys to a command's keys, or use them instead.
func (s *store) withBulk(names []string) []string {
	if s.bulk == nil {
		return names
	}
	return explain.Pick(s.c, names, s.bulk, slices.Concat(s.bulk, names), slices.Concat(s.bulk, names))
}

// followsFirstKey reports whether a command treats its i-th key like its first because both are
// additional keys. For the last additional key, it also appends "… key" to l, so that the text
// shows only the first and last of these keys.
func (s *store) followsFirstKey(l *line, i int, name string) bool {
	if i == 0 || !isBulk(name) {
		return false
	}
	if i == len(s.bulk)-1 {
		l.text += " … " + name
	}
	return true
}

// list formats keys for a report. It shows only the first and last of the additional keys.
func list(keys []string) string {
	n := simkit.Count(keys, isBulk)
	if n > 2 {
		keys = slices.Concat(keys[:1], []string{"…"}, keys[n-1:])
	}
	return strings.Join(keys, " ")
}
