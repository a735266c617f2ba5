// Tests for two consequences of using badger's transactions: a deleted range must fit in one batch,
// and an open transaction keeps old versions alive.

package stage1a_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
)

// Badger deletes the keys in a range one by one, so it must reject a range with more keys than a
// batch may hold, without applying any part of that batch.
func TestLargeDeleteRange(t *testing.T) {
	suite.TestLargeDeleteRange(t)

	h := suite.Begin(t, enginetest.BatchAtomic)
	const batches, keysPerBatch = 2, 512
	// The 1024 keys alone total just under engine.MaxBatchSize. With engine.OpOverhead per key,
	// they just exceed it.
	padding := strings.Repeat("k", engine.MaxKeySize-engine.OpOverhead)
	key := func(i int) string { return fmt.Sprintf("%04d", i) + padding }
	for batch := range batches {
		var ops []engine.Op
		for i := range keysPerBatch {
			ops = append(ops, enginetest.Put(engine.Lock, key(batch*keysPerBatch+i), ""))
		}
		h.Write(ops...)
	}
	err := h.TryWrite(engine.Buffered,
		enginetest.Put(engine.Write, "a", "new"),
		enginetest.DeleteRange(engine.Lock, "", ""),
		enginetest.Put(engine.Write, "b", "new"),
	)
	if !errors.Is(err, engine.ErrTooLarge) {
		h.Rule = enginetest.ErrorsNamed
		h.Fail("an error matching engine.ErrTooLarge: 1024 keys of nearly 16 KiB, plus engine.OpOverhead each, "+
			"exceed engine.MaxBatchSize", explain.Error(err))
	}

	s := h.Snapshot()
	first, _ := s.Raw.Get(engine.Lock, []byte(key(0)))
	last, _ := s.Raw.Get(engine.Lock, []byte(key(batches*keysPerBatch-1)))
	if first == nil || last == nil {
		h.Fail("the range is unchanged, because Write returned "+err.Error(), "some of its keys were deleted")
	}
	// The puts of "a" and "b" were not applied either.
	s.WantPairs(engine.Write, "", "")
}

// Badger keeps every version that an open transaction may read. The effect is only visible after
// many compactions, so the test inspects the transaction itself.
func TestClosedSnapshotDiscardsItsTransaction(t *testing.T) {
	h := suite.Begin(t, explain.NoRule)
	s := h.Snapshot()
	// The field snapshot.txn.raw is unexported, so reading it requires reflection.
	snapshot := reflect.ValueOf(s.Raw).Elem()
	txn := snapshot.FieldByName("txn").Elem().FieldByName("raw").Elem()
	s.Close()
	if !txn.FieldByName("discarded").Bool() {
		h.Fail("the snapshot's transaction is discarded", "it is still open, so badger can never delete old versions")
	}
}
