// Test cases for limits, rejected calls, and sizes.

package enginetest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// unknownCF is not a column family.
const unknownCF = engine.CF(9)

func (suite Suite) TestInvalidBatchErrors(t *testing.T) {
	h := suite.Begin(t, ErrorsNamed)
	good := Put(engine.Default, "good", "1")
	longKey := strings.Repeat("k", engine.MaxKeySize+1)

	// One bad operation makes the engine reject the whole batch.
	for _, c := range []struct {
		bad  engine.Op
		want error
	}{
		{Put(engine.Default, "", "x"), engine.ErrEmptyKey},
		{Delete(engine.Lock, ""), engine.ErrEmptyKey},
		{Put(engine.Default, longKey, "x"), engine.ErrTooLarge},
		{Delete(engine.Default, longKey), engine.ErrTooLarge},
		{DeleteRange(engine.Default, longKey, ""), engine.ErrTooLarge},
		{Put(unknownCF, "k", "x"), engine.ErrUnknownCF},
	} {
		h.WantError(h.TryWrite(engine.Buffered, good, c.bad), c.want)
		s := h.Snapshot()
		s.WantMissing(engine.Default, "good")
		s.WantPairs(engine.Default, "", "")
		s.Close()
	}

	// Each of these values is valid, but together they are five quarters of MaxBatchSize.
	var large []engine.Op
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		large = append(large, Put(engine.Default, key, strings.Repeat("v", engine.MaxBatchSize/4)))
	}
	h.WantError(h.TryWrite(engine.Buffered, large...), engine.ErrTooLarge)
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "")

	// Reads also reject an unknown column family.
	_, err := s.Get(unknownCF, "k")
	h.WantError(err, engine.ErrUnknownCF)
	h.Step("%s.Iterator(%v)", s.name, unknownCF)
	_, err = s.Raw.Iterator(unknownCF, engine.IterOptions{})
	h.WantError(err, engine.ErrUnknownCF)
	s.Close()
	h.Step("ApproximateSize(%v)", unknownCF)
	_, err = h.Engine.ApproximateSize(unknownCF, nil, nil)
	h.WantError(err, engine.ErrUnknownCF)

	if err := h.TryWrite(engine.Synced, good); err != nil {
		h.Fail("no error: an invalid batch does not stop the engine", explain.Error(err))
	}
	h.Snapshot().WantValue(engine.Default, "good", "1")
}

func (suite Suite) TestRejectedBatchChangesNothing(t *testing.T) {
	h := suite.Begin(t, BatchAtomic)
	h.Write(Put(engine.Default, "a", "old"), Put(engine.Default, "r", "old"))
	for _, bad := range []engine.Op{
		Put(engine.Default, "", "no key"),
		Put(engine.Default, strings.Repeat("k", engine.MaxKeySize+1), "long key"),
		Put(engine.Default, "v", strings.Repeat("v", engine.MaxValueSize+1)),
	} {
		err := h.TryWrite(engine.Synced,
			Put(engine.Default, "a", "new"), Put(engine.Lock, "b", "new"), DeleteRange(engine.Default, "r", "s"),
			bad,
			Put(engine.Default, "z", "new"),
		)
		if err == nil {
			h.Fail("an error: the fourth operation is invalid", "no error")
		}
		s := h.Snapshot()
		s.WantPairs(engine.Default, "", "", Pair{"a", "old"}, Pair{"r", "old"})
		s.WantPairs(engine.Lock, "", "")
		s.Close()
	}
	h.Write(Put(engine.Default, "z", "later")) // must not bring back the rejected batches
	h.Restart()
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"a", "old"}, Pair{"r", "old"}, Pair{"z", "later"})
	s.WantPairs(engine.Lock, "", "")
}

func (suite Suite) TestBatchMayReachTheLimits(t *testing.T) {
	h := suite.Begin(t, ErrorsNamed)

	// Write a batch of exactly MaxBatchSize: two maximum-size values, and a third that fills the
	// rest.
	largest := strings.Repeat("a", engine.MaxValueSize)
	full := []engine.Op{Put(engine.Default, "a", largest), Put(engine.Default, "b", largest)}
	room := engine.MaxBatchSize - batchOf(full...).Size() - engine.OpOverhead - len("c")
	rest := strings.Repeat("c", room)
	full = append(full, Put(engine.Default, "c", rest))
	h.WriteSynced(full...)

	// One more operation exceeds the limit, and so does one more byte in a value.
	overfull := append(full, Delete(engine.Default, "a"))
	h.WantError(h.TryWrite(engine.Synced, overfull...), engine.ErrTooLarge)
	h.WantError(h.TryWrite(engine.Synced, Put(engine.Default, "d", largest+"a")), engine.ErrTooLarge)

	s := h.Snapshot()
	s.WantValue(engine.Default, "a", largest)
	s.WantValue(engine.Default, "c", rest)
	s.WantMissing(engine.Default, "d")
}

// TestBatchMayHaveManyOperations fails if an engine has its own low limit on the number of
// operations in a batch.
func (suite Suite) TestBatchMayHaveManyOperations(t *testing.T) {
	h := suite.Begin(t, ErrorsNamed)
	const keyBytes = 8
	const count = engine.MaxBatchSize / 8 / (engine.OpOverhead + keyBytes) // an eighth of a full batch
	key := func(i int) string { return fmt.Sprintf("%0*d", keyBytes, i) }
	var ops []engine.Op
	for i := range count {
		ops = append(ops, Put(engine.Default, key(i), ""))
	}
	h.Write(ops...)
	s := h.Snapshot()
	for _, i := range []int{0, 1, count / 2, count - 1} {
		s.WantValue(engine.Default, key(i), "")
	}
}

// sizeEstimated is not a stage 1a rule, because that stage provides ApproximateSize.
var sizeEstimated = explain.Rule{ID: "Engine.ApproximateSize", Says: "it estimates a range's size in bytes"}

// TestApproximateSize writes 1 MiB under keys that begin with a, and 1 MiB under keys that begin
// with m. The bounds on the estimates are loose because engines estimate in different ways.
func (suite Suite) TestApproximateSize(t *testing.T) {
	h := suite.Begin(t, sizeEstimated)
	const kib, mib = 1 << 10, 1 << 20
	rng := rand.New(rand.NewPCG(3, 4))
	for _, prefix := range []string{"a", "m"} {
		var ops []engine.Op
		for i := range mib / kib {
			ops = append(ops, Put(engine.Default, fmt.Sprintf("%s%05d", prefix, i), noise(rng, kib)))
		}
		h.WriteSynced(ops...)
	}
	wantSize := func(cf engine.CF, start, end string, least, most uint64) {
		t.Helper()
		if got := h.ApproximateSize(cf, start, end); got < least || got > most {
			h.Fail(fmt.Sprintf("between %d and %d bytes", least, most), fmt.Sprintf("%d bytes", got))
		}
	}
	wantSize(engine.Default, "", "", mib, 6*mib)
	wantSize(engine.Default, "a", "b", mib/4, 4*mib)
	wantSize(engine.Default, "m", "", mib/4, 4*mib)
	wantSize(engine.Default, "x", "z", 0, mib/2)
	wantSize(engine.Lock, "", "", 0, mib/2)
	wantSize(engine.Default, "m", "a", 0, 0) // an inverted range
	h.Restart()
	wantSize(engine.Default, "", "", mib, 6*mib)
	wantSize(engine.Default, "a", "b", mib/4, 4*mib)
}
