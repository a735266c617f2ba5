// Budgets for parallel leader append. Each test measures one cost and fails if it exceeds Max.
// Reference is the cost of the reference solution, and no solution can get below Limit. The helpers
// are in parallel_test.go.

package stage5b_test

import (
	"testing"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/tests/budget"
	"tinykv/labs/tests/raftharness"
)

const sendEarly = "Messages that promise nothing can be sent during the log write: see send, Immediate and Deferred."

// The test counts the deferred messages in one Ready from a leader and one from a follower. A
// deferred message waits until the Ready is written to disk. Only one message has to wait: the
// leader's response to the vote request that mixedReady delivers.
func TestBudgetOfDeferredMessages(t *testing.T) {
	_, n := leader(t, once)
	n.Tick()
	leading := mixedReady(n)

	// Node 2 is the leader in term 2. Once that term is durable, node 1 forwards a read and a
	// proposal.
	n.MustStep(raftharness.Heartbeat(2, 2, 0))
	stepDown := beginWrite(n)
	endWrite(n, leading)
	endWrite(n, stepDown)
	n.Must("ReadIndex(1)", n.ReadIndex(1))
	following := propose(n, 1)
	budget.Budget{
		What:      "messages (of 7) waiting for a write",
		Max:       1,
		Reference: 1,
		Limit:     1,
		Advice:    sendEarly,
	}.Count(t, len(leading.Deferred())+len(following.Deferred()))
}

func TestBudgetOfSyncsInARow(t *testing.T) {
	// The network is so fast that only syncs matter. A sync takes 1 ms, so the latency in
	// milliseconds is the number of sequential syncs.
	m := budget.Measure(t, budget.Workload(sim.OpPut, 1, time.Microsecond))
	budget.Budget{
		What:      "syncs that a put waits for",
		Max:       1.1,
		Reference: 1,
		Limit:     1,
		Advice:    sendEarly,
	}.Check(t, m.Millis(50))
}

func TestBudgetOfLatency(t *testing.T) {
	w := budget.Workload(sim.OpPut, 4, 10*time.Millisecond)
	w.Sync = 4 * time.Millisecond
	w.Think = 200 * time.Millisecond
	budget.Budget{
		What:      "ms per put, slow disks, median",
		Max:       26,
		Reference: 24,
		Limit:     24,
		Advice:    sendEarly,
	}.Check(t, budget.Measure(t, w).Millis(50))
}

// Node 3 is down, so every quorum needs the leader. The leader's disk is always one write behind,
// and only the entry in that write may remain uncommitted.
func TestBudgetOfOverlappingWrites(t *testing.T) {
	_, n := leader(t, commits)
	pending := propose(n, 1)
	for range 16 {
		next := propose(n, 1)
		n.MustStep(ack(2, 1, n.LastIndex()))
		endWrite(n, pending)
		pending = next
	}
	budget.Budget{
		What:      "uncommitted entries, busy disk",
		Max:       1,
		Reference: 1,
		Limit:     1,
		Advice:    "The leader can count what is durable while it writes more: see persisted.",
	}.Count(t, int(n.LastIndex()-n.Commit()))
}

// A new leader replaces the tail of a node's log while the node is writing it to disk. The
// surviving entries must be applied as soon as their write completes.
func TestBudgetOfReplacedEntries(t *testing.T) {
	applied := replaceWhileWriting(t)
	// The log is durable up to entry 4 after the first write, and up to entry 7 after the second.
	lateAfterFirst := 4 - applied[0]
	lateAfterSecond := 7 - max(applied[1], 4)
	budget.Budget{
		What:      "durable entries applied late",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "A pending write still counts for the entries that weren't replaced: see clipWrites.",
	}.Count(t, int(lateAfterFirst+lateAfterSecond))
}
