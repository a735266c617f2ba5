// Cases in which a region must stay awake. A solution that never hibernates passes these tests.
//
// A hibernating peer receives no ticks. A leader starts hibernation with a "last append": an empty
// append that carries its store's incarnation, the number the store chose at startup.

package stage5e_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

const (
	heartbeatTicks = 2
	electionTicks  = 10
	hibernateTicks = 15

	storeHeartbeatTicks = 2 * heartbeatTicks
)

// Incarnations for messages that the tests construct.
const (
	someIncarnation  = 7  // any number but 0, which means no incarnation
	otherIncarnation = 99 // differs from a store's real incarnation, so it signals a restart
)

// elected returns a three-store cluster and store 1, which leads all regions.
func elected(
	t *testing.T, rule explain.Rule, regions int, changes ...func(*store.Config),
) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := storetest.New(t, storetest.Options{Rule: rule, Regions: regions, Config: func(cfg *store.Config) {
		cfg.HibernateTicks = hibernateTicks
		cfg.Raft = raft.Config{HeartbeatTicks: heartbeatTicks, ElectionTicks: electionTicks, ReadMode: raft.ReadLease}
		for _, change := range changes {
			change(cfg)
		}
	}})
	return c, c.Elect(1)
}

// idle calls elected and then ticks long enough for all regions to hibernate.
func idle(
	t *testing.T, rule explain.Rule, regions int, changes ...func(*store.Config),
) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c, leader := elected(t, rule, regions, changes...)
	c.Tick(2 * hibernateTicks)
	c.Sent = nil
	return c, leader
}

// awake returns the number of peers that receive ticks.
func awake(stores ...*storetest.Store) (n int) {
	for _, s := range stores {
		n += s.Core.Stats().AwakePeers
	}
	return n
}

// checkAwake checks that all peers on a store are awake, now and after each of the given number of
// ticks. If ticks is 0, it checks only once. The failure message gives why as the reason.
func checkAwake(s *storetest.Store, ticks int, why string) {
	c := s.Cluster
	c.T.Helper()
	c.Run()
	for tick := 0; tick <= ticks; tick++ {
		if tick > 0 {
			c.Tick(1)
		}
		peers := s.Core.Stats().Peers
		c.Check(awake(s) == peers, fmt.Sprintf("no peer on store %d hibernates: %s", s.ID, why), "%d of %d do",
			peers-awake(s), peers)
	}
}

// deliver passes a message to its store. The store handles it but doesn't run a turn of its loop,
// so it sends nothing yet.
func deliver(c *storetest.Cluster, m replica.Message) {
	c.Logf("store %d receives %s, incarnation %d", m.To.StoreID, storetest.FormatMessage(&m), m.Incarnation)
	c.Deliver(m)
	c.Store(m.To.StoreID).HandleInbox()
}

// lastAppend returns the message that store 1 would send to tell store 2 to hibernate.
func lastAppend(c *storetest.Cluster, incarnation uint64) replica.Message {
	at := c.Store(1).Applied()
	m := storetest.Message(1, 2, raft.Message{
		Type:    raft.MsgApp,
		Term:    at.Term,
		Index:   at.Index,
		LogTerm: at.Term,
		Commit:  at.Index,
	})
	m.Incarnation = incarnation
	return m
}

// dropTo returns a network that drops messages of the given types sent to a store.
func dropTo(storeID uint64, types ...raft.MessageType) func(*replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == storeID && slices.Contains(types, m.Raft.Type) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}

func TestHibernationCanBeTurnedOff(t *testing.T) {
	_, leader := elected(t, onlyIdle, 1, func(cfg *store.Config) { cfg.HibernateTicks = 0 })
	checkAwake(leader, 2*hibernateTicks, "HibernateTicks is 0")
}

func TestRegionInUseStaysAwake(t *testing.T) {
	c, leader := idle(t, onlyIdle, 1)
	for range 3 {
		c.MustSucceed(leader.Read("k"))
		checkAwake(leader, hibernateTicks-1, "the last read was less than HibernateTicks ago")
	}
}

func TestRegionWithoutLeaderStaysAwake(t *testing.T) {
	c, _ := elected(t, onlyIdle, 1)
	c.Tick(heartbeatTicks)
	c.Isolate(c.Store(2))
	checkAwake(c.Store(2), 2*hibernateTicks, "it has no leader")
}

// The peer has long been idle as a follower, but its first entry as leader counts as activity.
func TestNewLeaderStaysAwake(t *testing.T) {
	c, leader := elected(t, onlyIdle, 1)
	for range 3 {
		c.MustSucceed(leader.Read("k"))
		c.Tick(hibernateTicks - 1)
	}

	// Store 3 acknowledges the new leader's first entry late, but before the next tick.
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From.StoreID == 3 && m.Raft.Type == raft.MsgAppResp {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	c.MustSucceed(leader.TransferLeader(c.Store(2)))
	c.Heal()
	c.DeliverHeld()
	checkAwake(c.Store(2), 0, "its log has grown since the last tick")
}

func TestLeaderWaitsForSilentMember(t *testing.T) {
	c, leader := elected(t, members, 1)
	c.Isolate(c.Store(3))
	checkAwake(leader, 3*hibernateTicks, "store 3 isn't responding")

	// The leader may skip only the member whose own store is down.
	c = storetest.New(t, storetest.Options{Rule: members, Stores: 5, Config: func(cfg *store.Config) {
		cfg.HibernateTicks = hibernateTicks
	}})
	leader = c.Elect(1)
	c.Isolate(c.Store(2))
	c.Network = dropTo(3, raft.MsgApp)
	leader.MustPut("k", "v")
	checkAwake(leader, 2*replica.DownElections*electionTicks, "store 2 is down, but store 3 is up and is missing "+
		"an entry")
}

func TestLeaderWaitsForLaggingLearner(t *testing.T) {
	c, leader := elected(t, members, 1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3)))
	c.Tick(1) // the learner has caught up once, so it is no longer reported as pending
	c.Network = dropTo(3, raft.MsgApp)
	leader.MustPut("k", "v")
	checkAwake(leader, 3*hibernateTicks, "store 3 is missing an entry")

	// A lagging voter counts too, even before the leader reports it as pending.
	c, leader = elected(t, members, 1, func(cfg *store.Config) { cfg.HibernateTicks = 3 })
	c.Network = dropTo(3, raft.MsgApp)
	leader.MustPut("k", "v")
	checkAwake(leader, electionTicks, "store 3 is missing an entry")
}

// Store 3 misses more than 20 entries, so it catches up from a snapshot. The leader must not
// hibernate while its view still lists that peer as pending (missing entries).
func TestMemberIsNoLongerPendingAfterSnapshot(t *testing.T) {
	c, leader := catchUp(t, 20, hibernateTicks)
	c.Check(len(leader.View().Pending) == 0, "no pending peer in the leader's view: store 3 has caught up", "%v",
		leader.View().Pending)
}

// The leader retains its log for store 3, which then catches up from the log. The leader must
// compact the log before it hibernates.
func TestLongLogIsCompactedFirst(t *testing.T) {
	c, leader := catchUp(t, 1000, 3) // short enough that store 3 is never reported as pending
	log := leader.LogState()
	c.Check(log.Last.Index-log.Truncated.Index <= 10, "at most 10 entries in the log (CompactEntries)", "%d",
		log.Last.Index-log.Truncated.Index)
}

// catchUp makes store 3 miss 30 entries and receive them after the region has been idle for a long
// time. maxLag is Limits.MaxLagEntries; if it is below 30, store 3 needs a snapshot. idleTicks is
// HibernateTicks.
func catchUp(t *testing.T, maxLag uint64, idleTicks int) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c, leader := elected(t, unfinished, 1, func(cfg *store.Config) {
		cfg.HibernateTicks = idleTicks
		cfg.Limits.CompactEntries = 10
		cfg.Limits.MaxLagEntries = maxLag
	})
	c.Isolate(c.Store(3))
	for range 30 {
		leader.MustPut("k", "v")
	}
	c.Tick(2 * idleTicks)
	c.Heal()
	c.Tick(electionTicks - 1)
	return c, leader
}

func TestTransferKeepsLeaderAwake(t *testing.T) {
	c, leader := elected(t, unfinished, 1, func(cfg *store.Config) { cfg.HibernateTicks = 3 })
	c.Network = dropTo(2, raft.MsgTimeoutNow)
	leader.TransferLeader(c.Store(2))
	checkAwake(leader, electionTicks-1, "only ticks can time out the transfer")
}

func TestPendingReadKeepsLeaderAwake(t *testing.T) {
	c, leader := elected(t, unfinished, 1, func(cfg *store.Config) {
		cfg.HibernateTicks = 3
		cfg.Raft.ReadMode = raft.ReadQuorum
	})
	c.Network = storetest.DropTypes(raft.MsgHeartbeat, raft.MsgApp)
	leader.Read("k")
	checkAwake(leader, 5, "only ticks resend the read's heartbeats")
}

func TestFollowerHibernatesOnlyAtLastAppend(t *testing.T) {
	for _, tt := range []struct {
		why    string
		change func(*replica.Message)
	}{
		{"the append has no incarnation", func(m *replica.Message) { m.Incarnation = 0 }},
		{"the message is not an append", func(m *replica.Message) { m.Raft.Type = raft.MsgHeartbeat }},
		{"the append is from an earlier term", func(m *replica.Message) {
			m.Raft.Term--
			m.Raft.LogTerm--
		}},
		{"the leader's log is longer", func(m *replica.Message) { m.Raft.Index++ }},
		{"the append is older than its last entry", func(m *replica.Message) { m.Raft.Index-- }},
	} {
		c, _ := elected(t, follows, 1)
		c.Tick(heartbeatTicks)
		c.Network = storetest.DropAll
		m := lastAppend(c, someIncarnation)
		tt.change(&m)
		deliver(c, m)
		checkAwake(c.Store(2), 0, tt.why)
	}
}

func TestFollowerWithPendingReadStaysAwake(t *testing.T) {
	c, _ := elected(t, follows, 1)
	c.Tick(heartbeatTicks)
	c.Network = storetest.DropAll
	c.Store(2).ReplicaRead("k")
	deliver(c, lastAppend(c, someIncarnation))
	checkAwake(c.Store(2), 0, "only ticks resend the read index request")
}
