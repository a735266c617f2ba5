// Budgets for asynchronous apply. Each test measures one cost and fails if it exceeds Max.
// Reference is the cost of the reference solution, and no solution can get below Limit. A budget
// without these fields allows a cost of 0.
//
// "The loop" is the store's own goroutine, which writes using the store.WriteData effect. A job
// (store.Apply) writes in the background. The helpers are in rules_test.go.

package stage5d_test

import (
	"slices"
	"testing"
	"time"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim"
	"tinykv/kv/sim/simstore"
	"tinykv/labs/tests/budget"
	"tinykv/raft"
)

const useJobs = "A job can write while the loop continues: see countForTask, StartApply and startApply."

// countBatches counts the batches written from now on by a store's loop and by its jobs.
func countBatches(s *storetest.Store) (inLoop, inJobs *int) {
	inLoop, inJobs = new(int), new(int)
	s.Cluster.Before = func(at *storetest.Store, e store.Effect) {
		if at == s && simstore.Is[store.WriteData](e) {
			*inLoop++
		}
		if at == s && simstore.Is[store.Apply](e) {
			*inJobs++
		}
	}
	return inLoop, inJobs
}

func TestBudgetOfOnePut(t *testing.T) {
	_, s := newFollower(t, ordered, 1)
	inLoop, _ := countBatches(s)
	commit(s, 1, put("a", "1"))
	finishJob(s)
	mustHold(s, "a=1")
	budget.Budget{What: "batches in the loop for one put", Advice: useJobs}.Count(t, *inLoop)
}

// Only the loop can apply CompactLog entries. Jobs must still write all the puts between them.
func TestBudgetOfMixedEntries(t *testing.T) {
	c, s := newFollower(t, ordered, 1)
	puts := 0
	c.Before = func(_ *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok {
			for op := range w.Batch.Ops() {
				if string(op.Key) == "a" {
					puts++
				}
			}
		}
	}
	commit(s, 1, put("a", "1"), compact, put("a", "2"), put("a", "3"), compact, put("a", "4"))
	finishJobs(s)
	mustHold(s, "a=4")
	budget.Budget{
		What:   "puts in the loop, mixed entries",
		Advice: "A task can take the writes before an entry that needs the loop: see countForTask.",
	}.Count(t, puts)
}

// The first put starts a job, which the test holds back. The other eleven puts, across three
// regions, must share the next job.
func TestBudgetOfBatches(t *testing.T) {
	_, s := newFollower(t, ordered, 3)
	inLoop, inJobs := countBatches(s)
	for _, value := range []string{"1", "2", "3", "4"} {
		for i, key := range []string{"a", "b", "c"} {
			commit(s, uint64(i+1), put(key, value))
		}
	}
	finishJobs(s)
	mustHold(s, "a=4 b=4 c=4")
	budget.Budget{
		What:      "batches for 12 puts, busy engine",
		Max:       2,
		Reference: 2,
		Limit:     2,
		Advice:    "All waiting writes from all regions can share the next job: see countForTask and startApply.",
	}.Count(t, *inLoop+*inJobs)
}

// In a single turn of its loop, the leader learns that a put is committed and appends the next put.
// It must start applying the first put before it syncs the second.
func TestBudgetOfSyncsBeforeApply(t *testing.T) {
	c, s := newLeader(t, ordered, 1)
	c.Network = storetest.HoldTypes(raft.MsgAppResp)
	s.Put("a", "1")
	c.Run()
	s.Put("a", "2")
	for _, m := range c.Held {
		c.Deliver(m)
	}

	// Carry out the turn's effects up to the one that applies the put, and count the syncs.
	s.Turn()
	applyAt := slices.IndexFunc(s.Effects, func(e store.Effect) bool {
		return simstore.Is[store.Apply](e) || simstore.Is[store.WriteData](e)
	})
	c.Check(applyAt >= 0, "the turn starts to apply the committed put", "it has neither Apply nor WriteData")
	before := s.LogSyncs()
	for range applyAt {
		s.Next()
	}
	budget.Budget{
		What:   "syncs between commit and apply",
		Advice: "The job can run while the loop syncs later entries: see startApply.",
	}.Count(t, s.LogSyncs()-before)
}

func TestBudgetOfLatency(t *testing.T) {
	w := budget.Workload(sim.OpPut, 32, 4*time.Millisecond)
	w.AsyncApply = true
	w.Apply = 4 * time.Millisecond
	w.Sync = 100 * time.Microsecond
	budget.Budget{
		What:      "ms per put, slow engine, median",
		Max:       16,
		Reference: 14.07,
		Limit:     12.1,
		Advice:    useJobs,
	}.Check(t, budget.Measure(t, w).Millis(50))
}
