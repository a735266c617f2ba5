// Measuring the flow of regions, and splitting busy regions.

package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/scheduler/client"
)

func TestFlowIsMeasuredWithinOneTerm(t *testing.T) {
	// The first window has no earlier counters to compare with.
	first := window{}.next(&replica.View{Term: 1}, raftstore.Traffic{ReadBytes: 100}, time.Second)
	assert.Zero(t, first.flow)

	// The flow is the growth of the counters, divided by two seconds.
	total := raftstore.Traffic{ReadBytes: 180, ReadKeys: 6, WrittenBytes: 40, WrittenKeys: 2}
	second := first.next(&replica.View{Term: 1}, total, 2*time.Second)
	want := client.Flow{
		Read:     client.Rate{Bytes: 40, Keys: 3},
		Written:  client.Rate{Bytes: 20, Keys: 1},
		Measured: true,
	}
	assert.Equal(t, want, second.flow)

	// A window in which the term changes has no flow.
	assert.Zero(t, first.next(&replica.View{Term: 3}, total, time.Second).flow)
}

func TestBusyRegionHasManyMoreRequestsThanOthers(t *testing.T) {
	uneven := windows{1: {qps: 900}, 2: {qps: 200}, 3: {qps: 100}}
	assert.Equal(t, map[uint64]bool{1: true}, uneven.busy(100))
	assert.Empty(t, uneven.busy(1000), "below the limit")
	assert.Empty(t, uneven.busy(0), "turned off")
	assert.Empty(t, windows{1: {qps: 900}, 2: {qps: 800}}.busy(100), "even")
}

func TestLoadIsDividedInTheMiddle(t *testing.T) {
	// Each letter is one access to that key, the oldest first. An empty split key means no split.
	for keys, want := range map[string]string{
		"adbccbda": "c",
		"aazbabza": "b",
		"":         "",
		"mmmmmmmm": "", // one hot key
		"abcdefgh": "", // all future accesses would go to the right part
	} {
		var accesses []pair
		for _, key := range []byte(keys) {
			accesses = append(accesses, pair{cf: engine.Raw, key: []byte{key}})
		}
		assert.Equal(t, want, string(divideLoad(client.RawAPI, accesses)), keys)
	}
}

// Most accesses go to the versions 0 to 2 of key a, so the most even split would lie between two
// versions of a. The split must be at key b instead.
func TestSplitByLoadKeepsVersionsTogether(t *testing.T) {
	var accesses []pair
	for i, key := range []byte("aaabaaab") {
		accesses = append(accesses, pair{
			cf:  engine.Write,
			key: mvcc.Key(memcomparable.Encode([]byte{key})).At(uint64(i % 4)),
		})
	}
	assert.Equal(t, memcomparable.Encode([]byte("b")), divideLoad(client.TxnAPI, accesses))
}

func TestBusyRegionSplits(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	cfg.RegionSplitQPS = 1
	n := start(t, cfg)
	kv := connect(t, n.SchedulerAddr())
	require.Eventually(t, func() bool {
		for i := range 2 {
			_, _, err := kv.Get(step(t), fmt.Append(nil, i))
			assert.NoError(t, err)
		}
		return len(statusOf(t, n).Regions) == 2
	}, stepLimit, 20*time.Millisecond)
}
