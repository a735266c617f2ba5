// Proposing: which writes the leader accepts, and how the others are rejected.
//
// The initial regions have epoch 1/1 (ConfVer/Version). Region 1 has peers 11, 12 and 13 on stores
// 1, 2 and 3. When there are several regions, region 2 starts at key "b" and region 3 at "c".
// Store.Write sends a batch to region 1 unless a function passed to it changes the request.

package stage2bb_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

func TestWriteIsAppliedOnAllStores(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: acknowledged})
	leader := c.Elect(1)
	for _, b := range []*engine.Batch{
		batch(putOp(engine.Default, "a", "1"), putOp(engine.Lock, "a", "l"), putOp(engine.Write, "a", "w"),
			putOp(engine.Default, "b", "2")),
		batch(deleteOp("a"), putOp(engine.Default, "a", "3"), putOp(engine.Default, "c", "4"),
			putOp(engine.Default, "d", "5")),
		batch(deleteRangeOp("c", "d"), deleteOp("b"), deleteOp("nothing")),
	} {
		c.MustSucceed(leader.Write(b))
	}
	c.Tick(2)
	const want = "default: a=3 d=5\nlock: a=l\nwrite: a=w"
	for _, s := range c.Stores {
		c.Check(s.Pairs() == want, fmt.Sprintf("store %d has %s", s.ID, want), "%s", s.Pairs())
		checkData(c, s)
	}
}

func TestRequestsWithWrongPeerOrEpochAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: admitted})
	leader := c.Elect(1)
	wantLast := lastIndex(leader) // increases by one per successful write
	peer := func(id uint64) func(w *store.Write) { return func(w *store.Write) { w.PeerID = id } }
	epoch := func(confVer, version uint64) func(w *store.Write) {
		return func(w *store.Write) { w.Epoch = region.Epoch{ConfVer: confVer, Version: version} }
	}
	otherPeer := is[*region.PeerNotMatchError]
	otherEpoch := is[*region.EpochNotMatchError]
	for _, tt := range []struct {
		name   string
		change func(w *store.Write)
		is     func(err error) bool // nil if the request succeeds
		want   string
	}{
		{"a different peer id", peer(12), otherPeer, "PeerNotMatchError"},
		{"an earlier peer id", peer(1), otherPeer, "PeerNotMatchError"},
		{"an earlier Version", epoch(1, 0), otherEpoch, "EpochNotMatchError"},
		{"an earlier ConfVer", epoch(0, 1), otherEpoch, "EpochNotMatchError"},
		{"a later Version", epoch(1, 2), otherEpoch, "EpochNotMatchError"},
		{"a later ConfVer", epoch(2, 1), otherEpoch, "EpochNotMatchError"},
		{"the right peer id", peer(11), nil, ""},
		{"the right epoch", epoch(1, 1), nil, ""},
		{"only the region", func(w *store.Write) { w.RequestContext = store.RequestContext{RegionID: 1} }, nil, ""},
	} {
		c.Logf("a request specifies %s", tt.name)
		r := leader.Write(storetest.PutBatch("a", "1"), tt.change)
		c.Run()
		if tt.is == nil {
			c.MustSucceed(r)
			wantLast++
		} else if !tt.is(r.Err()) {
			c.Fail(fmt.Sprintf("the request fails with %s, because it specifies %s", tt.want, tt.name), "%s", r)
		}
		checkNoProposal(c, leader, wantLast)
	}
}

// A client with a stale region cache receives the current region, so it doesn't need to ask the
// scheduler.
func TestEpochNotMatchNamesCurrentRegion(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: admitted})
	leader := c.Elect(1)
	r := leader.Write(storetest.PutBatch("a", "1"), func(w *store.Write) { w.Epoch.Version = 9 })
	c.Run()
	e := mustFail[*region.EpochNotMatchError](c, r, "the request specifies Version 9, but the region has Version 1")
	hasRegion1 := len(e.Current) == 1 && e.Current[0].ID == 1
	if !hasRegion1 || e.Current[0].Epoch != firstEpoch || len(e.Current[0].Peers) != 3 {
		c.Fail("EpochNotMatchError contains region 1 with epoch 1/1 and three peers", "%+v", e.Current)
	}
}

// Any peer can correct a stale epoch, so the epoch is checked before leadership.
func TestEpochIsCheckedBeforeLeadership(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: admitted})
	c.Elect(1)
	r := c.Store(2).Write(storetest.PutBatch("a", "1"), func(w *store.Write) { w.Epoch.Version = 9 })
	c.Run()
	mustFail[*region.EpochNotMatchError](c, r, "the request has the wrong epoch, which a follower can detect")
	r = c.Store(2).Write(storetest.PutBatch("a", "1"), func(w *store.Write) { w.PeerID = 99 })
	c.Run()
	mustFail[*region.PeerNotMatchError](c, r, "the request is for a different peer, which a follower can detect")
}

// An uninitialized peer is waiting for its first snapshot, so it has no region to check a request
// against.
func TestUninitializedPeerRefusesWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: admitted, Extra: 1})
	leader := c.Elect(1)
	c.Network = storetest.DropTypes(raft.MsgSnap)
	leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4))
	c.Tick(2)
	r := c.Store(4).Put("a", "1")
	c.Run()
	mustFail[*region.NotFoundError](c, r, "store 4 has no snapshot of the region yet")
}

func TestOnlyTheLeaderProposes(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leads})
	follower := c.Store(2)
	r := follower.Put("a", "1")
	c.Run()
	e := mustFail[*region.NotLeaderError](c, r, "there is no leader yet")
	c.Check(e.RegionID == 1 && e.Leader == region.Peer{}, "NotLeaderError contains region 1 and no leader", "%+v", e)
	c.Elect(1)
	for _, id := range []uint64{2, 3} {
		s := c.Store(id)
		before := lastIndex(s)
		r := s.Put("a", "1")
		c.Run()
		e := mustFail[*region.NotLeaderError](c, r, "store 1 leads")
		c.Check(e.RegionID == 1 && e.Leader == storetest.Peer(1, 1),
			"NotLeaderError contains region 1 and its leader, peer 11 on store 1",
			"region %d, peer %v", e.RegionID, e.Leader)
		checkNoProposal(c, s, before)
	}

	// A restarted follower receives a write in its first turn, before any message from the leader.
	follower.Restart(storetest.LoseUnsynced)
	r = follower.Put("a", "1")
	follower.Turn()
	follower.FinishTurn()
	e = mustFail[*region.NotLeaderError](c, r, "store 2 has just started and doesn't know of a leader")
	c.Check(e.Leader == region.Peer{}, "NotLeaderError contains no leader", "peer %v", e.Leader)
}

func TestDeposedLeaderNamesNewLeader(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leads})
	old := c.Elect(1)
	c.Isolate(old)
	next := c.Elect(2)
	c.Heal()
	c.Tick(2)
	r := old.Put("a", "1")
	c.Run()
	e := mustFail[*region.NotLeaderError](c, r, "store 2 is now the leader")
	c.Check(e.Leader == storetest.Peer(1, 2), "NotLeaderError contains the leader, peer 12 on store 2",
		"peer %v", e.Leader)
	next.MustPut("a", "2")
}

// A write may specify a term, in which case it is rejected in any other term. A compare-and-swap
// specifies the term of its read, because in a later term another leader may have changed the
// value.
func TestWriteWithWrongTermIsRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leads})
	leader := c.Elect(1)
	for round := range 2 {
		term := leader.View().Term
		for _, tt := range []struct {
			term uint64
			ok   bool
		}{
			{term: term, ok: true},
			{term: term - 1, ok: false},
			{term: term + 1, ok: false},
			{term: 1, ok: false},
			{term: 0, ok: true}, // the write accepts any term
		} {
			before := lastIndex(leader)
			r := leader.Write(storetest.PutBatch("a", "1"), func(w *store.Write) { w.Term = tt.term })
			c.Run()
			if tt.ok {
				c.MustSucceed(r)
				c.Citing(explain.NoRule).Check(r.Term() == term,
					fmt.Sprintf("the answer contains term %d, in which the write was proposed", term),
					"term %d", r.Term())
				continue
			}
			mustFail[*region.StaleCommandError](c, r, fmt.Sprintf("store 1 is the leader in term %d", term))
			checkNoProposal(c, leader, before)
		}
		if round == 0 { // store 1 loses leadership and regains it in a later term for the second round
			c.Isolate(leader)
			c.Elect(2)
			c.Heal()
			c.Tick(2)
			c.Isolate(c.Store(2))
			leader = c.Elect(1)
			c.Heal()
		}
	}
}

// Each write goes to region 2, which holds the keys in [b, c). Its batch contains a valid put and
// one operation from the table. If that operation is invalid, the whole batch must be rejected.
func TestBatchOutsideRegionIsRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: fits, Regions: 3})
	leader := c.Elect(1)
	metaRange := deleteRangeOp("b", "c")
	metaRange.CF = engine.Meta
	putOfSize := func(size int) engine.Op {
		return engine.Op{Kind: engine.OpPut, Key: []byte("b"), Value: make([]byte, size)}
	}
	outside := is[*region.KeyNotInRegionError]
	emptyKey := func(err error) bool { return errors.Is(err, engine.ErrEmptyKey) }
	for _, tt := range []struct {
		name string
		op   engine.Op
		is   func(err error) bool // nil if the write succeeds
	}{
		{"a put of the first key", putOp(engine.Default, "b", "1"), nil},
		{"a put of a key in the region", putOp(engine.Write, "bz", "1"), nil},
		{"a put of the end key, which is in region 3", putOp(engine.Default, "c", "1"), outside},
		{"a put of a key before the region", putOp(engine.Default, "a", "1"), outside},
		{"a put of a key after the region", putOp(engine.Lock, "d", "1"), outside},
		{"a delete of a key after the region", deleteOp("d"), outside},
		{"a delete of the whole region", deleteRangeOp("b", "c"), nil},
		{"a range delete within the region", deleteRangeOp("b1", "b2"), nil},
		{"a range delete that starts before the region", deleteRangeOp("a", "bb"), outside},
		{"a range delete that ends after the region", deleteRangeOp("bb", "c1"), outside},
		{"a range delete with no end key", deleteRangeOp("bb", ""), outside},
		{"a delete of all keys", deleteRangeOp("", ""), outside},
		{"a range delete that starts before and ends after the region", deleteRangeOp("a", "d"), outside},
		{"a delete of an empty range in the region", deleteRangeOp("bb", "b1"), nil},
		{"a delete of an empty range outside the region", deleteRangeOp("z", "d"), nil},
		{"a put of the empty key", putOp(engine.Default, "", "1"), emptyKey},
		{"a put in the meta column family", putOp(engine.Meta, "b", "1"), unknownCF},
		{"a range delete in the meta column family", metaRange, unknownCF},
		{"the operation that raises the safe point", raiseSafePointOp(), nil},
		{"a put in an unknown column family", putOp(9, "b", "1"), unknownCF},
		{"a put of an oversized key",
			putOp(engine.Default, "b"+string(make([]byte, engine.MaxKeySize)), "1"), tooLarge},
		{"a put of an oversized value", putOfSize(engine.MaxValueSize + 1), tooLarge},
		{"a put that makes the command too large for an entry", putOfSize(engine.MaxValueSize), tooLarge},
		{"a put of a large value within the limits", putOfSize(engine.MaxValueSize - 4096), nil},
	} {
		c.Logf("region 2 contains the keys from b (inclusive) to c (exclusive). A batch puts bb and "+
			"contains %s", tt.name)
		before := leader.LogState(2).Last.Index
		b := batch(putOp(engine.Default, "bb", tt.name), tt.op)
		r := leader.Write(b, func(w *store.Write) { w.RegionID = 2 })
		c.Run()
		switch {
		case tt.is == nil:
			c.MustSucceed(r)
		case !tt.is(r.Err()):
			c.Fail("the write fails, because it contains "+tt.name, "%s", r)
		default:
			after := leader.LogState(2).Last.Index
			c.Check(after == before && leader.Get("bb") != tt.name,
				fmt.Sprintf("the write has no effect: region 2's log still ends at %d", before),
				"the log ends at %d, and bb=%s", after, leader.Get("bb"))
		}
	}
}

// raiseSafePointOp returns the operation that Batch.RaiseSafePoint adds to a batch. Its timestamp
// is arbitrary.
func raiseSafePointOp() engine.Op {
	var b engine.Batch
	b.RaiseSafePoint(7)
	return slices.Collect(b.Ops())[0]
}

func unknownCF(err error) bool { return errors.Is(err, engine.ErrUnknownCF) }

func tooLarge(err error) bool { return errors.Is(err, engine.ErrTooLarge) }

// The first region has no lower bound, and the last has no upper bound.
func TestFirstAndLastRegionHaveOpenEnds(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: fits, Regions: 2})
	leader := c.Elect(1)
	for _, tt := range []struct {
		region uint64
		op     engine.Op
		ok     bool // the region contains all of op's keys; region 2 starts at "b"
	}{
		{1, deleteRangeOp("", "b"), true},
		{1, deleteRangeOp("", "a"), true},
		{1, deleteRangeOp("", ""), false},
		{1, deleteRangeOp("a", ""), false},
		{2, deleteRangeOp("b", ""), true},
		{2, deleteRangeOp("x", ""), true},
		{2, deleteRangeOp("", ""), false},
		{2, deleteRangeOp("a", ""), false},
		{2, putOp(engine.Default, "\xff\xff", "1"), true},
		{1, putOp(engine.Default, "\x00", "1"), true},
	} {
		r := leader.Write(batch(tt.op), func(w *store.Write) { w.RegionID = tt.region })
		c.Run()
		if tt.ok {
			c.MustSucceed(r)
		} else {
			why := fmt.Sprintf("not all of its keys are in region %d", tt.region)
			mustFail[*region.KeyNotInRegionError](c, r, why)
		}
	}
}

func TestLargeBatchesAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: fits, Stores: 1})
	leader := c.Elect(1)
	before := lastIndex(leader)
	b := new(engine.Batch)
	for i := range 3 {
		b.Put(engine.Default, []byte{'a' + byte(i)}, make([]byte, 6<<20))
	}
	r := leader.Write(b)
	c.Run()
	c.Check(tooLarge(r.Err()), "the write fails with ErrTooLarge, because 18 MiB exceeds the engine's "+
		"batch limit", "%s", r)
	checkNoProposal(c, leader, before)
	leader.MustPut("a", "1")
}

// Many small operations take more space in an engine batch than in a log entry, so a write can fit
// in an entry and still fill a batch. But a store adds its applied position to the batch when it
// applies the entry. Without room for it, no store could apply the entry, so the leader must not
// propose the write.
func TestBatchLeavesRoomForAppliedPosition(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: fits, Stores: 1})
	leader := c.Elect(1)
	before := lastIndex(leader)
	const each = engine.OpOverhead + 4 // key and value total 4 bytes
	ops := []engine.Op{
		{Kind: engine.OpPut, Key: []byte("a"), Value: []byte("111")},
		{Kind: engine.OpPut, Key: []byte("aa"), Value: []byte("11")},
	}

	// Fill a batch to the engine's size limit.
	b := new(engine.Batch)
	b.Grow(engine.MaxBatchSize / each)
	for i := range engine.MaxBatchSize / each {
		b.Take(ops[i%2])
	}
	c.Logf("a batch of %d operations, %d bytes", b.Len(), b.Size())
	r := leader.Write(b)
	c.Run()
	c.Check(tooLarge(r.Err()),
		"the write fails with ErrTooLarge, because the batch has no room left for the applied position",
		"%s", r)
	checkNoProposal(c, leader, before)
	leader.MustPut("a", "1")
}

// An empty batch goes through the same checks as any other write but doesn't add a log entry.
func TestEmptyBatchIsOnlyChecked(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: fits})
	leader := c.Elect(1)
	before := lastIndex(leader)
	c.MustSucceed(leader.Write(new(engine.Batch)))
	r := leader.Write(new(engine.Batch), func(w *store.Write) { w.Epoch.Version = 9 })
	follower := c.Store(2).Write(new(engine.Batch))
	c.Run()
	mustFail[*region.EpochNotMatchError](c, r, "the request has the wrong epoch")
	mustFail[*region.NotLeaderError](c, follower, "store 2 is not the leader")
	checkNoProposal(c, leader, before)
}

func TestTooManyWritesAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   bounded,
		Config: func(cfg *store.Config) { cfg.Limits.MaxWrites = 3 },
	})
	leader := c.Elect(1)
	c.Network = storetest.DropAll
	var accepted []*storetest.Request
	for i := range 3 {
		accepted = append(accepted, leader.Put("a", fmt.Sprint(i)))
	}
	c.Run()
	before := lastIndex(leader)
	r := leader.Put("b", "1")
	c.Run()
	mustFail[*region.BusyError](c, r, "three writes are pending, and MaxWrites is 3")
	checkNoProposal(c, leader, before)
	c.Heal()
	c.Tick(2)
	c.MustSucceed(accepted...)
	c.Check(leader.Get("b") == storetest.NoValue, "the rejected write has no effect", "b=%s", leader.Get("b"))
	leader.MustPut("b", "2")
}

// Raft drops a proposal if the uncommitted entries would exceed MaxUncommittedBytes.
func TestDroppedProposalsAreBusy(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   bounded,
		Config: func(cfg *store.Config) { cfg.Raft.MaxUncommittedBytes = 200 },
	})
	leader := c.Elect(1)
	c.Network = storetest.DropAll
	var accepted, dropped []*storetest.Request
	for i := range 10 {
		r := leader.Put("a", fmt.Sprint(i))
		c.Run()
		if r.Answered() {
			mustFail[*region.BusyError](c, r, "the uncommitted entries have reached MaxUncommittedBytes")
			dropped = append(dropped, r)
		} else {
			accepted = append(accepted, r)
		}
	}
	c.Check(len(accepted) > 0 && len(dropped) > 0,
		"with MaxUncommittedBytes 200, some of 10 writes are accepted and some dropped",
		"%d accepted, %d dropped", len(accepted), len(dropped))
	wantLast := storetest.FirstIndex + uint64(len(accepted)) // the first entry is the leader's no-op
	c.Check(lastIndex(leader) == wantLast,
		fmt.Sprintf("the log has one entry per accepted write and ends at %d", wantLast),
		"the log ends at %d", lastIndex(leader))
	c.Heal()
	c.Tick(2)
	c.MustSucceed(accepted...)
	leader.MustPut("b", "2")
}

func TestProposalsDuringTransferAreBusy(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: bounded})
	leader := c.Elect(1)
	c.Network = storetest.DropAll
	leader.TransferLeader(c.Store(2))
	r := leader.Put("a", "1")
	c.Run()
	mustFail[*region.BusyError](c, r, "store 1 is transferring leadership")
	c.Heal()
	c.WaitForLeader()
	c.Tick(3)
	for _, s := range c.Stores {
		c.Check(s.Get("a") == storetest.NoValue, fmt.Sprintf("the rejected write has no effect on store %d", s.ID),
			"a=%s", s.Get("a"))
	}
}

// A membership change is answered when its entry is applied. While it is pending, raft rejects a
// second change, which is answered immediately and only once.
func TestMembershipChangeWaitsForItsEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: waits, Extra: 2})
	leader := c.Elect(1)
	c.Network = storetest.DropAll
	r := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4))
	c.Run()
	c.MustWait(r, "its entry is not committed")
	second := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 5))
	c.Run()
	c.Check(errors.Is(second.Err(), raft.ErrConfChangePending), second.Name+" fails with raft.ErrConfChangePending",
		"%s", second)
	c.Heal()
	c.Tick(2)
	c.MustSucceed(r)
	c.Citing(explain.NoRule).Check(leader.View().Region.Epoch == region.Epoch{ConfVer: 2, Version: 1},
		"the region has epoch 2/1",
		"%v", leader.View().Region.Epoch)
	w := leader.Write(storetest.PutBatch("a", "1"), func(w *store.Write) { w.Epoch = firstEpoch })
	c.Run()
	mustFail[*region.EpochNotMatchError](c, w, "the membership change has changed ConfVer")
	leader.MustPut("a", "1")
	c.Isolate(leader)
	c.Elect(2)
	c.Heal()
	c.Tick(3) // store 1 applies an entry from a later term, which would answer any request still pending
}

func TestRemovedPeerRefusesWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: admitted})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	c.Tick(2)
	r := c.Store(3).Put("a", "1")
	c.Run()
	mustFail[*region.NotFoundError](c, r, "the peer on store 3 was removed from the region")
}

func TestInstallingPeerIsBusy(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: bounded})
	s := c.Store(2)
	s.HoldJobs = simstore.Is[store.Install]
	s.ReceiveSnapshot(c.SnapshotHeader(1, 2, raftlog.Position{Index: 20, Term: 6}), storetest.PutBatch("a", "1"))
	c.Run()
	r := s.Put("a", "2")
	c.Run()
	mustFail[*region.BusyError](c, r, "store 2 is installing a snapshot")
}
