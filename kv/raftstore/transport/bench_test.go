// Benchmarks of the per-message cost.

package transport

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/raft"
)

// counter is a Handler that counts messages.
type counter struct {
	messages atomic.Int64
	moved    chan struct{} // signals that messages has increased
}

func (c *counter) Receive(_ context.Context, _ uint64, messages []replica.Message) {
	c.messages.Add(int64(len(messages)))
	notify(c.moved)
}

func (c *counter) ReceiveSnapshot(_ context.Context, _ uint64, next func() (snapshot.Chunk, error)) error {
	for {
		if _, err := next(); err != nil {
			return nil
		}
	}
}

func (c *counter) Unreachable(context.Context, uint64) {}

// BenchmarkMessages sends appends with a 256-byte entry over a real stream. load.turn is the number
// of messages per call to Send, as in one store turn. The sender blocks while load.window messages
// are in flight.
func BenchmarkMessages(b *testing.B) {
	for _, load := range []struct{ turn, window int }{{1, 1}, {1, 4096}, {16, 4096}, {256, 4096}} {
		b.Run(fmt.Sprintf("turn=%d/window=%d", load.turn, load.window), func(b *testing.B) {
			cluster := newTestCluster(b, nil)
			c := &counter{moved: make(chan struct{}, 1)}
			one := cluster.start(1)
			cluster.startHandler(cluster.options(2), c)
			turn := make([]replica.Message, load.turn)
			for i := range turn {
				turn[i] = heartbeat(1, 2, uint64(i))
				turn[i].Raft.Type = raft.MsgApp
				turn[i].Raft.Entries = []raft.Entry{{Term: 1, Index: 1, Data: make([]byte, 256)}}
			}
			b.ReportAllocs()
			one.Send(turn) // connects
			for c.messages.Load() == 0 {
				<-c.moved
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			frames := one.Stats().Sent.Frames
			b.ResetTimer()

			// sent initially counts the messages from the first Send above.
			target := int64(b.N)
			for sent := int64(load.turn); sent < target+int64(load.turn); sent += int64(load.turn) {
				for sent-c.messages.Load() >= int64(load.window) {
					<-c.moved
				}
				one.Send(turn)
			}
			for c.messages.Load() < target {
				<-c.moved
			}
			b.StopTimer()
			runtime.ReadMemStats(&after)
			s := one.Stats()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
			b.ReportMetric(float64(after.Mallocs-before.Mallocs)/float64(b.N), "allocs/message")
			b.ReportMetric(float64(b.N)/float64(s.Sent.Frames-frames), "messages/frame")
			assert.Equal(b, Dropped{}, s.Dropped)
		})
	}
}

// BenchmarkConversion measures conversion to and from protobuf messages, excluding encoding and the
// network.
func BenchmarkConversion(b *testing.B) {
	const perFrame = 64
	messages := make([]replica.Message, perFrame)
	for i := range messages {
		messages[i] = messageOf(raft.MsgApp, raft.Entry{Term: 1, Index: 1, Data: make([]byte, 256)})
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := toMessages(toFrame(messages), 1, 2); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/perFrame, "ns/message")
}
