// Failing disks, and clients on a faulty network.

package stage4c_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txntest"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/spy"
)

// TestErrorsOfTheStorageAreReported fails each of a command's reads in turn.
func TestErrorsOfTheStorageAreReported(t *testing.T) {
	// Transaction 10 has committed a, b and c, and transaction 20 has locked a and b.
	s := scripttest.New(t)
	for _, command := range []string{
		"prewrite 10 a=1 b=1 c=long", "commit 10 15 a b c", "prewrite 20 a=2 =b", "rollback 30 a", "rollback 30 c",
	} {
		if result := s.Do(command); result != "ok" {
			t.Fatal(command, ": ", result)
		}
	}
	a := []byte("a")
	b := []byte("b")
	c := []byte("c")

	// The rollback and status helpers each return a function that runs the command on a snapshot.
	rollback := func(key []byte, startTS uint64) func(engine.Snapshot) error {
		return func(snap engine.Snapshot) error {
			batch, err := txn.Rollback(snap, [][]byte{key}, startTS)
			return noBatch(batch, err)
		}
	}
	status := func(key []byte, startTS, now uint64) func(engine.Snapshot) error {
		return func(snap engine.Snapshot) error {
			_, batch, err := txn.CheckStatus(snap,
				txn.StatusRequest{Primary: key, StartTS: startTS, CurrentTS: now, RollbackIfNotExist: true})
			return noBatch(batch, err)
		}
	}

	// The map passed to Resolve holds each transaction's commit timestamp, or 0 for a rollback.
	for what, call := range explain.InOrder(map[string]func(engine.Snapshot) error{
		"Scan": func(snap engine.Snapshot) error {
			pairs, err := txn.Scan(snap, txn.ScanOptions{Limit: 10}, txn.Read{TS: 50})
			if err != nil && pairs != nil {
				return fmt.Errorf("%d pairs, along with error %v", len(pairs), err)
			}
			return err
		},
		"Rollback of a, which is locked":        rollback(a, 20),
		"Rollback of c, which isn't":            rollback(c, 40),
		"Rollback of b at a commit timestamp":   rollback(b, 15),
		"CheckStatus of a live transaction":     status(a, 20, 0),
		"CheckStatus of an expired one":         status(a, 20, txn.MaxTimestamp),
		"CheckStatus of a committed one":        status(c, 10, 0),
		"CheckStatus of one that left no trace": status(c, 40, 0),
		"Resolve, a rollback": func(snap engine.Snapshot) error {
			batch, err := txn.Resolve(snap, [][]byte{a}, map[uint64]uint64{20: 0})
			return noBatch(batch, err)
		},
		"Resolve": func(snap engine.Snapshot) error {
			batch, err := txn.Resolve(snap, [][]byte{a, b, c}, map[uint64]uint64{20: 25})
			return noBatch(batch, err)
		},
	}) {
		for failAt := 1; ; failAt++ {
			snap, err := s.Engine.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			defer snap.Close() // if the call panics, the engine must not wait for the snapshot
			disk := &spy.Snapshot{Snapshot: snap, FailAt: failAt, Once: true}
			err = call(disk)
			open := disk.Open
			_ = disk.Close()

			h := explain.History{T: t, Rule: reported}
			h.Logf("%s; disk read %d fails", what, failAt)
			h.Check(open == 0, "the command closes its iterators", "%d are open", open)
			h.Check(disk.Failed || failAt > 1, "the command reads from disk", "it reads nothing")
			if !disk.Failed {
				break // the call makes fewer than failAt reads
			}
			h.Check(errors.Is(err, spy.ErrDisk), "the disk error and nothing else", "%s",
				explain.Mismatch(err, spy.ErrDisk))
		}
	}
}

func TestTooLargeResultIsAnError(t *testing.T) {
	s := scripttest.New(t)
	s.Quick = true // don't send each large command twice
	h := explain.History{T: t, Rule: reported}
	h.Logf("a to f: values of 6 MiB each, committed at 15; scan 20")
	for key := 'a'; key <= 'f'; key++ {
		s.Do(fmt.Sprintf("prewrite 10 %c=%s", key, strings.Repeat("v", 6<<20)))
		s.Do(fmt.Sprintf("commit 10 15 %c", key))
	}
	got := s.Do("scan 20")
	h.Check(got == "ErrResultTooLarge", "ErrResultTooLarge", "%.60s", got)
	got = s.Do("scan 20 --keys")
	h.Check(got == "a b c d e f", "a keys-only scan succeeds", "%.60s", got)
}

func TestDamagedKeyIsReported(t *testing.T) {
	s := scripttest.New(t)
	h := explain.History{T: t, Rule: reported}
	h.Logf("a record whose key isn't memcomparable; scan 20")
	batch := new(engine.Batch)
	mvcc.PutWrite(batch, mvcc.Key("corrupt"), 15, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10, ShortValue: []byte{}})
	h.Must("a write to the engine", s.Engine.Write(batch, engine.Buffered))
	got := s.Do("scan 20")
	h.Check(got == "ErrCorrupt", "ErrCorrupt", "%s", got)
}

// noBatch returns err, or a different error if a failed command also returned a batch.
func noBatch(batch *engine.Batch, err error) error {
	if err != nil && batch != nil {
		return fmt.Errorf("a batch, along with error %v", err)
	}
	return err
}

// TestTransactionsUnderFaults runs clients that crash, on a network that drops, duplicates and
// delays commands.
func TestTransactionsUnderFaults(t *testing.T) {
	txntest.RunSeeds(t, txntest.Scenario{
		Seeds:     60,
		Rules:     map[string]string{"": isolated.Headline()},
		MustCover: []string{"crash", "late command", "rollback", "async commit resolved"},
	})
}
