// Unresponsive clusters, and clusters under fault injection.

package stage4d_test

import (
	"errors"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/kv/sim"
	"tinykv/kv/sim/txntest"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// TestErrorsOfTheClusterAreReturned fails each call of a commit or a read in turn.
func TestErrorsOfTheClusterAreReturned(t *testing.T) {
	commit := func(mode percolator.Mode) func(*recorder) error {
		return func(r *recorder) error {
			core := r.begin()
			_ = core.Set([]byte("a"), nil)
			_ = core.Set([]byte("b"), nil)
			_, err := core.Commit(r.t.Context(), mode)
			return err
		}
	}
	for what, call := range explain.InOrder(map[string]func(*recorder) error{
		"Commit":                   commit(percolator.TwoPhase),
		"Commit, an async commit,": commit(percolator.AsyncCommit),
		"BatchGet": func(r *recorder) error {
			_, err := percolator.Snapshot{Cluster: r, TS: 20}.BatchGet(r.t.Context(),
				[][]byte{[]byte("a"), []byte("b")})
			return err
		},
	}) {
		firstCall := 2 // Begin makes call 1
		if what == "BatchGet" {
			firstCall = 1
		}
		for failAt := firstCall; ; failAt++ {
			r := newRecorder(t, reported)
			r.failAt = failAt
			r.now = 9 // the locks belong to older transactions

			// The client encounters two locks, so it also has to check, resolve and wait. The first
			// check finds a live transaction, and all later checks find a committed one.
			r.locks = []*txn.KeyIsLockedError{lockOf(7, "a", mvcc.KindPut), lockOf(8, "b", mvcc.KindPut)}
			r.status = func(check int) (txn.Status, error) {
				if check == 1 {
					return txn.Status{Lock: &mvcc.Lock{StartTS: 7, TTL: 3000}}, nil
				}
				return txn.Status{CommitTS: 9}, nil
			}

			err := call(r)
			if len(r.calls) < failAt {
				r.require(failAt > firstCall, what+" calls the cluster", "no call")
				break // the client makes fewer than failAt calls
			}
			r.require(errors.Is(err, errCluster) && len(r.calls) == failAt,
				what+" returns the error from the last call", "%s", explain.Mismatch(err, errCluster))
		}
	}
}

// TestTransactionsOnOneStore runs clients that crash, on a network that drops, duplicates and
// delays messages.
func TestTransactionsOnOneStore(t *testing.T) {
	txntest.RunSeeds(t, txntest.Scenario{
		Seeds:     60,
		Rules:     map[string]string{"": isolated.Headline()},
		MustCover: []string{"commit", "unknown outcome"},
	})
}

// TestTransactionsInACluster runs clients on regions that split and move, while stores crash and
// links fail.
func TestTransactionsInACluster(t *testing.T) {
	rules := map[string]string{"isolation": isolated.Headline(), "locks": cleansUp.Headline()}
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     10,
		Rules:     rules,
		Options:   sim.Options{Transactors: 4, Clients: 1, ExtraStores: 1, MaxRegions: 6, Ticks: 250},
		MustCover: []string{"transaction committed", "transactions conflict", "async commit", "commit in one phase"},
	})
}
