// How long clients take to fail over from a hung leader. The test pauses the leader by isolating
// its machine, since clients and peers can't tell a paused process from one whose packets don't
// arrive.

package node

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
)

// There is one client for each combination of call, deadline and batching. Just after the leader is
// paused, each client calls it. Every client must succeed soon after the followers elect a new
// leader.
func TestClientsLeaveAPausedLeaderSoonAfterTheElection(t *testing.T) {
	key := []byte("k")
	calls := map[string]func(context.Context, *client.Client) error{
		"get": func(ctx context.Context, kv *client.Client) error {
			_, _, err := kv.Raw().Get(ctx, key)
			return err
		},
		"put": func(ctx context.Context, kv *client.Client) error { return kv.Raw().Put(ctx, key, nil) },
		"lock": func(ctx context.Context, kv *client.Client) error {
			uniqueKey := fmt.Appendf(nil, "%p %d", kv, time.Now().UnixNano()) // so no call waits for a lock
			return kv.Run(ctx, func(x *client.Txn) error { return x.LockKeys(ctx, uniqueKey) })
		},
	}
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{}, balance.Options{})
		pause := time.Now().Add(5 * time.Second) // when the leader will be paused

		// Start the clients. Each client's first call caches the current leader.
		succeeded := make(chan time.Time)
		clients := 0
		for name, call := range calls {
			for _, deadline := range []time.Duration{time.Second, 20 * time.Second} {
				for _, batch := range []bool{false, true} {
					clients++
					kv, _ := c.connect(fmt.Sprint("10.0.2.", clients), client.Options{Unary: !batch})
					require.NoError(c.t, call(c.ctx, kv))
					go func() {
						time.Sleep(time.Until(pause) + time.Millisecond)
						repeatUntilSuccess(c.ctx, pause.Add(time.Minute), deadline, kv, call)
						c.t.Logf("%s, deadline %v, batch %t: the first success comes %v after the pause",
							name, deadline, batch, time.Since(pause))
						succeeded <- time.Now()
					}()
				}
			}
		}

		// Pause the leader and wait for the election.
		time.Sleep(time.Until(pause))
		leader, followers := c.roles()
		c.network.isolate(leader.ip, time.Hour)
		leads := func(m *machine) bool {
			return slices.ContainsFunc(m.store().Views(), func(v replica.View) bool { return v.Leads() })
		}
		for !slices.ContainsFunc(followers, leads) && time.Since(pause) < time.Minute {
			time.Sleep(10 * time.Millisecond)
		}
		elected := time.Now()
		c.t.Logf("the election ends %v after the pause", elected.Sub(pause))

		for range clients {
			success := <-succeeded
			assert.Less(c.t, success.Sub(elected), 1500*time.Millisecond,
				"from the election to a client's first success")
		}
	})
}

// The leader's disk hangs, and puts fill the store's queue. From then on, the store immediately
// responds "busy" and never learns that another store is the leader.
func TestClientLeavesABusyStoreThatNoLongerLeads(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.leader.freeze(faultTime)
		store := s.leader.store()
		rc := store.Context(&store.Views()[0])
		for size := 4 << 20; size > 0; { // smaller and smaller puts, until not even one byte fits
			var batch engine.Batch
			batch.Put(engine.Raw, []byte("x"), make([]byte, size))
			answer := make(chan error, 1)
			go func() { answer <- store.Write(s.ctx, rc, &batch) }()
			select {
			case err := <-answer:
				require.ErrorAs(s.t, err, new(*region.BusyError))
				size /= 2
			case <-time.After(time.Millisecond): // the put is waiting in the queue
			}
		}
		assert.NoError(s.t, s.put("k"))
	})
}

// repeatUntilSuccess retries a call until it succeeds or until end. The timeout is per attempt.
func repeatUntilSuccess(
	ctx context.Context, end time.Time, timeout time.Duration,
	kv *client.Client, call func(context.Context, *client.Client) error,
) {
	for time.Now().Before(end) {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := call(attempt, kv)
		cancel()
		if err == nil {
			return
		}
	}
}

// A put can't be retried, so it is limited only by its deadline. Even so, it must not wait that
// long for a leader with a hung disk.
func TestPutLeavesALeaderWhoseDiskHangs(t *testing.T) {
	for _, with := range [][]string{nil, {"async-log-writes"}} {
		inScene(t, 3, Config{With: with}, balance.Options{}, func(s *scene) {
			s.leader.freeze(faultTime)
			begun := time.Now()
			if err := s.kv.Raw().Put(s.ctx, []byte("k"), nil); err != nil {
				assert.ErrorIs(s.t, err, client.ErrUndetermined)
			}
			assert.Less(s.t, time.Since(begun), client.DefaultTimeout/2, "with %v", with)
			assert.NoError(s.t, s.put("k"))
		})
	}
}
