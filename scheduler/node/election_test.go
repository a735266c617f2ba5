// Elections between two members that share one etcd. The tests drive each step themselves and own
// the clock, so every run is the same.

package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"google.golang.org/grpc"

	"tinykv/scheduler/server"
	"tinykv/scheduler/tso"
)

// election is a group with a first scheduler and a rival, whose clock runs 10% faster.
type election struct {
	t            *testing.T
	etcd         *clientv3.Client
	elapsed      time.Duration
	first, rival *candidate
	latest       tso.Timestamp // the highest that has been granted
}

// candidate is a scheduler that serves only timestamps.
type candidate struct {
	pb.KVClient
	*member
	leads  *leadership // nil until it is elected
	oracle *tso.Oracle // nil until it has loaded the records
	// around runs each request to etcd by calling send, and can make it fail.
	around func(send func() error) error
}

func (c *candidate) Txn(ctx context.Context, req *pb.TxnRequest, _ ...grpc.CallOption) (res *pb.TxnResponse, _ error) {
	err := c.around(func() (err error) {
		res, err = c.KVClient.Txn(context.WithoutCancel(ctx), req)
		return err
	})
	return res, err
}

// newElection empties the etcd of host and starts a group on it.
func newElection(t *testing.T, host *member) *election {
	_, err := host.client.Delete(step(t), "", clientv3.WithPrefix())
	require.NoError(t, err)
	e := &election{t: t, etcd: host.client}
	newCandidate := func(name string, percent time.Duration) *candidate {
		c := &candidate{KVClient: adapter.KvServerToKvClient(v3rpc.NewKVServer(host.etcd))}
		c.member = newMember(host.etcd, &clientv3.Client{KV: clientv3.NewKVFromKVClient(c, nil)}, false)
		c.name = name
		c.now = func() time.Duration { return e.elapsed * percent / 100 }
		c.around = func(send func() error) error { return send() }
		return c
	}
	e.first, e.rival = newCandidate("first", 100), newCandidate("rival", 110)
	return e
}

// campaign makes one attempt to elect c, and reports whether c can then serve.
func (e *election) campaign(c *candidate) bool {
	c.oracle = nil
	if c.leads, _, _ = c.tryToLead(step(e.t)); c.leads == nil {
		return false
	}
	saved, err := c.Load(step(e.t), "bound")
	if err != nil || c.leads.Save(records(server.RecordCluster, "{}")) != nil {
		return false
	}
	bound, _ := strconv.ParseInt(string(saved["bound"]), 10, 64) // 0 if there is none
	c.oracle = tso.New(bound, tso.Options{})
	return true
}

// serve reports whether c grants a timestamp, and checks that it is the highest so far.
func (e *election) serve(c *candidate) (granted bool) {
	if c.oracle == nil || !c.leads.Valid() {
		return false
	}
	now := 1 + c.now().Milliseconds() // 0 is not a timestamp
	for effects := c.oracle.Request(now, 1, 1); len(effects) > 0; effects = effects[1:] {
		switch effect := effects[0].(type) {
		case tso.Persist:
			if c.leads.Save(records("bound", fmt.Sprint(effect.UpTo))) == nil {
				effects = append(effects, c.oracle.Persisted(now)...)
			}
		case tso.Grant:
			if granted = c.leads.Valid(); granted {
				require.Greater(e.t, effect.Last.Uint64(), e.latest.Uint64(), "%s at %v", c.name, e.elapsed)
				e.latest = effect.Last
			}
		}
	}
	return granted
}

// work does what a scheduler does next: it renews its lease or campaigns, and then it serves.
func (e *election) work(c *candidate) (served bool) {
	if c.oracle == nil || errors.Is(c.leads.renew(), server.ErrNotLeader) {
		e.campaign(c)
	}
	return e.serve(c)
}

// awaitRival lets time pass in small steps until the rival serves, and returns how long that took.
// The first scheduler serves whenever it believes that it leads.
func (e *election) awaitRival() time.Duration {
	start := e.elapsed
	for !e.work(e.rival) {
		e.serve(e.first)
		e.elapsed += groupLease / 20
		require.Less(e.t, e.elapsed-start, time.Minute, "the rival never takes over")
	}
	return e.elapsed - start
}

func (e *election) do(op clientv3.Op) {
	_, err := e.etcd.Do(step(e.t), op)
	require.NoError(e.t, err)
}

var errLost = errors.New("the message is lost")

// A fault strikes the first scheduler at one of its requests, which send delivers.
var faults = map[string]func(e *election, send func() error) error{
	"leader key deleted before": func(e *election, send func() error) error {
		e.do(clientv3.OpDelete(leaderKey))
		return send()
	},
	"both keys deleted after": func(e *election, send func() error) error {
		defer e.do(clientv3.OpDelete(leaderKey, clientv3.WithPrefix()))
		return send()
	},
	"request lost": func(*election, func() error) error { return errLost },
	"response lost": func(_ *election, send func() error) error {
		return errors.Join(send(), errLost)
	},
	"cut off for good": func(e *election, _ func() error) error {
		e.first.around = func(func() error) error { return errLost }
		return errLost
	},
	"request delayed until the rival serves": func(e *election, send func() error) error {
		e.suspendFirst()
		return send()
	},
	"response delayed until the rival serves": func(e *election, send func() error) error {
		defer e.suspendFirst()
		return send()
	},
	"request delivered after its timeout": func(e *election, send func() error) error {
		next := e.rival.around
		e.rival.around = func(sendOwn func() error) error {
			e.rival.around = next
			return errors.Join(sendOwn(), send())
		}
		return errLost
	},
}

// suspendFirst lets the rival take over while the first scheduler does nothing.
func (e *election) suspendFirst() {
	oracle := e.first.oracle
	e.first.oracle = nil
	e.awaitRival()
	e.first.oracle = oracle
}

// runWithFault lets the first scheduler lead for a while and then resign. The fault strikes at its
// request with the given number. runWithFault reports whether it made that many.
func (e *election) runWithFault(at int, fault func(*election, func() error) error) (struck bool) {
	requests := 0
	e.first.around = func(send func() error) error {
		if requests++; requests != at {
			return send()
		}
		struck = true
		return fault(e, send)
	}
	for i := range 24 { // three leases
		if i%3 == 0 {
			e.work(e.first)
		}
		e.work(e.rival)
		e.serve(e.first)
		e.elapsed += groupLease / 8
	}
	if e.first.leads != nil {
		e.first.leads.Resign(step(e.t))
	}
	e.awaitRival()
	e.serve(e.first)
	return struck
}

func TestTimestampsIncreaseWhereverTheLeaderLosesItsClaim(t *testing.T) {
	host := newTestMember(t)
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			at := 1
			for newElection(t, host).runWithFault(at, fault) {
				at++
			}
			assert.Greater(t, at, 15, "the number of points at which the fault has struck")
		})
	}
}

// ledByFirst returns an election that the first scheduler has won.
func ledByFirst(t *testing.T) *election {
	e := newElection(t, newTestMember(t))
	require.True(t, e.work(e.first), "a new group has no lease to wait for")
	return e
}

func TestRivalNeverReplacesALeaderThatRenews(t *testing.T) {
	e := ledByFirst(t)
	for range 10 {
		require.False(t, e.work(e.rival))
		e.elapsed += groupLease - time.Millisecond
		require.False(t, e.work(e.rival))
		require.True(t, e.work(e.first))
	}
}

func TestRivalWaitsOneLeaseForASilentLeader(t *testing.T) {
	assert.Equal(t, groupLease, ledByFirst(t).awaitRival())
}

func TestRivalWaitsOneLeaseAfterTheLeaderKeyIsDeleted(t *testing.T) {
	e := ledByFirst(t)
	e.do(clientv3.OpDelete(leaderKey))
	assert.Equal(t, groupLease, e.awaitRival())
}

func TestRivalDoesNotWaitForALeaderThatHasResigned(t *testing.T) {
	e := ledByFirst(t)
	e.first.leads.Resign(step(t))
	assert.Zero(t, e.awaitRival())
}

// The leader and etcd's leader often fail together. The two elections must then overlap.
func TestRivalKeepsCountingWhileEtcdIsUnavailable(t *testing.T) {
	e := ledByFirst(t)
	require.False(t, e.work(e.rival))
	working := e.rival.around
	e.rival.around = func(func() error) error { return errLost }
	e.elapsed += groupLease
	require.False(t, e.work(e.rival))
	e.rival.around = working
	assert.Zero(t, e.awaitRival())
}

// Otherwise the rival would notice the change only after one lease, and would then wait another.
func TestRivalWakesUpForEachChangeOfTheClaim(t *testing.T) {
	m := newTestMember(t)
	m.seen, m.seenAt = &claim{}, m.now()
	m.takeOverAfter = time.Hour
	for _, key := range claimKeys {
		res, err := m.client.Put(step(t), key, "changed")
		require.NoError(t, err)
		ctx := step(t)
		m.awaitChange(ctx, res.Header.Revision-1)
		assert.NoError(t, ctx.Err(), key)
	}
}

// leadWithEtcdLease writes what a leader of release 1.1.0 writes before it serves. It does so after
// a resignation, which must then no longer count.
func (e *election) leadWithEtcdLease() clientv3.LeaseID {
	e.first.leads.Resign(step(e.t))
	lease, err := e.etcd.Grant(step(e.t), 3600)
	require.NoError(e.t, err)
	e.do(clientv3.OpPut(leaderKey, "older", clientv3.WithLease(lease.ID)))
	e.do(clientv3.OpPut(clusterKey, "{}"))
	return lease.ID
}

func TestRivalNeverReplacesALeaderWithAnEtcdLease(t *testing.T) {
	e := ledByFirst(t)
	e.leadWithEtcdLease()
	require.False(t, e.work(e.rival))
	e.elapsed += time.Hour
	assert.False(t, e.work(e.rival))
}

func TestRivalWaitsOneLeaseAfterEtcdRevokesALease(t *testing.T) {
	e := ledByFirst(t)
	_, err := e.etcd.Revoke(step(t), e.leadWithEtcdLease())
	require.NoError(t, err)
	assert.Equal(t, groupLease, e.awaitRival())
}

// A scheduler of release 1.1.0 takes over as soon as etcd deletes the leader key.
func TestEtcdCannotRevokeTheLeaderKey(t *testing.T) {
	key, err := ledByFirst(t).etcd.Get(step(t), leaderKey)
	require.NoError(t, err)
	assert.Zero(t, key.Kvs[0].Lease)
}
