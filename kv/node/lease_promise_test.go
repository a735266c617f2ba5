// Stores with different flags, and stores whose flags change.

package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/node/tuning"
	"tinykv/raft"
	"tinykv/scheduler/balance"
)

// longLeases is the configuration for stores whose leases last 3.2 s.
var longLeases = Config{ReadMode: raft.ReadLease, TickInterval: 400 * time.Millisecond}

// shorterPromises are the changes to longLeases that shorten a store's promise.
var shorterPromises = map[string]func(*Config){
	"shorter tick": func(c *Config) { c.TickInterval = defaultTick },
	"index reads":  func(c *Config) { c.ReadMode = raft.ReadQuorum },
}

// changeFlags kills the store, which restarts with different flags a second later.
func (m *machine) changeFlags(change func(*Config)) {
	m.restartWith(func(*vfs.MemFS) { change(&m.cfg) })
}

// awaitRunning waits until m's store has started.
func (s *scene) awaitRunning(m *machine) {
	s.await(time.Minute, func() error {
		if m.store() == nil {
			return errors.New("the store doesn't run")
		}
		return nil
	})
}

// changeInTurn restarts the stores one at a time with different flags and writes after each
// restart.
func (s *scene) changeInTurn(change func(*Config), machines ...*machine) {
	for _, m := range machines {
		m.changeFlags(change)
		s.awaitRunning(m)
		s.awaitConvergence()
		require.NoError(s.t, s.put("k"))
	}
}

// servesRead reports whether m's store serves a read from its only region.
func (m *machine) servesRead() bool {
	ctx, cancel := context.WithTimeout(m.c.ctx, 100*time.Millisecond)
	defer cancel()
	s := m.store()
	snap, err := s.Snapshot(ctx, s.Context(&s.Views()[0]))
	if err == nil {
		_ = snap.Close()
	}
	return err == nil
}

// cutOffLeader has the leader serve reads for longer than a lease and then cuts it off.
func (s *scene) cutOffLeader() {
	for range 5 {
		time.Sleep(time.Second)
		require.True(s.t, s.leader.servesRead())
	}
	s.leader.cutOff(time.Minute, s.follower, s.other)
}

func TestLeaderTakesNoLeaseFromStoresThatPromiseLess(t *testing.T) {
	for name, change := range shorterPromises {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, longLeases, balance.Options{}, func(s *scene) {
				s.changeInTurn(change, s.follower, s.other)
				s.cutOffLeader()
				assert.False(s.t, s.leader.servesRead())
			})
		})
	}
}

func TestLeaderTakesALeaseFromStoresThatPromiseAsMuchOrMore(t *testing.T) {
	for _, tick := range []time.Duration{longLeases.TickInterval, time.Second} {
		inScene(t, 3, longLeases, balance.Options{}, func(s *scene) {
			s.changeInTurn(func(c *Config) { c.TickInterval = tick }, s.follower, s.other)
			s.cutOffLeader()
			assert.True(s.t, s.leader.servesRead(), tick)
		})
	}
}

// The store is killed again while waiting and must still remember its old promise afterwards.
func TestStoreThatPromisesLessStartsAfterOlderLeasesHaveExpired(t *testing.T) {
	for name, change := range shorterPromises {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, longLeases, balance.Options{}, func(s *scene) {
				s.cutOffLeader()
				s.follower.changeFlags(change)
				time.Sleep(1100 * time.Millisecond)
				s.follower.takeDown(time.Millisecond, (*process).kill)
				s.awaitRunning(s.follower)
				assert.False(s.t, s.leader.servesRead())
			})
		})
	}
}

func TestStoreWaitsForOlderLeasesOnlyOnce(t *testing.T) {
	log := inScene(t, 3, longLeases, balance.Options{}, func(s *scene) {
		s.changeInTurn(shorterPromises["shorter tick"], s.follower, s.follower)
	})
	assert.Equal(t, 1, strings.Count(log, "for older leases to expire"))
}

// This test follows doc/operations/serve.md, which allows changing these flags in a rolling
// restart. It also changes the tick by more than that page recommends.
func TestRollingRestartChangesFlags(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"shorter tick":   func(c *Config) { c.TickInterval = 10 * time.Millisecond },
		"longer tick":    func(c *Config) { c.TickInterval = time.Second },
		"half the tick":  func(c *Config) { c.TickInterval = 50 * time.Millisecond },
		"twice the tick": func(c *Config) { c.TickInterval = 200 * time.Millisecond },
		"index reads":    shorterPromises["index reads"],
		"limits and optimizations": func(c *Config) {
			c.LogEntries = 8
			c.RegionMaxKeys = 30
			c.GCLifeTime = time.Minute
			c.Compression = "gzip"
			c.With = tuning.Extras.Names()
			isFixed := func(name string) bool { return name == "segmented-log" }
			c.Without = slices.DeleteFunc(tuning.Defaults.Names(), isFixed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{ReadMode: raft.ReadLease}, balance.Options{}, func(s *scene) {
				s.changeInTurn(change, s.follower, s.leader, s.other)
				s.awaitHealth()
			})
		})
	}
}
