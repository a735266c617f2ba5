// Storage errors.

package stage4e_test

import (
	"errors"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/spy"
)

// TestErrorsOfTheStorageAreReported fails each of a command's reads in turn.
func TestErrorsOfTheStorageAreReported(t *testing.T) {
	s := scripttest.New(t)
	s.Do("prewrite 20 a=long")
	s.Do("commit 20 25 a")
	a := []byte("a")

	// The names use the notation of package scripttest. Transaction 10 locks or unlocks a with
	// for-update timestamp 30.
	for what, command := range explain.InOrder(map[string]func(engine.Snapshot) (*engine.Batch, error){
		"lock 10 30 a --values": func(snap engine.Snapshot) (*engine.Batch, error) {
			_, batch, err := txn.LockKeys(snap, txn.LockRequest{
				Keys: []txn.LockKey{{Key: a}}, Primary: a, StartTS: 10, ForUpdateTS: 30, ReturnValues: true,
			})
			return batch, err
		},
		"unlock 10 30 a": func(snap engine.Snapshot) (*engine.Batch, error) {
			return txn.UnlockKeys(snap, [][]byte{a}, 10, 30)
		},
	}) {
		for failAt := 1; ; failAt++ {
			h := explain.History{T: t, Rule: reported}
			h.Logf("prewrite 20 a=long; commit 20 25 a; %s; disk read %d fails", what, failAt)
			snap, err := s.Engine.Snapshot()
			h.Must("a snapshot", err)
			defer snap.Close()
			disk := &spy.Snapshot{Snapshot: snap, FailAt: failAt, Once: true}
			batch, err := command(disk)
			open := disk.Open
			_ = disk.Close()
			h.Check(open == 0, "the command closes its iterators", "%d are open", open)
			h.Check(disk.Failed || failAt > 1, "the command reads from disk", "it reads nothing")
			if !disk.Failed {
				break // the call makes fewer than failAt reads
			}
			h.Check(errors.Is(err, spy.ErrDisk) && batch == nil, "the disk error and no batch",
				"%s", explain.Mismatch(err, spy.ErrDisk))
		}
	}
}
