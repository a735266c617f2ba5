// Raft messages between stores, over both networks.

package transport

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

func TestMessagesArriveInOrder(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one := cluster.start(1)
		two := cluster.start(2)
		three := cluster.start(3)
		one.connectTo(t, two)
		one.connectTo(t, three)
		const n = 2000
		for i := range uint64(n) {
			one.sendOne(2, i)
			one.sendOne(3, i)
		}
		for _, s := range []*store{two, three} {
			got := numbers(s.waitForMessages(t, n))
			assert.Len(t, got, n, "store %d", s.options.StoreID)
			assert.True(t, slices.IsSorted(got), "store %d", s.options.StoreID)
		}
		assert.Equal(t, Dropped{}, one.Stats().Dropped)
	})
}

// A store sends the messages for all its regions together, in region order, so messages for
// different stores are interleaved. Each store must still receive only one frame.
func TestMessagesOfATurnShareAFrame(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one := cluster.start(1)
		two := cluster.start(2)
		three := cluster.start(3)
		one.connectTo(t, two)
		one.connectTo(t, three)
		await(t, "end of sending", func() bool { return one.Stats().WaitingMessages == 0 })
		before := one.Stats().Sent.Frames
		var turn []replica.Message
		for i := range uint64(100) {
			turn = append(turn, heartbeat(1, 2, i), heartbeat(1, 3, i))
		}
		one.Send(turn)
		two.waitForMessages(t, 100)
		three.waitForMessages(t, 100)
		await(t, "end of sending", func() bool { return one.Stats().WaitingMessages == 0 })
		assert.Equal(t, uint64(2), one.Stats().Sent.Frames-before)
	})
}

// While the receiver is blocked, 1000 messages queue up at the sender. They must be sent in very
// few frames.
func TestQueuedMessagesShareFrames(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		one.connectTo(t, two)
		unblock := two.block()
		defer unblock()
		// The filler is large enough to fill the network buffers, so the sender blocks too.
		filler := appendOf(1, 4<<20)
		one.Send([]replica.Message{filler})
		two.waitForMessages(t, 1)
		one.Send([]replica.Message{filler})
		if cluster.memory == nil { // gRPC accepts a second frame while the first is being handled, but not a third
			await(t, "blocked sender", func() bool { return one.waiting(2) == 0 })
			one.Send([]replica.Message{filler})
		}
		before := one.Stats()
		for i := range uint64(1000) {
			one.sendOne(2, i)
		}
		assert.GreaterOrEqual(t, one.Stats().WaitingMessages, uint64(1000))
		unblock()
		two.waitForMessages(t, 1002) // includes two fillers; gRPC has a third
		await(t, "end of sending", func() bool { return one.Stats().WaitingMessages == 0 })
		after := one.Stats()
		assert.LessOrEqual(t, after.Sent.Frames-before.Sent.Frames, uint64(3))
	})
}

func TestReconnectsToANewAddress(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		one.connectTo(t, two)
		two.close()
		await(t, "loss of the stream", func() bool {
			one.sendOne(2, 1)
			return one.losses(2) > 0
		})
		again := cluster.start(2) // on a different port
		one.connectTo(t, again)
		one.sendOne(2, 42)
		assert.Equal(t, uint64(42), numbers(again.waitForMessages(t, 1))[0])
		s := one.Stats()
		assert.GreaterOrEqual(t, s.Connected, uint64(2))
		assert.NotZero(t, s.Lost)
	})
}

func TestStoreRespondsFromItsResponseUntilItsStreamEnds(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		assert.False(t, one.Responds(2, time.Hour), "before the first stream")
		two.connectTo(t, one)
		assert.False(t, one.Responds(2, time.Hour), "after messages that are no responses")

		response := heartbeat(2, 1, 1)
		response.Raft.Type = raft.MsgHeartbeatResp
		two.Send([]replica.Message{response})
		one.waitForMessages(t, 1)
		assert.True(t, one.Responds(2, time.Hour))
		await(t, "silence", func() bool { return !one.Responds(2, time.Millisecond) })

		two.close()
		await(t, "end of the stream", func() bool { return !one.Responds(2, time.Hour) })
	})
}

// An inbound stream shows that the store is reachable again, so the sender reconnects without
// waiting.
func TestInboundStreamEndsTheBackoff(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		o := cluster.options(1)
		o.MinBackoff, o.MaxBackoff = time.Hour, time.Hour
		one := cluster.startWith(o)
		one.sendOne(2, 1)
		await(t, "failure", func() bool { return one.losses(2) > 0 })
		one.sendOne(2, 2)
		two := cluster.start(2)
		two.sendOne(1, 3)
		one.waitForMessages(t, 1)
		assert.Equal(t, uint64(2), numbers(two.waitForMessages(t, 1))[0])
	})
}

func TestCutAndHeal(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one := cluster.start(1)
		two := cluster.start(2)
		three := cluster.start(3)
		one.connectTo(t, two)
		two.connectTo(t, one)
		one.connectTo(t, three)
		one.Cut(2)
		one.sendOne(2, 1)
		two.sendOne(1, 2)
		await(t, "dropped message", func() bool {
			two.sendOne(1, 2)
			return one.Stats().Cut > 0
		})
		one.sendOne(3, 3)
		three.waitForMessages(t, 1)
		assert.Zero(t, len(one.waitForMessages(t, 0))+len(two.waitForMessages(t, 0)))
		assert.Equal(t, uint64(1), one.Stats().Dropped.Cut)
		assert.LessOrEqual(t, one.losses(2), 0, "a cut link must not be reported as unreachable")
		one.Heal(2)
		one.connectTo(t, two)
		two.connectTo(t, one)
	})
}

func TestStoresOfAnotherClusterAreRefused(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one := cluster.start(1)
		o := cluster.options(2)
		o.ClusterID = 8
		two := cluster.startWith(o)
		one.sendOne(2, 1)
		await(t, "refusal", func() bool { return one.Stats().RefusedByPeers > 0 && two.Stats().Refused.Cluster > 0 })
		assert.Empty(t, two.waitForMessages(t, 0))
		await(t, "report", func() bool { return one.losses(2) > 0 })
		err := two.SendSnapshot(t.Context(), 1, chunksOf("x"))
		assert.ErrorContains(t, err, "this is store 1 in cluster 7, but you belong to cluster 8")
	})
}

// Store 2 blocks, and its queue overflows. Store 3 must still receive all its messages, and the
// memory used for store 2 must stay within the limits.
func TestSlowReceiverDoesNotBlockOthers(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		o := cluster.options(1)
		o.QueueMessages, o.QueueBytes = 100, 8<<20
		one := cluster.startWith(o)
		two, three := cluster.start(2), cluster.start(3)
		one.connectTo(t, two)
		one.connectTo(t, three)
		unblock := two.block()
		defer unblock()
		filler := appendOf(1, 1<<20)
		await(t, "full queue", func() bool {
			one.Send([]replica.Message{filler})
			return one.Stats().Dropped.Full > 0
		})
		const n = 1000
		for i := range uint64(n) {
			one.sendOne(3, i)
			if i%50 == 0 {
				// The queue for store 3 holds 100 messages, and a message may stay in it briefly
				// after delivery.
				await(t, "room in the queue", func() bool { return one.waiting(3) == 0 })
			}
			one.sendOne(2, i)
		}
		three.waitForMessages(t, n)
		await(t, "empty queue of the other store", func() bool { return one.waiting(3) == 0 })
		s := one.Stats()
		assert.LessOrEqual(t, s.WaitingMessages, uint64(100))
		assert.LessOrEqual(t, s.WaitingBytes, uint64(8<<20))
		assert.GreaterOrEqual(t, s.Dropped.Full, uint64(n-100))
		await(t, "report", func() bool { return one.losses(2) > 0 })
		assert.LessOrEqual(t, one.losses(3), 0, "the fast store was reported as unreachable")
		unblock()
		await(t, "empty queue", func() bool { return one.Stats().WaitingMessages == 0 })
	})
}

func TestInvalidMessagesAreCounted(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		one.connectTo(t, two)
		wrong := heartbeat(3, 2, 1) // claims to come from store 3
		huge := appendOf(1, maxMessageBytes)
		one.Send([]replica.Message{wrong, huge, heartbeat(1, 2, 5)})
		assert.Equal(t, uint64(5), numbers(two.waitForMessages(t, 1))[0])
		d := one.Stats().Dropped
		assert.Equal(t, uint64(1), d.Invalid)
		assert.Equal(t, uint64(1), d.TooLarge)
	})
}

func TestClosedTransportDropsMessages(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		one.connectTo(t, two)
		one.close()
		one.sendOne(2, 1)
		assert.Equal(t, uint64(1), one.Stats().Dropped.Closed)
		assert.ErrorIs(t, one.SendSnapshot(t.Context(), 2, chunksOf("x")), ErrClosed)
		await(t, "end of the session", func() bool { return two.Stats().OpenStreams == 0 })
		assert.NoError(t, one.Close())
	})
}

// Either store can be closed while the sender is blocked. The test hangs on failure.
func TestCloseDuringABlockedSend(t *testing.T) {
	for _, closer := range []string{"receiver", "sender"} {
		t.Run(closer, func(t *testing.T) {
			eachNetwork(t, func(t *testing.T, cluster *testCluster) {
				one, two := cluster.start(1), cluster.start(2)
				one.connectTo(t, two)
				unblock := two.block()
				defer unblock()
				filler := appendOf(1, 4<<20)
				one.Send([]replica.Message{filler, filler, filler})
				two.waitForMessages(t, 1)
				if closer == "receiver" {
					two.close()
				} else {
					one.close()
				}
			})
		})
	}
}

// A restarted store may connect before its old stream has timed out. The new stream replaces the
// old one.
func TestNewStreamSupersedesTheOldOne(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		log := new(logBuffer)
		o := cluster.options(2)
		o.Log = slog.New(slog.NewTextHandler(log, nil))
		one, two := cluster.start(1), cluster.startWith(o)
		one.connectTo(t, two)
		unblock := two.block()
		defer unblock()
		one.sendOne(2, 1)
		two.waitForMessages(t, 1)
		restarted := cluster.start(1) // the old store 1 stays open, like a hung process
		restarted.sendOne(2, 2)
		got := numbers(two.waitForMessages(t, 2))
		assert.Equal(t, []uint64{1, 2}, got)
		s := two.Stats()
		assert.NotZero(t, s.Refused.Superseded)
		assert.Equal(t, uint64(1), s.OpenStreams)
		text := log.String()
		assert.Contains(t, text, "two processes are running as that store")
		assert.Contains(t, text, "from=1")
	})
}

func TestIdleStreamIsClosedAndReopened(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		o := cluster.options(1)
		o.IdleTimeout = 20 * time.Millisecond
		one, two := cluster.startWith(o), cluster.start(2)
		// The stream may be closed as idle before a slow receiver has read a message, so each
		// message is resent.
		deliver := func(number uint64) {
			await(t, "message", func() bool {
				one.sendOne(2, number)
				return slices.Contains(numbers(two.waitForMessages(t, 0)), number)
			})
		}
		deliver(1)
		await(t, "end of the idle stream", func() bool { return two.Stats().OpenStreams == 0 })
		deliver(2)
		assert.LessOrEqual(t, one.losses(2), 0, "an idle stream was reported as lost")
	})
}
