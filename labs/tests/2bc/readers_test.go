// Readers outside the loop: when they may rely on a lease, and when they must not.
//
// A reader is the goroutine handling a request. The store's loop publishes a view of each peer's
// state. If the view has a lease, the reader takes an engine snapshot without involving the loop.
// Otherwise it asks the loop.
//
// onServer(t, rule, peers, test) runs a real store 1 in virtual time (server_test.go). Its region
// has the given number of peers and holds the keys before "n". The test simulates the other peers.
// The s.data.beforeSnapshot and afterSnapshot hooks run inside the reader, so they can change the
// store at the worst possible moment.

package stage2bc_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
)

// blockLoop blocks raft log writes and starts writing b=2, so the loop waits for the disk. The
// returned channel receives the write's result once the test opens s.log.gate.
func blockLoop(s *server) <-chan error {
	s.t.Helper()
	const writesThatPass = 0
	s.log.gate.close(writesThatPass)
	done := s.write("b", "2")
	synctest.Wait()
	s.logf("the loop is blocked on a write to the raft log: b=2")
	return done
}

// poll returns a read's result and reports whether it is available yet.
func poll(c <-chan readResult) (readResult, bool) {
	synctest.Wait()
	select {
	case result := <-c:
		return result, true
	default:
		return readResult{}, false
	}
}

func TestLeaseReadDoesNotWaitForLoop(t *testing.T) {
	onServer(t, leaseRead, 1, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		written := blockLoop(s)
		read := func(with string, rc *kvrpcpb.Context) {
			s.logf("store 1 receives a read with %s", with)
			result, ok := poll(s.startRead(rc))
			s.check(ok, "the read is served immediately under the lease", "it waits for the loop")
			s.check(result.get("a") == "1", "the read returns a=1", "a=%s", result.get("a"))
			result.close()
		}
		read("the right cluster, store, peer and epoch", s.context())
		rc := s.context()
		rc.ClusterId, rc.Peer = 0, nil
		read("only the region id and the epoch: zero fields match everything", rc)
		rc.Term = s.view().Term
		read("the current term", rc)
		s.log.gate.open()
		s.must(<-written)
	})
}

func TestExpiredLeaseServesNoRead(t *testing.T) {
	for _, beyond := range []time.Duration{0, time.Minute - leaseTicks*tick} {
		onServer(t, readerRule, 1, func(s *server) {
			s.waitForLease()
			s.mustPut("a", "1")
			written := blockLoop(s)
			// Advance the clock to exactly when the lease expires, or far beyond that.
			untilLeaseEnds := s.view().LeaseUntil - s.clock()
			s.pauseLoop(untilLeaseEnds + beyond)
			read := s.startRead(s.context())
			result, ok := poll(read)
			s.check(!ok, "the read waits for the loop, because the lease has expired and another store may be "+
				"the leader",
				"it is served: a=%s", result.get("a"))
			s.log.gate.open()
			s.must(<-written)
			result = <-read
			s.check(result.get("b") == "2", "when the loop resumes, the read returns b=2", "b=%s", result.get("b"))
			result.close()
		})
	}
}

// A request with an incorrect context is rejected, with or without a lease.
func TestLeaseReadChecksRequest(t *testing.T) {
	var ( // targets for errors.As
		cluster *store.ClusterError
		other   *region.StoreNotMatchError
		peer    *region.PeerNotMatchError
		epoch   *region.EpochNotMatchError
		stale   *region.StaleCommandError
		missing *region.NotFoundError
	)
	onServer(t, readerRule, 1, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		for _, tt := range []struct {
			what   string
			change func(rc *kvrpcpb.Context)
			want   any // pointer to an error of the expected type; nil if the read succeeds
		}{
			{"with a different cluster id", func(rc *kvrpcpb.Context) { rc.ClusterId++ }, &cluster},
			{"with a different store id", func(rc *kvrpcpb.Context) { rc.Peer.StoreId++ }, &other},
			{"with a different peer id", func(rc *kvrpcpb.Context) { rc.Peer.Id++ }, &peer},
			{"with a later epoch version", func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version++ }, &epoch},
			{"with an earlier epoch version", func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version-- }, &epoch},
			{"with a later ConfVer", func(rc *kvrpcpb.Context) { rc.RegionEpoch.ConfVer++ }, &epoch},
			{"with a later term", func(rc *kvrpcpb.Context) { rc.Term = s.view().Term + 1 }, &stale},
			{"with an earlier term", func(rc *kvrpcpb.Context) { rc.Term = s.view().Term - 1 }, &stale},
			{"for a region that the store doesn't have", func(rc *kvrpcpb.Context) { rc.RegionId = 9 }, &missing},
			{"with the current term", func(rc *kvrpcpb.Context) { rc.Term = s.view().Term }, nil},
			{"without a peer", func(rc *kvrpcpb.Context) { rc.Peer = nil }, nil},
			{"with only the region id and the epoch",
				func(rc *kvrpcpb.Context) { rc.ClusterId, rc.Peer = 0, nil }, nil},
		} {
			rc := s.context()
			tt.change(rc)
			s.logf("store 1 receives a read %s", tt.what)
			result := <-s.startRead(rc)
			if tt.want == nil {
				s.check(result.get("a") == "1", "the read returns a=1", "a=%s", result.get("a"))
			} else {
				errorType := strings.TrimPrefix(fmt.Sprintf("%T", tt.want), "*") // **T becomes *T
				want := "the read fails with " + errorType
				s.check(result.err != nil, want, "it is served: a=%s", result.get("a"))
				s.check(errors.As(result.err, tt.want), want, "%v (%T)", result.err, result.err)
			}
			result.close()
		}
	})
}

func TestReaderSeesOnlyItsRegion(t *testing.T) {
	onServer(t, explain.NoRule, 1, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		s.must(s.data.Engine.Write(storetest.PutBatch("z", "2"), engine.Buffered))
		result := <-s.startRead(s.context())
		s.must(result.err)
		defer result.close()
		_, err := result.snap.Get(engine.Default, []byte("z"))
		var outside *region.KeyNotInRegionError
		s.check(errors.As(err, &outside), "reading key z, which is outside the region, fails with KeyNotInRegionError",
			"%v", err)
		termed, ok := result.snap.(interface{ Term() uint64 })
		s.check(ok, "the snapshot has a Term method", "%T", result.snap)
		s.check(termed.Term() == s.view().Term, fmt.Sprintf("the snapshot has the leader's term %d", s.view().Term),
			"%d", termed.Term())
	})
}

// The reader's engine snapshot fails. The reader must then ask the loop, whose snapshot succeeds.
func TestReaderAsksLoopWhenSnapshotFails(t *testing.T) {
	onServer(t, readerRule, 1, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		s.data.snapshotErr = errors.New("too many open files")
		s.logf("the engine fails to take the next snapshot: too many open files")
		result := <-s.startRead(s.context())
		s.check(result.get("a") == "1", "the reader asks the loop and returns a=1", "a=%s", result.get("a"))
		result.close()
	})
}

// A reader checks the view and is paused. Meanwhile, the peer loses leadership and starts
// installing a Raft snapshot from the new leader.
func TestInstallationDuringLeaseRead(t *testing.T) {
	onServer(t, readerRule, 3, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		s.mustPut("m", "1")
		term := s.view().Term + 1
		s.data.beforeSnapshot = func() {
			s.logf("a reader finds a valid lease and is paused before it takes its engine snapshot")
			s.receive(raft.Message{Type: raft.MsgHeartbeat, Term: term})
			// The Raft snapshot is large enough to need several batches. Only the first is written.
			const writesThatPass = 1
			s.data.gate.close(writesThatPass)
			large := strings.Repeat("x", 3<<20)
			pairs := [][2]string{{"a", "2"}, {"b", large}, {"c", large}, {"d", large}, {"m", "1"}}
			s.receiveSnapshot(raftlog.Position{Index: 100, Term: term}, pairs...)
			s.logf("store 1 has installed part of the snapshot; the reader continues")
		}
		result := <-s.startRead(s.context())
		s.check(result.err != nil, "the read fails, because the data contains only part of the snapshot",
			"it is served: a=%s, m=%s", result.get("a"), result.get("m"))
		s.data.gate.open()
		s.waitUntil("store 1 has installed the snapshot", func() bool { return s.view().Applied.Index >= 100 })
		open := s.data.count()
		s.rule = explain.NoRule
		s.check(open == 0, "the reader closes its engine snapshot", "%d are open", open)
	})
}

// A reader checks the view and is paused. Meanwhile, the peer becomes a follower and applies a
// write from the new leader. That leader may apply the write later and serve the old value under
// its own lease until then, so the reader must not return the new value.
func TestNewLeaderDuringLeaseRead(t *testing.T) {
	onServer(t, readerRule, 3, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		synctest.Wait()
		last := s.view().Applied
		term, index := last.Term+1, last.Index+2
		s.data.beforeSnapshot = func() {
			s.logf("a reader finds a valid lease and is paused before it takes its engine snapshot")
			s.receive(raft.Message{Type: raft.MsgApp, Term: term, Index: last.Index, LogTerm: last.Term, Commit: index,
				Entries: []raft.Entry{{Index: index - 1, Term: term}, s.entry(index, term, "a", "2")}})
			s.logf("store 1 follows store 2 and applies a=2; the reader continues")
		}
		result := <-s.startRead(s.context())
		defer result.close()
		s.check(result.err != nil, "the read fails, because the new leader may still serve a=1 to a later reader",
			"it is served: a=%s", result.get("a"))
	})
}

// A reader checks the view and is paused. Meanwhile, the region splits and the new region moves off
// the store.
func TestSplitDuringLeaseRead(t *testing.T) {
	onServer(t, readerRule, 1, func(s *server) {
		s.waitForLease()
		s.mustPut("m", "1")
		s.data.beforeSnapshot = func() {
			s.logf("a reader finds a valid lease and is paused before it takes its engine snapshot")
			right := command.NewRegion{ID: 20, Start: []byte("g"), PeerIDs: []uint64{21}}
			s.must(s.store.SplitRegion(s.t.Context(), s.context(), []command.NewRegion{right}))
			synctest.Wait()
			var moved engine.Batch
			moved.Delete(engine.Default, []byte("m"))
			s.must(s.data.Engine.Write(&moved, engine.Buffered))
			s.logf("the region splits at g, and store 1 deletes m, as if the new region had moved away; " +
				"the reader continues")
		}
		result := <-s.startRead(s.context())
		s.check(result.err != nil, "the read fails, because the region's epoch has changed",
			"it is served: m=%s", result.get("m"))
		result.close()
	})
}

// A reader's engine snapshot must not be older than the view it checks. Here store 1 is a follower
// with a=1. A buggy reader takes its snapshot first. At that point, the test makes the store apply
// a=2 and become the leader. The reader then checks the view, finds a lease, and returns the old
// value.
func TestViewIsCheckedBeforeEngineSnapshot(t *testing.T) {
	onServer(t, readerRule, 3, func(s *server) {
		s.receive(raft.Message{Type: raft.MsgApp, Term: 6, Index: 5, LogTerm: 5, Commit: 6,
			Entries: []raft.Entry{s.entry(6, 6, "a", "1")}})
		s.waitUntil("store 1 has applied a=1", func() bool { return s.view().Applied.Index == 6 })
		s.data.afterSnapshot = func(engine.Snapshot) {
			s.logf("a reader has taken its engine snapshot and is paused before it returns")
			s.receive(raft.Message{Type: raft.MsgApp, Term: 6, Index: 6, LogTerm: 6, Commit: 7,
				Entries: []raft.Entry{s.entry(7, 6, "a", "2")}})
			s.receive(raft.Message{Type: raft.MsgTimeoutNow, Term: 6})
			s.waitForLease()
		}
		result := <-s.startRead(s.context())
		s.check(result.err != nil || result.get("a") == "2",
			"the read fails or returns a=2, which was acknowledged before store 1 became the leader",
			"it is served: a=%s", result.get("a"))
		result.close()
	})
}

// A leader that has lost its quorum serves reads until its lease expires, but not after that.
func TestLeaderWithoutQuorumServesNoRead(t *testing.T) {
	onServer(t, newest, 3, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		s.mu.Lock()
		s.silent = true
		s.mu.Unlock()
		s.logf("the other peers stop responding")
		end := s.clock() + leaseTicks*tick
		for range 30 {
			began := s.clock()
			read := s.startRead(s.context())
			result, ok := poll(read)
			served := ok && result.err == nil
			s.check(!served || began < end,
				fmt.Sprintf("no read that starts after %v is served: the other peers stopped 8 ticks earlier", end),
				"a read that started at %v is served", began)
			if ok {
				result.close()
			} else {
				go func() { // the read is pending; close its snapshot when it completes
					late := <-read
					late.close()
				}()
			}
			time.Sleep(tick / 2)
		}
	})
}

// A reader checks the view and is paused. Meanwhile, the store learns that its peer has been
// replaced by a newer one and deletes the region's data.
func TestPeerIsDestroyedDuringLeaseRead(t *testing.T) {
	onServer(t, readerRule, 3, func(s *server) {
		s.waitForLease()
		s.mustPut("a", "1")
		destroyed := false
		s.data.beforeSnapshot = func() {
			s.logf("a reader finds a valid lease and is paused before it takes its engine snapshot")
			m := storetest.Message(2, 1, raft.Message{Type: raft.MsgHeartbeat, Term: s.view().Term + 1})
			const newerPeer, fromStore = 99, 2
			m.To.ID = newerPeer
			m.Raft.To = newerPeer
			m.Epoch.ConfVer = 3 // later than the region's ConfVer, which is 1
			s.store.Receive(context.Background(), fromStore, []replica.Message{m})
			synctest.Wait()
			destroyed = len(s.store.Views()) == 0
			s.logf("a message for a newer peer destroys the peer and its data, so the region has no view; " +
				"the reader continues")
		}
		result := <-s.startRead(s.context())
		defer result.close()
		// If the loop takes the snapshot, it handles the message only afterwards, and the result of
		// the read is a matter of luck.
		s.check(destroyed, "the reader takes its own engine snapshot under the lease", "it asks the loop")
		s.check(result.err != nil, "the read fails, because the region's data has been deleted",
			"it is served: a=%s", result.get("a"))
	})
}
