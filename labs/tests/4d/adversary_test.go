// The adversary: a fake cluster that draws each response at random. It tracks what it has told the
// client and checks each of the client's calls against what the contracts allow at that point. The
// tests that use it are in generated_test.go.
//
// A few of the generated cases are "large": they have many keys or many attempts (see size). An
// attempt is one read or prewrite of the remaining keys. A fast commit is an async commit or a
// one-phase commit: its prewrite alone commits the transaction. An unanswered request therefore
// matters, because a delayed copy may still arrive. checkWait is the client method that decides
// whether a commit may wait for the locks it has encountered.

package stage4d_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// generatedKeys span three regions: keys with the same first letter are in the same region.
var generatedKeys = []string{"a", "aa", "b", "c"}

// errMayNotWait stands for the WriteConflictError that the client's own checkWait returns.
var errMayNotWait error = &txn.WriteConflictError{}

// wantGivingUp is the expectation reported in a failure message for a commit that must not wait.
const wantGivingUp = "the WriteConflictError from checkWait, and no further calls: waiting for these locks could " +
	"deadlock"

// size specifies what is large about a case. It is zero in a small case.
type size struct {
	keys     int // extra keys, in up to 20 extra regions, and as many transactions that lock them
	attempts int // how many attempts encounter a lock, and how many commits are too early
}

// sizes are the sizes of the large cases, used in rotation.
var sizes = []size{
	{keys: 20}, {attempts: 20}, {keys: 70}, {attempts: 70}, {keys: 270}, {keys: 20}, {attempts: 20},
	{keys: 70}, {attempts: 270}, {keys: 20}, {keys: 1100},
}

// moreKeys returns the extra keys for a large case, in sorted order. A key is its region's letter
// followed by two digits, such as "d07".
func (a *adversary) moreKeys() (keys []string) {
	for i := range a.size.keys {
		region := 'd' + i*20/a.size.keys
		keys = append(keys, fmt.Sprintf("%c%c%c", region, '0'+i%60/10, '0'+i%10))
	}
	slices.Sort(keys)
	return keys
}

// seldom returns true one time in n, and less often in a large case, which would otherwise end
// early.
func (a *adversary) seldom(n int) bool { return a.c.OneIn(n * (1 + a.size.keys + a.size.attempts)) }

// adversary implements percolator.Cluster.
type adversary struct {
	percolator.Cluster // nil: no test needs its other methods
	explain.History
	c    *explain.Case
	size size

	now, startTS uint64   // the last allocated timestamp and the client's start timestamp
	fresh        uint64   // a timestamp allocated since the last response from a store, or 0
	mayFail      bool     // false while the test is setting up the transaction
	failure      error    // the error the client must return without making another call
	left         []string // keys not yet read or prewritten
	attempt      int      // the number of the last read or prewrite

	// The locks encountered by the last attempt.
	met      []*met
	resolved uint64 // the timestamp the client fetched to check their status, or 0
	waited   bool   // the client has waited since that attempt

	// The state of a read.
	readTS uint64            // 0 during a commit
	values map[string]string // the result that the client must return
	passed []uint64          // transactions that will commit later

	// The state of a commit.
	keys          []string // all keys, primary first
	locked        []string // the keys that may be locked
	async         bool     // a fast commit is still possible
	onePhase      bool     // the first prewrite must also request a one-phase commit
	unanswered    bool     // a prewrite got no response and may still arrive
	mustFence     bool     // checkWait must now call CheckSecondaryLocks to stop a delayed copy of the prewrite
	firstTS       uint64   // the first timestamp of a fast commit
	minCommitTS   uint64   // the lowest commit timestamp allowed by the responses so far
	commitTS      uint64   // 0 until the transaction is committed
	allPrewritten bool
	primaryFailed bool   // CommitPrimary returned an error that ends the commit
	tooEarly      int    // how many times committing the primary returned CommitTSExpiredError
	outcome       string // after Commit: "committed", "rolled back" or "undetermined"
}

// newAdversary returns an adversary whose first timestamp is 10, or 10000 in a large case. This
// leaves lower timestamps for the older transactions whose locks the client encounters.
func newAdversary(c *explain.Case) *adversary {
	a := &adversary{History: explain.History{T: c}, c: c, now: 9, attempt: -1}
	a.size = explain.Grows(c, sizes...)
	if c.Large() {
		a.now = 9999
	}
	return a
}

// begin starts the client's transaction.
func (a *adversary) begin() *percolator.Transaction {
	core, err := percolator.Begin(a.c.Context(), a)
	a.Must("Begin", err)
	a.startTS = core.TS
	return core
}

// require checks that the last call is the right one.
func (a *adversary) require(rule explain.Rule, ok bool, want string) {
	a.Rule = rule
	if !ok {
		a.Check(false, want, "%s", a.LastStep())
	}
}

// call logs a call and checks that the client is allowed to continue at all.
func (a *adversary) call(format string, args ...any) {
	a.Logf(format, args...)
	if a.mustFence && !strings.HasPrefix(format, "checkWait") {
		a.require(patient, false, "checkWait comes first, with c.unanswered set: a request got no response")
	}
	if a.failure == errMayNotWait {
		a.require(patient, false, wantGivingUp)
	}
	if a.failure != nil {
		a.require(reported, false, fmt.Sprintf("no further calls, and the error %.80q", a.failure))
	}
}

// fail decides at random whether a call fails, which happens one time in oneIn. The error is
// errCluster or one of errs. fail wraps it, as a real cluster might.
func (a *adversary) fail(oneIn int, errs ...error) error {
	if !a.mayFail || !a.seldom(oneIn) {
		return nil
	}
	a.failure = explain.Pick(a.c, append([]error{errCluster}, errs...)...)
	a.Logf("  -> error: %v", a.failure)
	return fmt.Errorf("store 1: %w", a.failure)
}

// checkError checks the error returned by the client.
func (a *adversary) checkError(err error) {
	a.Rule = reported
	switch {
	case a.failure == nil:
		a.Rule = explain.NoRule
		a.Check(err == nil, "no error", "%s", explain.Error(err))
	case a.failure == errMayNotWait:
		a.Rule = patient
		a.Check(errors.As(err, new(*txn.WriteConflictError)), wantGivingUp, "%s", explain.Error(err))
	default:
		a.Check(errors.Is(err, a.failure), "an error that wraps: "+a.failure.Error(), "%s",
			explain.Mismatch(err, a.failure))
	}
	if a.failure != nil && a.waited {
		locked, ok := errors.AsType[*txn.KeyIsLockedError](err)
		namesBlocker := ok && slices.ContainsFunc(a.met, func(m *met) bool {
			return m.blocks && m.startTS == locked.Lock.StartTS
		})
		a.Check(namesBlocker,
			"the error also wraps the KeyIsLockedError for a live transaction", "%s", explain.Error(err))
	}
}

// Now jumps forward an hour when the client encounters locks, so the client considers them expired
// and checkWait lets it resolve a pessimistic one.
func (a *adversary) Now() time.Time {
	if len(a.met) > 0 {
		return time.Time{}.Add(time.Hour)
	}
	return time.Time{}
}

// Timestamp allocates a timestamp. After encountering locks, the client may fetch only one.
func (a *adversary) Timestamp(context.Context) (uint64, error) {
	a.now++
	a.call("timestamp %d", a.now)
	if len(a.met) > 0 {
		a.require(resolves, a.resolved == 0, "one timestamp for all locks")
		a.resolved = a.now
	}
	a.fresh = a.now
	return a.now, a.fail(30)
}

// names returns keys as strings.
func names(keys [][]byte) (all []string) {
	for _, key := range keys {
		all = append(all, string(key))
	}
	return all
}

// list formats keys for the report. It shows three bytes of each key, and only the ends of a long
// list.
func list(keys []string) string {
	if n := len(keys); n > 8 {
		return fmt.Sprintf("%s … %.3s (%d keys)", list(keys[:3]), keys[n-1], n)
	}
	return strings.Trim(fmt.Sprintf("%.3s", keys), "[]")
}

// sameSet reports whether two lists have the same elements, ignoring order and duplicates.
func sameSet[T cmp.Ordered](a, b []T) bool { return slices.Equal(sortedSet(a), sortedSet(b)) }

// sortedSet returns the distinct elements of a list in ascending order.
func sortedSet[T cmp.Ordered](list []T) []T {
	sorted := slices.Sorted(slices.Values(list))
	return slices.Compact(sorted)
}

// met records the locks of one kind that the client has encountered for one transaction, and what
// the client has done about them.
type met struct {
	startTS  uint64
	kind     mvcc.Kind
	keys     []string
	checked  bool   // the client has asked for the transaction's status
	blocks   bool   // the transaction is alive, and the client can't bypass it
	toEnd    bool   // the transaction has ended, but its locks remain
	commitTS uint64 // if toEnd is set, the transaction's commit timestamp, or 0 for a rollback
}

// blocked reports whether the last attempt encountered a transaction that the client must wait for.
func (a *adversary) blocked() bool {
	return slices.ContainsFunc(a.met, func(m *met) bool { return m.blocks })
}

// nextAttempt checks that a read or prewrite comes at the right time and has the right keys. Then
// it forgets the previous attempt.
func (a *adversary) nextAttempt(keys []string) {
	a.checkResolved()
	a.require(patient, a.waited || !a.blocked(), "a wait before the next attempt")
	a.require(resolves, sameSet(keys, a.left), "a request for the remaining keys: "+list(a.left))
	a.attempt++
	a.left = nil
	a.met = nil
	a.resolved = 0
	a.waited = false
}

// checkResolved checks that the client has asked for the status of every transaction it encountered
// and has removed the locks of those that have ended.
func (a *adversary) checkResolved() {
	for _, m := range a.met {
		if !m.checked || m.toEnd {
			want := fmt.Sprintf("transaction %d is checked first, then resolved on %s unless it is alive",
				m.startTS, list(m.keys))
			a.require(resolves, false, want)
		}
	}
}

// lock draws another transaction's lock on a key and adds it to a.met. In a small case, the
// transaction's start timestamp is drawn from starts. The result is nil if that transaction is in
// a.passed, which means that the client's read ignores its locks. The second byte of the lock's
// primary holds the lock's kind, so that CheckStatus can tell which lock a request refers to.
func (a *adversary) lock(key string, starts ...uint64) *txn.KeyIsLockedError {
	start := explain.Pick(a.c, starts...)
	if a.c.Large() { // few transactions with many locks each, or many with few
		transactions := 1
		if start%2 == 1 {
			transactions += a.size.keys
		}
		start = uint64(100 + a.attempt + a.c.IntN(transactions))
	}
	if slices.Contains(a.passed, start) {
		return nil
	}

	kind := explain.Pick(a.c, mvcc.KindPut, mvcc.KindPut, mvcc.KindDelete, mvcc.KindPessimistic)
	// A pessimistic lock never blocks a read, and it would end a large commit after the first few
	// attempts.
	isRead := a.readTS > 0
	retriesLargeCommit := a.c.Large() && a.attempt > 0
	if kind == mvcc.KindPessimistic && (isRead || retriesLargeCommit) {
		kind = mvcc.KindPut
	}
	a.Logf("  -> %.3s has a lock (%v) from transaction %d", key, kind, start)

	at := slices.IndexFunc(a.met, func(m *met) bool { return m.startTS == start && m.kind == kind })
	if at < 0 {
		at = len(a.met)
		a.met = append(a.met, &met{startTS: start, kind: kind})
	}
	a.met[at].keys = append(a.met[at].keys, key)
	return &txn.KeyIsLockedError{
		Key:  []byte(key),
		Lock: mvcc.Lock{Kind: kind, Primary: []byte{'p', byte(kind)}, StartTS: start, TTL: 3000},
	}
}

// CheckStatus checks the request and draws the other transaction's state.
func (a *adversary) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	a.call("check transaction %d for a read at %d, now %d", req.StartTS, req.CallerStartTS, req.CurrentTS)
	at := slices.IndexFunc(a.met, func(m *met) bool {
		return m.startTS == req.StartTS && byte(m.kind) == req.Primary[1] && !m.checked
	})
	a.require(resolves, at >= 0, "one check per transaction and lock kind")
	a.require(resolves, req.CallerStartTS == a.readTS, fmt.Sprint("a check for a read at ", a.readTS))
	a.require(patient, a.resolved > 0 && req.CurrentTS == a.resolved,
		"now is a timestamp taken after encountering the locks")
	m := a.met[at]
	m.checked = true
	if err := a.fail(20); err != nil {
		return txn.Status{}, err
	}

	// These responses mean that the transaction is still running. Only a read can push it, that is,
	// force it to commit above the read's timestamp.
	answer := explain.Pick(a.c, "rolled back", "committed", "committed late", "expired", "alive", "unknown", "pushed")
	switch {
	case answer == "unknown":
		a.Logf("  -> TxnNotFoundError")
		m.blocks = true
		return txn.Status{}, fmt.Errorf("store 1: %w", &txn.TxnNotFoundError{StartTS: m.startTS})
	case answer == "pushed" && a.readTS > 0:
		a.Logf("  -> MinCommitTSPushed")
		a.passed = append(a.passed, m.startTS)
		return txn.Status{
			Action: txn.MinCommitTSPushed,
			Lock:   explain.Pick(a.c, &mvcc.Lock{StartTS: m.startTS, TTL: 3000}, nil),
		}, nil
	case answer == "alive", answer == "pushed":
		a.Logf("  -> alive")
		m.blocks = true
		return txn.Status{Lock: &mvcc.Lock{StartTS: m.startTS, TTL: 3000}}, nil
	}

	// All other responses mean that the transaction has ended, and the client must remove its
	// locks.
	var status txn.Status
	switch answer {
	case "committed":
		status.CommitTS = m.startTS + 1
	case "committed late":
		status.CommitTS = m.startTS + 100
	case "expired":
		status.Action = txn.TTLExpireRollback
	}
	m.toEnd = true
	m.commitTS = status.CommitTS
	a.Logf("  -> %s, commit timestamp %d", answer, m.commitTS)
	return status, nil
}

// Resolve checks that the client commits or rolls back prewritten locks according to what
// CheckStatus reported.
func (a *adversary) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	a.call("end transaction %d on %s at %d", startTS, list(names(keys)), commitTS)
	return a.end(keys, startTS, func(m *met) bool { return m.kind != mvcc.KindPessimistic && m.commitTS == commitTS })
}

// UnlockKeys checks that the client removes pessimistic locks left by a transaction that has ended.
func (a *adversary) UnlockKeys(_ context.Context, keys [][]byte, startTS, _ uint64) error {
	a.call("unlock %s for transaction %d", list(names(keys)), startTS)
	return a.end(keys, startTS, func(m *met) bool { return m.kind == mvcc.KindPessimistic })
}

// end checks that keys are exactly the keys of one entry in a.met whose transaction has ended.
// fitsCall reports whether the client's call is the right one for an entry.
func (a *adversary) end(keys [][]byte, startTS uint64, fitsCall func(*met) bool) error {
	at := slices.IndexFunc(a.met, func(m *met) bool {
		return m.startTS == startTS && m.toEnd && fitsCall(m) && sameSet(m.keys, names(keys))
	})
	a.require(patient, at >= 0, "locks the client encountered are resolved according to their transaction's status")
	a.met[at].toEnd = false
	return a.fail(20)
}

// Wait checks that the client has a reason to wait: either a live transaction is blocking it, or
// timestamps have not yet reached its minimum commit timestamp.
func (a *adversary) Wait(_ context.Context, attempt int) error {
	a.call("wait, attempt %d", attempt)
	if len(a.met) == 0 {
		a.require(patient, len(a.left) == 0 && a.now < a.minCommitTS, "no wait without a reason")
		a.now += 20 // timestamps advance during the wait
		return a.fail(10)
	}
	a.checkResolved()
	a.require(patient, !a.waited && a.blocked(), "one wait, and only for a live transaction")
	a.require(patient, attempt == a.attempt, fmt.Sprint("a wait for attempt ", a.attempt))
	a.waited = true
	return a.fail(4)
}

// BatchGet checks a read and draws a response for each key. The pairs are returned in random order,
// and one of them may carry an error.
func (a *adversary) BatchGet(_ context.Context, keys [][]byte, read txn.Read) (pairs []txn.Pair, _ error) {
	a.call("get %s at %d, past the locks of %d", list(names(keys)), read.TS, read.Resolved)
	a.nextAttempt(names(keys))
	a.require(ownWrites, read.TS == a.readTS && !read.IgnoreLocks,
		fmt.Sprint("a read at ", a.readTS, " that sees locks"))
	a.require(patient, sameSet(read.Resolved, a.passed), fmt.Sprint("a read past the locks of ", a.passed))
	a.mayFail = true
	if err := a.fail(20); err != nil {
		return nil, err
	}

	for _, key := range sortedSet(names(keys)) {
		pair := txn.Pair{Key: []byte(key)}
		answer := explain.Pick(a.c, "no value", "value", "empty value", "lock", "lock", "lock")
		// A large case overrides the response so that the client encounters many locks or retries
		// often.
		firstOfLargeRead := a.attempt == 0 && a.size.keys > 0
		mustRetry := a.attempt < a.size.attempts
		if mustRetry || (firstOfLargeRead && answer != "no value") {
			answer = "lock"
		}
		switch answer {
		case "no value":
			continue
		case "value", "empty value":
			a.values[key] = ""
			if answer == "value" {
				a.values[key] = "of " + key
			}
			pair.Value = []byte(a.values[key])
			a.Logf("  -> %s=%s", key, pair.Value)
		default:
			locked := a.lock(key, 7, 8) // both transactions are older than the client's
			if locked == nil {
				continue
			}
			pair.Err = fmt.Errorf("store 1: %w", locked)
			a.left = append(a.left, key)
		}
		pairs = slices.Insert(pairs, a.c.IntN(len(pairs)+1), pair)
	}

	if len(pairs) > 0 {
		pair := &pairs[a.c.IntN(len(pairs))]
		if err := a.fail(25); err != nil {
			a.Logf("     in the pair for %s", pair.Key)
			pair.Value, pair.Err = nil, err
		}
	}
	return pairs, nil
}

// LockKeys always succeeds.
func (a *adversary) LockKeys(_ context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	a.call("lock %.3s", req.Primary)
	return make([]txn.LockedKey, len(req.Keys)), nil
}

// Prewrite checks a prewrite and draws a response for each region that its keys are in.
func (a *adversary) Prewrite(_ context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	byRegion := map[byte][]txn.Mutation{}
	var keys []string
	for _, m := range req.Mutations {
		keys = append(keys, string(m.Key))
		byRegion[m.Key[0]] = append(byRegion[m.Key[0]], m)
	}
	a.call("prewrite %s, async %v, one phase %v, min commit timestamp %d",
		list(keys), req.AsyncCommit, req.OnePC, req.MinCommitTS)
	a.checkPrewrite(req, keys)

	result.Unanswered = a.c.OneIn(4 * (1 + a.size.attempts))
	if result.Unanswered {
		a.Logf("  -> %s", lostPrewrite)
		a.unanswered = true
		a.locked = slices.Clone(a.keys)
	}

	regions := slices.Sorted(maps.Keys(byRegion))
	if a.c.OneIn(2) {
		slices.Reverse(regions)
	}
	for _, region := range regions {
		if err == nil { // only one region fails; the others still receive their parts
			conflict := &txn.WriteConflictError{
				StartTS: a.startTS, Key: []byte{region}, ConflictStartTS: 98, ConflictCommitTS: 99,
			}
			lockLost := &txn.PessimisticLockNotFoundError{StartTS: a.startTS, Key: []byte{region}}
			err = a.fail(8, conflict, lockLost, context.DeadlineExceeded)
			if err != nil {
				continue
			}
		}
		result.Parts = append(result.Parts, a.prewritePart(req, byRegion[region]))
	}

	// Record what the client must do next. If it isn't allowed to wait for a lock, it must return a
	// conflict. Before that, a fast commit with an unanswered request must call
	// CheckSecondaryLocks.
	a.fresh = 0
	a.allPrewritten = err == nil && len(a.left) == 0
	a.mustFence = false
	if err == nil && slices.ContainsFunc(a.met, a.forbidsWait) {
		a.mustFence = a.unanswered && a.async
		if !a.mustFence {
			a.failure = errMayNotWait
		}
	}
	return result, err
}

// checkPrewrite checks that a prewrite has the right keys, mode and timestamp.
func (a *adversary) checkPrewrite(req txn.PrewriteRequest, keys []string) {
	a.require(primaryFirst, len(a.left) > 0 && len(keys) == len(a.left),
		"one prewrite per remaining key: "+list(a.left))
	a.nextAttempt(keys)
	a.require(fast, req.AsyncCommit == a.async, fmt.Sprint("async ", a.async))
	if a.attempt == 0 && a.async {
		a.require(fast, req.OnePC == a.onePhase, fmt.Sprint("one phase ", a.onePhase))
		a.require(later, a.fresh > 0 && req.MinCommitTS >= a.fresh,
			"a fast commit begins with a new timestamp and commits at or after it")
		a.minCommitTS, a.firstTS = a.fresh, a.fresh
	}
	a.require(fast, a.async || !req.OnePC, "no one-phase commit without async commit")
	a.require(later, !a.async || req.MinCommitTS >= a.firstTS, "a retried prewrite keeps the new timestamp")
}

// forbidsWait reports whether checkWait refuses to wait for a lock.
func (a *adversary) forbidsWait(m *met) bool {
	if m.kind == mvcc.KindPessimistic {
		return a.attempt > 0
	}
	return m.startTS > a.startTS
}

// CheckSecondaryLocks is how checkWait stops an unanswered copy of a prewrite. It draws whether
// that copy has already locked the key.
func (a *adversary) CheckSecondaryLocks(_ context.Context, keys [][]byte, _ uint64) (txn.SecondaryStatus, error) {
	a.call("checkWait looks for its own lock on %s", list(names(keys)))
	a.require(fast, a.mustFence, "c.unanswered and c.async are up to date before checkWait")
	a.mustFence = false
	if a.c.OneIn(2) {
		a.Logf("  -> the copy has locked it")
		return txn.SecondaryStatus{Locks: []*txn.KeyIsLockedError{{Key: keys[0]}}}, nil
	}
	a.Logf("  -> rolled back")
	a.failure = errMayNotWait
	return txn.SecondaryStatus{}, nil
}

// prewritePart draws one region's response to a prewrite. The region encounters other transactions'
// locks, commits in one phase, agrees to an async commit, or prewrites for a two-phase commit.
func (a *adversary) prewritePart(req txn.PrewriteRequest, mutations []txn.Mutation) percolator.Part {
	part := percolator.Part{Mutations: mutations}
	var keys []string
	for _, m := range mutations {
		keys = append(keys, string(m.Key))
		// The first attempt of a large commit encounters locks in every second region.
		crowded := a.attempt == 0 && a.size.keys > 0 && m.Key[0]%2 == 0
		if a.seldom(3) || a.attempt < a.size.attempts || crowded {
			// Transactions 7 and 8 are older than the client's, and 50 is younger.
			part.Locked = append(part.Locked, a.lock(string(m.Key), 7, 8, 7, 50))
		}
	}

	ts := req.MinCommitTS + explain.Pick[uint64](a.c, 0, 1, 5)
	agrees := !a.seldom(5) // whether the store agrees to a fast commit
	switch {
	case len(part.Locked) > 0:
		a.left = append(a.left, keys...)
		return part
	case agrees && percolator.PrewritePart(req, mutations).OnePC:
		a.Logf("  -> committed at %d", ts)
		part.OnePCCommitTS = ts
		a.commitTS = ts
		a.locked = nil
		return part
	case agrees && req.AsyncCommit:
		a.Logf("  -> %s prewritten, commits at %d", list(keys), ts)
		part.MinCommitTS = ts
		a.minCommitTS = max(a.minCommitTS, ts)
	default:
		a.Logf("  -> %s prewritten for two-phase commit", list(keys))
		a.async = false
	}
	a.locked = append(a.locked, keys...)
	return part
}

// CommitPrimary checks the request to commit the primary and draws the response: the commit
// timestamp is too early, the call fails, or the keys in the primary's region are committed.
func (a *adversary) CommitPrimary(_ context.Context, keys [][]byte, startTS, commitTS uint64) (rest [][]byte, _ error) {
	a.call("commit the primary: %s at %d", list(names(keys)), commitTS)
	rightKeys := sameSet(names(keys), a.keys) && string(keys[0]) == a.keys[0]
	a.require(primaryFirst, len(a.left) == 0 && startTS == a.startTS && rightKeys,
		"all keys are prewritten, and then passed with the primary first")
	a.require(fast, a.commitTS == 0 && !a.async, "no second phase, because the transaction is committed")
	a.require(later, commitTS == a.fresh && commitTS >= a.minCommitTS,
		fmt.Sprint("a new timestamp of at least ", a.minCommitTS))
	a.fresh = 0

	if a.c.OneIn(3) || a.tooEarly < a.size.attempts {
		a.tooEarly++
		a.minCommitTS = commitTS + explain.Pick[uint64](a.c, 1, 10)
		a.Logf("  -> CommitTSExpiredError, at least %d", a.minCommitTS)
		return nil, fmt.Errorf("store 1: %w",
			&txn.CommitTSExpiredError{StartTS: startTS, Key: keys[0], CommitTS: commitTS, MinCommitTS: a.minCommitTS})
	}

	noLock := &txn.TxnLockNotFoundError{StartTS: startTS, Key: keys[0]}
	err := a.fail(3, noLock, &txn.TooOldError{StartTS: startTS, SafePoint: startTS + 1}, context.Canceled)
	if err != nil {
		if !isRefusal(err) {
			a.Logf("  -> %s", lostCommit)
		}
		a.primaryFailed = true
		return nil, err
	}
	rest = slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return key[0] == keys[0][0] })
	a.commitTS, a.locked = commitTS, names(rest)
	return rest, nil
}

// checkOutcome checks the results of the client's Commit against the adversary's responses.
func (a *adversary) checkOutcome(commitTS uint64, err error) {
	if err == nil {
		if a.commitTS == 0 && a.async && len(a.left) == 0 {
			a.commitTS = a.minCommitTS
		}
		a.require(honest, a.commitTS > 0, "Commit continues, because the transaction is not committed yet")
		a.require(later, commitTS == a.commitTS, fmt.Sprint("the commit timestamp ", a.commitTS))
		return
	}

	// The outcome is unknown in two cases: a fast commit's unanswered prewrite may still arrive
	// (unless a conflict rules that out), or committing the primary failed without being rejected.
	conflicted := errors.As(a.failure, new(*txn.WriteConflictError))
	mayArrive := a.async && a.unanswered && !a.allPrewritten && !conflicted
	commitIsLost := a.primaryFailed && !isRefusal(a.failure)

	mayBeCommitted := mayArrive || commitIsLost
	if errors.Is(err, percolator.ErrUndetermined) {
		a.require(honest, mayBeCommitted, "no ErrUndetermined: the transaction can't commit")
	} else {
		a.require(honest, !mayBeCommitted, "ErrUndetermined: the transaction may be committed")
	}
}

// Commit checks the request to commit the keys that are still locked after the transaction has
// committed.
func (a *adversary) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	a.call("commit %s at %d", list(names(keys)), commitTS)
	a.require(primaryFirst, a.outcome == "committed" && startTS == a.startTS && commitTS == a.commitTS,
		"only Finish commits the other keys of a committed transaction, at its commit timestamp")
	for _, key := range names(keys) {
		a.require(fast, slices.Contains(a.locked, key), "only keys that are still locked are committed")
	}
	return a.release(keys)
}

// Rollback checks that the client rolls back only after its Commit has definitely failed.
func (a *adversary) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	a.call("roll back %s", list(names(keys)))
	a.require(honest, a.outcome == "rolled back" && startTS == a.startTS,
		"only Finish rolls back, and only if the transaction can't commit")
	return a.release(keys)
}

// release removes keys from a.locked.
func (a *adversary) release(keys [][]byte) error {
	a.locked = slices.DeleteFunc(a.locked, func(key string) bool { return slices.Contains(names(keys), key) })
	return nil
}
