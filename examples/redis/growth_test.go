// Small requests must not cause large amounts of work.

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
)

// scanCounter has fronts whose scans it counts. The test calls them one at a time.
type scanCounter struct {
	fronts
	pairs  atomic.Int64 // returned by all scans
	covers atomic.Int64 // how many scans have included watched in their range

	watched string
}

func startScanCounter(t *testing.T) *scanCounter {
	s := &scanCounter{}
	count := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		res, err := rpc.Send(ctx)
		if scanned, isScan := res.(*kvrpcpb.ScanResponse); isScan {
			s.pairs.Add(int64(len(scanned.GetPairs())))
			req := rpc.Request.(*kvrpcpb.ScanRequest)
			bounds := []string{string(req.StartKey), string(req.EndKey)}
			if slices.Min(bounds) <= s.watched && s.watched < slices.Max(bounds) {
				s.covers.Add(1)
			}
		}
		return res, err
	}
	kv, err := client.New(client.Options{
		Scheduler: []string{testcluster.Start(t, 1).SchedulerAddr()}, Interceptor: count,
	})
	require.NoError(t, err)
	t.Cleanup(func() { kv.Close() })
	s.fronts = fronts{t, kv}
	return s
}

// watchFirst counts, from now on, the scans that include the first pair with a prefix.
func (s *scanCounter) watchFirst(prefix string) {
	s.watched = string(storedPairs(s.T, s.kv, prefix)[0].Key)
	s.covers.Store(0)
}

// repeated returns a format, filled in with each number below n.
func repeated(format string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprintf(format, i))
	}
	return texts
}

// withMany appends repeated arguments to a command.
func withMany(start, format string, n int) string {
	return start + " " + strings.Join(repeated(format, n), " ")
}

func TestSweepPassesOverADeletedPairOnlyOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		prefix string
		block  []string
	}{
		"expired keys": {expiryPrefix, repeated("set k%d v px 1", 5*sweptKeys)},
		"elements":     {elementPrefix, []string{withMany("rpush l", "%d", 5*sweptElements), "del l"}},
		"collections": {garbagePrefix,
			append(repeated("sadd s%d a", 5*sweptKeys), withMany("del", "s%d", 5*sweptKeys))},
	} {
		t.Run(name, func(t *testing.T) {
			s := startScanCounter(t)
			s.during(func() {}, tt.block...)
			s.watchFirst(tt.prefix)
			<-time.After(5 * time.Millisecond) // let the keys expire
			sweepAll(t, s.kv)
			assert.EqualValues(t, 1, s.covers.Load())
		})
	}
}

func TestQueueDoesNotPassOverWhatItHasRemoved(t *testing.T) {
	for _, remove := range []string{"zpopmin z", "zrem z 0", "zincrby z 99 0", "zremrangebyrank z 0 0"} {
		t.Run(remove, func(t *testing.T) {
			s := startScanCounter(t)
			s.do(withMany("zadd z", "%[1]d %[1]d", 10))
			stored, _ := decodeMeta(storedPairs(t, s.kv, metaPrefix)[0].Value)
			s.watchFirst(stored.scorePrefix())
			s.do(remove)
			s.covers.Store(0)
			assert.Equal(t, bulks([]string{"1", "1"}), s.do("zpopmin z"))
			assert.Zero(t, s.covers.Load())
		})
	}
}

func TestSortedSetWithUnknownEndsFindsThem(t *testing.T) {
	f := startFronts(t)
	f.do("zadd z 1 a 2 b 3 c")
	require.NoError(t, newServer(f.kv).transact(t.Context(), nil, func(tx *transaction) {
		o := tx.load(keysOf(0).key("z"))
		o.first, o.last = "", "" // as release 1.0.0 stored it
		tx.store(o)
	}))
	f.do("zadd z 0 low 4 high")
	f.do("zrem z b")
	assert.Equal(t, bulks([]string{"low", "a", "c", "high"}), f.do("zrange z 0 -1"))
	stored, _ := decodeMeta(storedPairs(t, f.kv, metaPrefix)[0].Value)
	assert.Equal(t, member{encodeScore(4), "high"}.entry(), stored.last)
}

func TestRequestForAFewMembersScansAFewPairs(t *testing.T) {
	const size = 500
	s := startScanCounter(t)
	s.do(withMany("zadd z", "%[1]d %[1]d", size))
	s.do(withMany("sadd large", "%d", size))
	s.do("sadd small 7 other")
	s.do(withMany("rpush l", "%d", size))
	for _, request := range []string{
		"zrange z -3 -1", "zrevrange z -3 -1", "zrevrank z 498", "sinter large small", "sdiff small large",
		"linsert l after 2 new", "lrem l 1 3", "lrem l -1 497",
	} {
		s.pairs.Store(0)
		s.do(request)
		assert.Less(t, s.pairs.Load(), int64(10), request)
	}

	s.pairs.Store(0)
	s.during(func() {}, slices.Repeat([]string{"zpopmin z"}, 100)...)
	assert.Less(t, s.pairs.Load(), int64(5*100), "a block of 100 pops")
}

func TestListSearchContinuesOverSeveralPages(t *testing.T) {
	const size = 10 * firstSearchPage
	f := startFronts(t)
	want := repeated("%d", size)
	f.do(withMany("rpush l", "%d", size))
	for i := 0; i < size; i += firstSearchPage - 1 {
		f.do(fmt.Sprint("linsert l before ", i, " new"))
		want = slices.Insert(want, slices.Index(want, fmt.Sprint(i)), "new")
	}
	require.Equal(t, bulks(want), f.do("lrange l 0 -1"))
	inserted := len(want) - size
	assert.Equal(t, integer(inserted-2), f.do(fmt.Sprint("lrem l ", 2-inserted, " new")))
	assert.Equal(t, integer(2), f.do("lrem l 0 new"))
	assert.Equal(t, bulks(repeated("%d", size)), f.do("lrange l 0 -1"))
}

func TestLRemOfMostOfAListWritesOnlyWhatItKeeps(t *testing.T) {
	const matches = 200
	f := startFronts(t)
	half := strings.Repeat(" x", matches/2)
	for _, n := range []int{0, matches, -matches} {
		f.do("rpush l a b" + half + " c" + half + " d e")
		f.do("expire l 1000")
		req, err := parseRequest([]string{"lrem", "l", fmt.Sprint(n), "x"})
		require.NoError(t, err)
		require.NoError(t, newServer(f.kv).transact(t.Context(), nil, func(tx *transaction) {
			assert.Equal(t, integer(matches), tx.newCall(&options{}).run(req))
			assert.Less(t, len(tx.written), 10)
		}))
		assert.Equal(t, integer(1), f.do("persist l"))
		assert.Equal(t, bulks([]string{"a", "b", "c", "d", "e"}), f.do("lpop l 10"))
	}
	f.do("rpush l" + half)
	assert.Equal(t, integer(matches/2), f.do("lrem l 0 x"))
	assert.Equal(t, integer(0), f.do("dbsize"))
	sweepAll(t, f.kv)
	assert.Empty(t, dataPairs(t, f.kv))
}

func TestLRemDoesNotCopyLargeElementsToSaveSmallWrites(t *testing.T) {
	const matches = 20
	f := startFronts(t)
	f.do("rpush l" + strings.Repeat(" x", matches) + " " + strings.Repeat("v", 10_000))
	req, err := parseRequest([]string{"lrem", "l", "0", "x"})
	require.NoError(t, err)
	require.NoError(t, newServer(f.kv).transact(t.Context(), nil, func(tx *transaction) {
		assert.Equal(t, integer(matches), tx.newCall(&options{}).run(req))
		assert.GreaterOrEqual(t, len(tx.written), matches, "the matches are deleted one by one")
	}))
}

func TestMemoryUsageIsEstimatedFromASample(t *testing.T) {
	s := startScanCounter(t)
	s.do(withMany("rpush l", "%04d", 10*memorySamples))
	size := 0
	for _, pair := range dataPairs(t, s.kv) {
		size += len(pair.Key) + len(pair.Value)
	}
	s.pairs.Store(0)
	assert.Equal(t, integer(size), s.do("memory usage l"))
	assert.EqualValues(t, memorySamples, s.pairs.Load())
}

func TestHugeReplyIsRefused(t *testing.T) {
	c := dial(t, startFront(t, testcluster.Start(t, 1)))
	value := strings.Repeat("v", 5_000_000)
	c.do("set", "k", value)
	c.do("hset", "h", "k", value)
	for _, commands := range []string{
		"mget" + strings.Repeat(" k", 100),
		"hmget h" + strings.Repeat(" k", 100),
		"multi; set written 1;" + strings.Repeat("get k;", 100) + "exec",
	} {
		assert.Equal(t, "-ERR nothing was written: "+errReplyTooLarge.Error(), c.doAll(commands), commands[:5])
	}
	assert.Equal(t, ":0", c.do("exists", "written"))
}
