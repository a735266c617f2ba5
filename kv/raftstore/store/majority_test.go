// Tests that a majority of voters can elect a leader, including during and after membership
// changes.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

// A region shrinks from four voters to three, and much later all stores lose power. Two of the
// three voters come back. They can elect a leader only if they still know that the change is
// committed, because they are not a majority of the original four voters.
func TestCommitOfAMembershipChangeSurvivesAPowerFailure(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 4})
	s1 := c.Elect(1)
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 4)))
	c.Tick(6000) // ten idle minutes
	for _, s := range c.Stores {
		s.Crash(storetest.LoseUnsynced)
	}
	for _, id := range []uint64{1, 2, 4} { // store 3 doesn't come back
		c.Store(id).Start()
	}
	c.Tick(600)
	assert.True(t, s1.Leads() || c.Store(2).Leads(),
		"two of the three voters run; store 1 believes in %v", s1.View().Region.Peers)
}

// As in etcd issue 12359. Store 3 knows that the learner on store 4 has been promoted, so it needs
// the learner's vote. The learner has a longer log and doesn't know of the promotion. Store 2 is
// behind. Then the leader fails permanently.
func TestRegionElectsALeaderIfANewVoterDoesNotKnowOfItsPromotion(t *testing.T) {
	for _, change := range []string{"a move", "a promotion"} {
		t.Run(change, func(t *testing.T) {
			c := storetest.New(t, storetest.Options{Extra: 1})
			s1 := c.Elect(1)
			learner := storetest.Peer(1, 4)
			c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddLearner, learner))
			c.Tick(30)
			at := s1.Applied().Index + 1 // the index of the change

			// Store 2 receives nothing. Store 3 receives the change and its commit, but no later
			// entries. Store 4 receives the later entries but never learns that the change is
			// committed.
			c.Network = func(m *replica.Message) storetest.Delivery {
				entries := m.Raft.Entries
				hasLaterEntries := len(entries) > 0 && entries[len(entries)-1].Index > at
				commitsChange := m.Raft.Commit >= at
				to := m.To.StoreID
				if to == 2 || (to == 3 && hasLaterEntries) || (to == 4 && commitsChange) {
					return storetest.Drop
				}
				return storetest.Deliver
			}
			if change == "a move" {
				s1.ReplaceVoter(3, 4)
			} else {
				s1.ChangePeer(raft.ConfChangeAddNode, learner)
			}
			s1.Turn() // sends the change by itself, before the put is proposed
			s1.FinishTurn()
			s1.Put("a", "1")
			c.Run()
			c.Tick(2) // a heartbeat tells store 3 the commit index
			require.Equal(t, at, c.Store(3).Applied().Index)
			s1.Crash(storetest.KeepAll)
			c.Heal()
			c.Tick(3000)
			assert.True(t, c.Store(2).Leads() || c.Store(3).Leads() || c.Store(4).Leads(),
				"three of four stores run, and reach each other:\n%s", c)
		})
	}
}

// The removed peer destroys itself soon after learning of the commit and can never vote again, so
// the leader must not send that commit index until it is durable. Otherwise the leader could
// restart with the old membership and wait forever for the removed peer's vote.
func TestRemovedPeerHearsOfTheCommitOnlyWhenThatIsDurable(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 2})
	s1 := c.Elect(1)
	at := s1.Applied().Index + 1 // the index of the removal

	// The leader crashes once the removal is in its log, just before the next log write.
	c.Before = func(s *storetest.Store, e store.Effect) {
		if _, writes := e.(store.WriteLog); writes && s == s1 && s.LogState(1).Last.Index == at {
			s.Crash(storetest.LoseUnsynced)
		}
	}
	s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 2))
	c.Tick(100)
	c.Before = nil
	s1.Start()
	c.Tick(100)
	assert.True(t, s1.Leads() || c.Store(2).Leads(), "both stores run:\n%s", c)
}
