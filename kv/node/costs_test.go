// A fault must not cost anything once it is over. The history checkers can't detect such a cost
// because all results are correct, so these tests count the work done for a get and a put.

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
	"tinykv/scheduler/balance"
	scheduler "tinykv/scheduler/client"
)

// A lost store leads no regions, so the balancer wants to move leaders to it. A transfer would
// block writes to a region that the fault didn't affect and revoke its lease.
func TestLostStoreGetsNoLeader(t *testing.T) {
	faults := map[string]func(*machine){
		"killed": func(m *machine) { m.takeDown(time.Hour, (*process).kill) },
		"silent": func(m *machine) { m.c.network.isolate(m.ip, time.Hour) },
		"deaf":   func(m *machine) { m.c.network.cut(anyMachine, m.ip, time.Hour) },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			log := inScene(t, 3, Config{ReadMode: raft.ReadLease}, balance.Options{}, func(s *scene) {
				costs := s.newCostMeter()
				s.splitAt("b", "c", "d", "e", "f")
				time.Sleep(15 * time.Second) // the leaders spread out and their regions hibernate
				fault(s.leader)
				time.Sleep(12 * time.Second)
				for _, r := range s.regions() {
					costs.awaitUsual(r.Region.Range.Start)
				}
			})
			assert.Contains(t, log, errSilentTarget.Error(), "no leader has refused a transfer")
		})
	}
}

// A new store is not silent, even though no leader has heard from it.
func TestNewStoreGetsALeader(t *testing.T) {
	log := inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.splitAt("b", "c", "d", "e", "f")
		time.Sleep(15 * time.Second) // the leaders spread out and their regions hibernate
		added := s.awaitStart(s.addStore())
		s.await(noticeTimeout, func() error {
			if !slices.ContainsFunc(added.store().Views(), func(v replica.View) bool { return v.Leads() }) {
				return errors.New("the new store leads no region")
			}
			return nil
		})
	})
	assert.NotContains(t, log, errSilentTarget.Error())
}

// The stores hosting a hibernating region exchange few messages, but they are not silent.
func TestHibernatingRegionGetsALeaderOverASlowLink(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.network.setDistant(s.follower.ip)
		time.Sleep(5 * time.Second)
		r := s.regions()[0].Region
		to, _ := r.PeerOn(s.follower.id())
		order := scheduler.Order{Kind: scheduler.TransferLeader, RegionID: r.ID, Epoch: r.Epoch, Peer: to}
		require.NoError(s.t, s.leader.store().execute(s.ctx, order))
		time.Sleep(3 * distantDelay)
		assert.True(s.t, s.follower.store().View(r.ID).Leads())
	})
}

// A follower catches up just after a transfer, so only the old leader saw it lag. As long as the
// scheduler considers it pending, it can't become the leader and the health report is not ok.
func TestFollowerThatCatchesUpUnderANewLeaderIsNotPending(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		const isolation = 3 * time.Second
		s.network.isolate(s.follower.ip, isolation)
		require.NoError(s.t, s.put("k"))
		time.Sleep(isolation - 200*time.Millisecond)
		before := s.regions()[0]
		require.Len(s.t, before.Pending, 1)

		next, _ := before.Region.PeerOn(s.other.id())
		require.NoError(s.t, s.leader.store().TransferLeader(s.ctx, before.Region.ID, next.ID))
		time.Sleep(heartbeatInterval / 2)
		after := s.regions()[0]
		require.Equal(s.t, next, after.Leader)
		assert.Empty(s.t, after.Pending, "the pending peers in the scheduler's view")
	})
}

// cost is the work done for three calls: a get, a put, and a get while the leader is applying that
// put.
type cost struct {
	requests int // from the client to the stores
	entries  int // in the region's log
	// An index read is a read that isn't served under the lease, so it waits for the store's loop.
	indexReads, indexReadsBesidePut int
}

func (c cost) exceeds(limit cost) bool {
	return c.requests > limit.requests || c.entries > limit.entries ||
		c.indexReads > limit.indexReads || c.indexReadsBesidePut > limit.indexReadsBesidePut
}

// costMeter measures costs using its own client.
type costMeter struct {
	*virtualCluster
	raw      client.Raw
	requests atomic.Int64
	usual    cost
}

// newCostMeter returns a meter for a cluster that hasn't had a fault yet.
func (c *virtualCluster) newCostMeter() *costMeter {
	m := &costMeter{virtualCluster: c, usual: cost{requests: 3, entries: 1}}
	if c.machines[0].cfg.ReadMode != raft.ReadLease {
		m.usual.indexReads = 1
		m.usual.indexReadsBesidePut = 1
	}
	count := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		m.requests.Add(1)
		return rpc.Send(ctx)
	}
	kv, _ := c.connect("10.0.3.5", client.Options{Interceptor: count})
	m.raw = kv.Raw().CF("lock") // no workload sees this column family
	m.awaitUsual(nil)
	return m
}

// awaitUsual fails the test unless the region that begins at start has the usual cost.
func (m *costMeter) awaitUsual(start []byte) {
	m.t.Helper()
	m.awaitAtMost(start, func(*replica.View) cost { return m.usual })
}

// awaitAtMost is like awaitUsual, but the limit depends on the leader. It measures repeatedly
// because a balancer move or garbage collection can inflate a single measurement.
func (m *costMeter) awaitAtMost(start []byte, limit func(*replica.View) cost) {
	m.t.Helper()
	key := append(slices.Clone(start), 0)
	m.await(noticeTimeout, func() error {
		// This get fills the region cache and wakes the leader, which then renews its lease.
		if _, _, err := m.raw.Get(m.ctx, key); err != nil {
			return err
		}
		leader, v := m.leaderOf(key)
		got, err := m.measure(leader, v, key)
		if err != nil {
			return err
		}
		if want := limit(v); got.exceeds(want) {
			return fmt.Errorf("region %d costs %+v in term %d, instead of %+v", v.Region.ID, got, v.Term, want)
		}
		return nil
	})
}

var errLeaderChanges = errors.New("the region's leader is changing")

// measure returns the cost for a key. before is the view of the key's leader, or nil.
func (m *costMeter) measure(leader *machine, before *replica.View, key []byte) (c cost, err error) {
	if before == nil {
		return c, errLeaderChanges
	}
	get := func() (indexReads int) {
		earlier := leader.indexReads()
		_, _, getErr := m.raw.Get(m.ctx, key)
		err = errors.Join(err, getErr)
		return leader.indexReads() - earlier
	}
	m.requests.Store(0)
	c.indexReads = get()

	// The put commits in the first half of the pause, and the lease outlasts the second half.
	const pause = 300 * time.Millisecond
	leader.pause("before-write-data", pause)
	written := make(chan error)
	go func() { written <- m.raw.Put(m.ctx, key, nil) }()
	time.Sleep(pause / 2)
	c.indexReadsBesidePut = get()
	err = errors.Join(err, <-written)

	_, after := m.leaderOf(key)
	if after == nil || after.Peer != before.Peer || after.Term != before.Term {
		return c, errLeaderChanges
	}
	c.requests = int(m.requests.Load())
	c.entries = int(after.Last - before.Last)
	return c, err
}

// indexReads returns the number of reads that the machine's store didn't serve under a lease.
func (m *machine) indexReads() int {
	families, err := m.node().registry.Gather()
	require.NoError(m.c.t, err)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if family.GetName() == "tinykv_store_reads_total" && metric.GetLabel()[0].GetValue() == "index" {
				return int(metric.GetCounter().GetValue())
			}
		}
	}
	require.Fail(m.c.t, "the store has no metric of its reads")
	return 0
}

// leaderOf returns the machine that leads the key's region, and its view. Both may be nil.
func (c *virtualCluster) leaderOf(key []byte) (*machine, *replica.View) {
	for _, m := range c.machines {
		store := m.store()
		if store == nil {
			continue
		}
		for _, v := range store.Views() {
			if v.Leads() && v.Region.Range.Contains(key) {
				return m, &v
			}
		}
	}
	return nil, nil
}

// hasBegunTransfer reports whether a leader has started a transfer in its current term.
func (c *virtualCluster) hasBegunTransfer(v *replica.View) bool {
	return strings.Contains(c.logText.String(), fmt.Sprintf(" region=%d term=%d to_store=", v.Region.ID, v.Term))
}

// transferDuringReads transfers leadership of the key's region. The old leader has a pending read
// when it steps down.
func (c *virtualCluster) transferDuringReads(key []byte) error {
	leader, v := c.leaderOf(key)
	if leader == nil {
		return errLeaderChanges
	}
	ctx, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	next := slices.Index(v.Region.Peers, v.Peer) + 1
	to := v.Region.Peers[next%len(v.Region.Peers)]
	store := leader.store()
	if err := store.transferLeader(ctx, v, to); err != nil {
		return err
	}
	for every(ctx, minDelay/10) {
		_, _ = store.Region(ctx, store.Context(v)) // the last of these reads fails
		if now := store.View(v.Region.ID); now != nil && now.Term > v.Term {
			return nil
		}
	}
	return fmt.Errorf("region %d has not moved to store %d", v.Region.ID, to.StoreID)
}
