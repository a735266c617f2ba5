// Reads, and other transactions' locks.
//
// The tests run against a recorder (see recorder_test.go) and compare the client's calls line by
// line. lockOf(7, "b", kind) is a lock on b held by the transaction that started at 7, whose
// primary is p. The first read encounters r.locks, and r.status answers each transaction status
// check. An empty txn.Status means "rolled back".

package stage4d_test

import (
	"errors"
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// read reads the keys at timestamp 20 and checks the values.
func (r *recorder) read(want map[string]string, keys ...string) {
	r.t.Helper()
	passed := bytesOf(keys)
	values, err := percolator.Snapshot{Cluster: r, TS: 20}.BatchGet(r.t.Context(), passed)
	r.requireValues(want, values, err)
	if before, after := join(bytesOf(keys)), join(passed); before != after {
		keepsKeys.Broken(r.t, "the caller's list of keys after Snapshot.BatchGet", before, after)
	}
}

func bytesOf(keys []string) (list [][]byte) {
	for _, key := range keys {
		list = append(list, []byte(key))
	}
	return list
}

func (r *recorder) requireValues(want map[string]string, values map[string][]byte, err error) {
	r.t.Helper()
	got := map[string]string{}
	for key, value := range values {
		got[key] = string(value)
	}
	r.require(err == nil && fmt.Sprint(got) == fmt.Sprint(want), fmt.Sprint(want), "%v, %s", got, explain.Error(err))
}

func TestReadReturnsWhatHasAValue(t *testing.T) {
	r := newRecorder(t, ownWrites)
	r.values = map[string]string{"a": "1", "b": ""}
	r.read(map[string]string{"a": "1", "b": ""}, "a", "b", "c")
	r.requireCalls(`
		get a b c at 20, past the locks of []`)
}

func TestErrorOfOneKeyIsReturned(t *testing.T) {
	r := newRecorder(t, reported)
	r.values, r.damaged = map[string]string{"a": "1"}, "b"
	values, err := percolator.Snapshot{Cluster: r, TS: 20}.BatchGet(t.Context(), bytesOf([]string{"a", "b"}))
	r.require(errors.Is(err, errCluster), "the error for b", "%v, %s", values, explain.Mismatch(err, errCluster))
}

func TestTransactionReadsItsOwnWrites(t *testing.T) {
	r := newRecorder(t, ownWrites)
	r.values = map[string]string{"a": "1", "b": "2", "c": "3"}
	core := r.begin()
	if err := core.Set([]byte("a"), []byte("new")); err != nil {
		t.Fatal("can't write")
	}
	if err := core.Delete([]byte("b")); err != nil {
		t.Fatal("can't write")
	}
	values, err := core.BatchGet(t.Context(), bytesOf([]string{"a", "b", "c"}))
	r.requireValues(map[string]string{"a": "new", "c": "3"}, values, err)
	r.requireCalls(`
		timestamp 1
		get c at 1, past the locks of []`)

	r.rule = explain.NoRule
	core.Rollback()
	_, err = core.BatchGet(t.Context(), bytesOf([]string{"c"}))
	r.require(errors.Is(err, percolator.ErrEnded), "ErrEnded after the rollback", "%s",
		explain.Mismatch(err, percolator.ErrEnded))
}

func TestOnlyLockedKeysAreReadAgain(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.values = map[string]string{"a": "1", "b": "2"}
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{CommitTS: 8})
	r.read(r.values, "a", "b")
	r.requireCalls(`
		get a b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		end transaction 7 on b at 8
		get b at 20, past the locks of []`)
}

func TestLockOfARolledBackTransactionIsRemoved(t *testing.T) {
	r := newRecorder(t, resolves)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{})
	r.read(nil, "b")
	r.requireCalls(`
		get b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		end transaction 7 on b at 0
		get b at 20, past the locks of []`)
}

func TestEachTransactionIsCheckedOnce(t *testing.T) {
	r := newRecorder(t, resolves)
	r.locks = []*txn.KeyIsLockedError{
		lockOf(7, "a", mvcc.KindPut), lockOf(8, "b", mvcc.KindPut), lockOf(7, "c", mvcc.KindPut),
	}
	r.status = always(txn.Status{CommitTS: 9})
	r.read(nil, "a", "b", "c")
	r.requireCalls(`
		get a b c at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		end transaction 7 on a c at 9
		check transaction 8 at p
		end transaction 8 on b at 9
		get a b c at 20, past the locks of []`)
}

func TestPessimisticLockIsOnlyRemoved(t *testing.T) {
	r := newRecorder(t, resolves)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPessimistic)}
	r.status = always(txn.Status{})
	r.read(nil, "b")
	r.requireCalls(`
		get b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		unlock b for transaction 7
		get b at 20, past the locks of []`)
}

func TestReaderPassesATransactionThatWillCommitLater(t *testing.T) {
	r := newRecorder(t, patient)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{Action: txn.MinCommitTSPushed, Lock: &mvcc.Lock{}})
	r.read(nil, "b")
	r.requireCalls(`
		get b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		get b at 20, past the locks of [7]`)
}

func TestReaderWaitsForALiveTransaction(t *testing.T) {
	r := newRecorder(t, patient)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{Lock: &mvcc.Lock{StartTS: 7, TTL: 3000}})
	r.read(nil, "b")
	r.requireCalls(`
		get b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		wait
		get b at 20, past the locks of []`)
}

// The prewrite for the other transaction's primary may still be in flight.
func TestReaderWaitsForAPrimaryThatIsNotThereYet(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	notFound := &txn.TxnNotFoundError{StartTS: 7, Primary: []byte("p")}
	r.status = func(int) (txn.Status, error) { return txn.Status{}, notFound }
	r.read(nil, "b")
	r.requireCalls(`
		get b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		wait
		get b at 20, past the locks of []`)
}

// Transaction 7 is alive, and transaction 8 has committed but left a lock behind. The client
// resolves transaction 8's lock before waiting for transaction 7.
func TestDeadTransactionIsEndedBeforeTheWait(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "a", mvcc.KindPut), lockOf(8, "b", mvcc.KindPut)}
	r.status = func(check int) (txn.Status, error) {
		if check == 1 {
			return txn.Status{Lock: &mvcc.Lock{StartTS: 7, TTL: 3000}}, nil
		}
		return txn.Status{CommitTS: 9}, nil
	}
	r.read(nil, "a", "b")
	r.requireCalls(`
		get a b at 20, past the locks of []
		timestamp 1
		check transaction 7 at p
		check transaction 8 at p
		end transaction 8 on b at 9
		wait
		get a b at 20, past the locks of []`)
}
