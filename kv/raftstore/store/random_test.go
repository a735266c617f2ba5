// Splits, merges, membership changes, crashes and network failures in random order.

package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// randomCluster is a cluster of four stores, a scheduler that knows the newest state of each region, and one client.
type randomCluster struct {
	*storetest.Cluster
	*rand.Rand
	regions map[uint64]region.Region
	values  map[string][]string // the values that a key may have; one, unless the outcome of a write is unknown
	nextID  uint64
	writes  int
	merges  []*storetest.Request
}

func newRandomCluster(t *testing.T, seed uint64) *randomCluster {
	c := &randomCluster{
		Cluster: storetest.New(t, storetest.Options{Spares: 1, Config: func(cfg *store.Config) {
			shortLogs(cfg)
			cfg.Raft.ReadMode = raft.ReadMode(seed % 2)
			cfg.HibernateTicks = int(seed%3) * 10
		}}),
		Rand:    rand.New(rand.NewPCG(seed, 1)),
		regions: map[uint64]region.Region{}, values: map[string][]string{}, nextID: 1000,
	}
	for key := 'a'; key <= 'z'; key++ {
		c.values[string(key)] = []string{storetest.NoValue}
	}
	return c
}

func (c *randomCluster) newID() uint64 {
	c.nextID++
	return c.nextID
}

func (c *randomCluster) key() string { return string(rune('a' + c.IntN(26))) }

// heartbeat tells the scheduler what the leaders know, and tells silent peers what the scheduler knows.
func (c *randomCluster) heartbeat() {
	for _, s := range c.Stores {
		for _, v := range s.Views {
			if known := c.regions[v.Region.ID]; s.Running() && v.Leads() && !v.Region.Epoch.OlderThan(known.Epoch) {
				c.regions[v.Region.ID] = v.Region
			}
		}
	}
	for _, r := range c.regions {
		for _, id := range r.Merged {
			delete(c.regions, id)
		}
	}
	for _, s := range c.Stores {
		for _, id := range slices.Sorted(maps.Keys(s.Views)) {
			if s.Running() && s.Views[id].Leaderless {
				s.Deliver(c.lookUp(s.Views[id].Region))
			}
		}
	}
}

// lookUp returns what the scheduler tells a store about a region without a leader.
func (c *randomCluster) lookUp(r region.Region) store.Event {
	if known, ok := c.regions[r.ID]; ok {
		return store.CurrentRegion{Region: known}
	}
	holders := slices.DeleteFunc(slices.Collect(maps.Values(c.regions)), func(o region.Region) bool { return !o.Range.Overlaps(r.Range) })
	slices.SortFunc(holders, func(a, b region.Region) int { return bytes.Compare(a.Range.Start, b.Range.Start) })
	return store.UnknownRegion{RegionID: r.ID, Holders: holders}
}

// leader returns the store that leads the region of a key; nil if none does.
func (c *randomCluster) leader(key string) (*storetest.Store, region.Region) {
	var newest *storetest.Store
	var term uint64
	var found region.Region
	for _, s := range c.Stores {
		for _, v := range s.Views {
			if s.Running() && v.Leads() && v.Region.Range.Contains([]byte(key)) && v.Term > term {
				newest, term, found = s, v.Term, v.Region
			}
		}
	}
	return newest, found
}

func (c *randomCluster) put() {
	key := c.key()
	s, r := c.leader(key)
	if s == nil {
		return
	}
	c.writes++
	value := fmt.Sprint(c.writes)
	before := c.values[key]
	c.values[key] = append(slices.Clone(before), value)
	put := s.Write(storetest.PutBatch(key, value), func(w *store.Write) { w.RegionID, w.Epoch = r.ID, r.Epoch })
	c.After = func(*storetest.Store, store.Effect) {
		if put.OK() {
			c.values[key] = []string{value}
		}
		c.checkLeases(key)
	}
	c.Run()
	c.After = nil
	if put.Answered() && !put.OK() && !errors.As(put.Err(), new(*region.UndeterminedError)) {
		c.values[key] = before
	}
}

// checkLeases requires that readers outside the loops find a value that the key may have, on each store with a lease.
func (c *randomCluster) checkLeases(key string) {
	for _, s := range c.Stores {
		for _, v := range s.Views {
			if s.Running() && v.Leads() && v.LeaseUntil > s.Clock() && !v.Installing && v.Region.Range.Contains([]byte(key)) {
				require.Contains(c.T, c.values[key], s.Get(key), "key %s by the lease of store %d for region %d", key, s.ID, v.Region.ID)
			}
		}
	}
}

func (c *randomCluster) split() {
	key := c.key()
	s, r := c.leader(key)
	if s == nil || len(c.regions) > 8 {
		return
	}
	n := command.NewRegion{ID: c.newID(), Start: []byte(key)}
	for range r.Peers {
		n.PeerIDs = append(n.PeerIDs, c.newID())
	}
	s.Request(fmt.Sprintf("split region %d at %s", r.ID, key), func(id uint64) store.Event {
		rc := s.Context(r.ID)
		rc.Epoch = r.Epoch
		return store.SplitRegion{ID: id, RequestContext: rc, Regions: []command.NewRegion{n}}
	})
}

// merge merges a region into its left or right neighbour, one with peers on the same stores if possible.
func (c *randomCluster) merge() {
	s, r := c.leader(c.key())
	if s == nil {
		return
	}
	stores := func(r region.Region) (ids []uint64) {
		for _, p := range r.Peers {
			ids = append(ids, p.StoreID)
		}
		slices.Sort(ids)
		return ids
	}
	target := uint64(0)
	for _, id := range slices.Sorted(maps.Keys(c.regions)) {
		n := c.regions[id]
		if len(n.Range.End) > 0 && slices.Equal(n.Range.End, r.Range.Start) || len(r.Range.End) > 0 && slices.Equal(r.Range.End, n.Range.Start) {
			if target == 0 || slices.Equal(stores(r), stores(n)) {
				target = id
			}
		}
	}
	if target != 0 {
		c.merges = append(c.merges, s.Merge(r.ID, target))
	}
}

func (c *randomCluster) changePeer() {
	s, r := c.leader(c.key())
	if s == nil {
		return
	}
	if len(r.Peers) > 3 {
		p := r.Peers[c.IntN(len(r.Peers))]
		s.ChangePeer(raft.ConfChangeRemoveNode, p, r.ID)
		return
	}
	for id := range uint64(len(c.Stores)) {
		if _, has := r.PeerOn(id + 1); !has {
			s.ChangePeer(raft.ConfChangeAddNode, region.Peer{ID: c.newID(), StoreID: id + 1}, r.ID)
		}
	}
}

func (c *randomCluster) transferLeader(to *storetest.Store) {
	s, r := c.leader(c.key())
	if peer, has := r.PeerOn(to.ID); has && s != to {
		s.Request(fmt.Sprintf("transfer region %d to store %d", r.ID, to.ID), func(id uint64) store.Event {
			return store.TransferLeader{ID: id, RequestContext: s.Context(r.ID), To: peer.ID}
		})
	}
}

func (c *randomCluster) startAll() {
	for _, s := range c.Stores {
		if !s.Running() {
			s.Start()
		}
	}
}

// releaseJobs resumes the background jobs that were held.
func (c *randomCluster) releaseJobs() {
	for _, s := range c.Stores {
		s.HoldJobs = nil
		for _, j := range s.Jobs {
			j.Held = false
		}
	}
}

// step does something at random.
func (c *randomCluster) step() {
	s := c.Stores[c.IntN(len(c.Stores))]
	switch n := c.IntN(100); {
	case n < 40:
		c.put()
	case n < 45:
		c.split()
	case n < 50:
		c.merge()
	case n < 53:
		c.changePeer()
	case n < 55:
		c.transferLeader(s)
	case n < 58 && s.Running():
		s.CrashAt(storetest.Crash{Effect: c.IntN(10), Keep: storetest.Keeps[c.IntN(3)]})
	case n < 60 && s.Running():
		s.CrashDisks(storetest.Keeps[c.IntN(3)], storetest.Keeps[c.IntN(3)])
	case n < 66:
		c.startAll()
	case n < 69:
		c.Isolate(s)
	case n < 72:
		lost, id := raft.MessageType(1+c.IntN(13)), 1+c.Uint64N(4)
		c.Network = func(m *replica.Message) storetest.Delivery {
			if m.Raft.Type == lost || m.To.StoreID == id && m.RegionID%2 == id%2 {
				return storetest.Drop
			}
			return storetest.Deliver
		}
	case n < 74:
		c.Network = func(*replica.Message) storetest.Delivery { return storetest.Delivery(c.IntN(4)) }
	case n < 78:
		c.DeliverHeld()
	case n < 82:
		c.Heal()
	case n < 84:
		s.HoldJobs = func(store.Effect) bool { return c.IntN(2) == 0 }
	case n < 88:
		c.releaseJobs()
	default:
		c.Tick(1 + c.IntN(15))
	}
	c.Run()
	c.heartbeat()
}

// recover ends all failures and lets time pass until every region has recovered.
func (c *randomCluster) recover() {
	c.Heal()
	for _, s := range c.Stores {
		s.CrashAt(storetest.Crash{Effect: math.MaxInt})
	}
	c.releaseJobs()
	c.startAll()
	for range 60 {
		c.Tick(10)
		c.heartbeat()
	}
}

// check requires that the regions cover all keys, that each has a leader and the acknowledged values, and that no store has
// anything else.
func (c *randomCluster) check(t *testing.T) {
	t.Helper()
	for key := 'a'; key <= 'z'; key++ {
		s, r := c.leader(string(key))
		require.NotNil(t, s, "no region leads for key %c\n%s", key, c)
		got := s.Get(string(key))
		require.Contains(t, c.values[string(key)], got, "key %c of region %d", key, r.ID)
		for _, other := range c.Stores {
			if _, has := r.PeerOn(other.ID); has {
				require.Equal(t, got, other.Get(string(key)), "key %c of region %d on store %d", key, r.ID, other.ID)
			} else {
				require.Equal(t, storetest.NoValue, other.Get(string(key)), "key %c of region %d, which has left store %d", key, r.ID, other.ID)
			}
		}
	}
}

func TestRandomSplitsMergesAndFailures(t *testing.T) {
	merged := 0
	for seed := range uint64(15) {
		c := newRandomCluster(t, seed)
		for range 300 {
			c.step()
		}
		c.recover()
		c.check(t)
		for _, m := range c.merges {
			if m.OK() {
				merged++
			}
		}
	}
	require.NotZero(t, merged, "some merges succeed")
}
