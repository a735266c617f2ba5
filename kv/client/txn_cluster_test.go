// A cluster in memory for transactions, in virtual time: real servers over one engine, and a
// network with a latency, on which clients die.

package client_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/kv/server"
	"tinykv/kv/sys/virtualtime"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/pdpb"
)

// latency of a request to a store. The scheduler answers at once. So the time of a call is the
// number of its round trips.
const latency = 10 * time.Millisecond

// txnCluster is a testCluster whose stores have transactions.
type txnCluster struct {
	*testCluster
	t       testingT
	engine  engine.Engine
	lastTS  uint64
	allTS   int // timestamps that clients got
	entries int // batches that the stores wrote
	terms   map[uint64]uint64

	beforeGet  func(engine.CF) // if not nil, it runs before each Get of a snapshot
	afterWrite func() error    // if not nil, it gives the result of a write that has taken effect
}

// inVirtualTime runs a test with a cluster whose regions end at the keys bounds.
func inVirtualTime(t *testing.T, bounds []string, test func(t *testing.T, cluster *txnCluster)) {
	t.Helper()
	virtualtime.Test(t, func(t *testing.T) { test(t, newTxnCluster(t, bounds)) })
}

func newTxnCluster(t testingT, bounds []string) *txnCluster {
	var encoded []string
	for _, b := range bounds {
		encoded = append(encoded, string(mvcc.NewKey([]byte(b))))
	}
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	cluster := &txnCluster{testCluster: newTestCluster(t, encoded...), t: t, engine: e, terms: map[uint64]uint64{}}
	cluster.timestamps = cluster.allocate
	timestamp := func(context.Context) (uint64, error) { return cluster.timestamp(1), nil }
	for id := uint64(1); id <= 3; id++ {
		s := server.New(storeStorage{cluster, id}, server.Options{Timestamp: timestamp})
		cluster.stop[storeAddr(id)]()
		cluster.serve(t, storeAddr(id), func(g *grpc.Server) { s.Register(g) }, s.GRPCOptions()...)
	}
	return cluster
}

// timestamp allocates timestamps and returns the last one.
func (cluster *txnCluster) timestamp(count uint64) uint64 {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.lastTS = max(uint64(time.Now().UnixMilli())<<18, cluster.lastTS) + count
	return cluster.lastTS
}

// allocate allocates timestamps for a client.
func (cluster *txnCluster) allocate(count uint32) *pdpb.Timestamp {
	ts := cluster.timestamp(uint64(count))
	cluster.set(func() { cluster.allTS += int(count) })
	return &pdpb.Timestamp{Physical: int64(ts >> 18), Logical: int64(ts & (1<<18 - 1))}
}

// transfer makes another store the leader of the region of a key.
func (cluster *txnCluster) transfer(key string, store uint64) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	for _, r := range cluster.regions {
		if r.Range.Contains(mvcc.NewKey([]byte(key))) {
			cluster.leaders[r.ID] = store
			cluster.terms[r.ID]++
		}
	}
}

// storeStorage is the storage of one store.
type storeStorage struct {
	*txnCluster
	id uint64
}

type termSnapshot struct {
	engine.Snapshot
	term      uint64
	beforeGet func(engine.CF)
}

func (s termSnapshot) Term() uint64 { return s.term }

func (s termSnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if s.beforeGet != nil {
		s.beforeGet(cf)
	}
	return s.Snapshot.Get(cf, key)
}

// Snapshot implements server.Storage.
func (s storeStorage) Snapshot(_ context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.region(rc)
	if err != nil {
		return nil, err
	}
	snap, err := s.engine.Snapshot()
	return termSnapshot{snap, s.terms[r.ID] + 1, s.beforeGet}, err
}

// Write implements server.Storage.
func (s storeStorage) Write(_ context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.region(rc)
	if err != nil {
		return err
	}
	if rc.GetTerm() != s.terms[r.ID]+1 {
		return &region.StaleCommandError{}
	}
	if batch.Size() > command.MaxSize { // it must fit into a log entry
		return engine.ErrTooLarge
	}
	for op := range batch.Ops() {
		if key, _ := mvcc.KeyOf(op.CF, op.Key); !r.Range.Contains(key) && !op.RaisesSafePoint() {
			return &region.KeyNotInRegionError{Key: key, RegionID: r.ID, Range: r.Range}
		}
	}
	s.entries++
	if err := s.engine.Write(batch, engine.Buffered); err != nil {
		return err
	}
	if s.afterWrite != nil {
		return s.afterWrite()
	}
	return nil
}

// region returns the region of a request, if this store leads it. Needs mu.
func (s storeStorage) region(rc *kvrpcpb.Context) (region.Region, error) {
	i := slices.IndexFunc(s.regions, func(r region.Region) bool { return r.ID == rc.GetRegionId() })
	if i < 0 {
		return region.Region{}, &region.NotFoundError{RegionID: rc.GetRegionId()}
	}
	r := s.regions[i]
	if leader := s.leaders[r.ID]; leader != s.id {
		peer, _ := r.PeerOn(leader)
		return region.Region{}, &region.NotLeaderError{RegionID: r.ID, Leader: peer}
	}
	if regionpb.ToEpoch(rc.GetRegionEpoch()) != r.Epoch {
		return region.Region{}, &region.EpochNotMatchError{Current: s.regions}
	}
	return r, nil
}

// link is the network between one client and the stores.
type link struct {
	sent atomic.Int64 // requests
	// last is the number of the last request before the client dies, or 0. With lost, that request
	// doesn't arrive either.
	last int64
	lost bool
	// arrives reports whether a request reaches its store before the client dies. nil: all requests
	// do.
	arrives func(req any) bool

	// answer may change a response, or lose it by returning an error. nil: it does neither.
	answer func(reply any) error

	at    int64 // the number of the request before which event happens
	event func()
}

var errDead = status.Error(codes.Unavailable, "this client is dead")

// intercept implements grpc.UnaryClientInterceptor.
func (l *link) intercept(
	ctx context.Context,
	method string,
	req, reply any,
	conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	if _, toStore := req.(interface{ GetContext() *kvrpcpb.Context }); !toStore {
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	n := l.sent.Add(1)
	if n == l.at {
		l.event()
	}
	dead := l.last > 0 && n > l.last
	lost := l.lost && n == l.last
	if dead || lost || (l.arrives != nil && !l.arrives(req)) {
		time.Sleep(latency)
		return errDead
	}
	time.Sleep(latency / 2)
	err := invoke(ctx, method, req, reply, conn, opts...)
	time.Sleep(latency / 2)
	if n == l.last {
		return errDead // the store has executed the request
	}
	if err == nil && l.answer != nil {
		return l.answer(reply)
	}
	return err
}

// connect returns a client on a link of its own.
func (cluster *txnCluster) connect(l *link) *client.Client {
	cluster.t.Helper()
	return cluster.client(cluster.t, client.Options{
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(l.intercept)},
	})
}

// put commits pairs of a key and a value.
func put(t *testing.T, c *client.Client, pairs ...string) {
	t.Helper()
	require.NoError(t, c.Run(t.Context(), func(txn *client.Txn) error { return set(txn, pairs...) }))
}

// set sets pairs of a key and a value.
func set(txn *client.Txn, pairs ...string) error {
	for i := 0; i < len(pairs); i += 2 {
		if err := txn.Set([]byte(pairs[i]), []byte(pairs[i+1])); err != nil {
			return err
		}
	}
	return nil
}

func begin(t *testing.T, c *client.Client) *client.Txn {
	t.Helper()
	txn, err := c.Begin(t.Context())
	require.NoError(t, err)
	return txn
}

// get returns the value of a key, or "none".
func get(t *testing.T, txn *client.Txn, key string) string {
	t.Helper()
	value, found, err := txn.Get(t.Context(), []byte(key))
	require.NoError(t, err)
	if !found {
		return "none"
	}
	return string(value)
}

func txnKey(key string) []byte { return mvcc.NewKey([]byte(key)) }

// locks returns the locks that are left.
func (cluster *txnCluster) locks() []*txn.KeyIsLockedError {
	snap, err := cluster.engine.Snapshot()
	require.NoError(cluster.t, err)
	defer snap.Close()
	locks, err := txn.ScanLocks(snap, nil, nil, txn.MaxTimestamp, 0)
	assert.NoError(cluster.t, err)
	return locks
}
