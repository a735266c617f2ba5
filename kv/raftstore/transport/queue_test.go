// The parts that do no I/O: queue, frames, backoff and hello.

package transport

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// appendOf returns an append from store 1 to store 2. It has one entry, at index+1, with size bytes
// of data. If size is 0, it has no entries.
func appendOf(index uint64, size int) replica.Message {
	m := messageOf(raft.MsgApp)
	m.Raft.Index = index
	if size > 0 {
		m.Raft.Entries = []raft.Entry{{Term: 1, Index: index + 1, Data: make([]byte, size)}}
	}
	return m
}

func TestQueueIsBoundedInMessagesAndBytes(t *testing.T) {
	q := queue{maxMessages: 3, maxBytes: 1000}
	small, large := appendOf(1, 0), appendOf(2, 900)
	for i, step := range []struct {
		m    replica.Message
		want bool
	}{
		{small, true},
		{large, false}, // too many bytes
		{small, true},
		{small, true},
		{small, false}, // too many messages
	} {
		assert.Equal(t, step.want, q.add(&step.m), "step %d", i)
	}
	assert.Equal(t, 3, q.messages)
	assert.Equal(t, 3*messageBytes, q.bytes)
}

func TestQueueLimitIncludesMessagesBeingSent(t *testing.T) {
	q := queue{maxMessages: 2, maxBytes: 1000}
	m := appendOf(1, 0)
	q.add(&m)
	q.add(&m)
	batch := q.take()
	assert.False(t, q.add(&m), "messages being sent must count toward the limit")
	q.release(batch[:1])
	assert.True(t, q.add(&m), "one message was sent, so the queue has room for exactly one")
	assert.False(t, q.add(&m), "one message was sent, so the queue has room for exactly one")
	q.release(batch[1:])
	q.recycle(batch)
	assert.Equal(t, 1, q.drop())
	assert.Zero(t, q.messages)
	assert.Zero(t, q.bytes)
}

func TestEmptyQueueAcceptsAnOversizedMessage(t *testing.T) {
	q := queue{maxMessages: 10, maxBytes: 100}
	huge, small := appendOf(1, 5000), appendOf(2, 0)
	assert.True(t, q.add(&huge), "an oversized message must be sent alone")
	assert.False(t, q.add(&small), "an oversized message must be sent alone")
}

func TestQueueReusesItsMemory(t *testing.T) {
	q := queue{maxMessages: 100, maxBytes: 1 << 20}
	m := appendOf(1, 10)
	round := func() {
		for range 50 {
			q.add(&m)
		}
		batch := q.take()
		q.release(batch)
		q.recycle(batch)
	}
	round() // two rounds allocate the two slices that the queue alternates between
	round()
	assert.Zero(t, testing.AllocsPerRun(100, round))
	firstRecycled := q.recycled[:1][0] // inspects the empty slice's spare capacity
	assert.Nil(t, firstRecycled.Raft.Entries, "the queue still references the entries of sent messages")
}

func TestFrameLength(t *testing.T) {
	batch := []replica.Message{appendOf(1, 400), appendOf(2, 400), appendOf(3, 5000), appendOf(4, 10)}
	var lengths []int
	for rest := batch; len(rest) > 0; {
		n := frameLength(rest, 1000)
		lengths = append(lengths, n)
		rest = rest[n:]
	}
	assert.Equal(t, []int{2, 1, 1}, lengths) // the oversized third message gets a frame of its own
}

func TestBackoffDoublesWithSeededJitter(t *testing.T) {
	newBackoff := func() *backoff {
		return &backoff{min: 20 * time.Millisecond, max: 100 * time.Millisecond, rand: rand.New(rand.NewPCG(1, 2))}
	}
	one, two := newBackoff(), newBackoff()
	for i, want := range []time.Duration{20, 40, 80, 100, 100} {
		want *= time.Millisecond
		got := one.next()
		assert.GreaterOrEqual(t, got, want/2, "pause %d", i)
		assert.LessOrEqual(t, got, want, "pause %d", i)
		assert.Equal(t, two.next(), got, "pause %d", i)
	}
	one.reset()
	assert.LessOrEqual(t, one.next(), 20*time.Millisecond)
}

func TestHelloErrorsSayWhatToDo(t *testing.T) {
	good := hello{cluster: 7, from: 1, to: 2, version: protocolVersion}
	assert.NoError(t, good.check(7, 2)) // the receiver is store 2 of cluster 7
	for _, test := range []struct {
		name   string
		damage func(*hello)
		kind   error
		advice string
	}{
		{"cluster", func(h *hello) { h.cluster = 8 }, errOtherCluster, "correct the address of store 2"},
		{"store", func(h *hello) { h.to = 3 }, errOtherStore, "correct the address of store 3"},
		{"no_sender", func(h *hello) { h.from = 0 }, errOtherStore, "give each store its own id"},
		{"own_id", func(h *hello) { h.from = 2 }, errOtherStore, "give each store its own id"},
		{"version", func(h *hello) { h.version++ }, errOtherVersion, "run the same release on all stores"},
		{"empty", func(h *hello) { *h = hello{} }, errOtherVersion, "run the same release on all stores"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := good
			test.damage(&h)
			err := h.check(7, 2)
			assert.ErrorIs(t, err, test.kind)
			assert.ErrorContains(t, err, test.advice)
		})
	}
}
