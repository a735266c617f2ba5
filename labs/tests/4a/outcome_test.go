// How transactions ended on a key, and where to find its last change (the newest put or delete).
//
// h.put("a", 10, 12, "v") stores a put that started at 10 and committed at 12. h.write takes the
// commit timestamp. Reader.Outcome looks up a transaction by its start timestamp.

package stage4a_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// requireOutcome checks how a transaction ended on a key. wantTS is the commit timestamp, or 0 if
// the transaction has not committed.
func (h *harness) requireOutcome(key string, startTS uint64, want mvcc.Outcome, wantTS uint64) {
	h.T.Helper()
	names := []string{"Unknown", "Committed", "RolledBack"}
	h.Logf("Outcome(%s, %d)", key, startTS)
	outcome, commitTS, err := h.read().Outcome(mvcc.NewKey([]byte(key)), startTS)
	h.Check(err == nil && outcome == want && commitTS == wantTS,
		fmt.Sprintf("%s, commit timestamp %d", names[want], wantTS),
		"%s, commit timestamp %d, %s", names[min(int(outcome), 2)], commitTS, explain.Error(err))
}

func TestOutcomeOfATransaction(t *testing.T) {
	h := newHarness(t, ended)
	h.put("a", 10, 12, "v")
	h.rollback("a", 20)
	h.remove("a", 25, 40)
	h.write("a", 35, mvcc.Write{Kind: mvcc.KindLock, StartTS: 30})
	h.requireOutcome("a", 10, mvcc.Committed, 12)
	h.requireOutcome("a", 20, mvcc.RolledBack, 0)
	h.requireOutcome("a", 25, mvcc.Committed, 40)
	h.requireOutcome("a", 30, mvcc.Committed, 35)
	for _, other := range []uint64{5, 11, 12, 35, 40, 50} {
		h.requireOutcome("a", other, mvcc.Unknown, 0)
	}
}

func TestOutcomeConcernsOneKey(t *testing.T) {
	h := newHarness(t, ended)
	h.put("a", 10, 12, "v")
	h.put("c", 10, 12, "v")
	h.rollback("c", 20)
	for _, key := range []string{"", "a\x00", "b", "d"} {
		h.requireOutcome(key, 10, mvcc.Unknown, 0)
		h.requireOutcome(key, 20, mvcc.Unknown, 0)
	}
	h.requireOutcome("a", 20, mvcc.Unknown, 0)
}

// One transaction's commit timestamp equals the start timestamp of another, which was rolled back.
func TestRollbackSharesARecordWithACommit(t *testing.T) {
	h := newHarness(t, ended)
	h.write("a", 20, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10, ShortValue: []byte("v"), OverlappedRollback: true})
	h.put("b", 10, 20, "v")
	h.requireOutcome("a", 10, mvcc.Committed, 20)
	h.requireOutcome("a", 20, mvcc.RolledBack, 0)
	h.requireOutcome("b", 20, mvcc.Unknown, 0)
	h.requireValue("a", 20, []byte("v"))
}

// A transaction with an old start timestamp asks about a key that has many later versions.
func TestOutcomeIsFoundNearTheStart(t *testing.T) {
	h := newHarness(t, cheap)
	h.put("a", 10, 12, "v")
	h.Logf("a: 1,000 more puts, committed at 1001 to 2000")
	h.store(func(b *engine.Batch) {
		for ts := uint64(1001); ts <= 2000; ts++ {
			mvcc.PutWrite(b, mvcc.NewKey([]byte("a")), ts,
				mvcc.Write{Kind: mvcc.KindPut, StartTS: ts - 1, ShortValue: []byte("new")})
		}
	})
	h.requireOutcome("a", 10, mvcc.Committed, 12)
	h.requireMoves(4)
}

// requireLastChange checks the commit timestamp of the last put or delete at or below ts. A want of
// 0 means that there is none.
func (h *harness) requireLastChange(key string, ts, want uint64) {
	h.T.Helper()
	h.Logf("LastChange(%s, %d)", key, ts)
	got, err := h.read().LastChange(mvcc.NewKey([]byte(key)), ts)
	h.Check(err == nil && got.CommitTS == want && got.Records > 0,
		fmt.Sprintf("commit timestamp %d and Records above 0", want),
		"commit timestamp %d, Records %d, %s", got.CommitTS, got.Records, explain.Error(err))
}

func TestLastChangeIsFound(t *testing.T) {
	h := newHarness(t, lastChange)
	h.put("a", 10, 12, "v")
	h.remove("a", 15, 20)
	h.write("a", 26, mvcc.Write{
		Kind:       mvcc.KindLock,
		StartTS:    25,
		LastChange: mvcc.LastChange{CommitTS: 20, Records: 1},
	})
	h.rollback("a", 30)
	h.rollback("b", 30)
	h.requireLastChange("a", 11, 0)
	h.requireLastChange("a", 12, 12)
	h.requireLastChange("a", 20, 20)
	h.requireLastChange("a", 26, 20)
	h.requireLastChange("a", 40, 20)
	h.requireLastChange("b", 40, 0)
	h.requireLastChange("c", 40, 0)
}

// The newest rollback already points to the last change, so the reader doesn't need to visit the
// other rollbacks.
func TestLastChangeCostsNoSteps(t *testing.T) {
	h := newHarness(t, cheap)
	h.put("a", 10, 12, "old")
	h.Logf("a: 1,000 rollbacks at 1001 to 2000, last change at 12")
	h.store(func(b *engine.Batch) {
		for ts := uint64(1001); ts <= 2000; ts++ {
			last := mvcc.LastChange{CommitTS: 12, Records: ts - 1000}
			mvcc.PutWrite(b, mvcc.NewKey([]byte("a")), ts,
				mvcc.Write{Kind: mvcc.KindRollback, StartTS: ts, LastChange: last})
		}
	})
	h.requireLastChange("a", 3000, 12)
	h.requireMoves(4)
}
