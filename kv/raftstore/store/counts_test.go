// What a put costs: allocations, syncs and messages.

package store_test

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/prerequisite"
	"tinykv/kv/raftstore/store/storetest"
)

// allocations counts the allocations made by f.
func allocations(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

// putTogether puts n keys, all of which the leader handles in one turn.
func putTogether(leader *storetest.Store, n int) {
	requests := make([]*storetest.Request, n)
	for i := range requests {
		requests[i] = leader.Put(fmt.Sprintf("key%05d", i), strings.Repeat("v", 40))
	}
	leader.Cluster.MustSucceed(requests...)
}

// The test counts the allocations in the leader's Handle, Turn and Done, excluding the engines and
// network. raft/counts_test.go measures raft's share.
func TestAllocationsOfPut(t *testing.T) {
	for _, tt := range []struct {
		together int     // the puts that share a turn
		most     float64 // the allocations allowed per put
	}{{1, 26}, {16, 6.5}, {100, 5}} {
		t.Run(fmt.Sprintf("%d in a turn", tt.together), func(t *testing.T) {
			leader := storetest.New(t, storetest.Options{}).Elect(1)
			putTogether(leader, tt.together) // allocates memory that later turns reuse
			var count uint64
			leader.Call = func(f func()) { count += allocations(f) }
			syncs := leader.Core.Stats().LogSyncs
			rounds := prerequisite.Size(500, 2000) / tt.together
			for range rounds {
				putTogether(leader, tt.together)
			}
			assert.LessOrEqual(t, float64(count)/float64(rounds*tt.together), tt.most)
			assert.Equal(t, uint64(rounds), leader.Core.Stats().LogSyncs-syncs)
		})
	}
}

// The benchmark measures the leader's own work per put when a hundred puts share a turn, excluding
// the engines and followers.
func BenchmarkPutTogether(b *testing.B) {
	leader := storetest.New(b, storetest.Options{}).Elect(1)
	leader.Call = func(f func()) {
		b.StartTimer()
		f()
		b.StopTimer()
	}
	b.ReportAllocs()
	b.ResetTimer()
	b.StopTimer()
	for done := 0; done < b.N; done += 100 {
		putTogether(leader, 100)
	}
}

func TestSyncsAndMessagesOfPut(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	leader.MustPut("k", "v")
	total := func() (logSyncs, messages, dataSyncs int) {
		for _, s := range c.Stores {
			stats := s.Core.Stats()
			logSyncs += int(stats.LogSyncs)
			messages += int(stats.MessagesSent)
			dataSyncs += int(stats.DataSyncs)
		}
		return logSyncs, messages, dataSyncs
	}
	syncs, messages, _ := total()
	const puts, stores, messagesPerPut = 10, 3, 4
	for range puts {
		leader.MustPut("k", "v")
	}
	syncsAfter, messagesAfter, dataSyncs := total()
	assert.Equal(t, puts*stores, syncsAfter-syncs, "each store syncs its log once for each put")
	assert.Equal(t, puts*messagesPerPut, messagesAfter-messages, "each follower gets an append and acknowledges it")
	assert.Zero(t, dataSyncs)
}

// putEverywhere puts a key into each region. One store leads them all and handles the puts in one
// turn.
func putEverywhere(leader *storetest.Store) {
	var requests []*storetest.Request
	for _, r := range leader.Cluster.Regions() {
		first := cmp.Or(string(r.Range.Start), "a") // region 1 starts at the empty key, which can't be written
		requests = append(requests, leader.Put(first, strings.Repeat("v", 40)))
	}
	leader.Cluster.MustSucceed(requests...)
}

func TestCostsOfPutsInManyRegions(t *testing.T) {
	const regions, rounds = 100, 20
	const stores, messagesPerPut = 3, 4
	c := storetest.New(t, storetest.Options{Regions: regions})
	leader := c.Elect(1)
	total := func() (syncs, messages int) {
		for _, s := range c.Stores {
			stats := s.Core.Stats()
			syncs += int(stats.LogSyncs)
			messages += int(stats.MessagesSent)
		}
		return syncs, messages
	}
	putEverywhere(leader)
	syncs, messages := total()
	var count uint64
	leader.Call = func(f func()) { count += allocations(f) }
	for range rounds {
		putEverywhere(leader)
	}
	syncsAfter, messagesAfter := total()
	assert.Equal(t, rounds*stores, syncsAfter-syncs, "each store syncs its log once for a put in each region")
	assert.Equal(t, rounds*regions*messagesPerPut, messagesAfter-messages,
		"each follower gets an append for each region and acknowledges it")
	assert.LessOrEqual(t, float64(count)/(regions*rounds), 9.5, "allocations of the leader for a put")
}
