// Requests during a leader change.

package server

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// termStorage is a Storage that checks terms, as a replicated one does.
type termStorage struct {
	engineStorage

	mu      sync.Mutex // guards the fields below
	now     uint64     // the current term
	written []uint64   // the term in each write's context
	write   error      // returned by the next write
}

type fixedTermSnapshot struct {
	engine.Snapshot
	term uint64
}

func (s fixedTermSnapshot) Term() uint64 { return s.term }

func (s *termStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap, err := s.engineStorage.Snapshot(ctx, rc)
	return fixedTermSnapshot{snap, s.now}, err
}

func (s *termStorage) Write(ctx context.Context, rc *kvrpcpb.Context, b *engine.Batch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = append(s.written, rc.GetTerm())
	if err := s.write; err != nil {
		s.write = nil
		return err
	}
	if rc.GetTerm() != 0 && rc.GetTerm() != s.now {
		return &region.StaleCommandError{}
	}
	return s.engineStorage.Write(ctx, rc, b)
}

// A put doesn't read anything, so its write has no term. A swap's write carries its snapshot's term
// and fails if the term has since changed.
func TestCompareAndSwapIsRefusedAfterALeaderChange(t *testing.T) {
	disk, _ := newEngineStorage(t)
	storage := &termStorage{engineStorage: disk, now: 7}
	srv := newTestServer(t, storage, Options{})
	rc := &kvrpcpb.Context{RegionId: 4}
	_, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Context: rc, Key: []byte("k"), Value: []byte("1")})
	require.NoError(t, err)
	swap := &kvrpcpb.RawCASRequest{Context: rc, Key: []byte("k"), PreviousValue: []byte("1"), Value: []byte("2")}
	got, err := srv.kv.RawCompareAndSwap(srv.ctx(), swap)
	require.NoError(t, err)
	require.True(t, got.Succeed, "%v, %v", got, err)
	require.Len(t, storage.written, 2)
	assert.Zero(t, storage.written[0])             // the put
	assert.Equal(t, uint64(7), storage.written[1]) // the swap

	err = srv.server.readModifyWrite(srv.ctx(), rc, "", [][]byte{[]byte("k")},
		func(engine.Snapshot, engine.CF) (*engine.Batch, error) {
			storage.mu.Lock()
			storage.now++ // the leader changes between the read and the write
			storage.mu.Unlock()
			b := &engine.Batch{}
			b.Put(engine.Default, []byte("k"), []byte("3"))
			return b, nil
		})
	assert.NotNil(t, regionError(err, nil).GetStaleCommand())
}

// The sweep binds its write to its snapshot's term. It must not leave that term in the caller's
// context, which the next sweep uses in a different term.
func TestSweepContinuesAfterALeaderChange(t *testing.T) {
	disk, _ := newEngineStorage(t)
	storage := &termStorage{engineStorage: disk, now: 1}
	c := &clock{}
	c.seconds.Store(1000)
	srv := newTestServer(t, storage, Options{Now: c.now})
	rc := &kvrpcpb.Context{RegionId: 4}
	for _, key := range []string{"a", "b"} {
		req := &kvrpcpb.RawPutRequest{Context: rc, Key: []byte(key), Value: []byte("1"), Ttl: 5}
		_, err := srv.kv.RawPut(srv.ctx(), req)
		require.NoError(t, err)
	}
	c.seconds.Add(10)
	for term := range uint64(2) { // one sweep per term, with the same context
		storage.now = term + 1
		_, err := srv.server.SweepExpired(srv.ctx(), rc)
		assert.NoError(t, err, "the sweep in term %d", storage.now)
	}
	assert.Zero(t, rc.GetTerm())
}

func TestUndeterminedWriteIsReportedAsUndetermined(t *testing.T) {
	disk, _ := newEngineStorage(t)
	storage := &termStorage{engineStorage: disk}
	srv := newTestServer(t, storage, Options{})
	storage.write = &region.UndeterminedError{Reason: "the leader stepped down"}
	resp, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("v")})
	require.NoError(t, err)
	assert.Nil(t, resp.RegionError)
	assert.True(t, regionpb.IsUndetermined(resp.Error), "clients would retry after a region error")
	assert.Contains(t, resp.Error, "stepped down")

	// The same applies in a frame.
	storage.write = &region.UndeterminedError{}
	stream := srv.stream()
	send(t, stream, 1, putRequest("k", "v"))
	answers, _ := receive(t, stream, 1)
	assert.True(t, regionpb.IsUndetermined(answers[1].GetRawPut().GetError()),
		"the response in a frame is %v", answers[1])
}
