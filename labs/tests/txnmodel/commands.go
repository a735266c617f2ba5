// The generated commands.

package txnmodel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/explain"
)

// second is a timestamp. Locks live for one second.
const second = 1000 << 18

var keys = []string{"a", "b", "ab"}

// Run runs one generated case on an empty store.
func Run(c *explain.Case, rules Rules) {
	s := newStore(c, rules)
	// A case with one key reaches long histories, and one with many async commits their corners
	// (swarm testing, Groce et al. 2012).
	s.names = keys[:explain.Pick(c, 1, 1, 2, 3)]
	s.asyncOneIn = explain.Pick(c, 8, 2, 1)
	s.fill()
	commands := []func(){s.prewrite, s.prewrite, s.prewrite, s.commit, s.commit, s.rollback, s.lock}
	if rules.Get.ID != "" {
		commands = append(commands, s.get, s.get, s.get, s.prewrite, s.commit, s.rollback, s.invalid)
	}
	if rules.Scan.ID != "" {
		commands = append(commands, s.scan, s.scan, s.status, s.status, s.status, s.resolve)
	}
	if rules.Lock.ID != "" {
		commands = append(commands, s.lock, s.lock, s.lock, s.lock, s.unlock, s.unlock, s.commit, s.status)
	}
	for range c.Steps(25) {
		explain.Pick(c, commands...)()
	}
}

// keys draws different keys.
func (s *store) keys() []string {
	left, drawn := slices.Clone(s.names), []string(nil)
	for range min(len(left), explain.Pick(s.c, 1, 2, 2, 3)) {
		i := s.c.IntN(len(left))
		drawn = append(drawn, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return s.withBulk(drawn)
}

// start draws a transaction, often one that has left a trace on the key, or that is younger than
// all of these.
func (s *store) start(key string) uint64 {
	start := explain.Pick[uint64](s.c, 10, 20, 30, 40)
	k := s.now[key]
	switch kind := s.c.IntN(5); {
	case kind >= 3 && k.Lock != nil:
		return k.Lock.StartTS
	case kind >= 2:
		return s.latest(key)/10*10 + 10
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
	return max(ts, s.now[key].newest(func(mvcc.Version) bool { return true }).CommitTS)
}

// after draws a commit timestamp, which is seldom at or below start. Often the key has a record
// there.
func (s *store) after(key string, start uint64) uint64 {
	if records := s.now[key].Records; s.c.OneIn(2) && len(records) > 0 && records[0].CommitTS > start {
		return records[0].CommitTS
	}
	return start + explain.Pick[uint64](s.c, 5, 10, 1, 5, 10, 11, 20, 15, 0)
}

// line is a command in the notation of package scripttest.
type line struct {
	*explain.Case
	text string
}

func (s *store) line(format string, args ...any) *line {
	return &line{s.c, fmt.Sprintf(format, args...)}
}

// flag draws an option that is set once in n times.
func (l *line) flag(name string, n int) bool {
	set := l.OneIn(n)
	if set {
		l.text += " --" + name
	}
	return set
}

// ts draws an option that is 0 or a timestamp.
func (l *line) ts(name string, alternatives ...uint64) uint64 {
	ts := explain.Pick(l.Case, alternatives...)
	if ts > 0 {
		l.text += " --" + name + "=" + tsText(ts)
	}
	return ts
}

func tsText(ts uint64) string {
	switch {
	case ts == txn.Latest:
		return "latest"
	case ts > 0 && ts%second == 0:
		return fmt.Sprintf("%ds", ts/second)
	}
	return fmt.Sprint(ts)
}

func inputs(keys []string) (list [][]byte) {
	for _, key := range keys {
		list = append(list, explain.Input(key))
	}
	return list
}

func (s *store) read(command string, keys ...string) (txn.Read, *line) {
	near := s.start(explain.Pick(s.c, s.names...))
	read := txn.Read{
		TS: explain.Pick(s.c, near+5, near, near+1, near-1, near+9, near+10, 999, 999, txn.Latest, txn.Latest,
			txn.MaxTimestamp),
	}
	l := s.line("%s", strings.Join(append([]string{command, tsText(read.TS)}, keys...), " "))
	if n := s.c.Scale(0, len(s.bulk)); n > 0 {
		l.text += fmt.Sprintf(" --resolved=7…%d", n+6)
		for i := range uint64(n) {
			read.Resolved = append(read.Resolved, 7+i)
		}
	}
	for range explain.Pick(s.c, 0, 0, 1, 2, 4) {
		switch start := s.start(explain.Pick(s.c, s.names...)); {
		case slices.Contains(read.Resolved, start) || slices.Contains(read.Committed, start):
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
	s.run(s.rules.Get, l.text, []any{input, read}, func(snap engine.Snapshot) (any, *engine.Batch, error) {
		value, found, err := txn.Get(snap, input, read)
		return answer{value, found}, nil, err
	}, func(got outcome) {
		want, locked := got.read(key, read)
		s.expect(got, []error{locked}, answer{want, want != nil}, got.before)
	})
}

func (s *store) scan() {
	read, l := s.read("scan")
	options := txn.ScanOptions{Reverse: l.flag("reverse", 2), KeyOnly: l.flag("keys", 4)}
	for i, bound := range []*[]byte{&options.Start, &options.End} {
		if *bound = explain.Input(explain.Pick(s.c, "", "", "", "", "a", "aa", "ab", "b", "c")); len(*bound) > 0 {
			l.text += fmt.Sprintf(" --%s=%s", []string{"from", "to"}[i], *bound)
		}
	}
	options.Limit = explain.Pick[uint32](s.c, 100, 1, 2, 100, 1, 2, 3, 0, math.MaxUint32)
	if s.bulk != nil && s.c.OneIn(2) {
		options.Limit = uint32(len(s.bulk) - 1)
	}
	if options.Limit != 100 {
		l.text += fmt.Sprint(" --limit=", options.Limit)
	}
	scan := txn.Scan
	if s.c.OneIn(4) {
		scan = firstPairs
		l.text += " --with-an-iterator"
	}
	s.run(s.rules.Scan, l.text, []any{options, read}, func(snap engine.Snapshot) (any, *engine.Batch, error) {
		pairs, err := scan(snap, options, read)
		return pairs, nil, err
	}, func(got outcome) { s.expect(got, nil, got.scan(options, read), got.before) })
}

// firstPairs is txn.Scan by means of a txn.Iterator, which must not look at the limit.
func firstPairs(snap engine.Snapshot, options txn.ScanOptions, read txn.Read) (pairs []txn.Pair, err error) {
	limit := int(options.Limit)
	options.Limit = 0
	it, err := txn.NewIterator(snap, options, read)
	if err != nil {
		return nil, err
	}
	for len(pairs) < limit && err == nil {
		pair, ok := it.Next()
		if !ok {
			break
		}
		if pairs = append(pairs, pair); !errors.As(pair.Err, new(*txn.KeyIsLockedError)) {
			err = pair.Err
		}
	}
	if err := cmp.Or(err, it.Close()); err != nil {
		return nil, err
	}
	return pairs, nil
}

func (s *store) prewrite() {
	names := s.keys()
	req := txn.PrewriteRequest{
		StartTS: s.start(names[0]),
		Primary: explain.Input(names[0]),
		TTL:     1000,
		TxnSize: uint64(len(names)),
	}
	l := s.line("prewrite %d", req.StartTS)
	pessimistic := s.c.OneIn(5)
	for i, name := range names {
		if isBulk(name) && i > 0 {
			m := req.Mutations[0]
			m.Key = explain.Input(name)
			req.Mutations = append(req.Mutations, m)
			if i == len(s.bulk)-1 {
				l.text += " … " + name
			}
			continue
		}
		m := txn.Mutation{
			Key: explain.Input(name),
			Op: explain.Pick(s.c, txn.OpPut, txn.OpPut, txn.OpPut, txn.OpDelete, txn.OpLock, txn.OpInsert,
				txn.OpCheckNotExists),
		}
		l.text += " " +
			map[txn.Op]string{txn.OpDelete: "-", txn.OpLock: "=", txn.OpInsert: "+", txn.OpCheckNotExists: "!"}[m.Op] +
			name
		if pessimistic && s.c.OneIn(2) {
			m.Check, l.text = txn.CheckLock, l.text+"?"
		}
		if m.Op == txn.OpPut || m.Op == txn.OpInsert {
			value := explain.Pick(s.c, fmt.Sprint(req.StartTS/10), "", "long", fmt.Sprint(req.StartTS/10),
				"255-bytes", "256-bytes")
			if !isBulk(name) && s.c.Large() && s.c.OneIn(4) {
				value = "70000-bytes"
			}
			if l.text += "=" + value; value != "" { // gRPC decodes an empty value as nil
				m.Value = explain.Input(scripttest.Value(value))
			}
		}
		req.Mutations = append(req.Mutations, m)
	}
	if s.c.OneIn(4) {
		req.Primary = explain.Input("p")
		l.text += " --primary=p"
	}
	if pessimistic {
		req.ForUpdateTS = l.ts("for-update", req.StartTS, req.StartTS+12)
		if l.flag("check", 3) {
			for i := range req.Mutations {
				req.Mutations[i].Check = txn.CheckConflict
			}
		}
	}
	req.MinCommitTS = l.ts("min-commit", 0, 0, req.StartTS+1, req.StartTS+10)
	req.AsyncCommit = l.flag("async", s.asyncOneIn)
	req.OnePC = l.flag("one-pc", 8)
	if req.AsyncCommit {
		req.Secondaries = inputs(names[1:])
	}
	s.run(s.rules.Prewrite, l.text, req, func(snap engine.Snapshot) (any, *engine.Batch, error) {
		return txn.Prewrite(snap, req)
	},
		func(got outcome) { s.checkPrewrite(got, req) })
}

// invalid sends a request with one invalid argument.
func (s *store) invalid() {
	start := uint64(50)
	key := "a"
	want := txn.ErrBadTimestamp
	command := explain.Pick(s.c, "get", "prewrite", "commit")
	switch flaw := s.c.IntN(3); {
	case flaw == 0:
		key, want = "", txn.ErrEmptyKey
	case flaw == 1 || command == "get":
		key = strings.Repeat("k", txn.MaxKeySize+1)
		want = txn.ErrKeyTooLarge
	default:
		start = explain.Pick[uint64](s.c, 0, txn.MaxTimestamp+1)
	}
	s.run(s.rules.Reported, fmt.Sprintf("%s %d %s", command, start, explain.Bytes([]byte(key))), nil,
		func(snap engine.Snapshot) (_ any, batch *engine.Batch, err error) {
			switch command {
			case "get":
				_, _, err = txn.Get(snap, []byte(key), txn.Read{TS: start})
			case "prewrite":
				_, batch, err = txn.Prewrite(snap, txn.PrewriteRequest{StartTS: start, Primary: []byte("p"),
					Mutations: []txn.Mutation{{Op: txn.OpDelete, Key: []byte("p")}, {Op: txn.OpPut, Key: []byte(key)}}})
			default:
				batch, err = txn.Commit(snap, [][]byte{[]byte(key)}, start, 55)
			}
			return nil, batch, err
		}, func(got outcome) { s.expect(got, []error{want}, nil, nil) })
}

func (s *store) lock() {
	names := s.keys()
	req := txn.LockRequest{Primary: explain.Input(names[0]), StartTS: s.start(names[0]), TTL: 1000}
	req.ForUpdateTS = explain.Pick(s.c, req.StartTS, req.StartTS+12, req.StartTS+25, req.StartTS-6,
		s.latest(names[0])+1, s.after(names[0], 1))
	l := s.line("lock %d %d", req.StartTS, req.ForUpdateTS)
	for i, name := range names {
		if isBulk(name) && i > 0 {
			req.Keys = append(req.Keys, txn.LockKey{Key: explain.Input(name), NotExists: req.Keys[0].NotExists})
			if i == len(s.bulk)-1 {
				l.text += " … " + name
			}
			continue
		}
		k := txn.LockKey{Key: explain.Input(name), NotExists: s.c.OneIn(10)}
		req.Keys = append(req.Keys, k)
		l.text = l.text + " " + map[bool]string{true: "!"}[k.NotExists] + name
	}
	if s.c.OneIn(3) {
		req.Primary = explain.Input("p")
		l.text += " --primary=p"
	}
	req.MinCommitTS, req.TTL = l.ts("min-commit", 0, req.StartTS+1), cmp.Or(l.ts("ttl", 0, 0, 1500), req.TTL)
	req.ReturnValues = l.flag("values", 2)
	req.Force = l.flag("force", 5)
	req.OnlyIfExists = l.flag("if-exists", 10)
	s.run(s.rules.Lock, l.text, req, func(snap engine.Snapshot) (any, *engine.Batch, error) {
		return txn.LockKeys(snap, req)
	},
		func(got outcome) {
			var results []txn.LockedKey
			var errs []error
			after := maps.Clone(got.before)
			for _, key := range req.Keys {
				result, k, err := got.lock(req, key)
				results = append(results, result)
				after[string(key.Key)] = k
				errs = append(errs, err)
			}
			s.expect(got, errs, results, after)
		})
}

func (s *store) unlock() {
	names := s.someKeys()
	start, input := s.start(names[0]), inputs(names)
	forUpdateTS := start + explain.Pick[uint64](s.c, 99, 0, 11, 12)
	s.run(s.rules.Unlock, fmt.Sprintf("unlock %d %d %s", start, forUpdateTS, list(names)), input,
		func(snap engine.Snapshot) (any, *engine.Batch, error) {
			batch, err := txn.UnlockKeys(snap, input, start, forUpdateTS)
			return nil, batch, err
		}, func(got outcome) {
			s.expectEach(got, names, func(key string) (keyState, error) {
				k := got.before[key]
				if k.lockedBy(start) && k.Lock.Kind == mvcc.KindPessimistic && k.Lock.ForUpdateTS <= forUpdateTS {
					k.Lock = nil
				}
				return k, nil
			})
		})
}

// someKeys draws keys for a command that ends a transaction. Now and then one is there twice.
func (s *store) someKeys() []string {
	names := s.keys()
	if s.c.OneIn(10) && !isBulk(names[0]) {
		names = append(names, names[0])
	}
	return names
}

func (s *store) commit() {
	names := s.someKeys()
	start, input := s.start(names[0]), inputs(names)
	commitTS := s.after(names[0], start)
	if s.c.OneIn(20) {
		commitTS = explain.Pick[uint64](s.c, start-1, 0, txn.MaxTimestamp+1, txn.Latest)
	}
	s.run(s.rules.Commit, fmt.Sprintf("commit %d %s %s", start, tsText(commitTS), list(names)), input,
		func(snap engine.Snapshot) (any, *engine.Batch, error) {
			batch, err := txn.Commit(snap, input, start, commitTS)
			return nil, batch, err
		}, func(got outcome) {
			s.expectEach(got, names, func(key string) (keyState, error) { return got.commit(key, start, commitTS) })
		})
}

func (s *store) rollback() {
	names := s.someKeys()
	start, input := s.start(names[0]), inputs(names)
	s.run(s.rules.Rollback, fmt.Sprintf("rollback %d %s", start, list(names)), input,
		func(snap engine.Snapshot) (any, *engine.Batch, error) {
			batch, err := txn.Rollback(snap, input, start)
			return nil, batch, err
		}, func(got outcome) {
			s.expectEach(got, names, func(key string) (keyState, error) { return got.rollback(key, start) })
		})
}

func (s *store) resolve() {
	names, ended := s.someKeys(), map[uint64]uint64{}
	var pairs []string
	for i, key := range names {
		if lock := s.now[key].Lock; isBulk(key) && i > 0 {
			if lock != nil && !s.now[names[0]].lockedBy(lock.StartTS) {
				ended[lock.StartTS] = lock.StartTS % 2 * (lock.StartTS + 1)
				pairs = append(pairs[:1], "and the others: even ones 0, odd ones 1 later")
			}
			continue
		}
		start := s.start(key)
		if _, has := ended[start]; !has {
			ended[start] = explain.Pick(s.c, 0, 0, 0, s.after(key, start), s.after(key, start), s.after(key, start),
				txn.MaxTimestamp+1)
			pairs = append(pairs, fmt.Sprint(start, " ", ended[start]))
		}
	}
	input := inputs(names)
	s.run(s.rules.Resolve, fmt.Sprintf("resolve %s on %s", strings.Join(pairs, ", "), list(names)), []any{input, ended},
		func(snap engine.Snapshot) (any, *engine.Batch, error) {
			batch, err := txn.Resolve(snap, input, ended)
			return nil, batch, err
		}, func(got outcome) {
			s.expectEach(got, names, func(key string) (keyState, error) { return got.resolve(key, ended) })
		})
}

func (s *store) status() {
	key := explain.Pick(s.c, s.names...)
	req := txn.StatusRequest{Primary: explain.Input(key), StartTS: s.start(key)}
	l := s.line("status %d %s", req.StartTS, key)
	req.CallerStartTS = l.ts("caller", 0, 0, req.StartTS, req.StartTS+1, req.StartTS+9, req.StartTS+10, 998,
		2*second, txn.Latest)
	req.CurrentTS = l.ts("now", 0, 999, 999, second, 2*second, 2*second)
	req.RollbackIfNotExist = l.flag("rollback", 2)
	req.ForceSyncCommit = l.flag("force-sync", 4)
	req.ResolvingPessimisticLock = l.flag("pessimistic", 3)
	req.VerifyIsPrimary = l.flag("verify", 3)
	s.run(s.rules.Status, l.text, req, func(snap engine.Snapshot) (any, *engine.Batch, error) {
		return txn.CheckStatus(snap, req)
	},
		func(got outcome) {
			status, k, err := got.status(req)
			s.expect(got, []error{err}, status, union(got.before, state{key: k}))
		})
}

// expectEach checks a command that does the same to each key, or nothing if it fails for one.
func (s *store) expectEach(got outcome, names []string, effect func(key string) (keyState, error)) {
	var errs []error
	after := maps.Clone(got.before)
	for _, key := range names {
		k, err := effect(key)
		after[key], errs = k, append(errs, err)
	}
	s.expect(got, errs, nil, after)
}
