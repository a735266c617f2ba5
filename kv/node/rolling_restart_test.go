// What a planned stop costs: no write is undetermined, and no replica needs a snapshot.
//
//	make stress NAME=nodes RUNS=1000

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/client"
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

// runRollingRestart restarts each store as the guide describes it, while clients work. Every store
// has all regions, so no replica moves, and each snapshot would be a cost of the restart.
func (s *simulation) runRollingRestart() {
	random := s.newRandom()
	s.watcher = newServerInvariants(s.t)
	s.network.maxDelay = oneOf(random, time.Millisecond, 2*time.Millisecond, 10*time.Millisecond)
	stores := oneOf(random, 3, 3, 5)
	cfg := Config{ReadMode: oneOf(random, raft.ReadLease, raft.ReadQuorum), With: someOf(random, extras, 0.3)}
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
	for _, m := range s.machines {
		s.restartUnderLoad(m, clients, random)
		assert.Zero(s.t, m.store().transport.Stats().SnapshotsReceived.Done, "snapshots that %s has needed", m.ip)
	}
}

// restartUnderLoad stops a store while the clients work, and waits until the cluster is healthy.
// Every fourth client runs transactions, and the others make raw calls. No call may fail.
func (s *simulation) restartUnderLoad(m *machine, clients []*workload.Client, random *rand.Rand) {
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
	downtime := oneOf(random, time.Second, 10*time.Second)
	s.log.Info("a planned stop", "machine", m.ip, "downtime", downtime)
	m.takeDown(downtime, (*process).terminate)
	actors.Wait()
	time.Sleep(downtime + time.Second)
	s.awaitHealth()
}
