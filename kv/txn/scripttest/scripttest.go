// Package scripttest runs transaction commands written in the protocol's own terms. It is used by
// package txn and the graded tests.
//
//	prewrite 10 a=1 b=2   ──► txn.Prewrite on a snapshot ──► batch ──► engine in memory ──► "ok"
//	commit 10 15 a                                                                          "ok"
//	get 20 b                                                                                "KeyIsLocked(10)"
//
// A command consists of a name, timestamps, keys or mutations, and options that start with --.
// Timestamps are numbers, or seconds as in 5s. The mutation a=1 puts, -a deletes, =a locks, +a=1
// inserts, and !a checks that a doesn't exist. In a?=1, the transaction holds a pessimistic lock on
// a.
//
// # Commands
//
//	get TS KEY                         txn.Get; "none" if there is no value
//	batch-get TS KEY...                txn.BatchGet
//	scan TS                            txn.Scan
//	prewrite START MUTATION...         txn.Prewrite; the first key is the primary, unless --primary is given
//	commit START COMMIT KEY...         txn.Commit
//	rollback START KEY...              txn.Rollback
//	cleanup START KEY                  txn.Cleanup
//	status START PRIMARY               txn.CheckStatus
//	secondaries START KEY...           txn.CheckSecondaryLocks
//	heartbeat START PRIMARY            txn.Heartbeat
//	resolve START COMMIT               txn.FindLocks, then txn.Resolve; a COMMIT of 0 rolls back
//	resolve-keys START COMMIT KEY...   txn.ResolveKeys
//	locks TS                           txn.ScanLocks
//	gc SAFEPOINT                       txn.FindGarbage, then txn.CollectGarbage
//	lock START FORUPDATE KEY...        txn.LockKeys; !a requires that a not exist
//	unlock START FORUPDATE KEY...      txn.UnlockKeys
//	records KEY                        the lock and the write records; 15:put@10 began at 10 and committed at 15
//	long-values                        the number of values in the default column family
//
// An option sets a request field: see the evaluate, prewriteRequest and lockRequest functions.
//
// # Invariants
//
//  1. Each write command is sent twice. If the second run changes anything, the result says so.
//  2. An error is printed as its name, with its main fields: KeyIsLocked(the lock's StartTS),
//     WriteConflict(Reason, ConflictCommitTS), Committed(CommitTS), CommitTSExpired(MinCommitTS).
package scripttest

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Store is an engine that commands can be run against.
type Store struct {
	Engine engine.Engine
	Quick  bool // don't repeat write commands

	t testing.TB
}

// New returns an empty store, which is closed at the end of the test.
func New(t testing.TB) *Store {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, e.Close()) // this would hang if a command left a snapshot open
	})
	return &Store{t: t, Engine: e}
}

// command is a parsed line.
type command struct {
	name    string
	numbers []uint64 // the timestamps after the name
	words   []string // keys and mutations
	options map[string]string
}

func parse(t testing.TB, fields []string) command {
	c := command{name: fields[0], options: map[string]string{}}
	for _, field := range fields[1:] {
		if option, isOption := strings.CutPrefix(field, "--"); isOption {
			name, value, _ := strings.Cut(option, "=")
			c.options[name] = value
		} else if ts, err := ParseTS(field); err == nil && len(c.words) == 0 {
			c.numbers = append(c.numbers, ts)
		} else {
			c.words = append(c.words, field)
		}
	}
	if c.name == "records" || c.name == "long-values" {
		c.numbers = []uint64{0} // these commands don't need a timestamp
	}
	require.NotEmpty(t, c.numbers, "no timestamp in %q", fields)
	return c
}

// Hour is the difference between two timestamps that are an hour apart.
const Hour = 3_600_000 << 18

// ParseTS parses a timestamp: a number, seconds as in "5s", hours and a logical counter as in
// "1h+10", or "latest".
func ParseTS(s string) (uint64, error) {
	if s == "latest" {
		return txn.Latest, nil
	}
	var hours, logical uint64
	if _, err := fmt.Sscanf(s, "%dh+%d", &hours, &logical); err == nil {
		return hours*Hour + logical, nil
	}
	if whole, counter, ok := strings.Cut(s, "s+"); ok {
		ts, err := ParseTS(whole + "s")
		logical, counterErr := strconv.ParseUint(counter, 10, 18)
		return ts + logical, errors.Join(err, counterErr)
	}
	seconds, isTime := strings.CutSuffix(s, "s")
	n, err := strconv.ParseUint(seconds, 10, 64)
	if isTime {
		n = (n * 1000) << 18 // a timestamp stores its milliseconds above the low 18 bits
	}
	return n, err
}

// FormatTS formats a timestamp as it appears in results: a small number such as "15", or a time and
// a logical counter such as "10s+1" or "2h+0".
func FormatTS(ts uint64) string {
	const logicalBits, millisPerHour = 18, 3_600_000
	millis, logical := ts>>logicalBits, ts&(1<<logicalBits-1)
	switch {
	case millis == 0:
		return strconv.FormatUint(ts, 10)
	case millis%millisPerHour == 0:
		return fmt.Sprintf("%dh+%d", millis/millisPerHour, logical)
	default:
		return fmt.Sprintf("%gs+%d", float64(millis)/1000, logical)
	}
}

// ts returns an option's value as a timestamp or other number, or 0 if it is missing.
func (c command) ts(option string) uint64 {
	ts, _ := ParseTS(c.options[option])
	return ts
}

func (c command) has(option string) bool {
	_, ok := c.options[option]
	return ok
}

func (c command) keys() [][]byte {
	var keys [][]byte
	for _, word := range c.words {
		keys = append(keys, []byte(word))
	}
	return keys
}

// read returns the txn.Read for a read command.
func (c command) read() txn.Read {
	read := txn.Read{TS: c.numbers[0], IgnoreLocks: c.has("ignore-locks"), CheckTS: c.has("check-ts")}
	if c.has("resolved") {
		read.Resolved = []uint64{c.ts("resolved")}
	}
	if c.has("committed") {
		read.Committed = []uint64{c.ts("committed")}
	}
	return read
}

// Do runs a command and returns its result as text.
func (s *Store) Do(line string) string {
	s.t.Helper()
	c := parse(s.t, strings.Fields(line))
	result, batch, err := s.evaluate(c)
	switch {
	case err != nil && batch != nil:
		return ErrorText(err) + ", with a batch"
	case err != nil:
		return ErrorText(err)
	case batch == nil:
		return result
	}
	require.NoError(s.t, s.Engine.Write(batch, engine.Buffered))
	if s.Quick {
		return result
	}

	before := s.Dump()
	_, again, err := s.evaluate(c) // the second run may fail, but it must not change anything
	if err == nil && again != nil {
		require.NoError(s.t, s.Engine.Write(again, engine.Buffered))
	}
	if s.Dump() != before {
		result += NotIdempotent
	}
	return result
}

// NotIdempotent is appended to the result of a command that changes the store when repeated.
const NotIdempotent = ", but repeating it changes the store"

// evaluate runs a command on a snapshot. It returns the batch without writing it.
func (s *Store) evaluate(c command) (result string, batch *engine.Batch, err error) {
	snap, err := s.Engine.Snapshot()
	require.NoError(s.t, err)
	defer snap.Close()
	start := c.numbers[0]
	result = "ok"
	switch c.name {
	case "get":
		value, found, err := txn.Get(snap, []byte(c.words[0]), c.read())
		if !found {
			value = []byte("none")
		}
		return string(value), nil, err
	case "batch-get":
		pairs, err := txn.BatchGet(snap, c.keys(), c.read())
		return PairsText(pairs), nil, cmp.Or(err, c.read().CheckKeys(snap, c.keys()))
	case "scan":
		options := txn.ScanOptions{
			Start:   []byte(c.options["from"]),
			End:     []byte(c.options["to"]),
			Limit:   100,
			KeyOnly: c.has("keys"),
			Reverse: c.has("reverse"),
		}
		if c.has("limit") {
			options.Limit = uint32(c.ts("limit"))
		}
		pairs, err := txn.Scan(snap, options, c.read())
		return PairsText(pairs), nil, cmp.Or(err, c.read().CheckScan(snap, options, pairs))
	case "prewrite":
		prewritten, batch, err := txn.Prewrite(snap, prewriteRequest(c))
		return PrewrittenText(prewritten), batch, err
	case "commit":
		batch, err = txn.Commit(snap, c.keys(), start, c.numbers[1])
	case "rollback":
		batch, err = txn.Rollback(snap, c.keys(), start)
	case "cleanup":
		batch, err = txn.Cleanup(snap, []byte(c.words[0]), start, c.ts("now"))
	case "status":
		status, batch, err := txn.CheckStatus(snap, txn.StatusRequest{
			Primary: []byte(c.words[0]), StartTS: start, CallerStartTS: c.ts("caller"), CurrentTS: c.ts("now"),
			RollbackIfNotExist: c.has("rollback"), ForceSyncCommit: c.has("force-sync"),
			ResolvingPessimisticLock: c.has("pessimistic"), VerifyIsPrimary: c.has("verify"),
		})
		return StatusText(status), batch, err
	case "secondaries":
		status, batch, err := txn.CheckSecondaryLocks(snap, c.keys(), start)
		return SecondariesText(status), batch, err
	case "heartbeat":
		ttl, batch, err := txn.Heartbeat(snap, []byte(c.words[0]), start, c.ts("ttl"))
		return fmt.Sprint(ttl), batch, err
	case "resolve-keys":
		batch, err = txn.ResolveKeys(snap, c.keys(), start, c.numbers[1])
	case "resolve":
		ended := map[uint64]uint64{start: c.numbers[1]}
		keys, _, findErr := txn.FindLocks(snap, nil, ended)
		require.NoError(s.t, findErr)
		batch, err = txn.Resolve(snap, keys, ended)
	case "locks":
		from := []byte(c.options["from"])
		to := []byte(c.options["to"])
		locks, err := txn.ScanLocks(snap, from, to, start, uint32(c.ts("limit")))
		return locksText(locks), nil, err
	case "gc":
		keys, _, findErr := txn.FindGarbage(snap, nil, start)
		require.NoError(s.t, findErr)
		batch, _, err = txn.CollectGarbage(snap, keys, start)
	case "lock":
		locked, batch, err := txn.LockKeys(snap, lockRequest(c))
		return lockedText(locked), batch, err
	case "unlock":
		batch, err = txn.UnlockKeys(snap, c.keys(), start, c.numbers[1])
	case "records":
		return s.records(snap, c.words[0]), nil, nil
	case "long-values":
		// Count the lines of the dump that begin with the name of the default column family.
		lineStart := fmt.Sprintf("\n%v ", engine.Default)
		count := strings.Count("\n"+s.Dump(), lineStart)
		return fmt.Sprint(count), nil, nil
	default:
		require.Fail(s.t, "unknown command", c.name)
	}
	return result, batch, err
}

// opOfPrefix holds the prefixes for mutations other than puts.
var opOfPrefix = map[string]txn.Op{"-": txn.OpDelete, "=": txn.OpLock, "+": txn.OpInsert, "!": txn.OpCheckNotExists}

// assertions holds the values of the --assert option.
var assertions = map[string]txn.Assertion{"exists": txn.AssertExists, "none": txn.AssertNotExists}

// prewriteRequest returns the request for a prewrite command. The command's words are mutations:
// a=1 puts, -a deletes, =a locks, +a=1 inserts, !a checks that a doesn't exist. A question mark
// after the key means that the transaction holds a pessimistic lock on it. The --expect option
// specifies the ForUpdateTS that this lock must have.
func prewriteRequest(c command) txn.PrewriteRequest {
	req := txn.PrewriteRequest{
		StartTS:        c.numbers[0],
		TTL:            1000,
		TxnSize:        uint64(len(c.words)),
		MinCommitTS:    c.ts("min-commit"),
		ForUpdateTS:    c.ts("for-update"),
		Retry:          c.has("retry"),
		FastAssertions: c.has("fast"),
		FastCommit: txn.FastCommit{
			AsyncCommit: c.has("async"),
			OnePC:       c.has("one-pc"),
			MaxReadTS:   c.ts("max-read"),
			MaxCommitTS: c.ts("max-commit"),
		},
	}
	for _, word := range c.words {
		m := txn.Mutation{Op: txn.OpPut}
		for prefix, op := range opOfPrefix {
			if rest, ok := strings.CutPrefix(word, prefix); ok {
				m.Op, word = op, rest
			}
		}
		key, value, _ := strings.Cut(word, "=")
		key, held := strings.CutSuffix(key, "?")
		if held {
			m.Check = txn.CheckLock
			m.ForUpdateTS = c.ts("expect")
		}
		m.Assertion = assertions[c.options["assert"]]
		if c.has("check") {
			m.Check = txn.CheckConflict
		}
		m.Key, m.Value = []byte(key), []byte(Value(value))
		req.Mutations = append(req.Mutations, m)
	}
	req.Primary = req.Mutations[0].Key
	if primary := c.options["primary"]; primary != "" {
		req.Primary = []byte(primary)
	}
	if c.has("async") {
		for _, m := range req.Mutations[1:] {
			req.Secondaries = append(req.Secondaries, m.Key)
		}
	}
	return req
}

// Value returns the value that a word in a script stands for. The word "long" stands for 400 bytes,
// and a word such as "255-bytes" for that many bytes. Any other word stands for itself.
func Value(word string) string {
	digits, isSize := strings.CutSuffix(word, "-bytes")
	if n, err := strconv.Atoi(digits); isSize && err == nil {
		return strings.Repeat("v", n)
	}
	if word == "long" {
		return strings.Repeat(word, 100)
	}
	return word
}

// lockRequest returns the request for a lock command.
func lockRequest(c command) txn.LockRequest {
	req := txn.LockRequest{
		StartTS:      c.numbers[0],
		ForUpdateTS:  c.numbers[1],
		TTL:          cmp.Or(c.ts("ttl"), 1000),
		MinCommitTS:  c.ts("min-commit"),
		ReturnValues: c.has("values"),
		OnlyIfExists: c.has("if-exists"),
		Force:        c.has("force"),
	}
	for _, word := range c.words {
		key, notExists := strings.CutPrefix(word, "!")
		req.Keys = append(req.Keys, txn.LockKey{Key: []byte(key), NotExists: notExists})
	}
	req.Primary = []byte(cmp.Or(c.options["primary"], string(req.Keys[0].Key)))
	return req
}

// records returns a key's lock as "locked:KIND@START", followed by its write records as
// "COMMIT:KIND@START", newest first.
func (s *Store) records(snap engine.Snapshot, userKey string) string {
	var records []string
	key := mvcc.NewKey([]byte(userKey))
	end := mvcc.Key(key.At(0)) // timestamp 0 sorts after all versions of the key
	require.NoError(s.t, mvcc.WalkLocks(snap, key, end, func(_ mvcc.Key, l *mvcc.Lock) (bool, error) {
		records = append(records, fmt.Sprintf("locked:%v@%s", l.Kind, FormatTS(l.StartTS)))
		return true, nil
	}))
	require.NoError(s.t, mvcc.WalkVersions(snap, key, end, func(_ mvcc.Key, v mvcc.Version) (bool, error) {
		record := fmt.Sprintf("%s:%v@%s", FormatTS(v.CommitTS), v.Kind, FormatTS(v.StartTS))
		if v.OverlappedRollback {
			record += "+rollback"
		}
		records = append(records, record)
		return true, nil
	}))
	return strings.Join(records, " ")
}

// Dump returns everything in the store, one line per pair: column family, key and value.
func (s *Store) Dump() string {
	var all strings.Builder
	snap, err := s.Engine.Snapshot()
	require.NoError(s.t, err)
	defer snap.Close()
	for _, cf := range engine.CFs {
		it, err := snap.Iterator(cf, engine.IterOptions{})
		require.NoError(s.t, err)
		for ok := it.First(); ok; ok = it.Next() {
			fmt.Fprintf(&all, "%v %q %q\n", cf, it.Key(), it.Value())
		}
		require.NoError(s.t, it.Close())
	}
	return all.String()
}

// PairsText formats a scan result as it appears in scripts.
func PairsText(pairs []txn.Pair) string {
	texts := []string{}
	for _, p := range pairs {
		switch {
		case p.Err != nil:
			texts = append(texts, fmt.Sprintf("%s:%s", p.Key, ErrorText(p.Err)))
		case p.Value == nil:
			texts = append(texts, string(p.Key))
		default:
			texts = append(texts, fmt.Sprintf("%s=%s", p.Key, p.Value))
		}
	}
	return strings.Join(texts, " ")
}

// PrewrittenText formats a prewrite result as it appears in scripts.
func PrewrittenText(p txn.Prewritten) string {
	switch {
	case len(p.Locked) > 0:
		return locksText(p.Locked)
	case p.MinCommitTS > 0:
		return "ok, commits at " + FormatTS(p.MinCommitTS)
	case p.OnePCCommitTS > 0:
		return "committed at " + FormatTS(p.OnePCCommitTS)
	}
	return "ok"
}

func locksText(locks []*txn.KeyIsLockedError) string {
	texts := []string{}
	for _, l := range locks {
		texts = append(texts, fmt.Sprintf("%s:%s", l.Key, ErrorText(l)))
	}
	return strings.Join(texts, " ")
}

// StatusText formats a transaction's status as it appears in scripts.
func StatusText(status txn.Status) string {
	text := "rolled back"
	switch {
	case status.Lock != nil:
		text = "locked, min-commit " + FormatTS(status.Lock.MinCommitTS)
	case status.CommitTS > 0:
		text = "committed at " + FormatTS(status.CommitTS)
	}
	if status.Action != txn.NoAction {
		text += " " + status.Action.String()
	}
	return strings.TrimSpace(text)
}

// SecondariesText formats the status of an async commit as it appears in scripts.
func SecondariesText(status txn.SecondaryStatus) string {
	switch {
	case len(status.Locks) > 0:
		return locksText(status.Locks)
	case status.CommitTS > 0:
		return "committed at " + FormatTS(status.CommitTS)
	}
	return "rolled back"
}

// lockedText formats the result of a lock command. For each key, it shows the value, "exists" if
// the value was not requested, or "none". This is preceded by "conflict TS" if --force locked the
// key despite a newer version at TS.
func lockedText(locked []txn.LockedKey) string {
	texts := []string{}
	for _, l := range locked {
		if l.ConflictTS > 0 {
			texts = append(texts, "conflict "+FormatTS(l.ConflictTS))
		}
		switch {
		case !l.Found:
			texts = append(texts, "none")
		case l.Value == nil:
			texts = append(texts, "exists")
		default:
			texts = append(texts, string(l.Value))
		}
	}
	return strings.Join(texts, " ")
}

// ErrorText returns the name of an error and its main fields.
func ErrorText(err error) string {
	var (
		locked    *txn.KeyIsLockedError
		conflict  *txn.WriteConflictError
		committed *txn.CommittedError
		expired   *txn.CommitTSExpiredError
		assertion *txn.AssertionFailedError
	)
	switch {
	case errors.As(err, &locked):
		return "KeyIsLocked(" + FormatTS(locked.Lock.StartTS) + ")"
	case errors.As(err, &conflict):
		return fmt.Sprintf("WriteConflict(%s, %s)", conflict.Reason, FormatTS(conflict.ConflictCommitTS))
	case errors.As(err, &committed):
		return "Committed(" + FormatTS(committed.CommitTS) + ")"
	case errors.As(err, &expired):
		return "CommitTSExpired(" + FormatTS(expired.MinCommitTS) + ")"
	case errors.As(err, &assertion):
		return fmt.Sprintf("AssertionFailed(%s, %s)",
			FormatTS(assertion.ExistingStartTS), FormatTS(assertion.ExistingCommitTS))
	case Typed(err) != nil:
		typeName := reflect.TypeOf(Typed(err)).Elem().Name() // such as AlreadyExistError
		return strings.TrimSuffix(typeName, "Error")
	}
	// A student's code may wrap these errors with arbitrary text, so return only their names.
	switch {
	case errors.Is(err, txn.ErrBadTimestamp):
		return "ErrBadTimestamp"
	case errors.Is(err, txn.ErrBadMutation):
		return "ErrBadMutation"
	case errors.Is(err, txn.ErrResultTooLarge):
		return "ErrResultTooLarge"
	case errors.Is(err, engine.ErrCorrupt):
		return "ErrCorrupt"
	}
	return err.Error()
}

// Typed searches err and the errors it wraps for one of the error types in package txn. It returns
// the error it finds, or nil.
func Typed(err error) error {
	for _, target := range []any{
		new(*txn.KeyIsLockedError),
		new(*txn.WriteConflictError),
		new(*txn.AlreadyExistError),
		new(*txn.TxnLockNotFoundError),
		new(*txn.TxnNotFoundError),
		new(*txn.CommitTSExpiredError),
		new(*txn.AssertionFailedError),
		new(*txn.CommittedError),
		new(*txn.PessimisticLockNotFoundError),
		new(*txn.PessimisticLockRolledBackError),
		new(*txn.TooOldError),
		new(*txn.PrimaryMismatchError),
	} {
		if errors.As(err, target) {
			return reflect.ValueOf(target).Elem().Interface().(error) // *target
		}
	}
	return nil
}
