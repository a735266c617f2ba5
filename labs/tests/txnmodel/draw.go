// Drawing the keys, timestamps and options of a command.

package txnmodel

import (
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/txn"
)

// keys draws one to three distinct keys. A large case may add many more.
func (s *store) keys() []string {
	left := slices.Clone(s.names)
	var drawn []string
	for range min(len(left), explain.Pick(s.c, 1, 2, 2, 3)) {
		i := s.c.IntN(len(left))
		drawn = append(drawn, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return s.withBulk(drawn)
}

// someKeys draws keys for a command that ends a transaction. Occasionally the first key appears
// twice.
func (s *store) someKeys() []string {
	names := s.keys()
	if s.c.OneIn(10) && !isBulk(names[0]) {
		names = append(names, names[0])
	}
	return names
}

// start draws a transaction's start timestamp. The result often comes from the key's lock or one of
// its records, or is higher than every timestamp on the key.
func (s *store) start(key string) uint64 {
	start := explain.Pick[uint64](s.c, 10, 20, 30, 40)
	k := s.now[key]
	switch kind := s.c.IntN(5); {
	case kind >= 3 && k.Lock != nil:
		return k.Lock.StartTS
	case kind >= 2:
		return s.latest(key)/10*10 + 10 // the next multiple of ten
	case kind == 1 && len(k.Records) > 0:
		r := explain.Pick(s.c, k.Records...)
		return explain.Pick(s.c, r.StartTS, r.StartTS, r.CommitTS)
	}
	return start
}

// latest returns the highest timestamp on a key.
func (s *store) latest(key string) (ts uint64) {
	if k := s.now[key]; k.Lock != nil {
		ts = k.Lock.StartTS
	}
	return max(ts, s.now[key].newest(anyVersion).CommitTS)
}

// after draws a commit timestamp for the transaction with the given start timestamp. The result is
// often the timestamp of the key's newest record. Occasionally it equals the start timestamp, which
// is invalid.
func (s *store) after(key string, start uint64) uint64 {
	records := s.now[key].Records
	if s.c.OneIn(2) && len(records) > 0 && records[0].CommitTS > start {
		return records[0].CommitTS
	}
	// Start timestamps are mostly multiples of ten, so 10 and 20 hit another transaction's start.
	return start + explain.Pick[uint64](s.c, 5, 10, 1, 5, 10, 11, 20, 15, 0)
}

// line is the text of a command in package scripttest's notation. Its methods each draw a command
// option and add it to the text.
type line struct {
	*explain.Case
	text string
}

func (s *store) line(format string, args ...any) *line {
	return &line{Case: s.c, text: fmt.Sprintf(format, args...)}
}

// flag draws an option that is set one time in n.
func (l *line) flag(name string, n int) bool {
	set := l.OneIn(n)
	if set {
		l.text += " --" + name
	}
	return set
}

// ts draws a timestamp option. 0 means the option is not set.
func (l *line) ts(name string, alternatives ...uint64) uint64 {
	ts := explain.Pick(l.Case, alternatives...)
	if ts > 0 {
		l.text += " --" + name + "=" + tsText(ts)
	}
	return ts
}

// tsText formats a timestamp as "latest", as whole seconds such as "2s", or as a number.
func tsText(ts uint64) string {
	switch {
	case ts == txn.Latest:
		return "latest"
	case ts > 0 && ts%second == 0:
		return fmt.Sprintf("%ds", ts/second)
	}
	return fmt.Sprint(ts)
}

// inputs converts keys to command arguments.
func inputs(keys []string) (list [][]byte) {
	for _, key := range keys {
		list = append(list, explain.Input(key))
	}
	return list
}
