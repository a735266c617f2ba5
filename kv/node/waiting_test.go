// How transactions wait for locks. As long as nothing fails, no wait may time out and no lock may
// expire. These tests run complete nodes and the real client in virtual time.
//
//	make stress NAME=waits RUNS=300

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/node/tuning"
	"tinykv/kv/sim/workload"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
	"tinykv/scheduler/balance"
)

// lockTTL is how long the client's locks live without a heartbeat.
const lockTTL = 3 * time.Second

// TestNothingStallsWithoutFaults calls runWithoutFaults once per seed. Given enough runs, it also
// requires every interesting wait outcome to have occurred.
func TestNothingStallsWithoutFaults(t *testing.T) {
	waits := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		passed := t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			history := workload.History{Strict: true}
			inVirtualTime(t, seed, func(c *virtualCluster) {
				s := &simulation{virtualCluster: c, history: &history}
				s.runWithoutFaults()
				for how, n := range c.lockWaits() {
					waits[how] += n
				}
			})
			assert.NoError(t, history.Check(traceDir(t)))
		})
		if !passed {
			t.Fatalf("seed %d failed. It chooses the workload, but not the order of goroutines, so repeat it:\n"+
				"    go test ./kv/node -run '^TestNothingStalls' -seed %[1]d -runs 1 -count 20 -failfast", seed)
		}
	}
	t.Logf("%d runs: %v", *runs, waits)
	if *runs >= coverageRuns {
		for _, how := range []string{"lock deadlock", "lock region_changed", "prewrite released", "read released"} {
			assert.Positive(t, waits[how], "waits that have ended as %q", how)
		}
	}
}

// runWithoutFaults makes optimistic and pessimistic transactions contend for a few keys, in any
// order. Meanwhile, regions split and change leaders. No messages are lost and no process dies.
func (s *simulation) runWithoutFaults() {
	random := s.newRandom()
	s.watcher = newServerInvariants(s.t)
	s.network.maxDelay = oneOf(random, 0, time.Millisecond, 2*time.Millisecond)
	reads := oneOf(random, raft.ReadLease, raft.ReadQuorum)
	s.start(3, Config{ReadMode: reads, With: someOf(random, tuning.Extras, 0.2)}, balance.Options{})
	changes := newNemesis(s, []string{"split", "transfer"})
	changes.kv, changes.sockets = s.connect("10.0.3.1", client.Options{})

	// Start with up to five regions, led by random stores. Changes have no duration, and a split
	// doesn't need a machine.
	for range random.IntN(5) {
		changeKinds["split"](changes, nil, 0)
		time.Sleep(time.Second)
		changeKinds["transfer"](changes, oneOf(random, s.machines...), 0)
	}
	time.Sleep(time.Second)

	busy, cancel := context.WithTimeout(s.ctx, 1500*time.Millisecond)
	defer cancel()
	var actors sync.WaitGroup
	changeInterval := oneOf(random, 200*time.Millisecond, time.Second)
	actors.Go(func() { changes.run(busy, changeKinds, changeInterval) })
	for id := range oneOf(random, 3, 6, 12) {
		kv, _ := s.connect(fmt.Sprint("10.0.2.", id+1), client.Options{Interceptor: describeRequests(s.forbidExpiry)})
		c := &workload.Client{History: s.history, ID: id, KV: kv, Random: s.newRandom()}
		actors.Go(func() {
			for busy.Err() == nil {
				if c.Random.IntN(5) > 0 {
					assert.NoError(s.t, c.Transact(s.ctx, 0), "a transaction, although nothing has failed")
				} else {
					assert.NoError(s.t, c.LockInOrder(s.ctx), "a transaction that locks its keys in order")
				}
			}
		})
	}
	actors.Wait()
	s.assertNoTimeouts()
}

// forbidExpiry is an interceptor that fails the test if a lock is rolled back because it has
// expired. Use it only if no client dies.
func (c *virtualCluster) forbidExpiry(ctx context.Context, rpc client.RPC) (client.Response, error) {
	res, err := rpc.Send(ctx)
	if status, ok := res.(*kvrpcpb.CheckTxnStatusResponse); ok {
		expiries := []kvrpcpb.Action{kvrpcpb.Action_TTLExpireRollback, kvrpcpb.Action_TTLExpirePessimisticRollback}
		assert.NotContains(c.t, expiries, status.GetAction(), "the lock of a live client has expired: %v", rpc.Request)
	}
	return res, err
}

// lockWaits counts lock waits across all stores. The result is keyed by request kind and wait
// outcome, such as "lock released".
func (c *virtualCluster) lockWaits() map[string]int {
	waits := map[string]int{}
	for _, m := range c.machines {
		families, err := m.node().registry.Gather()
		require.NoError(c.t, err)
		for _, family := range families {
			if family.GetName() != "tinykv_lock_waits_total" {
				continue
			}
			for _, metric := range family.GetMetric() {
				// The labels are sorted by name.
				outcome := metric.GetLabel()[0]
				request := metric.GetLabel()[1]
				waits[request.GetValue()+" "+outcome.GetValue()] += int(metric.GetCounter().GetValue())
			}
		}
	}
	return waits
}

func (c *virtualCluster) assertNoTimeouts() {
	c.t.Helper()
	waits := c.lockWaits()
	for _, request := range []string{"read", "prewrite", "lock"} {
		assert.Zero(c.t, waits[request+" timeout"], "waits of a %s that have ended by a timeout, of %v", request, waits)
	}
}

// startRegions starts three stores, splits the region at bounds and returns a client. Machine i
// leads region i, in key order. Key "0" is in the first region.
func (c *virtualCluster) startRegions(bounds ...string) *client.Client {
	c.network.maxDelay = 2 * time.Millisecond
	c.start(3, Config{ReadMode: raft.ReadLease}, balance.Options{})
	kv, _ := c.connect("10.0.2.1", client.Options{Interceptor: c.forbidExpiry})
	for _, bound := range bounds {
		_, _, err := kv.Scheduler().SplitRegions(c.ctx, [][]byte{mvcc.NewKey([]byte(bound))})
		require.NoError(c.t, err)
	}
	time.Sleep(5 * time.Second)
	for i, key := range append([]string{"0"}, bounds...) {
		c.machines[i%3].lead(key)
		require.NoError(c.t, setKey(c.ctx, kv, key))
	}
	return kv
}

// lead makes the machine the leader of the region containing key.
func (m *machine) lead(key string) {
	m.c.await(time.Minute, func() error {
		for _, other := range m.c.machines {
			for _, v := range other.store().Views() {
				if !v.Leads() || !v.Region.Range.Contains(mvcc.NewKey([]byte(key))) {
					continue
				}
				if other == m {
					return nil
				}
				peer, _ := v.Region.PeerOn(m.id())
				_ = other.store().TransferLeader(m.c.ctx, v.Region.ID, peer.ID) // await checks again
			}
		}
		return errors.New("another machine leads")
	})
}

func setKey(ctx context.Context, kv *client.Client, key string) error {
	return kv.Run(ctx, func(x *client.Txn) error { return x.Set([]byte(key), nil) })
}

func (c *virtualCluster) begin(kv *client.Client) *client.Txn {
	x, err := kv.Begin(c.ctx)
	require.NoError(c.t, err)
	return x
}

func timeOf(f func()) time.Duration {
	begun := time.Now()
	f()
	return time.Since(begun)
}

// Two transactions lock the same two keys, which are in different regions. Each uses a single call,
// but they list the keys in opposite order.
func TestSameKeysInOneCallDontDeadlock(t *testing.T) {
	a, z := []byte("a"), []byte("z")
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions("m")
		for range 30 {
			var both sync.WaitGroup
			for _, keys := range [][][]byte{{a, z}, {z, a}} {
				x := c.begin(kv)
				both.Go(func() {
					defer x.Rollback()
					assert.NoError(c.t, x.LockKeys(c.ctx, keys...))
				})
			}
			both.Wait()
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// There are three transactions: H (the first holder), V and W.
//
// H holds a, and W holds z, which is on another store. V and W wait for a. H finishes and V
// acquires a, so W is now waiting for V. The test may then move the leader of a's region, or the
// deadlock detector, which runs on the first region's leader. Finally, V requests z, closing the
// cycle. W is the one that fails, because it locks its keys in descending order (lockwait.Victim).
// It must fail quickly even though the lock it is waiting for has a new holder.
func TestDeadlockIsFoundSoonAfterAChange(t *testing.T) {
	a, z := []byte("a"), []byte("z")
	changes := map[string]func(*virtualCluster){
		"only the holder":       func(*virtualCluster) {},
		"the leader of the key": func(c *virtualCluster) { c.machines[0].lead("a") },
		"the detector":          func(c *virtualCluster) { c.machines[2].lead("0") },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(c *virtualCluster) {
				kv := c.startRegions("a", "m")
				h := c.begin(kv)
				v := c.begin(kv)
				w := c.begin(kv)
				require.NoError(c.t, h.LockKeys(c.ctx, a))
				require.NoError(c.t, w.LockKeys(c.ctx, z))

				// V holds a lock too; otherwise W would overtake it in the queue.
				require.NoError(c.t, v.LockKeys(c.ctx, []byte("0")))
				vLocked, wLocked := make(chan error), make(chan error)
				go func() { vLocked <- v.LockKeys(c.ctx, a) }()
				go func() { wLocked <- w.LockKeys(c.ctx, a) }()
				time.Sleep(30 * time.Millisecond)
				h.Rollback()
				require.NoError(c.t, <-vLocked)
				change(c)
				time.Sleep(30 * time.Millisecond)

				go func() { vLocked <- v.LockKeys(c.ctx, z) }()
				took := timeOf(func() { assert.ErrorIs(c.t, <-wLocked, client.ErrDeadlock, "W locks out of order") })
				assert.Less(c.t, took, 50*time.Millisecond)
				w.Rollback()
				assert.NoError(c.t, <-vLocked)
				v.Rollback()
				c.assertNoTimeouts()
			})
		})
	}
}

// Pessimistic transaction P locks a, then z. In between, a younger optimistic transaction, O,
// starts committing both keys. O must fail with a conflict and must not delay P for long.
func TestCommitGivesWayToAPessimisticTransaction(t *testing.T) {
	a, z := []byte("a"), []byte("z")
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions("m")
		p, o := c.begin(kv), c.begin(kv)
		defer p.Rollback()
		require.NoError(c.t, p.LockKeys(c.ctx, a))
		require.NoError(c.t, o.Set(a, nil))
		require.NoError(c.t, o.Set(z, nil))
		committed := make(chan error, 1)
		go func() { committed <- o.Commit(c.ctx) }()
		time.Sleep(8 * time.Millisecond) // a few message delays, so that the commit is in progress
		took := timeOf(func() { assert.NoError(c.t, p.LockKeys(c.ctx, z)) })
		assert.Less(c.t, took, 100*time.Millisecond)
		assert.True(c.t, client.IsConflict(<-committed), "the commit has a conflict")
	})
}

// The oldest transaction locks a and b, which are in the same region. Six clients keep running
// younger transactions that lock only a or only b. The oldest must not starve: at most six
// transactions (the number of clients) may commit while it waits.
func TestOldestTransactionGetsTwoHotKeys(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions()
		oldest := c.begin(kv)
		var stop atomic.Bool
		var commits atomic.Int64
		var clients sync.WaitGroup
		for _, key := range []string{"a", "a", "a", "b", "b", "b"} {
			random := c.newRandom()
			clients.Go(func() {
				for !stop.Load() {
					assert.NoError(c.t, kv.Run(c.ctx, func(x *client.Txn) error {
						err := x.LockKeys(c.ctx, []byte(key))
						time.Sleep(time.Duration(10+random.IntN(40)) * time.Millisecond)
						return err
					}))
					commits.Add(1)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		commits.Store(0)
		assert.NoError(c.t, oldest.LockKeys(c.ctx, []byte("a"), []byte("b")))
		assert.Less(c.t, commits.Load(), int64(7), "younger transactions that have overtaken it")
		oldest.Rollback()
		stop.Store(true)
		clients.Wait()
	})
}

// In a single call, a transaction (the waiter) locks key a and then waits for key z for three times
// the lock TTL. Meanwhile, a rival requests key a and checks whether the waiter is alive. The
// waiter's lock must not expire: see forbidExpiry.
func TestFirstKeysStayLockedWhileACallWaitsForTheLast(t *testing.T) {
	a, z := []byte("a"), []byte("z")
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions("m")
		holder := c.begin(kv)
		waiter := c.begin(kv)
		rival := c.begin(kv)
		require.NoError(c.t, holder.LockKeys(c.ctx, z))
		time.AfterFunc(3*lockTTL, holder.Rollback)
		var others sync.WaitGroup
		others.Go(func() {
			defer rival.Rollback()
			time.Sleep(time.Second)
			assert.NoError(c.t, rival.LockKeys(c.ctx, a))
		})
		assert.NoError(c.t, waiter.LockKeys(c.ctx, a, z))
		assert.NoError(c.t, waiter.Commit(c.ctx))
		others.Wait()
	})
}

// Fourteen transactions queue for one key and each holds it for half a second, so the last ones
// wait longer than the lock TTL. While they wait, the region changes leader. A lock granted after
// such a wait must not be treated as expired: see forbidExpiry.
func TestLockHasItsFullLifeAfterAWaitOnTwoStores(t *testing.T) {
	key := []byte("a")
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions()
		var clients sync.WaitGroup
		for range 14 {
			x := c.begin(kv)
			clients.Go(func() {
				assert.NoError(c.t, x.LockKeys(c.ctx, key))
				time.Sleep(500 * time.Millisecond)
				assert.NoError(c.t, x.Commit(c.ctx))
			})
		}
		time.Sleep(4200 * time.Millisecond)
		c.machines[1].lead("a")
		for range 20 { // each of these commits checks whether the holder is alive
			x := c.begin(kv)
			_ = x.Set(key, nil)
			_ = x.Commit(c.ctx) // usually hits a conflict
			time.Sleep(100 * time.Millisecond)
		}
		clients.Wait()
	})
}

// A new leader needs a timestamp from the scheduler before it allows a fast commit (async commit or
// one-phase commit). This leader can't reach the scheduler, so commits must use two phases. Only
// the first commit is allowed to wait for the scheduler.
func TestStoreWithoutSchedulerCommitsInTwoPhases(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions("m")
		c.network.cut(c.machines[0].ip, schedulerIP, time.Minute)
		c.machines[0].lead("m")
		commit := func() { assert.NoError(c.t, setKey(c.ctx, kv, "z")) }
		assert.Less(c.t, timeOf(commit), 400*time.Millisecond, "the commit that finds out")
		for range 20 {
			assert.Less(c.t, timeOf(commit), 50*time.Millisecond, "a later commit")
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// One client, one goroutine. A commit fails, and the next transaction writes a key that the first
// one had locked.
func TestNextTransactionDoesNotConflictWithAFailedCommit(t *testing.T) {
	for _, rollsBack := range []bool{false, true} {
		inVirtualTime(t, 1, func(c *virtualCluster) {
			kv := c.startRegions("m")
			for range 20 {
				x := c.begin(kv)
				require.NoError(c.t, setKey(c.ctx, kv, "y"))
				require.NoError(c.t, x.LockKeys(c.ctx, []byte("a"), []byte("z")))
				require.NoError(c.t, x.Set([]byte("y"), nil))
				err := x.Commit(c.ctx)
				require.True(c.t, client.IsConflict(err))
				require.ErrorContains(c.t, err, "for a hot key, use Run or LockKeys")
				if rollsBack {
					x.Rollback()
				}

				next := c.begin(kv)
				require.NoError(c.t, next.Set([]byte("z"), nil))
				require.NoError(c.t, next.Commit(c.ctx), "a transaction without a rival")
			}
		})
	}
}

// A client dies holding twenty locks. After they expire, another client accesses the keys one by
// one.
func TestExpiredLocksAreNotAwaited(t *testing.T) {
	type use func(ctx context.Context, x *client.Txn, key []byte) error
	for name, test := range map[string]struct {
		use   use
		limit time.Duration // per key
	}{
		"read": {func(ctx context.Context, x *client.Txn, key []byte) error {
			_, _, err := x.Get(ctx, key)
			return err
		}, 75 * time.Millisecond},
		"prewrite": {func(_ context.Context, x *client.Txn, key []byte) error {
			return x.Set(key, nil)
		}, 75 * time.Millisecond},
		"lock": {func(ctx context.Context, x *client.Txn, key []byte) error {
			return x.LockKeys(ctx, key)
		}, 150 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(c *virtualCluster) {
				kv := c.startRegions()
				dead := c.begin(kv)
				const keys = 20
				for i := range keys {
					require.NoError(c.t, dead.Set(fmt.Append(nil, "k", i), nil))
				}
				require.NoError(c.t, dead.CommitAndDie(c.ctx, client.AfterPrimary))
				time.Sleep(2 * lockTTL)
				for i := range keys {
					f := func(x *client.Txn) error { return test.use(c.ctx, x, fmt.Append(nil, "k", i)) }
					assert.Less(c.t, timeOf(func() { assert.NoError(c.t, kv.Run(c.ctx, f)) }), test.limit, "key %d", i)
				}
			})
		})
	}
}
