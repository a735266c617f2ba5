// How commands become a transaction. Both of this program's lessons are here: latches for hot keys,
// and locks to prevent write skew.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"tinykv/examples/internal/front"
	"tinykv/kv/client"
)

const (
	latchCount = 4096
	// maxKeyBytes is the cluster's key size limit.
	maxKeyBytes = 8 << 10
)

var (
	errKeyTooLarge   = errors.New("a key, field or member is too long: the limit is about 8 KiB")
	errReplyTooLarge = fmt.Errorf("the reply exceeds %d MiB: read the data in parts", maxReplyBytes>>20)
)

// server is one front.
type server struct {
	client  *client.Client
	latches [latchCount]chan struct{} // indexed by key hash; a latch is held while its channel is full
	config  sync.Map                  // settings changed by CONFIG SET
	swept   sweepPosition             // used only by Sweep
	shape   treeShape
}

func newServer(c *client.Client) *server {
	s := &server{client: c, shape: defaultShape}
	for i := range s.latches {
		s.latches[i] = make(chan struct{}, 1)
	}
	return s
}

// execute runs commands atomically and returns their replies. Errors: any error from transact,
// errWatchedKeyChanged.
func (s *session) execute(
	ctx context.Context, requests []request, watched map[string]watch,
) (replies []reply, err error) {
	var latched []string
	local := len(watched) == 0 // whether the commands can run without the cluster
	for _, req := range requests {
		local = local && req.access == noData
		if req.access == writes {
			latched = append(latched, req.keyArgs()...)
		}
	}

	// Each attempt works on a copy of the connection's options, so a SELECT or HELLO takes effect
	// only if the transaction succeeds.
	var changed options
	attempt := func(t *transaction) {
		replies = nil
		changed = s.options
		t.checkWatched(watched)
		for _, req := range requests {
			if !t.usable() {
				return
			}
			answer := t.newCall(&changed).run(req)
			replies = append(replies, answer)
			t.hasRoom(len(answer))
			t.replyBytes += len(answer)
		}
	}
	if local {
		t := &transaction{server: s.server, ctx: ctx}
		attempt(t)
		err = t.err
	} else {
		err = s.server.transact(ctx, latched, attempt)
	}
	if err != nil {
		return nil, err
	}
	s.options = changed
	return replies, nil
}

// transact runs f in a transaction and retries after a conflict. It holds the latches for keys
// throughout.
//
// If n transactions write the same key concurrently, n-1 conflict and restart. With the latch they
// take turns, and each needs one attempt. The latch only saves work: transactions on other fronts
// don't see it and conflict as usual.
func (s *server) transact(ctx context.Context, keys []string, f func(*transaction)) error {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultTimeout)
	defer cancel()
	latches := make([]uint32, len(keys))
	for i, key := range keys {
		latches[i] = crc32.ChecksumIEEE([]byte(key)) % latchCount
	}
	slices.Sort(latches) // all commands take latches in the same order, so they can't deadlock
	for _, i := range slices.Compact(latches) {
		select {
		case s.latches[i] <- struct{}{}:
			defer func() { <-s.latches[i] }()
		case <-ctx.Done():
			return fmt.Errorf("wait for other commands on the key: %w", ctx.Err())
		}
	}
	attempts := 0
	var listedAt int64 // the time at which an earlier attempt listed the keys, or 0
	return s.client.Run(ctx, func(txn *client.Txn) error {
		attempts++
		t := s.newTransaction(ctx, txn)
		t.now = cmp.Or(listedAt, t.now)
		f(t)
		t.saveCounts()
		if t.err != nil {
			return t.err
		}
		if !t.wrote {
			// A read-only transaction needs no locks. But it deletes the expired keys that it
			// finds, as the sweeper does. If each attempt to list the keys found newly expired
			// ones, each could conflict, so the time stands still.
			if t.listed {
				listedAt = t.now
			}
			return nil
		}
		// Snapshot isolation detects only write-write conflicts, so also lock the keys that were
		// read. Without these locks, the blocks "EXISTS x; SET y 1" and "EXISTS y; SET x 1" could
		// both see 0.
		switch {
		case !t.listed:
			return txn.LockAtCommit(t.read...)
		case attempts == 1:
			return txn.LockAtCommit(append(t.read, allGaps()...)...)
		}
		return t.lockPessimistically()
	})
}

// lockPessimistically locks the gaps and every key that the transaction has used, and fails the
// attempt if one has changed since the snapshot. Run holds the locks before it takes the next
// attempt's snapshot, so no key can be created after that snapshot.
//
// LockAtCommit looks for conflicts from the start of the attempt instead. On a busy server, a key
// is always created between that start and the locking of the gaps, so FLUSHDB would never commit.
func (t *transaction) lockPessimistically() error {
	// LockKeys checks only the keys that have been read, and the gaps haven't been.
	if _, err := t.txn.BatchGet(t.ctx, allGaps()); err != nil {
		return err
	}
	return t.txn.LockKeys(t.ctx, slices.Concat(allGaps(), t.read, t.written)...)
}

// failure returns the reply for an error from transact.
func failure(err error) reply {
	if errors.Is(err, client.ErrUndetermined) {
		return errorReply("UNDETERMINED the command may or may not have taken effect; read the data before retrying: " +
			err.Error())
	}
	return errorReply("ERR nothing was written: " + err.Error())
}

// transaction is one attempt to run commands in a client.Txn. After its first error, reads find
// nothing and writes do nothing, so commands don't need to check each one.
type transaction struct {
	server *server
	ctx    context.Context
	txn    *client.Txn
	now    int64 // Unix time in milliseconds

	metas   map[string][]byte // the meta pairs it has read or written; nil means the pair is missing
	read    [][]byte          // keys to lock if it writes
	written [][]byte          // keys it has set or deleted
	listed  bool              // it has listed or counted the keys, so it depends on all gaps
	wrote   bool
	ids     uint32 // how many ids newID has returned
	err     error

	unsavedCounts map[string]keyCounts // by gap key: the changes that saveCounts has yet to write
	replyBytes    int                  // the size of the replies so far
}

func (s *server) newTransaction(ctx context.Context, txn *client.Txn) *transaction {
	return &transaction{
		server:        s,
		ctx:           ctx,
		txn:           txn,
		now:           front.Now(txn),
		metas:         map[string][]byte{},
		unsavedCounts: map[string]keyCounts{},
	}
}

// asUpkeep runs f, whose writes must not depend on the other keys that the transaction has read.
// Such writes don't make the transaction lock those keys.
func (t *transaction) asUpkeep(f func()) {
	wrote := t.wrote
	f()
	t.wrote = wrote
}

// abort records err, unless there was an earlier error. A nil err has no effect.
func (t *transaction) abort(err error) { t.err = cmp.Or(t.err, err) }

// hasRoom is like usable, but first aborts the transaction if one more reply of this size would be
// too much.
func (t *transaction) hasRoom(bytes int) bool {
	if t.replyBytes+bytes > maxReplyBytes {
		t.abort(errReplyTooLarge)
	}
	return t.err == nil
}

// usable reports whether the transaction has had no errors. It first aborts the transaction if its
// time is up or any of the keys is too long.
func (t *transaction) usable(keys ...string) bool {
	t.abort(t.ctx.Err())
	if slices.ContainsFunc(keys, func(key string) bool { return len(key) > maxKeyBytes }) {
		t.abort(errKeyTooLarge)
	}
	return t.err == nil
}

// get returns the values of keys, in order. A missing key yields nil.
func (t *transaction) get(keys ...string) [][]byte {
	if t.usable(keys...) {
		raw := make([][]byte, len(keys))
		for i, key := range keys {
			raw[i] = []byte(key)
		}
		values, err := t.txn.BatchGet(t.ctx, raw)
		if err == nil {
			return values
		}
		t.abort(err)
	}
	return make([][]byte, len(keys))
}

// readMetas reads the given meta pairs into t.metas, skipping those already there.
func (t *transaction) readMetas(keys ...string) {
	keys = slices.DeleteFunc(distinct(keys), func(key string) bool {
		_, known := t.metas[key]
		return known
	})
	for i, value := range t.get(keys...) {
		t.metas[keys[i]] = value
		t.read = append(t.read, []byte(keys[i]))
	}
}

// distinct returns the names in order, without duplicates. A value that is read once for each
// mention of its name could fill the memory.
func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// commitTS returns the commit timestamp of a meta pair, or 0 if there is no such pair.
func (t *transaction) commitTS(key string) uint64 {
	if !t.usable(key) {
		return 0
	}
	_, ts, err := t.txn.GetCommitted(t.ctx, []byte(key))
	t.abort(err)
	t.read = append(t.read, []byte(key))
	return ts
}

// span is the key range from start (inclusive) to end (exclusive).
type span struct{ start, end string }

// withPrefix returns the span of all keys that begin with prefix.
func withPrefix(prefix string) span {
	// The first key after the span is the prefix with its last byte incremented. A trailing 0xff
	// can't be incremented, so it is dropped.
	end := []byte(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return span{prefix, string(end)}
}

// from returns the part of s that begins at key.
func (s span) from(key string) span { return span{max(s.start, key), s.end} }

// direction is the order of a scan.
type direction bool

const (
	ascending  direction = false
	descending direction = true
)

// scan returns up to limit pairs from a span, in direction d.
func (t *transaction) scan(s span, d direction, limit int64) []client.Pair {
	if s.start >= s.end || !t.usable(s.start, s.end) {
		return nil
	}
	opts := client.ScanOptions{Start: []byte(s.start), End: []byte(s.end)}
	if d == descending {
		opts = client.ScanOptions{Start: opts.End, End: opts.Start, Reverse: true}
	}
	pairs, err := t.txn.Scan(t.ctx, opts, int(limit))
	t.abort(err)
	return pairs
}

func (t *transaction) set(key, value string) {
	t.wrote = true
	if t.usable(key) {
		t.written = append(t.written, []byte(key))
		t.abort(t.txn.Set([]byte(key), []byte(value)))
	}
}

func (t *transaction) delete(key string) {
	t.wrote = true
	if t.usable(key) {
		t.written = append(t.written, []byte(key))
		t.abort(t.txn.Delete([]byte(key)))
	}
}
