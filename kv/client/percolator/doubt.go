// A fast commit (async or one-phase) is committed as soon as all its keys are prewritten, so if a
// prewrite gets no response, commit.run leaves the outcome unknown. This file detects a case in
// which the outcome is known after all: some key was definitely never prewritten.

package percolator

import (
	"context"

	"tinykv/kv/txn"
)

// watchedCluster is the Cluster that a commit uses. It tracks which keys the prewrites may have
// locked.
type watchedCluster struct {
	Cluster
	reached map[string]bool // keys that a prewrite has locked or may have locked
	named   bool            // the cluster has reported UnansweredKeys, so reached is complete
}

// Prewrite implements Cluster.
func (w *watchedCluster) Prewrite(ctx context.Context, req txn.PrewriteRequest) (Prewritten, error) {
	result, err := w.Cluster.Prewrite(ctx, req)
	for _, part := range result.Parts {
		if len(part.Locked) > 0 {
			continue // a blocked part didn't lock any of its keys
		}
		for _, m := range part.Mutations {
			w.reached[string(m.Key)] = true
		}
	}
	for _, key := range result.UnansweredKeys {
		w.named = true
		w.reached[string(key)] = true
	}
	return result, err
}

// mayHaveCommitted reports whether the prewrites so far may have reached all of these keys. If they
// haven't, the transaction can't commit.
func (w *watchedCluster) mayHaveCommitted(keys [][]byte) bool {
	if !w.named { // an unanswered request whose keys weren't reported may have included every key
		return true
	}
	for _, key := range keys {
		if !w.reached[string(key)] {
			return false
		}
	}
	return true
}
