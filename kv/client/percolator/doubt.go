// A fast commit (async, or in one phase) is committed as soon as all its keys are prewritten. So if
// a prewrite gets no response, commit.run returns ErrUndetermined. This file recognizes two cases
// in which the outcome is known after all. Some key was certainly never prewritten. Or the commit
// is not async, and was divided into several requests, none of which asked for one phase.

package percolator

import (
	"context"
	"errors"

	"tinykv/kv/txn"
)

// watchedCluster is the Cluster of a commit. It remembers which keys the prewrites may have locked.
type watchedCluster struct {
	Cluster
	reached  map[string]bool // the keys that a prewrite has locked, or may have locked
	named    bool            // the cluster has reported UnansweredKeys, so reached is complete
	decisive bool            // a request that commits the transaction by itself may have reached a store
}

// Prewrite implements Cluster.
func (w *watchedCluster) Prewrite(ctx context.Context, req txn.PrewriteRequest) (Prewritten, error) {
	result, err := w.Cluster.Prewrite(ctx, req)
	for _, part := range result.Parts {
		if len(part.Locked) > 0 {
			continue // a blocked part has locked none of its keys
		}
		w.decisive = w.decisive || part.OnePCCommitTS > 0
		for _, m := range part.Mutations {
			w.reached[string(m.Key)] = true
		}
	}
	for _, keys := range result.UnansweredKeys {
		w.named = true
		if req.OnePC && len(keys) == len(req.Mutations) { // see PrewritePart
			w.decisive = true
		}
		for _, key := range keys {
			w.reached[string(key)] = true
		}
	}
	return result, err
}

// CommitPrimary implements Cluster.
func (w *watchedCluster) CommitPrimary(ctx context.Context, keys [][]byte, startTS, commitTS uint64) ([][]byte, error) {
	w.decisive = true
	return w.Cluster.CommitPrimary(ctx, keys, startTS, commitTS)
}

// mayHaveCommitted reports whether the requests so far may commit the transaction with these keys.
// The argument async says whether the locks on all keys would be an async commit.
func (w *watchedCluster) mayHaveCommitted(keys [][]byte, async bool) bool {
	if w.decisive || !w.named { // an unanswered request that is not named may have had all keys
		return true
	}
	for _, key := range keys {
		if !w.reached[string(key)] {
			return false
		}
	}
	return async
}

// withoutDoubt removes ErrUndetermined from an error of commit.run. Such an error wraps both
// ErrUndetermined and a cause, and the result wraps only the cause.
func withoutDoubt(err error) error {
	both, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return err
	}
	var causes []error
	for _, cause := range both.Unwrap() {
		if cause != ErrUndetermined {
			causes = append(causes, cause)
		}
	}
	return errors.Join(causes...)
}
