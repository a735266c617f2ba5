// Whole clusters: a crash before each effect, and seeded simulations.

package stage2ba_test

import (
	"fmt"
	"testing"

	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim"
)

// The leader (store 1) or a follower (store 2) crashes before one of its effects while a client is
// writing three values. In the end, every store has every value whose write was acknowledged.
func TestAcknowledgedWritesSurviveCrashes(t *testing.T) {
	for _, id := range []uint64{1, 2} {
		var puts []*storetest.Request // puts[i] writes the value i to key "k" + i
		create := func() (*storetest.Cluster, *storetest.Store) {
			c := storetest.New(t, storetest.Options{Rule: together})
			c.Elect(1)
			watchPromises(c)
			return c, c.Store(id)
		}
		run := func(c *storetest.Cluster, s *storetest.Store) {
			puts = nil
			for i := range 3 {
				if c.Store(1).Running() {
					puts = append(puts, c.Store(1).Put(fmt.Sprint("k", i), fmt.Sprint(i)))
					c.Run()
				}
			}
			c.Tick(1)
		}
		check := func(c *storetest.Cluster, s *storetest.Store) {
			leader := c.WaitForLeader()
			c.Tick(3)
			for i, r := range puts {
				got := leader.Get(fmt.Sprint("k", i))
				if r.OK() && got != fmt.Sprint(i) {
					c.Fail(fmt.Sprintf("the leader, store %d, has k%d=%d, which was acknowledged", leader.ID, i, i),
						"k%d=%s", i, got)
				}
			}
			for _, o := range c.Stores {
				c.Check(o.Pairs() == leader.Pairs(),
					fmt.Sprintf("store %d has the leader's pairs: %s", o.ID, leader.Pairs()),
					"%s", o.Pairs())
			}
		}
		storetest.EachCrash(create, run, check)
	}
}

// rules maps the simulator's invariants to this stage's rules.
var rules = map[string]string{
	"persist-before-send":  promises.Headline(),
	"durable":              restarts.Headline(),
	"restart":              restarts.Headline(),
	"published-applied":    ordered.Headline(),
	"acknowledged-applied": ordered.Headline(),
	"one-lease":            ordered.Headline(),
	"address":              addressed.Headline(),
	"disk":                 replaced.Headline(),
	"linearizable":         together.Headline(),
	"durable-quorum":       together.Headline(),
	"state-machine-safety": together.Headline(),
}

func TestStoresSurviveCrashesBetweenEffects(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     15,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250},
		MustCover: []string{"crash before WriteLog", "crash before Send", "elected"},
	})
}

func TestStoresSurviveLeadersThatCrash(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     10,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasLeaderFaults},
		MustCover: []string{"crash", "leader isolated"},
	})
}

func TestStoresSurviveSlowDisks(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     10,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasSlowDisks},
		MustCover: []string{"crash"},
	})
}
