// Transactions in a measurement.

package sim

import (
	"context"
	"fmt"
	"slices"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// insert commits a transaction that writes new keys.
func (m *meter) insert(t *transactor) {
	err := m.transact(t, func(core *percolator.Transaction) ([][]byte, error) {
		// The start timestamp makes the keys unique, so transactions never conflict.
		return m.txnKeys(t, func() uint64 { return core.TS }), nil
	})
	m.mustSucceed(t, err)
}

// update reads and writes hot keys until a transaction commits.
func (m *meter) update(t *transactor) {
	keys := m.txnKeys(t, func() uint64 { return t.rnd.Uint64N(uint64(m.HotKeys)) })
	for {
		err := m.transact(t, func(core *percolator.Transaction) ([][]byte, error) {
			_, err := core.BatchGet(context.Background(), keys)
			return keys, err
		})
		conflict := isError[*txn.WriteConflictError](err) || isError[*txn.TxnLockNotFoundError](err)
		if !conflict {
			m.mustSucceed(t, err)
			return
		}
		m.result.Aborts++
	}
}

// txnKeys returns the keys for a transaction. Each ends with a value returned by number.
func (m *meter) txnKeys(t *transactor, number func() uint64) (keys [][]byte) {
	count := 2
	if m.Keys == OwnKeys {
		count = m.Regions
	}
	var chosen []int
	for i := range count {
		key := m.chooseKey(t, i)
		for slices.Contains(chosen, key) {
			key = m.chooseKey(t, i)
		}
		chosen = append(chosen, key)
		keys = append(keys, fmt.Appendf(nil, "%s %d", m.c.keyspace.name(key), number()))
	}
	return keys
}

// transact runs a transaction that writes the keys returned by prepare. As in a real client, the
// remaining locks are released in the background.
func (m *meter) transact(t *transactor, prepare func(*percolator.Transaction) ([][]byte, error)) error {
	ctx := context.Background()
	core, err := percolator.Begin(ctx, t.cluster)
	if err != nil {
		return err
	}
	keys, err := prepare(core)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := core.Set(key, make([]byte, max(1, m.ValueBytes))); err != nil {
			return err
		}
	}
	_, err = core.Commit(ctx, m.Commit)
	if err == nil {
		m.note(Clients, "committed")
	}
	if core.Unfinished() && !t.stopped {
		m.spawn(func(background *transactor) {
			background.number = t.number // its requests belong to the same client
			core.Cluster = background.cluster
			m.mustSucceed(background, core.Finish(ctx))
		})
	}
	return err
}

func (m *meter) mustSucceed(t *transactor, err error) {
	if err != nil && !t.stopped { // a stopped client's error is meaningless
		m.c.fail("liveness", "a transaction fails without a conflict: %v", err)
	}
}
