// Two guarantees, tested on full nodes in virtual time: a region works as long as a majority of its
// voters are running, and removing failed stores never deletes the last copy of a key.

package node

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/tools/admin"
	"tinykv/scheduler/balance"
	scheduler "tinykv/scheduler/server"
)

// A region shrinks from five voters to three. Then one of the three fails permanently, and the
// other two restart. They must remember that the region has only three voters, or they would not
// form a majority.
func TestThreeVotersThatWereFiveSurviveARestartWithoutOneStore(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 5, Config{}, balance.Options{Replicas: 5}, func(s *scene) {
		time.Sleep(time.Minute)

		// Remove two followers. Keep the leader, because a new leader would flush its data and the
		// test needs unflushed membership changes.
		for _, m := range []*machine{s.follower, s.other} {
			id := s.regions()[0].Region.ID
			_, err := s.currentScheduler().Schedule(func(st scheduler.State) ([]balance.Operator, error) {
				return st.Balancer.MoveReplica(st.Cluster, id, m.id(), noStore, st.Now)
			})
			require.NoError(s.t, err)
			require.NoError(s.t, s.currentScheduler().Configure(scheduler.Settings{"max-replicas": "3"}))
			time.Sleep(time.Second)
		}
		s.schedulerOptions.Balance.Replicas = 3
		s.awaitConvergence()
		time.Sleep(time.Minute)

		isEmpty := func(m *machine) bool { return len(m.store().Views()) == 0 }
		holders := slices.DeleteFunc(slices.Clone(s.machines), isEmpty)
		holders[0].takeDown(forGood, (*process).kill)
		holders[1].takeDown(time.Second, (*process).kill)
		holders[2].takeDown(time.Second, (*process).kill)
		time.Sleep(5 * time.Second)
		assert.NoError(s.t, s.put("k"), "four of five stores run; health: %v", s.health())
	})
}

// A leader is cut off and appends entries that never commit. A new leader commits another write,
// which later replaces these entries. Then the old leader restarts from a copy of its disk that
// still has the uncommitted entries. Its replica must retire (stop working because its log
// contradicts the leader's), and the scheduler must replace it.
func TestForgetfulFollowerIsNamedAndReplaced(t *testing.T) {
	skipUnlessAsked(t)
	log := inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		old := s.leader
		require.NoError(s.t, s.put("k"))
		old.cutOff(20*time.Second, s.follower, s.other)
		for i := range 3 {
			s.running.Go(func() { _ = s.put(fmt.Sprint("undetermined", i)) })
		}
		time.Sleep(15 * time.Second)
		require.NoError(s.t, s.put("acknowledged"))
		disk := old.copyDisk()
		s.awaitConvergence()
		old.restartWith(func(*vfs.MemFS) { old.disk = disk })
		time.Sleep(5 * time.Second)
		s.awaitHealth()
		s.other.takeDown(forGood, (*process).kill)
		time.Sleep(5 * time.Second)
		assert.NoError(s.t, s.put("k"), "two of three stores run")
	})
	assert.Contains(t, log, "retired-peer")
}

// Three of five stores fail, and both survivors have all the data. The recovery plan chooses one
// survivor to rebuild the region. Then that store fails too, and a second recovery must still find
// the data on the other survivor.
//
// A recovery stops all survivors and then resumes each one with the plan. The test runs three
// times: the first recovery is interrupted before it resumes any store, after it resumes one, or
// not at all.
func TestRecoveryDoesNotDeleteTheLastCopy(t *testing.T) { loseChosenStore(t, 0) }

// As above, but the administrator reruns the command, as its error advises, and then runs it once
// more.
func TestRepeatedRecoveryKeepsTheSpares(t *testing.T) { loseChosenStore(t, 2) }

// loseChosenStore runs a recovery, repeats it, and then loses the store that the recovery chose.
func loseChosenStore(t *testing.T, repetitions int) {
	skipUnlessAsked(t)
	for resumed := range 3 {
		inScene(t, 5, Config{}, balance.Options{Replicas: 5}, func(s *scene) {
			var failed []uint64
			for _, m := range s.machines[2:] {
				failed = append(failed, m.id())
				m.takeDown(forGood, (*process).kill)
			}

			// The first recovery.
			kv, network := s.connectAdministrator()
			ctx, interrupt := context.WithCancel(s.ctx)
			defer interrupt()
			var out bytes.Buffer
			r := admin.Recovery{Scheduler: kv.Scheduler(), Out: &out, Confirm: func() error { return nil }}
			stores := map[string]bool{} // the stores that the recovery has tried to resume
			r.Transport = roundTripper(func(req *http.Request) (*http.Response, error) {
				if req.URL.Path == "/recovery/resume" {
					stores[req.URL.Host] = true
				}
				if len(stores) > resumed {
					interrupt()
					return nil, context.Canceled
				}
				return network.RoundTrip(req)
			})
			_ = r.RemoveFailedStores(ctx, failed)
			r.Transport = network
			for range repetitions {
				require.NoError(s.t, r.RemoveFailedStores(s.ctx, failed))
			}
			time.Sleep(time.Minute)

			// The printed plan names the chosen store.
			isChosen := func(m *machine) bool {
				return strings.Contains(out.String(), fmt.Sprintf("on store %d:", m.id()))
			}
			chosen := s.machines[slices.IndexFunc(s.machines, isChosen)]
			chosen.takeDown(forGood, (*process).kill)

			// The last recovery.
			require.NoError(s.t, r.RemoveFailedStores(s.ctx, append(failed, chosen.id())))
			_, found, err := kv.Raw().Get(s.ctx, []byte("k"))
			require.NoError(s.t, err)
			assert.True(s.t, found, "after %d stores had resumed:\n%s", resumed, out.String())
		})
	}
}

// The administrator confirms a plan for one failed store. While the prompt is waiting, a second
// store is removed, so the final plan loses more. The recovery must ask again, and the
// administrator declines.
func TestRecoveryAsksAgainIfItsFinalPlanLosesMore(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.other.takeDown(forGood, (*process).kill)
		kv, network := s.connectAdministrator()
		var out bytes.Buffer
		questions := 0
		r := admin.Recovery{Scheduler: kv.Scheduler(), Transport: network, Out: &out}
		r.Confirm = func() error {
			questions++
			if questions == 2 {
				return context.Canceled
			}
			s.follower.takeDown(forGood, (*process).kill) // another administrator gives up on this store
			time.Sleep(time.Minute)
			return s.currentScheduler().RemoveFailedStore(s.follower.id())
		}
		assert.ErrorIs(s.t, r.RemoveFailedStores(s.ctx, []uint64{s.other.id()}), context.Canceled)
		assert.Contains(s.t, out.String(), "loses more data than the one you confirmed")
		assert.NotContains(s.t, out.String(), "rebuilding")
	})
}

// A recovery is interrupted after stopping the survivor, and then the scheduler loses its records.
// A second run of the recovery must still complete.
func TestStoppedStoresResumeAfterTheSchedulerHasLostItsRecords(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		failed := []uint64{s.follower.id(), s.other.id()}
		s.follower.takeDown(forGood, (*process).kill)
		s.other.takeDown(forGood, (*process).kill)
		kv, network := s.connectAdministrator()
		ctx, interrupt := context.WithCancel(s.ctx)
		defer interrupt()
		r := admin.Recovery{Scheduler: kv.Scheduler(), Out: new(bytes.Buffer), Confirm: func() error { return nil }}
		r.Transport = roundTripper(func(req *http.Request) (*http.Response, error) {
			if req.URL.Path == "/recovery/resume" {
				interrupt()
				return nil, context.Canceled
			}
			return network.RoundTrip(req)
		})
		require.Error(s.t, r.RemoveFailedStores(ctx, failed))
		s.recoverScheduler()
		time.Sleep(15 * time.Second)

		r.Transport = network
		require.NoError(s.t, r.RemoveFailedStores(s.ctx, failed))
		s.commit("new")
	})
}

func TestSurvivorWhoseStatusPortIsClosedIsNotCalledFailed(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.other.takeDown(forGood, (*process).kill)
		kv, network := s.connectAdministrator()
		firewall := roundTripper(func(req *http.Request) (*http.Response, error) {
			if req.URL.Hostname() == s.leader.ip {
				return nil, syscall.ECONNREFUSED
			}
			return network.RoundTrip(req)
		})
		r := admin.Recovery{Scheduler: kv.Scheduler(), Transport: firewall, Out: new(bytes.Buffer)}
		err := r.RemoveFailedStores(s.ctx, []uint64{s.other.id()})
		require.ErrorContains(s.t, err, "open that port")
		assert.NotContains(s.t, err.Error(), "add it to the failed stores")
	})
}
