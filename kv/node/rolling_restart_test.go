// The cost of a planned stop: no write is undetermined, and no replica needs a snapshot.
//
//	make stress NAME=nodes RUNS=1000

package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/node/tuning"
	"tinykv/kv/sim/workload"
	"tinykv/raft"
	"tinykv/scheduler/balance"
)

func TestRollingRestartCostsNothing(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		passed := t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			history := workload.History{Strict: true}
			inVirtualTime(t, seed, func(c *virtualCluster) {
				s := &simulation{virtualCluster: c, history: &history}
				s.runRollingRestart()
			})
			assert.NoError(t, history.Check(traceDir(t)))
		})
		if !passed {
			t.Fatalf("seed %d failed. It chooses the workload, but not the order of goroutines, so repeat it:\n"+
				"    go test ./kv/node -run '^TestRollingRestart' -seed %[1]d -runs 1 -count 20 -failfast", seed)
		}
	}
}

// runRollingRestart restarts each store as the guide describes, while clients are running. Every
// store has every region, so no replicas move, and any snapshot would be caused by the restart.
func (s *simulation) runRollingRestart() {
	random := s.newRandom()
	s.watcher = newServerInvariants(s.t)
	s.network.maxDelay = oneOf(random, time.Millisecond, 2*time.Millisecond, 10*time.Millisecond)
	stores := oneOf(random, 3, 3, 5)
	cfg := Config{ReadMode: oneOf(random, raft.ReadLease, raft.ReadQuorum), With: someOf(random, tuning.Extras, 0.3)}
	s.log.Info("cluster", "stores", stores, "config", fmt.Sprintf("%+v", cfg), "max_delay", s.network.maxDelay)
	s.start(stores, cfg, balance.Options{Replicas: stores})
	changes := newNemesis(s, nil)
	changes.kv, changes.sockets = s.connect("10.0.3.1", client.Options{})
	for range random.IntN(4) {
		changeKinds["split"](changes, nil, 0)
		time.Sleep(time.Second)
	}
	s.awaitHealth()

	var clients []*workload.Client
	for id := range 8 {
		opts := client.Options{Unary: random.IntN(4) == 0, Interceptor: describeRequests(s.forbidExpiry)}
		kv, _ := s.connect(fmt.Sprint("10.0.2.", id+1), opts)
		clients = append(clients, &workload.Client{History: s.history, ID: id, KV: kv, Random: s.newRandom()})
	}
	// One store falls so far behind that it takes seconds to catch up. It isn't the last one, so
	// another stop follows as soon as the health report allows.
	lagging := s.machines[random.IntN(stores-1)]
	for _, m := range s.machines {
		downtime := oneOf(random, time.Second, 10*time.Second)
		if m == lagging {
			s.stopUnderLoad(m, 20*time.Second, clients, random)
			s.returnAfterLargeWrites(m, changes.kv)
		} else {
			s.stopUnderLoad(m, downtime, clients, random)
			time.Sleep(downtime + time.Second)
			s.awaitHealth()
		}
		assert.Zero(s.t, m.store().transport.Stats().SnapshotsReceived.Done, "snapshots that %s has needed", m.ip)
	}
}

// returnAfterLargeWrites writes 32 MiB while m's store is down, then lets the store catch up over a
// slow link. Like an operator, it waits only until the health report is empty.
func (s *simulation) returnAfterLargeWrites(m *machine, kv *client.Client) {
	s.await(noticeTimeout, func() error {
		if m.node() != nil {
			return errors.New("the store has not stopped")
		}
		return nil
	})
	for range 32 {
		require.NoError(s.t, kv.Raw().Put(s.ctx, []byte("large"), make([]byte, 1<<20)))
	}
	committed := map[uint64]uint64{} // by region
	for _, other := range s.machines {
		if other == m {
			continue
		}
		for _, v := range other.store().Views() {
			committed[v.Region.ID] = max(committed[v.Region.ID], v.Applied.Index)
		}
	}

	s.network.setDistant(m.ip)
	defer s.network.setDistant("")
	s.await(settleTimeout, func() error {
		if health := s.health(); m.node() == nil || len(health) > 0 {
			return fmt.Errorf("the store is not back: %v", health)
		}
		return nil
	})
	for _, v := range m.store().Views() {
		assert.GreaterOrEqual(s.t, v.Last, committed[v.Region.ID],
			"the end of region %d's log on %s when the health report is empty", v.Region.ID, m.ip)
	}
}

// stopUnderLoad stops a store while the clients are running. Every fourth client runs transactions,
// and the rest make raw calls. Every call must succeed.
func (s *simulation) stopUnderLoad(m *machine, downtime time.Duration, clients []*workload.Client, random *rand.Rand) {
	busy, cancel := context.WithTimeout(s.ctx, 60*s.network.maxDelay)
	defer cancel()
	var actors sync.WaitGroup
	for _, c := range clients {
		actors.Go(func() {
			for busy.Err() == nil {
				if c.ID%4 == 0 {
					assert.NoError(s.t, c.Transact(s.ctx, 0), "a transaction while %s stops", m.ip)
				} else {
					assert.NoError(s.t, c.Call(s.ctx), "a raw call while %s stops", m.ip)
				}
			}
		})
	}
	time.Sleep(time.Duration(20+random.IntN(20)) * s.network.maxDelay)
	s.log.Info("a planned stop", "machine", m.ip, "downtime", downtime)
	m.takeDown(downtime, (*process).terminate)
	actors.Wait()
}
