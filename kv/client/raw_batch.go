// The raw API for multiple keys.

package client

import (
	"bytes"
	"context"
	"fmt"

	"tinykv/internal/wording"
	"tinykv/proto/kvrpcpb"
)

// BatchGet returns the values of keys, in the same order. The result is nil for a key with no
// value; an empty value is non-nil. Each region, and each part of a large batch, is read at a
// different time.
func (r Raw) BatchGet(ctx context.Context, keys [][]byte) ([][]byte, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := fmt.Sprintf("get %d keys", len(keys))
	found := map[string][]byte{}
	get := job[[]byte]{
		what:   what,
		effect: reads,
		key:    self,
		size:   length,
		build: func(keys [][]byte) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request {
				return rawBatchGet(&kvrpcpb.RawBatchGetRequest{Context: kv, Keys: keys, Cf: r.cf})
			}
		},
		done: func(_ [][]byte, res Response) error {
			for _, p := range res.(*kvrpcpb.RawBatchGetResponse).GetPairs() {
				if err := keyError(p.GetError()); err != nil {
					return err
				}
				found[string(p.GetKey())] = nonNil(p.GetValue())
			}
			return nil
		},
	}
	if err := run(ctx, r.c, get, distinct(keys, self)); err != nil {
		return nil, err
	}
	return valuesOf(keys, found), nil
}

// valuesOf returns the values of keys, in the same order, with nil for any key not in found. If a
// key is listed twice, the second value is a copy, so the caller may modify either one.
func valuesOf(keys [][]byte, found map[string][]byte) [][]byte {
	values := make([][]byte, len(keys))
	seen := make(map[string]bool, len(keys))
	for i, key := range keys {
		values[i] = found[string(key)]
		if seen[string(key)] {
			values[i] = bytes.Clone(values[i])
		}
		seen[string(key)] = true
	}
	return values
}

// BatchPut writes pairs. If several pairs have the same key, the last one wins. It sends requests
// of at most 512 pairs or 1 MiB to each region. Each request is atomic, but the call as a whole is
// not.
func (r Raw) BatchPut(ctx context.Context, pairs []Pair) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := fmt.Sprintf("put %d pairs", len(pairs))
	for _, p := range pairs {
		if _, err := ttlSeconds(p.TTL); err != nil {
			return fmt.Errorf("%s: key %s: %w", what, wording.Key(p.Key), err)
		}
	}
	put := job[Pair]{
		what:   what,
		effect: writes,
		key:    keyOf,
		size:   func(p Pair) int { return len(p.Key) + len(p.Value) },
		build: func(pairs []Pair) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request { return rawBatchPut(batchPut(kv, r.cf, pairs)) }
		},
		done: func(_ []Pair, res Response) error { return textError(res.(*kvrpcpb.RawBatchPutResponse).GetError()) },
	}
	return run(ctx, r.c, put, distinct(pairs, keyOf))
}

// batchPut builds the message that writes pairs. The message has one time to live per pair, or none
// at all if no pair expires.
func batchPut(kv *kvrpcpb.Context, cf string, pairs []Pair) *kvrpcpb.RawBatchPutRequest {
	req := &kvrpcpb.RawBatchPutRequest{Context: kv, Cf: cf}
	hasTTL := false
	for _, p := range pairs {
		seconds, _ := ttlSeconds(p.TTL) // already validated by BatchPut
		hasTTL = hasTTL || seconds > 0
		req.Pairs = append(req.Pairs, &kvrpcpb.KvPair{Key: p.Key, Value: p.Value})
		req.Ttls = append(req.Ttls, seconds)
	}
	if !hasTTL {
		req.Ttls = nil
	}
	return req
}

// BatchDelete removes keys. It splits them into requests as BatchPut does.
func (r Raw) BatchDelete(ctx context.Context, keys [][]byte) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	remove := job[[]byte]{
		what:   fmt.Sprintf("delete %d keys", len(keys)),
		effect: writes,
		key:    self,
		size:   length,
		build: func(keys [][]byte) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request {
				return rawBatchDelete(&kvrpcpb.RawBatchDeleteRequest{Context: kv, Keys: keys, Cf: r.cf})
			}
		},
		done: func(_ [][]byte, res Response) error {
			return textError(res.(*kvrpcpb.RawBatchDeleteResponse).GetError())
		},
	}
	return run(ctx, r.c, remove, distinct(keys, self))
}

// These functions serve as job.key and job.size.

func self(key []byte) []byte { return key }
func length(key []byte) int  { return len(key) }
func keyOf(p Pair) []byte    { return p.Key }

// distinct returns items without duplicates. If several items have the same key, it keeps the last.
func distinct[T any](items []T, key func(T) []byte) []T {
	last := make(map[string]int, len(items))
	for i, item := range items {
		last[string(key(item))] = i
	}
	kept := make([]T, 0, len(last))
	for i, item := range items {
		if last[string(key(item))] == i {
			kept = append(kept, item)
		}
	}
	return kept
}

// keyError returns the error carried by a pair in a response, or nil.
func keyError(e *kvrpcpb.KeyError) error {
	switch {
	case e == nil:
		return nil
	case e.GetAbort() != "":
		return textError(e.GetAbort())
	}
	return textError(e.String())
}
