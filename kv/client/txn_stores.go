// txnStores connects package percolator to the real stores and the scheduler. It sends each command
// to the regions that hold its keys. The percolator.Cluster interface documents the commands.

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/client/percolator"
	"tinykv/kv/region"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/proto/kvrpcpb"
	scheduler "tinykv/scheduler/client"
)

// txnStores implements percolator.Cluster.
type txnStores struct{ c *Client }

// Timestamp implements percolator.Cluster.
func (s txnStores) Timestamp(ctx context.Context) (uint64, error) {
	ts, err := s.c.scheduler.Timestamp(ctx)
	if err != nil && s.c.ctx.Err() != nil { // report Close, not an unresponsive scheduler
		err = ErrClosed
	}
	if errors.Is(err, scheduler.ErrOtherCluster) { // a Client never switches clusters
		err = fmt.Errorf("%w; to use the new cluster, restart this program", err)
	}
	return ts.Uint64(), err
}

// Now implements percolator.Cluster.
func (s txnStores) Now() time.Time { return time.Now() }

// Wait implements percolator.Cluster.
func (s txnStores) Wait(ctx context.Context, attempt int) error {
	b := s.c.newBackoff()
	b.attempts[locked] = attempt // each previous attempt doubles the delay
	return s.c.sleep(ctx, b.next(locked, 0))
}

// txnKey returns key in the encoding used for region boundaries.
func txnKey(key []byte) []byte { return memcomparable.Encode(key) }

// onKeys sends a repeatable command to the regions that hold keys. It removes duplicate keys and
// calls build to create a request for each group of keys in one region. It calls done with each
// response that has no key error. startTS identifies the transaction the command is for. The what
// argument names the command in error messages.
func (s txnStores) onKeys(
	ctx context.Context,
	what string,
	startTS uint64,
	keys [][]byte,
	build func(keys [][]byte, kv *kvrpcpb.Context) request,
	done func(Response) error,
) error {
	j := job[[]byte]{
		what:   what,
		effect: repeatable,
		key:    txnKey,
		size:   length,
		build: func(keys [][]byte) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request { return build(keys, kv) }
		},
		done: func(_ [][]byte, res Response) error {
			if err := toTxnError(startTS, keyErrors(res)...); err != nil {
				return err
			}
			reportProgress(ctx)
			return done(res)
		},
	}
	return run(ctx, s.c, j, distinct(keys, self))
}

// nothing is the done argument to onKeys for responses that carry no result.
func nothing(Response) error { return nil }

// BatchGet implements percolator.Cluster.
func (s txnStores) BatchGet(ctx context.Context, keys [][]byte, read txn.Read) (pairs []txn.Pair, err error) {
	what := fmt.Sprintf("get %s", describeKeys(keys))
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		kv.ResolvedLocks = read.Resolved
		kv.CommittedLocks = read.Committed
		return kvBatchGet(&kvrpcpb.BatchGetRequest{
			Context:      kv,
			Keys:         keys,
			Version:      read.TS,
			NeedCommitTs: read.NeedCommitTS,
		})
	}
	done := func(res Response) error {
		pairs = append(pairs, toTxnPairs(res.(*kvrpcpb.BatchGetResponse).GetPairs())...)
		return nil
	}
	err = s.onKeys(ctx, what, read.TS, keys, build, done)
	return pairs, err
}

// Scan implements percolator.Cluster. If the response would be too large, Scan asks for half as
// many pairs.
func (s txnStores) Scan(ctx context.Context, options txn.ScanOptions, read txn.Read) (percolator.Page, error) {
	for {
		page, err := s.scanRegion(ctx, options, read)
		if options.Limit <= 1 || !errors.Is(err, ErrTooLarge) {
			return page, err
		}
		options.Limit /= 2
	}
}

// scanRegion reads one page of up to options.Limit pairs from the region where the scan begins.
func (s txnStores) scanRegion(ctx context.Context, options txn.ScanOptions, read txn.Read) (percolator.Page, error) {
	opts := ScanOptions{Start: options.Start, End: options.End, Reverse: options.Reverse}
	what := "scan from " + wording.Key(options.Start)
	build := func(at regionLocation, kv *kvrpcpb.Context) request {
		keys, _ := userRange(at.Region.Range) // findScan has checked that this succeeds
		return kvScan(&kvrpcpb.ScanRequest{
			Context: kv, StartKey: opts.Start, EndKey: opts.clip(keys), Limit: options.Limit, Version: read.TS,
			KeyOnly: options.KeyOnly, Reverse: options.Reverse,
		})
	}
	res, at, err := s.c.call(ctx, what, reads, s.findScan(opts), build)
	if err == nil {
		err = toTxnError(read.TS, keyErrors(res)...)
	}
	if err != nil {
		return percolator.Page{}, err
	}

	// If the store omitted the values, fail so that Scan asks for a smaller page. Fetching them all
	// would leave the page size unbounded.
	page := percolator.Page{Pairs: toTxnPairs(res.(*kvrpcpb.ScanResponse).GetPairs())}
	for _, pair := range page.Pairs {
		if errors.Is(pair.Err, ErrTooLarge) {
			return percolator.Page{}, pair.Err
		}
	}

	// Determine where the scan continues.
	if n := len(page.Pairs); n >= int(options.Limit) { // the page is full, so the region may have more pairs
		page.Next = opts.after(page.Pairs[n-1].Key)
		page.More = true
		return page, nil
	}
	keys, err := userRange(at.Region.Range)
	page.Next, page.More = opts.nextRegion(keys)
	return page, err
}

// findScan returns a function that locates the region where a scan begins. The function fails if
// userRange can't decode that region's boundaries.
func (s txnStores) findScan(opts ScanOptions) locateFunc {
	start := opts.Start
	if len(start) > 0 {
		start = txnKey(start)
	}
	find := s.c.atKey(start)
	if opts.Reverse {
		find = s.c.beforeKey(start)
	}
	return func(ctx context.Context) (regionLocation, bool, error) {
		at, known, err := find(ctx)
		if err == nil && known {
			_, err = userRange(at.Region.Range)
		}
		return at, known, err
	}
}

// userRange decodes a region's boundaries into user keys, reversing txnKey.
func userRange(r region.Range) (region.Range, error) {
	start, startErr := userBound(r.Start)
	end, endErr := userBound(r.End)
	return region.Range{Start: start, End: end}, cmp.Or(startErr, endErr)
}

// userBound decodes one region boundary. It fails if the region was split at a raw API key, because
// such keys aren't encoded.
func userBound(bound []byte) ([]byte, error) {
	if len(bound) == 0 {
		return nil, nil
	}
	key, rest, err := memcomparable.Decode(bound)
	if err != nil || len(rest) > 0 {
		return nil, fmt.Errorf("%w: a transactional scan can't cross the region boundary at raw key %s",
			ErrRefused, wording.Key(bound))
	}
	return key, nil
}

// Prewrite implements percolator.Cluster.
func (s txnStores) Prewrite(ctx context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	prewrite := job[txn.Mutation]{
		what:         "prewrite " + describeKeysOf(req.Mutations, func(m txn.Mutation) []byte { return m.Key }),
		effect:       repeatable,
		blocksOthers: true,
		key:          func(m txn.Mutation) []byte { return txnKey(m.Key) },
		size:         func(m txn.Mutation) int { return len(m.Key) + len(m.Value) },
		build: func(part []txn.Mutation) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request {
				return kvPrewrite(fromPrewrite(kv, percolator.PrewritePart(req, part)))
			}
		},
		done: func(part []txn.Mutation, res Response) error {
			got := res.(*kvrpcpb.PrewriteResponse)
			// Another transaction's lock is part of the result. Any other error stops the prewrite.
			p := percolator.Part{Mutations: part}
			p.MinCommitTS = got.GetMinCommitTs()
			p.OnePCCommitTS = got.GetOnePcCommitTs()
			for _, e := range got.GetErrors() {
				err := toTxnError(req.StartTS, e)
				var locked *txn.KeyIsLockedError
				if !errors.As(err, &locked) {
					return err
				}
				p.Locked = append(p.Locked, locked)
			}
			result.Parts = append(result.Parts, p)
			return nil
		},
		unanswered: func(part []txn.Mutation) {
			result.Unanswered = true
			for _, m := range part {
				result.UnansweredKeys = append(result.UnansweredKeys, m.Key)
			}
		},
	}
	err = run(ctx, s.c, prewrite, req.Mutations)
	return result, err
}

// CommitPrimary implements percolator.Cluster.
func (s txnStores) CommitPrimary(
	ctx context.Context, keys [][]byte, startTS, commitTS uint64,
) (rest [][]byte, err error) {
	build := func(at regionLocation, kv *kvrpcpb.Context) request {
		// Each attempt recomputes rest, because the region may have changed.
		var here [][]byte
		here, rest = firstGroup(keys, at.Region.Range)
		return kvCommit(&kvrpcpb.CommitRequest{Context: kv, StartVersion: startTS, Keys: here, CommitVersion: commitTS})
	}
	primary := keys[0]
	what := "commit the primary " + wording.Key(primary)
	res, _, err := s.c.call(ctx, what, repeatable, s.c.atKey(txnKey(primary)), build)
	if err == nil {
		err = toTxnError(startTS, keyErrors(res)...)
	}
	return rest, err
}

// firstGroup returns the first keys in a region's range that fit in one request, and the rest.
func firstGroup(keys [][]byte, r region.Range) (group, rest [][]byte) {
	size := 0
	for _, key := range keys {
		hasRoom := len(group) < maxGroupKeys && size < maxGroupBytes
		if hasRoom && r.Contains(txnKey(key)) {
			group = append(group, key)
			size += len(key)
		} else {
			rest = append(rest, key)
		}
	}
	return group, rest
}

// Commit implements percolator.Cluster.
func (s txnStores) Commit(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error {
	what := "commit " + describeKeys(keys)
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		return kvCommit(&kvrpcpb.CommitRequest{Context: kv, StartVersion: startTS, Keys: keys, CommitVersion: commitTS})
	}
	return s.onKeys(ctx, what, startTS, keys, build, nothing)
}

// Rollback implements percolator.Cluster.
func (s txnStores) Rollback(ctx context.Context, keys [][]byte, startTS uint64) error {
	// An invalid key has no lock, and a store would refuse the whole request because of it.
	invalid := func(key []byte) bool { return len(key) == 0 || len(key) > txn.MaxKeySize }
	keys = slices.DeleteFunc(slices.Clone(keys), invalid)

	what := "roll back " + describeKeys(keys)
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		return kvBatchRollback(&kvrpcpb.BatchRollbackRequest{Context: kv, StartVersion: startTS, Keys: keys})
	}
	return s.onKeys(ctx, what, startTS, keys, build, nothing)
}

// Heartbeat implements percolator.Cluster.
func (s txnStores) Heartbeat(ctx context.Context, primary []byte, startTS, ttl uint64) error {
	what := "extend the lock on " + wording.Key(primary)
	build := func(_ [][]byte, kv *kvrpcpb.Context) request {
		return kvTxnHeartBeat(&kvrpcpb.TxnHeartBeatRequest{
			Context: kv, PrimaryLock: primary, StartVersion: startTS, AdviseLockTtl: ttl,
		})
	}
	return s.onKeys(ctx, what, startTS, [][]byte{primary}, build, nothing)
}

// CheckStatus implements percolator.Cluster.
func (s txnStores) CheckStatus(ctx context.Context, req txn.StatusRequest) (status txn.Status, err error) {
	what := fmt.Sprintf("check transaction %d", req.StartTS)
	build := func(_ [][]byte, kv *kvrpcpb.Context) request {
		return kvCheckTxnStatus(&kvrpcpb.CheckTxnStatusRequest{
			Context:                  kv,
			PrimaryKey:               req.Primary,
			LockTs:                   req.StartTS,
			CallerStartTs:            req.CallerStartTS,
			CurrentTs:                req.CurrentTS,
			RollbackIfNotExist:       req.RollbackIfNotExist,
			ForceSyncCommit:          req.ForceSyncCommit,
			ResolvingPessimisticLock: req.ResolvingPessimisticLock,
			VerifyIsPrimary:          req.VerifyIsPrimary,
		})
	}
	done := func(res Response) error {
		got := res.(*kvrpcpb.CheckTxnStatusResponse)
		status = txn.Status{Action: txn.Action(got.GetAction()), CommitTS: got.GetCommitVersion()}
		if l := got.GetLockInfo(); l != nil {
			lock := toLock(l)
			status.Lock = &lock
		}
		return nil
	}
	err = s.onKeys(ctx, what, req.StartTS, [][]byte{req.Primary}, build, done)
	return status, err
}

// CheckSecondaryLocks implements percolator.Cluster.
func (s txnStores) CheckSecondaryLocks(
	ctx context.Context, keys [][]byte, startTS uint64,
) (status txn.SecondaryStatus, err error) {
	what := fmt.Sprintf("check transaction %d", startTS)
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		return kvCheckSecondaryLocks(&kvrpcpb.CheckSecondaryLocksRequest{
			Context:      kv,
			StartVersion: startTS,
			Keys:         keys,
		})
	}
	done := func(res Response) error {
		got := res.(*kvrpcpb.CheckSecondaryLocksResponse)
		status.CommitTS = max(status.CommitTS, got.GetCommitTs())
		for _, l := range got.GetLocks() {
			status.Locks = append(status.Locks, &txn.KeyIsLockedError{Key: l.GetKey(), Lock: toLock(l)})
		}
		return nil
	}
	err = s.onKeys(ctx, what, startTS, keys, build, done)
	return status, err
}

// Resolve implements percolator.Cluster.
func (s txnStores) Resolve(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error {
	what := fmt.Sprintf("end transaction %d", startTS)
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		return kvResolveLock(&kvrpcpb.ResolveLockRequest{
			Context:       kv,
			StartVersion:  startTS,
			CommitVersion: commitTS,
			Keys:          keys,
		})
	}
	return s.onKeys(ctx, what, startTS, keys, build, nothing)
}

// errEnoughValues stops the job in LockKeys early.
var errEnoughValues = errors.New("enough values for one call")

// LockKeys implements percolator.Cluster. It stops once it has more than maxGroupBytes of values.
func (s txnStores) LockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	var values []txn.LockedKey // in the same order as the keys, because the job is ordered
	size := 0
	begun := time.Now()
	lock := job[txn.LockKey]{
		what:    "lock " + describeKeysOf(req.Keys, func(k txn.LockKey) []byte { return k.Key }),
		effect:  repeatable,
		ordered: true,
		key:     func(k txn.LockKey) []byte { return txnKey(k.Key) },
		size:    func(k txn.LockKey) int { return len(k.Key) },
		build: func(part []txn.LockKey) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request {
				// A lock's TTL is measured from the transaction's start, so it must grow while the
				// transaction waits. The store adds the time this request spends in its queue. The
				// client adds the time spent on earlier attempts and earlier parts.
				req := percolator.LockPart(req, part)
				req.TTL += uint64(time.Since(begun).Milliseconds())
				return kvPessimisticLock(fromLockRequest(kv, req, maxLockWait(ctx)))
			}
		},
		done: func(part []txn.LockKey, res Response) error {
			if err := toTxnError(req.StartTS, keyErrors(res)...); err != nil {
				return err
			}
			results := res.(*kvrpcpb.PessimisticLockResponse).GetResults()
			if len(results) != len(part) {
				return fmt.Errorf("%w: %d results for %d locked keys", ErrRefused, len(results), len(part))
			}
			for _, r := range results {
				values = append(values, txn.LockedKey{
					Found: r.GetExistence(), Value: nonNil(r.GetValue()), ConflictTS: r.GetLockedWithConflictTs(),
				})
				size += len(r.GetValue())
			}
			if size > maxGroupBytes {
				return errEnoughValues
			}
			return nil
		},
	}
	if err := run(ctx, s.c, lock, req.Keys); err != nil && !errors.Is(err, errEnoughValues) {
		return nil, err
	}
	return values, nil
}

// maxLockWait returns how long a store may keep a request waiting for a lock. The store must
// respond before ctx ends, because only its response tells the client who holds the lock.
func maxLockWait(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return DefaultTimeout
	}
	return time.Until(deadline) * 3 / 4
}

// UnlockKeys implements percolator.Cluster.
func (s txnStores) UnlockKeys(ctx context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	what := "unlock " + describeKeys(keys)
	build := func(keys [][]byte, kv *kvrpcpb.Context) request {
		return kvPessimisticRollback(&kvrpcpb.PessimisticRollbackRequest{
			Context: kv, StartVersion: startTS, ForUpdateTs: forUpdateTS, Keys: keys,
		})
	}
	return s.onKeys(ctx, what, startTS, keys, build, nothing)
}

// describeKeys describes keys for an error message: it quotes a single key and gives a count for
// several.
func describeKeys(keys [][]byte) string {
	return describeKeysOf(keys, func(key []byte) []byte { return key })
}

// describeKeysOf is like describeKeys but for items that each have a key.
func describeKeysOf[T any](items []T, key func(T) []byte) string {
	if len(items) == 1 {
		return wording.Key(key(items[0]))
	}
	return fmt.Sprintf("%d keys", len(items))
}
