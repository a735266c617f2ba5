// The order of entries, and what waits for a job.
//
// A job applies committed entries in the background, and a task is one region's part of a job. The
// test holds back the jobs on store s until finishJobs is called. The number passed to newLeader
// and newFollower is the region count. The helpers are in rules_test.go.

package stage5d_test

import (
	"fmt"
	"testing"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

func TestAnswerAndViewWaitForJob(t *testing.T) {
	c, s := newLeader(t, written, 1)
	request := s.Put("a", "1")
	c.Tick(2)
	c.Check(!request.Answered() || s.Get("a") == "1", "no answer before the data engine has a=1", "%s", request)
	c.Check(s.View().Applied == s.Applied(), "the view has the data engine's applied position", "%s", s)
	c.Rule = reported
	finishJobs(s)
	c.MustSucceed(request)
	mustHaveApplied(s, 1)
}

func TestFollowerReadWaitsForJob(t *testing.T) {
	c := newCluster(t, written, 1)
	leader, s := c.Elect(1), c.Store(2)
	s.HoldJobs = simstore.Is[store.Apply]
	leader.MustPut("a", "1")
	read := s.ReplicaRead("a")
	c.Tick(2)
	finishJobs(s)
	c.MustSucceed(read)
	c.Check(read.Values[0] == "1", "the read returns the acknowledged value 1", "%q", read.Values[0])
}

// The test has three puts, in the variables "stale", "fresh" and "other". The "stale" put follows
// the split in the log but has the old epoch, so it must fail. The "fresh" put has the new epoch
// and must succeed, even though it is in the same task. Meanwhile, the "other" put, to region 2,
// keeps a job running so that the first two wait together.
func TestEachProposerGetsItsOwnResult(t *testing.T) {
	c, s := newLeader(t, reported, 2)
	other := s.Put("b", "0")
	c.Run()
	split, stale := s.Split(1, "am"), s.Put("a", "stale")
	c.MustSucceed(split)
	fresh := s.Put("aa", "1")
	finishJobs(s)
	c.MustSucceed(other, fresh)
	_, refused := storetest.ErrorAs[*region.EpochNotMatchError](stale)
	c.Check(refused, "the put after the split fails with EpochNotMatchError", "%s", stale)
	mustHold(s, "aa=1 b=0")
}

func TestDeposedLeaderAnswersAfterJob(t *testing.T) {
	c, s := newLeader(t, reported, 1)
	request := s.Put("a", "1")
	c.Run()
	c.MustSucceed(s.TransferLeader(c.Store(2)))
	finishJobs(s)
	c.MustSucceed(request)
}

// After a restart, raft doesn't campaign while a committed entry might be an unapplied membership
// change. A campaign therefore shows that the store has reported the applied index to raft.
func TestRaftLearnsAppliedIndex(t *testing.T) {
	c, s := newFollower(t, reported, 1)
	commit(s, 1, put("a", "1"), put("a", "2"))
	s.LoseData()
	finishJobs(s)
	c.Tick(25, s) // more than two election timeouts
	c.Check(len(c.SentBy(s, raft.MsgPreVote)) > 0,
		"store 2 campaigns, because it has applied its whole log", "it doesn't")
}

func TestEntriesWaitForRunningJob(t *testing.T) {
	_, s := newFollower(t, ordered, 2)
	for i := range 3 {
		commit(s, 1, put("a", fmt.Sprint(i)))
		commit(s, 2, put("b", fmt.Sprint(i)))
	}
	finishJobs(s)
	mustHold(s, "a=2 b=2")
	mustHaveApplied(s, 1)
	mustHaveApplied(s, 2)
}

func TestSplitWaitsForEarlierWrites(t *testing.T) {
	c, s := newLeader(t, ordered, 1)
	request, split := s.Put("x", "1"), s.Split(1, "m")
	c.Tick(2)
	c.Check(!split.Answered() || s.Get("x") == "1", "the new region starts with x=1", "%s, and x=%q", split, s.Get("x"))
	finishJobs(s)
	c.MustSucceed(request, split)
}

// The store's own loop applies the CompactLog entry, and a job applies the put that follows. The
// job is as fast as possible: it finishes before the loop carries out its next effect. The loop's
// older applied position must not overwrite the job's.
func TestJobDoesNotOvertakeLoop(t *testing.T) {
	c, s := newFollower(t, ordered, 1)
	c.After = func(*storetest.Store, store.Effect) {
		for _, j := range jobs(s) {
			j.Finish()
		}
	}
	commit(s, 1, compact, put("a", "1"))
	mustHaveApplied(s, 1)
}

func TestSlowEngineMakesLeaderRefuseWrites(t *testing.T) {
	c, s := newLeader(t, reported, 1, func(cfg *store.Config) {
		cfg.Limits.MaxApplyQueueBytes = 100
		cfg.Raft.MaxUncommittedBytes = 100
	})
	var waiting []*storetest.Request
	for range 30 {
		request := s.Put("a", "1")
		c.Run()
		if !request.Answered() {
			waiting = append(waiting, request)
		}
	}
	c.Check(len(waiting) < 15, "fewer than 15 puts wait, because the queue is limited to 100 bytes", "%d", len(waiting))
	finishJobs(s)
	c.MustSucceed(waiting...)
}
