// Whether a fast commit that has failed may still have committed.

package percolator

import (
	"context"
	"errors"
	"slices"

	"tinykv/kv/txn"
)

// watchedCluster is the Cluster of a commit. It remembers which keys the prewrites may have locked.
type watchedCluster struct {
	Cluster
	reached map[string]bool
	named   bool // the cluster has named the keys of an unanswered request
}

// Prewrite implements Cluster.
func (w *watchedCluster) Prewrite(ctx context.Context, req txn.PrewriteRequest) (Prewritten, error) {
	result, err := w.Cluster.Prewrite(ctx, req)
	for _, part := range result.Parts {
		for _, m := range part.Mutations {
			w.reached[string(m.Key)] = w.reached[string(m.Key)] || len(part.Locked) == 0
		}
	}
	for _, key := range result.UnansweredKeys {
		w.reached[string(key)] = true
		w.named = true
	}
	return result, err
}

// mayHaveCommitted reports whether no key is known to lack its prewrite. A transaction commits only
// with all its keys, however many of its other requests are unanswered.
func (w *watchedCluster) mayHaveCommitted(keys [][]byte) bool {
	return !w.named || !slices.ContainsFunc(keys, func(key []byte) bool { return !w.reached[string(key)] })
}

// withoutDoubt returns the cause that an error of commit.run wraps beside ErrUndetermined.
func withoutDoubt(err error) error {
	if both, ok := err.(interface{ Unwrap() []error }); ok {
		undetermined := func(e error) bool { return e == ErrUndetermined }
		return errors.Join(slices.DeleteFunc(slices.Clone(both.Unwrap()), undetermined)...)
	}
	return err
}
