// Measuring region flow and splitting busy regions.

package node

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	kvclient "tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/client"
)

func TestFlowIsMeasuredWithinOneTerm(t *testing.T) {
	// The first window has no earlier counters to compare with.
	first := window{}.next(&replica.View{Term: 1}, raftstore.Traffic{ReadBytes: 100}, time.Second)
	assert.Zero(t, first.flow)

	// The flow is the increase in the counters divided by two seconds.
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
	// Each letter is one access to that key, oldest first. An empty split key means no split.
	for keys, want := range map[string]string{
		"adbccbda": "c",
		"aazbabza": "b",
		"":         "",
		"mmmmmmmm": "", // one hot key
		"abcdefgh": "", // all future accesses would go to the right-hand part
	} {
		var accesses []raftstore.Access
		for _, key := range []byte(keys) {
			accesses = append(accesses, raftstore.Access{CF: engine.Raw, Key: []byte{key}})
		}
		assert.Equal(t, want, string(divideLoad(client.RawAPI, accesses)), keys)
	}
}

// Most accesses go to versions 0 to 2 of key a, so the most even split would fall between two
// versions of a. The split must be at key b instead.
func TestSplitByLoadKeepsVersionsTogether(t *testing.T) {
	var accesses []raftstore.Access
	for i, key := range []byte("aaabaaab") {
		accesses = append(accesses, raftstore.Access{
			CF:  engine.Write,
			Key: mvcc.Key(memcomparable.Encode([]byte{key})).At(uint64(i % 4)),
		})
	}
	assert.Equal(t, memcomparable.Encode([]byte("b")), divideLoad(client.TxnAPI, accesses))
}

func TestSplitByLoadDividesFewWrites(t *testing.T) {
	// sample returns 200 accesses. It starts with writes that span lowest to highest; the rest are
	// reads of keys a to j.
	sample := func(writes int, lowest, highest string) (accesses []raftstore.Access) {
		for i := range 200 {
			a := raftstore.Access{CF: engine.Raw, Key: []byte{byte('a' + i%10)}}
			if i < writes {
				a.Lowest, a.Highest = []byte(lowest), []byte(highest)
			}
			accesses = append(accesses, a)
		}
		return accesses
	}
	assert.Equal(t, "f", string(divideLoad(client.RawAPI, sample(4, "a", "j"))), "few writes span all keys")
	assert.Empty(t, divideLoad(client.RawAPI, sample(5, "a", "j")), "many writes span all keys")
	assert.Equal(t, "g", string(divideLoad(client.RawAPI, sample(50, "a", "f"))), "many writes span the middle")
}

// underLoad runs four clients for 40 seconds against stores whose regions split at 30 requests per
// second. Each client passes its function random keys from a set of 900. underLoad returns the
// number of calls.
func (s *scene) underLoad(call func(key func() []byte) error) int {
	var calls atomic.Int64
	var clients sync.WaitGroup
	end := time.Now().Add(40 * time.Second)
	for range 4 {
		random := s.newRandom()
		key := func() []byte { return fmt.Appendf(nil, "%03d", random.IntN(900)) }
		clients.Go(func() {
			for time.Now().Before(end) && assert.NoError(s.t, call(key)) {
				calls.Add(1)
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	return int(calls.Load())
}

func TestTransfersBetweenRandomAccountsStayInOneRegion(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{RegionSplitQPS: 30}, balance.Options{}, func(s *scene) {
		entriesBefore := s.leader.store().Views()[0].Last
		transfers := s.underLoad(func(account func() []byte) error {
			from, to := account(), account()
			return s.kv.Run(s.ctx, func(txn *kvclient.Txn) error {
				_, err := txn.BatchGet(s.ctx, [][]byte{from, to})
				return errors.Join(err, txn.Set(from, []byte("-1")), txn.Set(to, []byte("+1")))
			})
		})
		require.Len(s.t, s.regions(), 1)
		entries := s.leader.store().Views()[0].Last - entriesBefore
		assert.Less(s.t, float64(entries)/float64(transfers), 1.1, "log entries for each transfer")
	})
}

func TestPutsOfRandomKeysGetRegionsWithDifferentLeaders(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{RegionSplitQPS: 30}, balance.Options{}, func(s *scene) {
		s.underLoad(func(key func() []byte) error { return s.kv.Raw().Put(s.ctx, key(), []byte("v")) })
		regions := s.regions()
		require.Len(s.t, regions, 2)
		assert.NotEqual(s.t, regions[0].Leader.StoreID, regions[1].Leader.StoreID, "the stores of the two leaders")
	})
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
	}, stepTimeout, 20*time.Millisecond)
}
