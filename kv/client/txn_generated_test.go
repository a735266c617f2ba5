// Generated programs that combine the calls of Txn. Meanwhile, rival transactions write, delete and
// lock the same keys, and responses get lost. The test compares what a program sees with the
// versions in the engine:
//
//  1. A read shows the transaction's own write, or else the latest version of a locked key, or else
//     the version at StartTS. GetCommitted ignores the transaction's writes.
//  2. A transaction commits all of its writes if it reports success, and otherwise none.
//  3. No update is lost: if a transaction writes or locks a key and commits, all of its reads of
//     that key showed the version just before the commit.
//  4. A conflict has a cause: a rival has used a key that the transaction read without a lock.
//
// In rules 3 and 4, committing a key without a pessimistic lock counts as reading it at StartTS.

package client_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/explain"
	"tinykv/kv/client"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// allKeys are the keys that programs use. The last one is in another region.
const allKeys keySet = "abz"

func TestGeneratedProgramsLoseNoUpdate(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		var losses lossyLink
		own := cluster.connect(&link{answer: losses.answer})
		others := cluster.connect(&link{})
		explain.Generate(t, "", explain.Cases(1000), func(generated *explain.Case) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour) // rivals may outlast DefaultTimeout
			defer cancel()
			p := &program{Case: generated, t: t, ctx: ctx, cluster: cluster, own: own, others: others, losses: &losses}
			defer p.holders.Wait()

			put(t, others, "a", "old", "b", "old", "z", "old")
			time.Sleep(time.Second) // until its locks are released
			losses.plan(0)
			began := cluster.timestamp(1)
			p.checkResult(began, p.run())
		})
	})
}

// lossyLink loses one response on request, after the store has done the work.
type lossyLink struct{ countdown atomic.Int64 }

// plan arranges for the nth response from now to be lost. If n is 0, none is.
func (l *lossyLink) plan(n int) { l.countdown.Store(int64(n)) }

func (l *lossyLink) answer(any) error {
	if l.countdown.Add(-1) == 0 {
		return errDead
	}
	return nil
}

// keySet is a set of keys. Each key is one letter, so + forms a union.
type keySet string

func (s keySet) all() iter.Seq[string] { return strings.SplitSeq(string(s), "") }
func (s keySet) bytes() [][]byte       { return bytes.Split([]byte(s), nil) }
func (s keySet) has(key string) bool   { return strings.Contains(string(s), key) }

func (s keySet) without(others keySet) keySet {
	isOther := func(key rune) bool { return others.has(string(key)) }
	return keySet(slices.DeleteFunc([]rune(s), isOther))
}

// program is one generated case.
type program struct {
	*explain.Case
	t           *testing.T
	ctx         context.Context
	cluster     *txnCluster
	own, others *client.Client // the clients of the program and of its rivals
	losses      *lossyLink     // affects only the program's client
	pessimistic bool
	history     []string // what has happened so far

	rivals    []uint64       // their start timestamps
	contested keySet         // the keys that rivals have used
	holders   sync.WaitGroup // the rivals that hold a lock for a while

	attempt
}

// attempt is the model of the program's current transaction.
type attempt struct {
	txn *client.Txn

	lockedFirst keySet // locked by Run before the attempt
	locked      keySet // passed to LockKeys, or to a locking read
	checked     keySet // passed to LockAtCommit
	written     keySet // passed to Set or Delete
	exposed     keySet // read without a lock

	writes  writes
	shown   map[string][]uint64 // the commit timestamps of the versions that its reads showed
	iterate func() error        // iterates over the result of the last All
}

// writes holds a transaction's writes by key. A delete has the value nil.
type writes map[string][]byte

// note adds a line to the history.
func (p *program) note(format string, args ...any) {
	p.history = append(p.history, fmt.Sprintf(format, args...))
}

// Errorf adds the history to a failure.
func (p *program) Errorf(format string, args ...any) {
	p.Fatal(strings.Join(p.history, "\n"), fmt.Sprintf(format, args...))
}

// run runs the program with Begin, Run or RunWith.
func (p *program) run() error {
	how := explain.Pick(p.Case, "Begin", "Run", "pessimistic RunWith", "pessimistic RunWith")
	p.note("%s", how)
	switch how {
	case "Run":
		return p.own.Run(p.ctx, p.makeCalls)
	case "pessimistic RunWith":
		p.pessimistic = true
		return p.own.RunWith(p.ctx, client.RunOptions{Pessimistic: true, Attempts: p.IntN(3)}, p.makeCalls)
	}
	x := begin(p.t, p.own)
	defer x.Rollback()
	if err := p.makeCalls(x); err != nil {
		return err
	}
	if p.OneIn(5) {
		p.note("  the client dies after committing the primary")
		return x.CommitAndDie(p.ctx, client.AfterPrimary)
	}
	return x.Commit(p.ctx)
}

// makeCalls makes random calls on x until one of them fails. Each attempt makes different calls.
func (p *program) makeCalls(x *client.Txn) error {
	if p.txn != nil { // the previous attempt must have had a conflict
		p.checkConflict()
	}
	p.attempt = attempt{
		txn:         x,
		lockedFirst: p.written + p.locked,
		writes:      writes{},
		shown:       map[string][]uint64{},
		iterate:     func() error { return nil },
	}
	x.Mode = explain.Pick(p.Case, client.OnePhase, client.AsyncCommit, client.TwoPhase)
	p.note("an attempt in mode %d", x.Mode)

	for range p.Steps(10) {
		p.maybeLoseResponse(6)
		if err := p.call(); err != nil {
			return err
		}
	}
	p.maybeLoseResponse(2)
	if p.OneIn(10) {
		p.note("  Rollback")
		return context.Canceled
	}
	return nil
}

// maybeLoseResponse loses one of the next three responses, one time in n.
func (p *program) maybeLoseResponse(n int) {
	if p.OneIn(n) {
		nth := 1 + p.IntN(3)
		p.note("  (response number %d from here is lost)", nth)
		p.losses.plan(nth)
	}
}

// call makes one random call and checks its result. A call on one key uses the first of keys.
func (p *program) call() error {
	name := explain.Pick(p.Case, "Set", "Set", "Delete", "Get", "GetCommitted", "rival", "rival", "rival",
		"BatchGet", "LockKeys", "LockAtCommit", "Scan", "All", "iterate")
	keys := explain.Pick[keySet](p.Case, "a", "ab", "abz", "b", "z")
	key := keys[:1]
	p.note("  %s %s", name, keys)
	switch name {
	case "Set":
		p.written += key
		p.writes[string(key)] = p.newValue("mine")
		return p.txn.Set([]byte(key), p.writes[string(key)])
	case "Delete":
		p.written += key
		p.writes[string(key)] = nil
		return p.txn.Delete([]byte(key))
	case "Get":
		return p.get(key)
	case "GetCommitted":
		return p.getCommitted(key)
	case "BatchGet":
		return p.batchGet(keys)
	case "LockKeys":
		p.locked += keys
		return p.txn.LockKeys(p.ctx, keys.bytes()...)
	case "LockAtCommit":
		p.checked += keys
		return p.txn.LockAtCommit(keys.bytes()...)
	case "Scan":
		return p.scan(keys)
	case "All":
		p.all(keys)
		return nil
	case "iterate":
		return p.iterate()
	}
	return p.rival(key)
}

// newValue returns a value that is unique within the program, or sometimes an empty one.
func (p *program) newValue(writer string) []byte {
	if p.OneIn(4) {
		p.note("    with an empty value")
		return []byte{}
	}
	return fmt.Append(nil, writer, len(p.history))
}

func (p *program) unlocked(keys keySet) keySet { return keys.without(p.lockedFirst + p.locked) }

// beginGet updates the model for a Get, GetCommitted or BatchGet.
func (p *program) beginGet(keys keySet) {
	if p.pessimistic {
		p.locked += keys
	}
	p.exposed += p.unlocked(keys)
}

func (p *program) get(key keySet) error {
	p.beginGet(key)
	value, found, err := p.txn.Get(p.ctx, []byte(key))
	if err != nil {
		return err
	}
	want := p.expect(string(key), p.view())
	require.Equal(p, want != nil, found, "whether %s has a value", key)
	require.Equal(p, want, value, "the value of %s", key)
	return nil
}

func (p *program) getCommitted(key keySet) error {
	p.beginGet(key)
	value, commitTS, err := p.txn.GetCommitted(p.ctx, []byte(key))
	if err != nil {
		return err
	}
	require.Equal(p, p.expect(string(key), view{locked: p.locked}), value, "the value of %s", key)
	var wantTS uint64
	if shown := p.shown[string(key)]; value != nil {
		wantTS = shown[len(shown)-1]
	}
	require.Equal(p, wantTS, commitTS, "the commit timestamp of %s", key)
	return nil
}

func (p *program) batchGet(keys keySet) error {
	p.beginGet(keys)
	values, err := p.txn.BatchGet(p.ctx, keys.bytes())
	if err != nil {
		return err
	}
	var want [][]byte
	for key := range keys.all() {
		want = append(want, p.expect(key, p.view()))
	}
	require.Equal(p, want, values, "the values of %s", keys)
	return nil
}

// view is what a read sees on top of the transaction's snapshot.
type view struct {
	writes writes
	locked keySet
}

func (p *program) view() view { return view{writes: p.writes, locked: p.locked} }

// expect returns the value that a read of key must show, or nil if it must show none. It also
// records which version that is.
func (p *program) expect(key string, seen view) []byte {
	if value, written := seen.writes[key]; written {
		return value
	}
	ts := p.txn.StartTS()
	if seen.locked.has(key) {
		ts = txn.Latest
	}
	v := p.version(key, ts)
	p.shown[key] = append(p.shown[key], v.CommitTS)
	return valueOf(v)
}

// version returns the put or delete of key that is visible at ts.
func (p *program) version(key string, ts uint64) mvcc.Version {
	changes := func(v mvcc.Version) bool { return v.Kind == mvcc.KindPut || v.Kind == mvcc.KindDelete }
	return p.cluster.newest(key, ts, changes)
}

// valueOf returns the value of a put, which is never nil. For any other version, it returns nil.
func valueOf(v mvcc.Version) []byte {
	if v.Kind != mvcc.KindPut {
		return nil
	}
	return append([]byte{}, v.ShortValue...)
}

// beginScan chooses the options for a scan of exactly these keys and updates the model.
func (p *program) beginScan(keys keySet) client.ScanOptions {
	p.exposed += p.unlocked(keys)
	opts := client.ScanOptions{
		Start:   []byte(keys[:1]),
		End:     []byte(keys[len(keys)-1:] + "\x00"),
		Reverse: p.OneIn(2),
		KeyOnly: p.OneIn(4),
	}
	if keys == allKeys {
		opts.Start, opts.End = nil, nil
	}
	if opts.Reverse {
		opts.Start, opts.End = opts.End, opts.Start
	}
	p.note("    with Reverse %t and KeyOnly %t", opts.Reverse, opts.KeyOnly)
	return opts
}

func (p *program) scan(keys keySet) error {
	opts := p.beginScan(keys)
	limit := explain.Pick(p.Case, math.MaxInt, 0, 1, 2)
	p.note("    and limit %d", limit)
	pairs, err := p.txn.Scan(p.ctx, opts, limit)
	if err != nil {
		return err
	}
	require.Equal(p, p.expectScan(keys, opts, limit, p.view()), describePairs(pairs))
	return nil
}

// all calls All. Later steps may iterate over its result, which ignores their writes and locks.
func (p *program) all(keys keySet) {
	opts := p.beginScan(keys)
	all := p.txn.All(p.ctx, opts)
	then := view{writes: maps.Clone(p.writes), locked: p.locked}
	p.iterate = func() error {
		pairs, err := collectPairs(all)
		if err != nil {
			return err
		}
		require.Equal(p, p.expectScan(keys, opts, math.MaxInt, then), describePairs(pairs))
		return nil
	}
}

// expectScan is like expect but for a scan. The result has the format of describePairs.
func (p *program) expectScan(keys keySet, opts client.ScanOptions, limit int, seen view) []string {
	order := slices.Collect(keys.all())
	if opts.Reverse {
		slices.Reverse(order)
	}
	var pairs []client.Pair
	for _, key := range order {
		if len(pairs) == limit {
			break
		}
		value := p.expect(key, seen)
		switch {
		case value == nil:
		case opts.KeyOnly:
			pairs = append(pairs, client.Pair{Key: []byte(key)})
		default:
			pairs = append(pairs, client.Pair{Key: []byte(key), Value: value})
		}
	}
	return describePairs(pairs)
}

func describePairs(pairs []client.Pair) (texts []string) {
	for _, pair := range pairs {
		texts = append(texts, fmt.Sprintf("%s=%s", pair.Key, pair.Value))
	}
	return texts
}

func collectPairs(all iter.Seq2[client.Pair, error]) (pairs []client.Pair, err error) {
	for pair, err := range all {
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
	}
	return pairs, nil
}

// rival makes another transaction set, delete or only lock key. The rival either commits
// immediately or first holds a pessimistic lock for a while.
func (p *program) rival(key keySet) error {
	x := begin(p.t, p.others)
	p.rivals = append(p.rivals, x.StartTS())
	p.contested += key
	action := explain.Pick(p.Case, "Set", "Set", "Delete", "LockAtCommit")
	hold := explain.Pick(p.Case, 0, 0, 0, 5*latency, 2*time.Second)
	p.note("    calls %s on %s and holds its lock for %v", action, key, hold)
	switch action {
	case "Set":
		require.NoError(p, x.Set([]byte(key), p.newValue("rival")))
	case "Delete":
		require.NoError(p, x.Delete([]byte(key)))
	case "LockAtCommit":
		require.NoError(p, x.LockAtCommit([]byte(key)))
	}

	if hold == 0 {
		if err := x.Commit(p.ctx); err == nil {
			require.NotEmpty(p, p.unlocked(key), "a rival has committed a locked key")
		}
		return nil
	}
	if hold > time.Second { // after such a long wait, LockKeys assumes that any key has changed
		p.contested = allKeys
	}
	p.holders.Go(func() {
		assert.NoError(p.t, x.LockKeys(p.ctx, []byte(key)))
		time.Sleep(hold)
		assert.NoError(p.t, x.Commit(p.ctx))
	})
	time.Sleep(latency + time.Microsecond) // until the rival has the lock or is waiting for it
	return nil
}

// optimistic returns the keys that the transaction commits without a pessimistic lock. It may omit
// keys that are in p.exposed.
func (p *program) optimistic() keySet {
	if p.pessimistic { // Commit locks the written keys
		return p.unlocked(p.checked.without(p.written))
	}
	return p.unlocked(p.checked + p.written)
}

// checkConflict checks rule 4.
func (p *program) checkConflict() {
	vulnerable := p.exposed + p.optimistic()
	require.NotEqual(p, vulnerable, vulnerable.without(p.contested), "a conflict has no cause")
}

// checkResult compares the program's result with the versions that it has written since began.
func (p *program) checkResult(began uint64, result error) {
	if client.IsConflict(result) {
		p.checkConflict()
	} else if result != nil {
		require.ErrorIs(p, result, context.Canceled)
	}

	// A write resolves a dead client's locks once they have expired.
	p.holders.Wait()
	time.Sleep(time.Minute)
	ended := p.cluster.timestamp(1)
	put(p.t, p.others, "a", "later", "b", "later", "z", "later")

	isMine := func(v mvcc.Version) bool { return v.Kind != mvcc.KindRollback && !slices.Contains(p.rivals, v.StartTS) }
	committed := p.written + p.locked + p.checked
	for key := range allKeys.all() {
		mine := p.cluster.newest(key, ended, isMine)
		if result != nil {
			require.Less(p, mine.CommitTS, began, "a failed transaction has committed %s", key)
		} else if committed.has(key) {
			require.Greater(p, mine.CommitTS, began, "%s is not committed", key)
			p.checkCommitted(key, mine)
		}
	}

	// AllAt shows the transaction's snapshot, without its locks and writes.
	pairs, err := collectPairs(p.own.AllAt(p.ctx, p.txn.StartTS(), client.ScanOptions{}))
	require.NoError(p, err)
	require.Equal(p, p.expectScan(allKeys, client.ScanOptions{}, math.MaxInt, view{}), describePairs(pairs))
}

// checkCommitted checks rules 2 and 3 for the version of key that the transaction has committed.
func (p *program) checkCommitted(key string, mine mvcc.Version) {
	require.Equal(p, p.writes[key], valueOf(mine), "the committed value of %s", key)
	require.Equal(p, p.written.has(key), mine.Kind != mvcc.KindLock, "whether %s is written", key)

	shown := p.shown[key]
	if p.optimistic().has(key) {
		shown = append(shown, p.version(key, p.txn.StartTS()).CommitTS)
	}
	previous := p.version(key, mine.CommitTS-1)
	for _, commitTS := range shown {
		require.Equal(p, previous.CommitTS, commitTS, "an update of %s is lost", key)
	}
}
