// The cost of a put in syncs, messages and entries across all three stores. Time is virtual, so the
// figures don't depend on the machine: a sync takes about a millisecond, and a client pauses for a
// tenth of that between puts.

package raftstore

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// traffic counts appends and their responses, the entries they carry, and heartbeats and their
// responses.
type traffic struct {
	mu                            sync.Mutex
	messages, entries, heartbeats int
}

// countingTransport counts the messages it sends and records the counts in its traffic field.
type countingTransport struct {
	Transport
	traffic *traffic
}

func (t countingTransport) Send(messages []replica.Message) {
	t.traffic.mu.Lock()
	for i := range messages {
		switch m := &messages[i].Raft; m.Type {
		case raft.MsgApp, raft.MsgAppResp:
			t.traffic.messages++
			t.traffic.entries += len(m.Entries)
		case raft.MsgHeartbeat, raft.MsgHeartbeatResp:
			t.traffic.heartbeats++
		}
	}
	t.traffic.mu.Unlock()
	t.Transport.Send(messages)
}

// slowLog is a log whose syncs take 0.8 to 1.2 ms.
type slowLog struct {
	raftlog.Log
	random *rand.Rand
}

func (l slowLog) Write(b *raftlog.Batch, d engine.Durability) error {
	err := l.Log.Write(b, d)
	if d == engine.Synced {
		jitter := time.Duration(l.random.Int64N(int64(400 * time.Microsecond)))
		time.Sleep(800*time.Microsecond + jitter)
	}
	return err
}

// putAll runs clients concurrently, each issuing its puts sequentially. Put number i from client c
// writes the value i to the key "k<c>/<i%10>".
func putAll(leader *node, clients, puts int) {
	var running sync.WaitGroup
	for client := range clients {
		random := rand.New(rand.NewPCG(uint64(client), 9))
		running.Go(func() {
			for i := range puts {
				jitter := time.Duration(random.Int64N(int64(100 * time.Microsecond)))
				time.Sleep(50*time.Microsecond + jitter)
				assert.NoError(leader.c, leader.write(fmt.Sprintf("k%d/%d", client, i%10), fmt.Sprint(i)))
			}
		})
	}
	running.Wait()
}

// costs holds the counters summed over all stores. last is the highest last index among their logs.
type costs struct{ logSyncs, dataSyncs, messages, entries, last int }

func (c *cluster) costs(t *traffic) (sum costs) {
	for _, n := range c.nodes {
		sum.logSyncs += n.log.Stats().Syncs
		sum.dataSyncs += n.data.Stats().Syncs
		sum.last = max(sum.last, int(n.view().Last))
	}
	sum.messages, sum.entries = t.messages, t.entries
	return sum
}

// A single put costs three syncs (one per store) and four messages (an append and a response per
// follower). The more clients write concurrently, the more puts share each sync and message.
func TestCostsOfAPut(t *testing.T) {
	for _, x := range []struct {
		clients, puts   int
		syncs, messages float64 // upper limits per put
	}{
		{clients: 1, puts: 500, syncs: 3.1, messages: 4.1},
		{clients: 16, puts: 200, syncs: 0.9, messages: 1.2},
		{clients: 100, puts: 50, syncs: 0.25, messages: 0.35},
	} {
		t.Run(fmt.Sprintf("%d clients", x.clients), func(t *testing.T) {
			var sent traffic
			options := func(o *Options) {
				o.Log = slowLog{o.Log, rand.New(rand.NewPCG(o.StoreID, 8))}
				connect := o.Connect
				o.Connect = func(s *RaftStore) Transport { return countingTransport{connect(s), &sent} }
			}
			runCluster(t, options, func(c *cluster) {
				leader := c.leader(1, 2, 3)
				require.NoError(c, leader.write("first", "v"))
				c.assertEqualReplicas()
				before := c.costs(&sent)
				putAll(leader, x.clients, x.puts)
				c.assertEqualReplicas()
				after := c.costs(&sent)

				puts := x.clients * x.puts
				syncs := float64(after.logSyncs-before.logSyncs) / float64(puts)
				messages := float64(after.messages-before.messages) / float64(puts)
				t.Logf("for a put: %.3f syncs of logs, %.3f messages", syncs, messages)
				assert.LessOrEqual(t, syncs, x.syncs)
				assert.LessOrEqual(t, messages, x.messages)
				assert.Equal(t, before.dataSyncs, after.dataSyncs)
				assert.Equal(t, puts, after.last-before.last, "entries in the log")
				assert.Equal(t, 2*puts, after.entries-before.entries, "entries sent to two followers")
			})
		})
	}
}

func TestHeartbeatsOfARegion(t *testing.T) {
	var sent traffic
	options := func(o *Options) {
		connect := o.Connect
		o.Connect = func(s *RaftStore) Transport { return countingTransport{connect(s), &sent} }
	}
	runCluster(t, options, func(c *cluster) {
		require.NoError(c, c.leader(1, 2, 3).write("k", "v"))
		c.assertEqualReplicas()
		synctest.Wait() // let any tick due right now finish first, both here and after the sleep
		sent.mu.Lock()
		before := sent.heartbeats
		sent.mu.Unlock()
		time.Sleep(100 * tick)
		synctest.Wait()
		sent.mu.Lock()
		defer sent.mu.Unlock()
		const rounds, followers, messagesEach = 50, 2, 2
		assert.Equal(c, rounds*followers*messagesEach, sent.heartbeats-before,
			"every second tick, each follower gets a heartbeat and answers it")
	})
}

func TestPutsShareNoSyncWithOneEventPerTurn(t *testing.T) {
	options := func(o *Options) {
		o.Log = slowLog{o.Log, rand.New(rand.NewPCG(o.StoreID, 8))}
		o.MaxTurnEvents = 1
	}
	runCluster(t, options, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		const clients, puts = 16, 4
		putAll(leader, clients, puts)
		assert.GreaterOrEqual(c, leader.log.Stats().Syncs, clients*puts)
	})
}
