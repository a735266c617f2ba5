// A generated case and its write commands. The methods prewrite, lock, unlock, commit, rollback,
// resolve and status each draw the arguments for one command and run it. The drawing helpers are in
// draw.go, and contracts.go computes the expected results.

package txnmodel

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
)

// A timestamp stores milliseconds above its low 18 bits. Most transactions start in the first
// millisecond, and their locks have a TTL of about a second. Such a lock is alive at timestamp 999
// and has expired by 2*second.
const (
	millisecond = 1 << 18
	second      = 1000 * millisecond
)

var keys = []string{"a", "b", "ab"}

// Run runs one generated case on an empty store, and checks the commands that the rules' stage
// grades. A failure may cite one of the rules.
func Run(c *explain.Case, rules Rules) {
	stage := rules.stage()
	s := newStore(c, stage, rules.all())
	// The mix varies from case to case (swarm testing, Groce et al. 2012). A case with a single key
	// builds up a long history. One with many async commits reaches the rare async commit states.
	s.names = keys[:explain.Pick(c, 1, 1, 2, 3)]
	s.asyncOneIn = explain.Pick(c, 8, 2, 1)
	s.fill()

	// Each stage adds the commands that it grades. Repeating a command makes it more likely.
	commands := []func(){s.prewrite, s.prewrite, s.prewrite, s.commit, s.commit, s.rollback, s.lock}
	switch stage {
	case "4b":
		commands = append(commands, s.get, s.get, s.get, s.prewrite, s.commit, s.rollback, s.invalid)
	case "4c":
		commands = append(commands, s.scan, s.scan, s.status, s.status, s.status, s.resolve)
	case "4e":
		commands = append(commands, s.lock, s.lock, s.lock, s.lock, s.unlock, s.unlock, s.commit, s.status)
	}
	for range c.Steps(25) {
		command := explain.Pick(c, commands...)
		command()
	}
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
		var m txn.Mutation
		if s.followsFirstKey(l, i, name) { // only in a large case
			m = req.Mutations[0]
			m.Key = explain.Input(name)
		} else {
			m = l.mutation(name, req.StartTS, pessimistic)
		}
		req.Mutations = append(req.Mutations, m)
	}
	if s.c.OneIn(4) { // the primary is not among the request's keys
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
	prewrite := func(snap engine.Snapshot) (any, *engine.Batch, error) { return txn.Prewrite(snap, req) }
	s.run("4b", l.text, req, prewrite, func(got outcome) { s.checkPrewrite(got, req) })
}

// opSigns holds the sign that precedes a mutation's key in the command text. A put has none.
var opSigns = map[txn.Op]string{txn.OpDelete: "-", txn.OpLock: "=", txn.OpInsert: "+", txn.OpCheckNotExists: "!"}

// mutation draws a mutation for a key and adds it to the command text.
func (l *line) mutation(key string, startTS uint64, pessimistic bool) txn.Mutation {
	op := explain.Pick(l.Case,
		txn.OpPut, txn.OpPut, txn.OpPut, txn.OpDelete, txn.OpLock, txn.OpInsert, txn.OpCheckNotExists)
	m := txn.Mutation{Op: op, Key: explain.Input(key)}
	l.text += " " + opSigns[op] + key
	if pessimistic && l.OneIn(2) {
		m.Check = txn.CheckLock
		l.text += "?"
	}
	if op != txn.OpPut && op != txn.OpInsert {
		return m
	}

	// The usual value identifies its transaction: transaction 20 writes "2". scripttest.Value
	// expands the other names. The longest value that fits in a lock is 255 bytes
	// (mvcc.MaxShortValue).
	digit := fmt.Sprint(startTS / 10)
	value := explain.Pick(l.Case, digit, "", "long", digit, "255-bytes", "256-bytes")
	if !isBulk(key) && l.Large() && l.OneIn(4) {
		value = "70000-bytes"
	}
	l.text += "=" + value
	if value != "" { // gRPC decodes an empty value as nil
		m.Value = explain.Input(scripttest.Value(value))
	}
	return m
}

// invalid sends a request with one invalid argument.
func (s *store) invalid() {
	const commitTS = 55
	start := uint64(50)
	key := []byte("a")
	want := txn.ErrBadTimestamp
	name := explain.Pick(s.c, "get", "prewrite", "commit")
	switch flaw := s.c.IntN(3); {
	case flaw == 0:
		key = []byte{}
		want = txn.ErrEmptyKey
	case flaw == 1 || name == "get": // the bad timestamps below apply only to writes
		key = bytes.Repeat([]byte("k"), txn.MaxKeySize+1)
		want = txn.ErrKeyTooLarge
	default:
		start = explain.Pick[uint64](s.c, 0, txn.MaxTimestamp+1)
	}
	command := func(snap engine.Snapshot) (_ any, batch *engine.Batch, err error) {
		switch name {
		case "get":
			_, _, err = txn.Get(snap, key, txn.Read{TS: start})
		case "prewrite":
			mutations := []txn.Mutation{{Op: txn.OpDelete, Key: []byte("p")}, {Op: txn.OpPut, Key: key}}
			req := txn.PrewriteRequest{StartTS: start, Primary: []byte("p"), Mutations: mutations}
			_, batch, err = txn.Prewrite(snap, req)
		default:
			batch, err = txn.Commit(snap, [][]byte{key}, start, commitTS)
		}
		return nil, batch, err
	}
	l := s.line("%s %d %s", name, start, explain.Bytes(key))
	mustFail := func(got outcome) { s.expect(got, []error{want}, nil, nil) }
	s.run("4b", l.text, nil, command, mustFail)
}

func (s *store) lock() {
	names := s.keys()
	start := s.start(names[0])
	// The alternatives fall before, at and after the start, and around the key's newest record.
	forUpdateTS := explain.Pick(s.c, start, start+12, start+25, start-6, s.latest(names[0])+1, s.after(names[0], 1))
	req := txn.LockRequest{Primary: explain.Input(names[0]), StartTS: start, ForUpdateTS: forUpdateTS}
	l := s.line("lock %d %d", start, forUpdateTS)
	for i, name := range names {
		key := txn.LockKey{Key: explain.Input(name)}
		switch {
		case s.followsFirstKey(l, i, name):
			key.NotExists = req.Keys[0].NotExists
		case s.c.OneIn(10):
			key.NotExists = true
			l.text += " !" + name
		default:
			l.text += " " + name
		}
		req.Keys = append(req.Keys, key)
	}
	if s.c.OneIn(3) {
		req.Primary = explain.Input("p")
		l.text += " --primary=p"
	}
	req.MinCommitTS = l.ts("min-commit", 0, start+1)
	req.TTL = cmp.Or(l.ts("ttl", 0, 0, 1500), 1000)
	req.ReturnValues = l.flag("values", 2)
	req.Force = l.flag("force", 5)
	req.OnlyIfExists = l.flag("if-exists", 10)
	lock := func(snap engine.Snapshot) (any, *engine.Batch, error) { return txn.LockKeys(snap, req) }
	s.run("4e", l.text, req, lock, func(got outcome) { s.checkLock(got, req) })
}

func (s *store) unlock() {
	names := s.someKeys()
	start := s.start(names[0])
	// Many locks have a for-update timestamp of start+12, so 11 just misses them and 12 covers
	// them.
	forUpdateTS := start + explain.Pick[uint64](s.c, 99, 0, 11, 12)
	s.runOnEachKey("4e", names, keysCommand{
		text: fmt.Sprintf("unlock %d %d", start, forUpdateTS),
		run: func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.UnlockKeys(snap, keys, start, forUpdateTS)
		},
		effect: func(o outcome, key string) (keyState, error) { return o.unlock(key, start, forUpdateTS), nil },
	})
}

func (s *store) commit() {
	names := s.someKeys()
	start := s.start(names[0])
	commitTS := s.after(names[0], start)
	if s.c.OneIn(20) { // an invalid timestamp
		commitTS = explain.Pick[uint64](s.c, start-1, 0, txn.MaxTimestamp+1, txn.Latest)
	}
	if s.commitsBelowOlderRecord(names, map[uint64]uint64{start: commitTS}) {
		return
	}
	s.runOnEachKey("4b", names, keysCommand{
		text: fmt.Sprintf("commit %d %s", start, tsText(commitTS)),
		run: func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.Commit(snap, keys, start, commitTS)
		},
		effect: func(o outcome, key string) (keyState, error) { return o.commit(key, start, commitTS) },
	})
}

// commitsBelowOlderRecord reports whether a commit would put a change between a record and its
// LastChange, which invariant 4 of package mvcc rules out. No client does this, because such a
// record is older than the lock and a two-phase commit takes its timestamp after the prewrite.
// commits maps start timestamps to commit timestamps.
func (s *store) commitsBelowOlderRecord(names []string, commits map[uint64]uint64) bool {
	for _, name := range names {
		lock := s.now[name].Lock
		if lock == nil || lock.Kind != mvcc.KindPut && lock.Kind != mvcc.KindDelete {
			continue
		}
		ts := commits[lock.StartTS]
		for _, r := range s.now[name].Records {
			isSkipped := r.LastChange.Records > 0 && r.LastChange.CommitTS < ts && ts < r.CommitTS
			if isSkipped && !lock.AsyncCommit { // for async commit, the store sets its own lower bound
				return true
			}
		}
	}
	return false
}

func (s *store) rollback() {
	names := s.someKeys()
	start := s.start(names[0])
	s.runOnEachKey("4c", names, keysCommand{
		text: fmt.Sprintf("rollback %d", start),
		run: func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.Rollback(snap, keys, start)
		},
		effect: func(o outcome, key string) (keyState, error) { return o.rollback(key, start) },
	})
}

func (s *store) resolve() {
	names := s.someKeys()
	ended, text := s.endedTransactions(names)
	if s.commitsBelowOlderRecord(names, ended) {
		return
	}
	s.runOnEachKey("4c", names, keysCommand{
		text:  "resolve " + text + " on",
		input: ended,
		run: func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.Resolve(snap, keys, ended)
		},
		effect: func(o outcome, key string) (keyState, error) { return o.resolve(key, ended) },
	})
}

// endedTransactions draws outcomes for transactions on the keys, to pass to txn.Resolve. The first
// result maps a start timestamp to a commit timestamp, or to 0 for a rollback. The second lists
// these outcomes for the report.
func (s *store) endedTransactions(names []string) (ended map[uint64]uint64, text string) {
	ended = map[uint64]uint64{}
	var pairs []string
	for i, key := range names {
		if isBulk(key) && i > 0 {
			// In a large case, an outcome is drawn only for the first additional key. On the
			// others, a transaction is rolled back if its start timestamp is even and committed if
			// it is odd.
			lock := s.now[key].Lock
			if lock == nil || s.now[names[0]].lockedBy(lock.StartTS) {
				continue
			}
			ended[lock.StartTS] = 0
			if lock.StartTS%2 == 1 {
				ended[lock.StartTS] = lock.StartTS + 1
			}
			pairs = append(pairs[:1], "and the rest: 0 if even, start+1 if odd")
			continue
		}
		start := s.start(key)
		if _, has := ended[start]; !has {
			ended[start] = explain.Pick(s.c,
				0, 0, 0, s.after(key, start), s.after(key, start), s.after(key, start), txn.MaxTimestamp+1)
			pairs = append(pairs, fmt.Sprint(start, " ", ended[start]))
		}
	}
	return ended, strings.Join(pairs, ", ")
}

func (s *store) status() {
	key := explain.Pick(s.c, s.names...)
	start := s.start(key)
	req := txn.StatusRequest{Primary: explain.Input(key), StartTS: start}
	l := s.line("status %d %s", start, key)
	req.CallerStartTS = l.ts("caller", 0, 0, start, start+1, start+9, start+10, 998, 2*second, txn.Latest)
	req.CurrentTS = l.ts("now", 0, 999, 999, second, 2*second, 2*second)
	req.RollbackIfNotExist = l.flag("rollback", 2)
	req.ForceSyncCommit = l.flag("force-sync", 4)
	req.ResolvingPessimisticLock = l.flag("pessimistic", 3)
	req.VerifyIsPrimary = l.flag("verify", 3)
	command := func(snap engine.Snapshot) (any, *engine.Batch, error) { return txn.CheckStatus(snap, req) }
	check := func(got outcome) {
		status, k, err := got.status(req)
		s.expect(got, []error{err}, status, union(got.before, state{key: k}))
	}
	s.run("4c", l.text, req, command, check)
}

// keysCommand is a command that does the same thing to each of its keys, or nothing if it fails on
// any of them.
type keysCommand struct {
	text   string // its line, without the keys
	input  any    // another argument the command must not modify, or nil
	run    func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error)
	effect func(o outcome, key string) (keyState, error) // what the contract requires for one key
}

// runOnEachKey runs a command on some keys. For gradedIn, see store.run.
func (s *store) runOnEachKey(gradedIn string, names []string, cmd keysCommand) {
	keys := inputs(names)
	var input any = keys
	if cmd.input != nil {
		input = []any{keys, cmd.input}
	}
	command := func(snap engine.Snapshot) (any, *engine.Batch, error) {
		batch, err := cmd.run(snap, keys)
		return nil, batch, err
	}
	check := func(got outcome) {
		var errs []error
		after := maps.Clone(got.before)
		for _, key := range names {
			k, err := cmd.effect(got, key)
			after[key] = k
			errs = append(errs, err)
		}
		s.expect(got, errs, nil, after)
	}
	s.run(gradedIn, cmd.text+" "+list(names), input, command, check)
}
