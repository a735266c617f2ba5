// A request's reads and writes. After the request's first error, reads find nothing and writes do
// nothing. So a handler doesn't need to check each one: the command fails with that error.

package main

import (
	"context"
	"iter"

	"tinykv/kv/client"
)

// maxTransactionKeys is the cluster's limit on the keys of a transaction.
const maxTransactionKeys = 2_000_000

// transact runs f in a transaction that is not a command's.
func (s *server) transact(ctx context.Context, opts client.RunOptions, f func(*request)) error {
	return s.client.RunWith(ctx, opts, func(txn *client.Txn) error {
		r := &request{arguments: &arguments{}, server: s, ctx: ctx, txn: txn}
		f(r)
		return r.err
	})
}

// takeFailure clears and returns the request's error if it is a commandError, so that the request
// can go on. Any other error comes from the cluster and fails the whole request.
func (r *request) takeFailure() (failure error) {
	if is[*commandError](r.err) {
		failure, r.err = r.err, nil
	}
	return failure
}

func asBytes(keys []string) [][]byte {
	raw := make([][]byte, len(keys))
	for i, key := range keys {
		raw[i] = []byte(key)
	}
	return raw
}

// get returns the values of keys, in order. A missing key yields nil.
func (r *request) get(keys ...string) (values [][]byte) {
	if r.err == nil {
		values, r.err = r.txn.BatchGet(r.ctx, asBytes(keys))
	}
	if r.err != nil {
		return make([][]byte, len(keys))
	}
	return values
}

// scan returns up to limit pairs from a span, in direction d.
func (r *request) scan(s span, d direction, limit int) (pairs []client.Pair) {
	if r.err == nil && !s.isEmpty() {
		pairs, r.err = r.txn.Scan(r.ctx, s.options(d), limit)
	}
	return pairs
}

// all yields the pairs of a span of any size, in direction d.
func (r *request) all(s span, d direction) iter.Seq[client.Pair] {
	return func(yield func(client.Pair) bool) {
		if r.err != nil || s.isEmpty() {
			return
		}
		for pair, err := range r.txn.All(r.ctx, s.options(d)) {
			if r.fail(err); r.err != nil || !yield(pair) {
				return
			}
		}
	}
}

// keys returns the first limit keys of a span, without reading their values.
func (r *request) keys(s span, limit int) (keys []string) {
	opts := s.options(ascending)
	opts.KeyOnly = true
	var pairs []client.Pair
	if r.err == nil {
		pairs, r.err = r.txn.Scan(r.ctx, opts, limit)
	}
	for _, pair := range pairs {
		keys = append(keys, string(pair.Key))
	}
	return keys
}

// set writes a pair, or deletes it if value is empty.
func (r *request) set(key string, value []byte) {
	if r.err == nil && len(value) == 0 {
		r.err = r.txn.Delete([]byte(key))
	} else if r.err == nil {
		r.err = r.txn.Set([]byte(key), value)
	}
}

func (r *request) lockAtCommit(key string) { r.fail(r.txn.LockAtCommit([]byte(key))) }

// lock locks keys now. If the request has read one that has been used since the snapshot, Run
// retries the request and holds the locks before it takes the next snapshot.
func (r *request) lock(keys ...string) {
	if r.err == nil {
		r.err = r.txn.LockKeys(r.ctx, asBytes(keys)...)
	}
}

// deleteKeys deletes the first limit keys in a span, and returns them. It locks them, because a key
// written between the start of this attempt and its snapshot would otherwise be a conflict, and a
// busy collection always has such a key.
func (r *request) deleteKeys(s span, limit int) []string {
	keys := r.keys(s, limit)
	for _, key := range keys {
		r.set(key, nil)
	}
	r.lock(keys...)
	return keys
}
