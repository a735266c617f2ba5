// The clients' side of a commit.

package txntest

import (
	"bytes"
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// commit commits a transaction by one-phase, async or two-phase commit, and records what the client knows about the outcome.
func (c *client) commit(t *transaction) {
	t.primary = t.writes[0].key
	var regions [2][]txn.Mutation
	for _, w := range t.writes {
		m := txn.Mutation{Op: w.op, Key: w.key, Value: t.value()}
		if t.pessimistic {
			m.Check = txn.CheckLock
		}
		regions[region(w.key)] = append(regions[region(w.key)], m)
	}
	fast := txn.FastCommit{AsyncCommit: c.random.IntN(3) == 0}
	if c.random.IntN(5) == 0 {
		fast.MaxCommitTS = t.startTS + uint64(c.random.IntN(20))*millisecond
	}
	if len(regions[0]) == 0 || len(regions[1]) == 0 {
		fast.OnePC = c.random.IntN(3) == 0
	}
	var minCommitTS uint64
	for i := range regions {
		r := (i + c.random.IntN(2)) % 2 // an extra prewrite of a random region, so prewrites are repeated and reordered
		for _, r := range []int{r, i} {
			if len(regions[r]) == 0 {
				continue
			}
			result, err := c.prewrite(t, regions[r], fast)
			switch {
			case err != nil && errors.Is(err, errLost) && (fast.AsyncCommit || fast.OnePC):
				return // the last prewrite may have committed the transaction
			case err != nil:
				c.rollback(t)
				return
			case result.OnePCCommitTS > 0:
				c.cover("one-phase commit")
				t.acknowledged, t.commitTS = committed, result.OnePCCommitTS
				return
			case result.MinCommitTS == 0:
				fast = txn.FastCommit{}
			}
			minCommitTS = max(minCommitTS, result.MinCommitTS)
		}
	}
	if fast.AsyncCommit {
		c.cover("async commit")
		t.acknowledged, t.commitTS = committed, minCommitTS
		_ = c.commitKeys(t, t.keys(), minCommitTS)
		return
	}
	c.commitInTwoPhases(t)
}

// prewrite sends the prewrite of one region until it succeeds or fails for good.
func (c *client) prewrite(t *transaction, mutations []txn.Mutation, fast txn.FastCommit) (result txn.Prewritten, err error) {
	req := txn.PrewriteRequest{
		Mutations: mutations, Primary: t.primary, StartTS: t.startTS, TTL: lockTTL, TxnSize: uint64(len(mutations)),
		MinCommitTS: t.startTS + 1, ForUpdateTS: t.forUpdateTS, FastCommit: fast,
	}
	text := fmt.Sprintf("prewrite %s for %d, async %t, one phase %t", t.text(mutations), t.startTS, fast.AsyncCommit, fast.OnePC)
	for _, w := range t.writes {
		if fast.AsyncCommit && !bytes.Equal(w.key, t.primary) {
			req.Secondaries = append(req.Secondaries, w.key)
		}
	}
	for range 10 {
		err = c.sendUntilReplied(text, t.startTS, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			req := req
			req.MaxReadTS = c.maxReadTS
			result, batch, err = c.Commands.Prewrite(snap, req)
			if len(result.Locked) > 0 {
				err = result.Locked[0]
			}
			return batch, err
		})
		var locked *txn.KeyIsLockedError
		if !errors.As(err, &locked) {
			return result, err
		}
		_ = c.resolve(&txn.Read{}, locked)
	}
	return result, errors.New("the client gives up waiting for a lock")
}

// commitInTwoPhases commits the primary, and then the other keys.
func (c *client) commitInTwoPhases(t *transaction) {
	for range 5 {
		commitTS := c.timestamp()
		err := c.commitKeys(t, [][]byte{t.primary}, commitTS)
		var expired *txn.CommitTSExpiredError
		var missing *txn.TxnLockNotFoundError
		switch {
		case err == nil:
			t.acknowledged, t.commitTS = committed, commitTS
			_ = c.commitKeys(t, t.keys(), commitTS)
			return
		case errors.As(err, &missing):
			t.acknowledged = rolledBack
			return
		case !errors.As(err, &expired):
			return // the outcome is unknown
		}
		c.cover("commit timestamp expired")
	}
}

func (c *client) commitKeys(t *transaction, keys [][]byte, commitTS uint64) error {
	return c.sendUntilReplied(fmt.Sprintf("commit %d at %d on %s", t.startTS, commitTS, keys), t.startTS,
		func(snap engine.Snapshot) (*engine.Batch, error) {
			return c.Commands.Commit(snap, keys, t.startTS, commitTS)
		})
}

// rollback gives up a transaction that isn't committed.
func (c *client) rollback(t *transaction) {
	c.cover("rollback")
	err := c.sendUntilReplied(fmt.Sprintf("roll back %d", t.startTS), t.startTS, func(snap engine.Snapshot) (*engine.Batch, error) {
		return c.Commands.Rollback(snap, t.keys(), t.startTS)
	})
	if err == nil {
		t.acknowledged = rolledBack
	}
}
