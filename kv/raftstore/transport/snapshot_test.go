// Snapshots between stores, over both networks.

package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// chunkList is a Source that returns the given chunks and then an error.
type chunkList struct {
	chunks []snapshot.Chunk
	end    error
}

func (l *chunkList) Next() (snapshot.Chunk, error) {
	if len(l.chunks) == 0 {
		return nil, l.end
	}
	c := l.chunks[0]
	l.chunks = l.chunks[1:]
	return c, nil
}

// chunksOf returns a Source with one chunk per string. The chunks don't form a valid snapshot.
func chunksOf(data ...string) *chunkList {
	l := &chunkList{end: io.EOF}
	for _, d := range data {
		l.chunks = append(l.chunks, snapshot.Chunk(d))
	}
	return l
}

// onSnapshot sets the function that receives snapshots.
func (in *inbox) onSnapshot(f snapshotHandler) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.snapshots = f
}

// snapshotHandler has the signature of Handler.ReceiveSnapshot.
type snapshotHandler = func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error

// readAll returns an onSnapshot handler that copies all chunks.
func readAll(into *bytes.Buffer) snapshotHandler {
	return func(_ context.Context, _ uint64, next func() (snapshot.Chunk, error)) error {
		for {
			chunk, err := next()
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return err
			}
			into.Write(chunk)
		}
	}
}

// receiveInto returns an onSnapshot handler that saves the snapshot, as a store does.
func receiveInto(storage snapshot.Storage, id uint64) snapshotHandler {
	return func(_ context.Context, _ uint64, next func() (snapshot.Chunk, error)) error {
		r := snapshot.NewReceiver(storage, snapshot.Expected{ClusterID: 7, StoreID: id})
		defer r.Close()
		for complete := false; !complete; {
			chunk, err := next()
			if err == nil {
				complete, err = r.Accept(chunk)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// regionOf returns a snapshot for store 2 of a region that holds about size bytes.
func regionOf(t *testing.T, size int) *snapshot.Source {
	t.Helper()
	noise := rand.NewChaCha8([32]byte{1})
	e, err := mem.Open(mem.NewDisk(rand.New(noise), mem.Options{}))
	require.NoError(t, err)
	t.Cleanup(func() { e.Close() })
	value := make([]byte, 4000)
	for written := 0; written < size; written += len(value) {
		b := new(engine.Batch)
		key := make([]byte, 16)
		noise.Read(key)
		noise.Read(value)
		b.Put(engine.Default, key, value)
		require.NoError(t, e.Write(b, engine.Buffered))
	}
	snap, err := e.Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { snap.Close() })
	from := region.Peer{ID: 11, StoreID: 1}
	to := region.Peer{ID: 12, StoreID: 2}
	return snapshot.NewSource(snap, snapshot.Header{
		ClusterID: 7, RegionID: 1, From: from, To: to, Term: 3,
		Region:    region.Region{ID: 1, Epoch: region.Epoch{ConfVer: 2, Version: 1}, Peers: []region.Peer{from, to}},
		Position:  raftlog.Position{Index: 100, Term: 3},
		ConfState: raft.ConfState{Voters: []uint64{11, 12}},
	}, 64<<10) // chunk size
}

func TestSnapshotArrivesUnchanged(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		one, two := cluster.start(1), cluster.start(2)
		storage := snapshot.NewMemory(rand.New(rand.NewPCG(1, 2)))
		two.onSnapshot(receiveInto(storage, 2))
		sent := new(bytes.Buffer)
		source := &tee{Source: regionOf(t, 8<<20), copy: sent}
		require.NoError(t, one.SendSnapshot(t.Context(), 2, source))
		names, err := storage.List()
		require.NoError(t, err)
		require.Len(t, names, 1)
		f, err := storage.Open(names[0])
		require.NoError(t, err)
		defer f.Close()
		got, err := io.ReadAll(f)
		if assert.NoError(t, err, "%d bytes arrived of %d", len(got), sent.Len()) {
			assert.Equal(t, sent.Bytes(), got, "%d bytes arrived of %d", len(got), sent.Len())
		}
		out := one.Stats().SnapshotsSent
		in := two.Stats().SnapshotsReceived
		assert.Equal(t, uint64(1), out.Done)
		assert.Equal(t, in, out)
		assert.Equal(t, uint64(sent.Len()), out.Bytes)
		assert.GreaterOrEqual(t, sent.Len(), 8<<20)
	})
}

// tee is a Source that records its chunks.
type tee struct {
	Source
	copy *bytes.Buffer
}

func (s *tee) Next() (snapshot.Chunk, error) {
	c, err := s.Source.Next()
	s.copy.Write(c)
	return c, err
}

func TestFailedSnapshotLeavesNothing(t *testing.T) {
	// damaged returns a Source with only the first ten chunks of a good Source. After that, Next
	// returns the given error.
	damaged := func(t *testing.T, good Source, end error) Source {
		l := &chunkList{end: end}
		for range 10 {
			c, err := good.Next()
			require.NoError(t, err)
			l.chunks = append(l.chunks, c)
		}
		return l
	}
	broken := errors.New("the engine has failed")
	for _, test := range []struct {
		name   string
		source func(t *testing.T) Source
		want   string
	}{
		{"by_the_source", func(t *testing.T) Source { return damaged(t, regionOf(t, 1<<20), broken) }, broken.Error()},
		{"by_an_early_end", func(t *testing.T) Source { return damaged(t, regionOf(t, 1<<20), io.EOF) }, "refused"},
		{"by_a_damaged_chunk", func(t *testing.T) Source {
			l := damaged(t, regionOf(t, 1<<20), io.EOF).(*chunkList)
			l.chunks[5][100] ^= 1 // flips one bit in the middle of the stream
			return l
		}, "refused: receive a snapshot"},
		{"by_garbage", func(t *testing.T) Source { return chunksOf("garbage") }, "refused: receive a snapshot"},
	} {
		t.Run(test.name, func(t *testing.T) {
			eachNetwork(t, func(t *testing.T, cluster *testCluster) {
				one, two := cluster.start(1), cluster.start(2)
				storage := snapshot.NewMemory(rand.New(rand.NewPCG(1, 2)))
				two.onSnapshot(receiveInto(storage, 2))
				err := one.SendSnapshot(t.Context(), 2, test.source(t))
				assert.ErrorContains(t, err, test.want)
				requireNothingLeft(t, one, two, storage)
			})
		})
	}
}

// requireNothingLeft waits for a snapshot transfer from store one to store two to end. Both stores
// must count it as failed, and storage must not contain any files.
func requireNothingLeft(t *testing.T, one, two *store, storage *snapshot.Memory) {
	t.Helper()
	await(t, "end of both transfers", func() bool {
		return one.Stats().SnapshotsSent.Ongoing == 0 && two.Stats().SnapshotsReceived.Ongoing == 0
	})
	names, err := storage.List()
	assert.Empty(t, names)
	require.NoError(t, err)
	assert.Zero(t, storage.Used())
	s := one.Stats().SnapshotsSent
	assert.Equal(t, uint64(1), s.Failed)
	assert.Zero(t, s.Done)
	s = two.Stats().SnapshotsReceived
	assert.Equal(t, uint64(1), s.Failed)
	assert.Zero(t, s.Done)
}

// Each case interrupts a snapshot after its first few chunks.
func TestCancelledSnapshotLeavesNothing(t *testing.T) {
	for _, test := range []struct {
		name string
		do   func(one, two *store, cancel context.CancelFunc)
		want string // part of the error; "" if it depends on timing
	}{
		{"caller_cancels", func(_, _ *store, cancel context.CancelFunc) { cancel() }, "context canceled"},
		{"sender_cut", func(one, _ *store, _ context.CancelFunc) { one.Cut(2) }, ErrCut.Error()},
		{"receiver_cut", func(_, two *store, _ context.CancelFunc) { two.Cut(1) }, ErrCut.Error()},
		{"sender_closes", func(one, _ *store, _ context.CancelFunc) { one.close() }, ErrClosed.Error()},
		{"receiver_closes", func(_, two *store, _ context.CancelFunc) { two.close() }, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			eachNetwork(t, func(t *testing.T, cluster *testCluster) {
				one, two := cluster.start(1), cluster.start(2)
				storage := snapshot.NewMemory(rand.New(rand.NewPCG(1, 2)))
				begun := make(chan bool)
				keep := receiveInto(storage, 2)
				two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
					// Store the snapshot as usual, but pause before the third chunk.
					n := 0
					return keep(ctx, from, func() (snapshot.Chunk, error) {
						n++
						if n == 3 {
							close(begun)
							<-ctx.Done() // wait for the interruption
						}
						return next()
					})
				})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				result := make(chan error)
				go func() { result <- one.SendSnapshot(ctx, 2, regionOf(t, 8<<20)) }()
				<-begun
				test.do(one, two, cancel)
				err := <-result
				assert.ErrorContains(t, err, test.want)
				requireNothingLeft(t, one, two, storage)
			})
		})
	}
}

// Store 2 has four slots for inbound snapshots, so at most two per sender. Store 1 is allowed to
// send more than that, and its third snapshot is refused as busy. Store 3 still gets a slot.
func TestConcurrentSnapshotsAreLimited(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		eager, o := cluster.options(1), cluster.options(2)
		eager.SnapshotSends, o.SnapshotReceives = 8, 4
		one := cluster.startWith(eager)
		two := cluster.startWith(o)
		three := cluster.start(3)
		hold, begun := make(chan bool), make(chan bool, 10)
		two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
			begun <- true
			<-hold
			return readAll(new(bytes.Buffer))(ctx, from, next)
		})
		results := make(chan error, 2)
		for range 2 {
			go func() { results <- one.SendSnapshot(t.Context(), 2, chunksOf("a", "b")) }()
			<-begun
		}
		var refused *RefusedError
		err := one.SendSnapshot(t.Context(), 2, chunksOf("c"))
		if assert.ErrorAs(t, err, &refused) {
			assert.True(t, refused.Busy, "the third concurrent snapshot: %v", err)
			assert.ErrorContains(t, err, "send it again later")
		}
		other := make(chan error, 1)
		go func() { other <- three.SendSnapshot(t.Context(), 2, chunksOf("d")) }()
		<-begun // one store can't take all the slots
		close(hold)
		assert.NoError(t, <-other)
		for range 2 {
			assert.NoError(t, <-results)
		}
		s := one.Stats().SnapshotsSent
		assert.Equal(t, uint64(1), s.Busy)
		assert.Equal(t, uint64(2), s.Done)
		assert.Zero(t, s.Failed)
		s = two.Stats().SnapshotsReceived
		assert.Equal(t, uint64(1), s.Busy)
		assert.Equal(t, uint64(3), s.Done)
		assert.Zero(t, s.Failed)
	})
}

func TestSnapshotSendWaitsForASlot(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		o := cluster.options(1)
		o.SnapshotSends = 1
		one, two := cluster.startWith(o), cluster.start(2)
		hold, begun := make(chan bool), make(chan bool, 10)
		two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
			begun <- true
			<-hold
			return readAll(new(bytes.Buffer))(ctx, from, next)
		})
		first := make(chan error, 1)
		go func() { first <- one.SendSnapshot(t.Context(), 2, chunksOf("a")) }()
		<-begun

		// The first snapshot holds the only slot, so the second one waits until its deadline.
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		assert.ErrorIs(t, one.SendSnapshot(ctx, 2, chunksOf("b")), context.DeadlineExceeded)
		assert.Zero(t, one.Stats().SnapshotsSent.Failed, "transfers that began and failed")
		close(hold)
		assert.NoError(t, <-first)
	})
}

// Store 1 has two slots for outbound snapshots, so at most one per receiver. Two snapshots for the
// slow store 2 must leave the other slot free for store 3.
func TestSlowSnapshotReceiverDoesNotBlockOthers(t *testing.T) {
	eachNetwork(t, func(t *testing.T, cluster *testCluster) {
		o := cluster.options(1)
		o.SnapshotSends = 2
		one := cluster.startWith(o)
		two := cluster.start(2)
		three := cluster.start(3)
		hold, begun := make(chan bool), make(chan bool, 10)
		two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
			begun <- true
			<-hold
			return readAll(new(bytes.Buffer))(ctx, from, next)
		})
		three.onSnapshot(readAll(new(bytes.Buffer)))
		slow := make(chan error, 2)
		for range 2 {
			go func() { slow <- one.SendSnapshot(t.Context(), 2, chunksOf("a")) }()
		}
		<-begun
		for range 2 { // the second snapshot reuses the slot freed by the first
			assert.NoError(t, one.SendSnapshot(withTimeout(t, testTimeout), 3, chunksOf("b")))
		}
		close(hold)
		for range 2 {
			assert.NoError(t, <-slow)
		}
	})
}

// A snapshot that makes no progress is cancelled, whether the sender or the receiver stalls.
func TestStalledSnapshotIsCancelled(t *testing.T) {
	for _, slow := range []string{"sender", "receiver"} {
		t.Run(slow, func(t *testing.T) {
			eachNetwork(t, func(t *testing.T, cluster *testCluster) {
				var err error
				// The short timeout also limits the wait for the hello. If the hello is late, the
				// snapshot never starts, so the test retries.
				await(t, "hello in time", func() (inTime bool) {
					inTime, err = sendStalledSnapshot(t, cluster, slow)
					return inTime
				})
				assert.ErrorContains(t, err, ErrSnapshotStalled.Error())
			})
		})
	}
}

// sendStalledSnapshot sends a snapshot between two new stores. Either the "sender" or the
// "receiver" stalls.
func sendStalledSnapshot(t *testing.T, cluster *testCluster, slow string) (helloInTime bool, err error) {
	// Store 1 sends and store 2 receives. The store that doesn't stall gets the short timeout.
	normal, short := cluster.options(1), cluster.options(2)
	if slow == "receiver" {
		normal, short = cluster.options(2), cluster.options(1)
	}
	short.SnapshotStallTimeout = 20 * time.Millisecond
	stores := map[uint64]*store{short.StoreID: cluster.startWith(short)}
	stores[normal.StoreID] = cluster.startWith(normal)
	one, two := stores[1], stores[2]
	defer one.close()
	defer two.close() // waits for the handler
	var ended atomic.Bool
	two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
		defer ended.Store(true)
		if slow == "receiver" {
			<-ctx.Done()
		}
		return readAll(new(bytes.Buffer))(ctx, from, next)
	})
	helloWasLate := func() bool { return two.Stats().Refused.HelloTimeout > 0 }
	source := Source(chunksOf("a", "b"))
	if slow == "sender" {
		source = &prefixed{first: snapshot.Chunk("a"), rest: sourceFunc(func() (snapshot.Chunk, error) {
			await(t, "end of the receiver", func() bool { return ended.Load() || helloWasLate() })
			return nil, io.EOF
		})}
	}
	err = one.SendSnapshot(t.Context(), 2, source)
	return !helloWasLate(), err
}

// sourceFunc is a Source whose Next calls a function.
type sourceFunc func() (snapshot.Chunk, error)

func (f sourceFunc) Next() (snapshot.Chunk, error) { return f() }

// prefixed is a Source that returns one chunk, followed by the chunks from rest.
type prefixed struct {
	first snapshot.Chunk
	rest  Source
}

func (p *prefixed) Next() (snapshot.Chunk, error) {
	if c := p.first; c != nil {
		p.first = nil
		return c, nil
	}
	return p.rest.Next()
}

// All snapshots share one rate limit.
func TestSnapshotsShareTheRateLimit(t *testing.T) {
	cluster := newTestCluster(t, new(Memory))
	o := cluster.options(1)
	o.SnapshotBytesPerSecond = 20 << 20
	one, two := cluster.startWith(o), cluster.start(2)
	two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
		return readAll(new(bytes.Buffer))(ctx, from, next)
	})
	chunk := strings.Repeat("x", 1<<20)
	begin := time.Now()
	var all sync.WaitGroup
	for range 2 {
		all.Go(func() {
			assert.NoError(t, one.SendSnapshot(t.Context(), 2, chunksOf(chunk, chunk, chunk)))
		})
	}
	all.Wait()
	// The burst covers one of the six chunks.
	assert.GreaterOrEqual(t, time.Since(begin), 200*time.Millisecond, "6 MiB at 20 MiB/s, with a burst of 1 MiB")
}
