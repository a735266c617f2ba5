// The model, in states that few seeds reach.

package txnmodel

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// A reader can push a commit to 2*second, and the key's next transaction then starts that late.
func TestTimeToLiveCountsFromTheStartTimestamp(t *testing.T) {
	lock := &mvcc.Lock{Kind: mvcc.KindPut, Primary: []byte("a"), StartTS: 2*second + 10, TTL: 1000}
	o := outcome{before: state{"a": {Lock: lock}}}

	status, _, err := o.status(txn.StatusRequest{Primary: lock.Primary, StartTS: lock.StartTS, CurrentTS: 2 * second})
	require.NoError(t, err)
	require.Equal(t, txn.Status{Lock: lock}, status)
}
