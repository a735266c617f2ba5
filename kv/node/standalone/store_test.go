// Which requests a standalone store refuses. The store under test belongs to cluster 7 and has one
// peer (the variable me) in one region (the variable held).

package standalone

import (
	"context"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
)

var (
	me   = region.Peer{ID: 3, StoreID: 1}
	held = region.Region{
		ID:    2,
		Range: region.Range{Start: []byte("b"), End: []byte("m")},
		Epoch: region.Epoch{ConfVer: 1, Version: 4},
		Peers: []region.Peer{me},
	}
)

func newStore(t *testing.T) *Storage {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	s := New(e, Options{ClusterID: 7, Peer: me, Region: held})
	t.Cleanup(func() { assert.NoError(t, e.Close()) })
	return s
}

func batchOf(key string, size int) *engine.Batch {
	b := &engine.Batch{}
	b.Put(engine.Default, []byte(key), make([]byte, size))
	return b
}

// requestContext returns the context of a valid request, modified by change.
func requestContext(change func(*kvrpcpb.Context)) *kvrpcpb.Context {
	rc := &kvrpcpb.Context{
		ClusterId:   7,
		RegionId:    2,
		RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 4},
		Peer:        &metapb.Peer{Id: 3, StoreId: 1},
	}
	change(rc)
	return rc
}

func TestRequestsWithAWrongContextAreRefused(t *testing.T) {
	s := newStore(t)
	for _, c := range []struct {
		name   string
		change func(*kvrpcpb.Context)
		want   error
	}{
		{"correct", func(*kvrpcpb.Context) {}, nil},
		{"no cluster, as old clients send", func(rc *kvrpcpb.Context) { rc.ClusterId = 0 }, nil},
		{"no peer, as simple clients send", func(rc *kvrpcpb.Context) { rc.Peer = nil }, nil},
		{"other cluster", func(rc *kvrpcpb.Context) { rc.ClusterId = 8 }, &ClusterError{Requested: 8, Actual: 7}},
		{"other store", func(rc *kvrpcpb.Context) { rc.Peer.StoreId = 9 },
			&region.StoreNotMatchError{Requested: 9, Actual: 1}},
		{"other region", func(rc *kvrpcpb.Context) { rc.RegionId = 5 }, &region.NotFoundError{RegionID: 5}},
		{"no region", func(rc *kvrpcpb.Context) { rc.RegionId = 0 }, &region.NotFoundError{}},
		{"other peer", func(rc *kvrpcpb.Context) { rc.Peer.Id = 4 },
			&region.PeerNotMatchError{Requested: 4, Actual: 3}},
		{"older", func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version = 3 },
			&region.EpochNotMatchError{Current: []region.Region{held}}},
		{"newer", func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version = 5 },
			&region.EpochNotMatchError{Current: []region.Region{held}}},
		{"no epoch", func(rc *kvrpcpb.Context) { rc.RegionEpoch = nil }, &region.MissingEpochError{RegionID: 2}},
		{"API V2", func(rc *kvrpcpb.Context) { rc.ApiVersion = kvrpcpb.APIVersion_V2 },
			&region.APIVersionError{Requested: "V2"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			rc := requestContext(c.change)
			snap, err := s.Snapshot(t.Context(), rc)
			assert.Equal(t, c.want, err)
			if err == nil {
				snap.Close()
			}
			assert.Equal(t, c.want, s.Write(t.Context(), rc, batchOf("c", 1)))
		})
	}
}

func TestWritesOutsideTheRegionAreRefused(t *testing.T) {
	s := newStore(t)
	for _, c := range []struct {
		start, end string // the bounds of a range delete, or the key to put
		ranged     bool
		inside     bool
	}{
		{start: "b", inside: true},
		{start: "lzz", inside: true},
		{start: "a"},
		{start: "m"},
		{start: "z"},
		{start: "b", end: "m", ranged: true, inside: true},
		{start: "c", end: "d", ranged: true, inside: true},
		{start: "z", end: "y", ranged: true, inside: true}, // an empty range
		{start: "a", end: "c", ranged: true},
		{start: "c", end: "n", ranged: true},
		{start: "c", end: "", ranged: true},
		{start: "", end: "c", ranged: true},
	} {
		b := &engine.Batch{}
		b.Put(engine.Default, []byte("c"), nil) // a valid operation comes first
		if c.ranged {
			b.DeleteRange(engine.Default, []byte(c.start), []byte(c.end))
		} else {
			b.Put(engine.Lock, []byte(c.start), nil)
		}
		err := s.Write(t.Context(), s.Contexts()[0], b)
		if c.inside {
			assert.NoError(t, err, "[%q, %q)", c.start, c.end)
		} else {
			var outside *region.KeyNotInRegionError
			assert.ErrorAs(t, err, &outside, "[%q, %q)", c.start, c.end)
		}
	}
}

func TestEndedContextEndsARequest(t *testing.T) {
	s := newStore(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.Snapshot(ctx, s.Contexts()[0])
	assert.ErrorIs(t, err, context.Canceled)
	assert.ErrorIs(t, s.Write(ctx, s.Contexts()[0], batchOf("c", 1)), context.Canceled)
}

func TestTooLargeBatchesAreRefused(t *testing.T) {
	s := newStore(t)
	for _, c := range []struct {
		batch *engine.Batch
		want  error
	}{
		{batchOf("c", engine.MaxValueSize+1), engine.ErrTooLarge},
		{batchOf("c"+string(make([]byte, engine.MaxKeySize)), 0), engine.ErrTooLarge},
	} {
		assert.ErrorIs(t, s.Write(t.Context(), s.Contexts()[0], c.batch), c.want)
	}
}
