// Invalid requests, failing disks, and clients on a faulty network.

package stage4b_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txntest"
	"tinykv/kv/txn"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/spy"
)

func TestInvalidRequestsAreRefused(t *testing.T) {
	large := string(make([]byte, txn.MaxKeySize+1))
	s := scripttest.New(t)
	snap, err := s.Engine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()

	// Each of these functions runs one command and returns its error. The commit timestamp is 100.
	put := func(key string, startTS uint64) error {
		_, batch, err := txn.Prewrite(snap, txn.PrewriteRequest{
			Mutations: []txn.Mutation{{Op: txn.OpPut, Key: []byte(key)}}, Primary: []byte("a"), StartTS: startTS})
		return noBatch(batch, err)
	}
	commit := func(key string, startTS uint64) error {
		batch, err := txn.Commit(snap, [][]byte{[]byte(key)}, startTS, 100)
		return noBatch(batch, err)
	}
	read := func(key string) error { return get(snap, []byte(key)) }

	for _, tt := range []struct {
		what string
		err  error
		want error
	}{
		{`Get("")`, read(""), txn.ErrEmptyKey},
		{"Get of a key that is too large", read(large), txn.ErrKeyTooLarge},
		{`Prewrite of ""`, put("", 10), txn.ErrEmptyKey},
		{"Prewrite of a key that is too large", put(large, 10), txn.ErrKeyTooLarge},
		{"Prewrite for transaction 0", put("a", 0), txn.ErrBadTimestamp},
		{`Commit of ""`, commit("", 10), txn.ErrEmptyKey},
		{"Commit of a key that is too large", commit(large, 10), txn.ErrKeyTooLarge},
		{"Commit for transaction 0", commit("a", 0), txn.ErrBadTimestamp},
	} {
		h := explain.History{T: t, Rule: reported}
		h.Logf("%s", tt.what)
		h.Check(errors.Is(tt.err, tt.want), tt.want.Error(), "%s", explain.Mismatch(tt.err, tt.want))
	}
}

// get reads a key and returns the read's error. If a failed read also reports a value, get returns
// a different error.
func get(snap engine.Snapshot, key []byte) error {
	_, found, err := txn.Get(snap, key, txn.Read{TS: 50})
	if err != nil && found {
		return fmt.Errorf("found, along with error %v", err)
	}
	return err
}

// noBatch returns err, or a different error if a failed command also returned a batch.
func noBatch(batch *engine.Batch, err error) error {
	if err != nil && batch != nil {
		return fmt.Errorf("a batch, along with error %v", err)
	}
	return err
}

// TestErrorsOfTheStorageAreReported fails each of a command's reads in turn.
func TestErrorsOfTheStorageAreReported(t *testing.T) {
	// Transaction 10 has committed a and b, and transaction 20 has locked a and d.
	s := scripttest.New(t)
	for _, command := range []string{
		"prewrite 10 a=1 b=1", "commit 10 15 a b", "prewrite 20 a=2", "rollback 30 a", "prewrite 20 d=2 --async",
	} {
		if result := s.Do(command); !strings.HasPrefix(result, "ok") {
			t.Fatal(command, ": ", result)
		}
	}

	// The prewrite and commit helpers each return a function that runs the command on a snapshot.
	// The commit timestamp is 100.
	a, b := []byte("a"), []byte("b")
	prewrite := func(startTS uint64, op txn.Op, key []byte) func(engine.Snapshot) error {
		return func(snap engine.Snapshot) error {
			_, batch, err := txn.Prewrite(snap,
				txn.PrewriteRequest{Mutations: []txn.Mutation{{Op: op, Key: key}}, Primary: key, StartTS: startTS})
			return noBatch(batch, err)
		}
	}
	commit := func(startTS uint64, key []byte) func(engine.Snapshot) error {
		return func(snap engine.Snapshot) error {
			batch, err := txn.Commit(snap, [][]byte{key}, startTS, 100)
			return noBatch(batch, err)
		}
	}

	for what, call := range explain.InOrder(map[string]func(engine.Snapshot) error{
		"Get(b)":                         func(snap engine.Snapshot) error { return get(snap, b) },
		"Prewrite of b":                  prewrite(50, txn.OpPut, b),
		"Prewrite of b, which has ended": prewrite(10, txn.OpPut, b),
		"Prewrite of a, which is locked": prewrite(10, txn.OpPut, a),
		"Prewrite, an insert of c":       prewrite(50, txn.OpInsert, []byte("c")),
		"Commit of a":                    commit(20, a),
		"Commit of d, an async commit":   commit(20, []byte("d")),
		"Commit of b, which has ended":   commit(10, b),
	}) {
		for failAt := 1; ; failAt++ {
			snap, err := s.Engine.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			defer snap.Close() // if the call panics, the engine must not wait for the snapshot
			disk := &spy.Snapshot{Snapshot: snap, FailAt: failAt, Once: true}
			callErr := call(disk)
			open := disk.Open
			_ = disk.Close()

			h := explain.History{T: t, Rule: reported}
			h.Logf("%s; disk read %d fails", what, failAt)
			h.Check(open == 0, "the command closes its iterators", "%d are open", open)
			h.Check(disk.Failed || failAt > 1, "the command reads from disk", "it reads nothing")
			if !disk.Failed {
				break // the call makes fewer than failAt reads
			}
			h.Check(errors.Is(callErr, spy.ErrDisk), "the disk error and no batch",
				"%s", explain.Mismatch(callErr, spy.ErrDisk))
		}
	}
}

// TestTransactionsUnderFaults runs clients that crash, on a network that drops, duplicates and
// delays commands.
func TestTransactionsUnderFaults(t *testing.T) {
	txntest.RunSeeds(t, txntest.Scenario{
		Seeds:     60,
		Rules:     map[string]string{"": isolated.Headline()},
		MustCover: []string{"crash", "late command", "rollback"},
	})
}
