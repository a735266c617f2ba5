// These tests check the simulation itself. They replace functions from package txn with buggy
// versions, and the simulation must find each bug.

package txntest

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
)

// withoutHistory is a snapshot that hides all write records, so a command sees no earlier commit or
// rollback.
type withoutHistory struct{ engine.Snapshot }

func (s withoutHistory) Get(cf engine.CF, key []byte) ([]byte, error) {
	if cf == engine.Write {
		return nil, engine.ErrNotFound
	}
	return s.Snapshot.Get(cf, key)
}

func (s withoutHistory) Iterator(cf engine.CF, options engine.IterOptions) (engine.Iterator, error) {
	if cf == engine.Write {
		cf = engine.Meta // an empty column family
	}
	return s.Snapshot.Iterator(cf, options)
}

// without returns the batch without the matching operations.
func without(batch *engine.Batch, match func(engine.Op) bool) *engine.Batch {
	if batch == nil {
		return nil
	}
	rest := &engine.Batch{}
	for op := range batch.Ops() {
		if !match(op) {
			rest.Take(op)
		}
	}
	return rest
}

// bugs lists the bugs. apply injects a bug, and invariants lists the invariants it may break first.
var bugs = []struct {
	name       string
	apply      func(*txncluster.Functions)
	invariants []string
}{
	{"reads ignore locks", func(c *txncluster.Functions) {
		c.BatchGet = func(snap engine.Snapshot, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
			read.IgnoreLocks = true
			return txn.BatchGet(snap, keys, read)
		}
	}, []string{"snapshot"}},

	{"scans leave out locked keys", func(c *txncluster.Functions) {
		c.Scan = func(snap engine.Snapshot, options txn.ScanOptions, read txn.Read) ([]txn.Pair, error) {
			pairs, err := txn.Scan(snap, options, read)
			var visible []txn.Pair
			for _, p := range pairs {
				if p.Err == nil {
					visible = append(visible, p)
				}
			}
			return visible, err
		}
	}, []string{"snapshot"}},

	{"prewrite ignores newer versions", func(c *txncluster.Functions) {
		c.Prewrite = func(snap engine.Snapshot, req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
			result, batch, err := txn.Prewrite(snap, req)
			var conflict *txn.WriteConflictError
			if errors.As(err, &conflict) && conflict.Reason == txn.Optimistic {
				return txn.Prewrite(withoutHistory{snap}, req)
			}
			return result, batch, err
		}
	}, []string{"lost update", "overwritten", "errors"}},

	{"prewrite ignores rollbacks", func(c *txncluster.Functions) {
		c.Prewrite = func(snap engine.Snapshot, req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
			result, batch, err := txn.Prewrite(snap, req)
			var conflict *txn.WriteConflictError
			if errors.As(err, &conflict) && conflict.Reason == txn.SelfRolledBack {
				return txn.Prewrite(withoutHistory{snap}, req)
			}
			return result, batch, err
		}
	}, []string{"atomic", "acknowledged", "lost update", "overwritten"}},

	{"a rollback of an unlocked key leaves no record", func(c *txncluster.Functions) {
		c.CheckStatus = func(snap engine.Snapshot, req txn.StatusRequest) (txn.Status, *engine.Batch, error) {
			status, batch, err := txn.CheckStatus(snap, req)
			if status.Action == txn.LockNotExistRollback {
				batch = nil
			}
			return status, batch, err
		}
	}, []string{"atomic", "acknowledged"}},

	{"commit loses all versions but the first", func(c *txncluster.Functions) {
		c.Commit = func(snap engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error) {
			batch, err := txn.Commit(snap, keys, startTS, commitTS)
			versions := 0
			return without(batch, func(op engine.Op) bool {
				if op.CF != engine.Write {
					return false
				}
				versions++
				return versions > 1
			}), err
		}
	}, []string{"atomic", "acknowledged"}},

	{"the minimal commit timestamp is not raised", func(c *txncluster.Functions) {
		c.CheckStatus = func(snap engine.Snapshot, req txn.StatusRequest) (txn.Status, *engine.Batch, error) {
			status, batch, err := txn.CheckStatus(snap, req)
			if status.Action == txn.MinCommitTSPushed {
				batch = nil
			}
			return status, batch, err
		}
	}, []string{"snapshot"}},

	{"a live transaction is rolled back on its secondaries", func(c *txncluster.Functions) {
		c.CheckStatus = func(snap engine.Snapshot, req txn.StatusRequest) (txn.Status, *engine.Batch, error) {
			status, batch, err := txn.CheckStatus(snap, req)
			if status.Action == txn.NoAction {
				status.Lock = nil
			}
			return status, batch, err
		}
	}, []string{"atomic", "acknowledged"}},

	{"an async commit ignores reads", func(c *txncluster.Functions) {
		c.Prewrite = func(snap engine.Snapshot, req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
			req.MaxReadTS = 0
			return txn.Prewrite(snap, req)
		}
	}, []string{"snapshot"}},

	{"an async commit is rolled back like others", func(c *txncluster.Functions) {
		c.CheckStatus = func(snap engine.Snapshot, req txn.StatusRequest) (txn.Status, *engine.Batch, error) {
			req.ForceSyncCommit = true
			return txn.CheckStatus(snap, req)
		}
	}, []string{"acknowledged", "atomic"}},

	{"missing secondaries are not rolled back", func(c *txncluster.Functions) {
		c.CheckSecondaryLocks = func(
			snap engine.Snapshot, keys [][]byte, startTS uint64,
		) (txn.SecondaryStatus, *engine.Batch, error) {
			status, _, err := txn.CheckSecondaryLocks(snap, keys, startTS)
			return status, nil, err
		}
	}, []string{"acknowledged", "atomic"}},

	{"pessimistic locks ignore newer versions", func(c *txncluster.Functions) {
		c.LockKeys = func(snap engine.Snapshot, req txn.LockRequest) ([]txn.LockedKey, *engine.Batch, error) {
			locked, batch, err := txn.LockKeys(snap, req)
			var conflict *txn.WriteConflictError
			if errors.As(err, &conflict) {
				return txn.LockKeys(withoutHistory{snap}, req)
			}
			return locked, batch, err
		}
	}, []string{"lost update", "snapshot"}},

	{"garbage collection removes versions and rollbacks that are needed", func(c *txncluster.Functions) {
		c.CollectGarbage = func(snap engine.Snapshot, keys [][]byte, safePoint uint64) (*engine.Batch, bool, error) {
			return txn.CollectGarbage(snap, keys, safePoint+100*millisecond)
		}
	}, []string{"snapshot", "atomic", "lost update", "acknowledged", "overwritten"}},

	{"locks are never resolved", func(c *txncluster.Functions) {
		c.Resolve = func(engine.Snapshot, [][]byte, map[uint64]uint64) (*engine.Batch, error) { return nil, nil }
		c.ResolveKeys = func(engine.Snapshot, [][]byte, uint64, uint64) (*engine.Batch, error) { return nil, nil }
		c.Commit = func(engine.Snapshot, [][]byte, uint64, uint64) (*engine.Batch, error) { return nil, nil }
		c.Rollback = func(engine.Snapshot, [][]byte, uint64) (*engine.Batch, error) { return nil, nil }
	}, []string{"locks"}},

	{"undocumented error", func(c *txncluster.Functions) {
		c.Commit = func(snap engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error) {
			batch, err := txn.Commit(snap, keys, startTS, commitTS)
			if err != nil {
				err = errors.New("it didn't work")
			}
			return batch, err
		}
	}, []string{"errors"}},
}

// For each bug, one of the first 300 seeds must fail. The first failure must name one of the bug's
// invariants, and its story must mention the transactions named in the failure.
func TestBugsAreFound(t *testing.T) {
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(300) {
				err := Run(seed, Options{CausalCommits: true, injectBug: bug.apply}).Err
				if err == nil {
					continue
				}
				var failure simkit.Failure
				require.ErrorAs(t, err, &failure)
				assert.Contains(t, bug.invariants, failure.Invariant, "seed %d: %v", seed, err)
				withStory := Run(seed, Options{CausalCommits: true, injectBug: bug.apply, LogEvents: true})
				assertStoryHasTheTransactions(t, withStory)
				return
			}
			assert.Fail(t, "no seed has found the bug")
		})
	}
}

func assertStoryHasTheTransactions(t *testing.T, out simkit.Outcome) {
	// A failure identifies a transaction by its start timestamp, as in "transaction 12000+3".
	transactionName := regexp.MustCompile(`transaction ([\d+]+)`)
	for _, match := range transactionName.FindAllStringSubmatch(out.Err.Error(), -1) {
		startTS := match[1]
		assert.Contains(t, strings.Join(out.Story, "\n"), " "+startTS, out.Err)
	}
}
