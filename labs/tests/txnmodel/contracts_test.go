// Tests of the model in states that few seeds reach.

package txnmodel

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// A reader can push a commit to 2*second, and the key's next transaction then starts equally late.
func TestTimeToLiveCountsFromTheStartTimestamp(t *testing.T) {
	lock := &mvcc.Lock{Kind: mvcc.KindPut, Primary: []byte("a"), StartTS: 2*second + 10, TTL: 1000}
	o := outcome{before: state{"a": {Lock: lock}}}

	status, _, err := o.status(txn.StatusRequest{Primary: lock.Primary, StartTS: lock.StartTS, CurrentTS: 2 * second})
	require.NoError(t, err)
	require.Equal(t, txn.Status{Lock: lock}, status)
}

// A pessimistic prewrite may succeed despite a newer rollback record. Reads that follow the
// record's LastChange would miss a commit below it, whereas reads that visit every record would
// not.
func TestNoCommitIsGeneratedBelowARecordThatSkipsIt(t *testing.T) {
	rollback := mvcc.Write{Kind: mvcc.KindRollback, StartTS: 20, LastChange: mvcc.LastChange{Records: 1}}
	k := keyState{Lock: &mvcc.Lock{Kind: mvcc.KindPut, StartTS: 10}}
	s := &store{now: state{"a": k.with(20, rollback)}}
	for _, commitTS := range []uint64{0, 15, 20, 25} {
		got := s.commitsBelowOlderRecord([]string{"a"}, map[uint64]uint64{10: commitTS})
		require.Equal(t, commitTS == 15, got, "a commit at %d", commitTS)
	}
}
