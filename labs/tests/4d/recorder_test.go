// Package stage4d_test grades exercise 4d: the transaction client.
//
// Most tests replace the cluster with a recorder and compare the client's requests line by line.
// The tests in faults_test.go also run many clients against simulated stores.
package stage4d_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// The rules from handout 4d.
var (
	primaryFirst = explain.Rule{ID: "INV-4d.1",
		Says: "the primary is committed after all keys are locked and before any other key is committed"}
	fast = explain.Rule{ID: "INV-4d.2",
		Says: "an async or one-phase commit completes with the prewrite if all stores agree"}
	later = explain.Rule{ID: "INV-4d.3",
		Says: "the commit timestamp is above that of every read that missed the transaction"}
	cleansUp = explain.Rule{ID: "INV-4d.4",
		Says: "a failed transaction is rolled back on every key it may have locked"}
	honest = explain.Rule{ID: "INV-4d.5",
		Says: "Commit returns nil only if the transaction is committed, " +
			"and ErrUndetermined if and only if the outcome is unknown"}
	ownWrites = explain.Rule{ID: "INV-4d.6",
		Says: "a transaction reads its snapshot and its own writes"}
	resolves = explain.Rule{ID: "INV-4d.7",
		Says: "a client that encounters a lock asks the primary, and commits or rolls back the lock accordingly"}
	patient = explain.Rule{ID: "INV-4d.8",
		Says: "a client never ends a live transaction: it bypasses the transaction's locks, waits, or gives up. A " +
			"commit gives up if waiting could cause a deadlock"}
	reported = explain.Rule{ID: "INV-4d.9",
		Says: "errors from the cluster are returned"}
	isolated = explain.Rule{ID: "INV-4d.10",
		Says: "each transaction reads a single snapshot and loses no updates, even if stores crash, messages are " +
			"lost and clients die"}
	keepsKeys = explain.Rule{ID: "INV-4d.11",
		Says: "a read does not modify the caller's list of keys"}
)

var errCluster = errors.New("the test cluster isn't responding")

// Store errors for a transaction that starts at 1 and writes keys a and b.
var (
	errConflict = &txn.WriteConflictError{
		StartTS: 1, Key: []byte("b"), Primary: []byte("a"), ConflictStartTS: 7, ConflictCommitTS: 8,
	}
	errNoLock   = &txn.TxnLockNotFoundError{StartTS: 1, Key: []byte("a")}
	errLockLost = &txn.PessimisticLockNotFoundError{StartTS: 1, Key: []byte("b")}
	errTooOld   = &txn.TooOldError{StartTS: 1, SafePoint: 9}
)

// expiredAt returns the error for committing that transaction's primary below its minimum.
func expiredAt(commitTS, minCommitTS uint64) error {
	return &txn.CommitTSExpiredError{StartTS: 1, Key: []byte("a"), CommitTS: commitTS, MinCommitTS: minCommitTS}
}

// recorder is a fake cluster that records each call as a line of text. Every call succeeds unless a
// test sets a field to get a different result. Keys with the same first letter are in the same
// region.
type recorder struct {
	percolator.Cluster // nil: no test needs its other methods
	t                  *testing.T
	rule               explain.Rule
	calls              []string
	answers            map[int]string // by index in calls: what went wrong, for the report
	now                uint64         // the latest timestamp
	failAt             int            // the number of the call that fails; 0 means none

	values  map[string]string // what reads return
	damaged string            // reading this key fails
	// prewritten answers each prewrite. If it is nil, prewriteAll is used.
	prewritten func(txn.PrewriteRequest) (percolator.Prewritten, error)
	// commitPrimary answers each commit of the primary. If it is nil, the commit succeeds.
	commitPrimary func(commitTS uint64) error

	// What the client learns about another transaction.
	locks       []*txn.KeyIsLockedError             // the first read or prewrite hits these locks
	status      func(check int) (txn.Status, error) // answers CheckStatus; check numbers the calls from 1
	secondaries txn.SecondaryStatus                 // the result of CheckSecondaryLocks
	checks      int                                 // counts calls to CheckStatus
}

// How a report's steps describe a lost response.
const (
	lostPrewrite = "a response was lost: the request may have locked its keys, or may still arrive"
	lostCommit   = "a response was lost: the primary may be committed"
)

// isRefusal reports whether an error from CommitPrimary proves that the primary is not committed.
func isRefusal(err error) bool {
	return errors.As(err, new(*txn.TxnLockNotFoundError)) || errors.As(err, new(*txn.CommitTSExpiredError))
}

func newRecorder(t *testing.T, rule explain.Rule) *recorder {
	return &recorder{t: t, rule: rule, answers: map[int]string{}}
}

// answer adds a line about the last call's result to the report.
func (r *recorder) answer(text string) { r.answers[len(r.calls)-1] += "\n  -> " + text }

// steps returns the calls with their answers.
func (r *recorder) steps() string {
	var lines []string
	for i, call := range r.calls {
		lines = append(lines, call+r.answers[i])
	}
	return strings.Join(lines, "\n")
}

// maxCalls is far more than any test with a recorder needs.
const maxCalls = 10_000

// record records a call and returns its error. It uses panics so that the report can show the
// caller's line.
func (r *recorder) record(format string, args ...any) error {
	if !bytes.Contains(debug.Stack(), []byte("testing.tRunner(")) {
		panic("goroutines are not allowed in this stage: call the cluster directly; it sends requests concurrently")
	}
	if len(r.calls) == maxCalls {
		panic("the client calls the cluster in an infinite loop: " + strings.Join(r.calls[maxCalls-3:], "; "))
	}
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
	if len(r.calls) == r.failAt {
		r.answer(explain.Error(errCluster))
		return errCluster
	}
	return nil
}

func (r *recorder) Timestamp(context.Context) (uint64, error) {
	r.now++
	return r.now, r.record("timestamp %d", r.now)
}

func (r *recorder) Now() time.Time { return time.Time{} }

func (r *recorder) Prewrite(_ context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	byKey := func(a, b txn.Mutation) int { return bytes.Compare(a.Key, b.Key) }
	req.Mutations = slices.SortedFunc(slices.Values(req.Mutations), byKey) // the client may use any order
	var keys [][]byte
	for _, m := range req.Mutations {
		keys = append(keys, m.Key)
	}
	if err := r.record("prewrite %s, primary %s", join(keys), req.Primary); err != nil {
		return percolator.Prewritten{}, err
	}
	if r.prewritten == nil {
		return r.prewriteAll(req), nil
	}
	result, err = r.prewritten(req)
	if result.Unanswered {
		r.answer(lostPrewrite)
	}
	if err != nil {
		r.answer(explain.Error(err))
	}
	return result, err
}

// prewriteAll returns the result of a prewrite that locked all keys or committed them in one phase.
// A region with a lock in r.locks reports that lock instead. The call clears r.locks, so a retry
// succeeds.
func (r *recorder) prewriteAll(req txn.PrewriteRequest) (result percolator.Prewritten) {
	left := req.Mutations
	for len(left) > 0 { // each iteration handles one region's mutations
		letter := left[0].Key[0] // keys with the same first letter are in the same region
		var part percolator.Part
		var rest []txn.Mutation
		for _, m := range left {
			if m.Key[0] == letter {
				part.Mutations = append(part.Mutations, m)
			} else {
				rest = append(rest, m)
			}
		}
		for _, l := range r.locks {
			if l.Key[0] == letter {
				part.Locked = append(part.Locked, l)
			}
		}
		switch {
		case len(part.Locked) > 0:
			// The part is not prewritten, so it gets no timestamp.
		case percolator.PrewritePart(req, part.Mutations).OnePC:
			part.OnePCCommitTS = req.MinCommitTS
		case req.AsyncCommit:
			// The store has served a read at the latest timestamp, so a client gets the same result
			// whether it asks for that timestamp or, like TiKV's client, for the next one.
			part.MinCommitTS = max(req.MinCommitTS, r.now+1)
		}
		result.Parts = append(result.Parts, part)
		left = rest
	}
	r.locks = nil
	return result
}

// CommitPrimary commits the leading keys that are in the primary's region and returns the rest.
func (r *recorder) CommitPrimary(_ context.Context, keys [][]byte, _, commitTS uint64) (rest [][]byte, err error) {
	n := 0 // counts the keys in the primary's region
	for n < len(keys) && keys[n][0] == keys[0][0] {
		n++
	}
	err = r.record("commit the primary: %s at %d", join(keys[:n]), commitTS)
	if r.commitPrimary != nil && err == nil {
		if err = r.commitPrimary(commitTS); err != nil {
			r.answer(explain.Error(err))
		}
	}
	if err != nil && !isRefusal(err) {
		r.answer(lostCommit)
	}
	return keys[n:], err
}

func (r *recorder) Commit(_ context.Context, keys [][]byte, _, commitTS uint64) error {
	return r.record("commit %s at %d", joinSet(keys), commitTS)
}

func (r *recorder) Rollback(_ context.Context, keys [][]byte, _ uint64) error {
	return r.record("roll back %s", joinSet(keys))
}

func (r *recorder) BatchGet(_ context.Context, keys [][]byte, read txn.Read) (pairs []txn.Pair, err error) {
	keys = slices.SortedFunc(slices.Values(keys), bytes.Compare) // the client may use any order
	if err := r.record("get %s at %d, past the locks of %d", join(keys), read.TS, read.Resolved); err != nil {
		return nil, err
	}
	for _, key := range keys {
		at := slices.IndexFunc(r.locks, func(l *txn.KeyIsLockedError) bool { return bytes.Equal(l.Key, key) })
		value, found := r.values[string(key)]
		switch {
		case string(key) == r.damaged:
			pairs = append(pairs, txn.Pair{Key: key, Err: errCluster})
			r.answer(fmt.Sprintf("the pair for %s has an error: %v", key, errCluster))
		case at >= 0:
			pairs = append(pairs, txn.Pair{Key: key, Err: r.locks[at]})
		case found:
			pairs = append(pairs, txn.Pair{Key: key, Value: []byte(value)})
		}
	}
	r.locks = nil
	return pairs, nil
}

func (r *recorder) Wait(context.Context, int) error { return r.record("wait") }

func (r *recorder) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	r.checks++
	if err := r.record("check transaction %d at %s", req.StartTS, req.Primary); err != nil {
		return txn.Status{}, err
	}
	status, err := r.status(r.checks)
	if err != nil {
		r.answer(explain.Error(err))
	}
	return status, err
}

func (r *recorder) CheckSecondaryLocks(_ context.Context, keys [][]byte, startTS uint64) (txn.SecondaryStatus, error) {
	return r.secondaries, r.record("check the locks of transaction %d on %s", startTS, joinSet(keys))
}

func (r *recorder) UnlockKeys(_ context.Context, keys [][]byte, startTS, _ uint64) error {
	return r.record("unlock %s for transaction %d", joinSet(keys), startTS)
}

func (r *recorder) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return r.record("end transaction %d on %s at %d", startTS, joinSet(keys), commitTS)
}

func join(keys [][]byte) string { return string(bytes.Join(keys, []byte(" "))) }

// joinSet is like join, for calls where key order and duplicates don't matter.
func joinSet(keys [][]byte) string { return strings.Join(sortedSet(names(keys)), " ") }

// begin starts a transaction.
func (r *recorder) begin() *percolator.Transaction {
	r.t.Helper()
	core, err := percolator.Begin(r.t.Context(), r)
	if err != nil {
		r.t.Fatal(err)
	}
	return core
}

// write runs a transaction that writes keys, and returns the error from Commit. After calling
// Commit, it records the line "Commit returns" and calls Finish.
func (r *recorder) write(mode percolator.Mode, keys ...string) error {
	r.t.Helper()
	core := r.begin()
	for _, key := range keys {
		if err := core.Set([]byte(key), nil); err != nil {
			r.t.Fatal(err)
		}
	}
	_, err := core.Commit(r.t.Context(), mode)
	_ = r.record("Commit returns")
	_ = core.Finish(r.t.Context())
	return err
}

// requireCalls stops the test unless the recorded calls match these lines exactly, ignoring
// indentation.
func (r *recorder) requireCalls(lines string) {
	r.t.Helper()
	want := strings.ReplaceAll(strings.TrimSpace(lines), "\t", "")
	if got := strings.Join(r.calls, "\n"); got != want {
		r.rule.Failed(r.t, `the client calls the cluster; "->" marks a failure of a call`, want, r.steps())
	}
}

// require checks a result.
func (r *recorder) require(ok bool, want, format string, args ...any) {
	r.t.Helper()
	if !ok {
		r.rule.Failed(r.t, r.steps(), want, fmt.Sprintf(format, args...))
	}
}

// lockOf returns a transaction's lock on a key. Its primary is p.
func lockOf(startTS uint64, key string, kind mvcc.Kind) *txn.KeyIsLockedError {
	return &txn.KeyIsLockedError{
		Key:  []byte(key),
		Lock: mvcc.Lock{Kind: kind, Primary: []byte("p"), StartTS: startTS, TTL: 3000},
	}
}

// always returns the same status for every check.
func always(status txn.Status) func(int) (txn.Status, error) {
	return func(int) (txn.Status, error) { return status, nil }
}
