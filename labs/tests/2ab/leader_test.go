// The leader's side of replication: what it sends and when it commits.
//
// leader(c, 3, terms) makes node 1 the leader of three voters. Its log has entries with the given
// terms. It becomes leader in the term after the last of them and appends an empty entry. So if
// terms is nil, it is the leader of term 1, and its first proposal is entry 2. The followers'
// responses are built by hand:
//
//	ack(from, term, lastIndex)
//	reject(from, term, previous index of the append, hint index, hint term)
//
// A follower is in the probe state until it acknowledges an append, and then moves to the replicate
// state. This is why many tests begin by acknowledging the empty entry.

package stage2ab_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// The leader appends proposals and sends them to all followers (§5.3).
func TestLeaderReplicatesProposals(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n, _ := leader(c, 3, []uint64{1, 1})
	n.Receive(ack(2, 2, 3), ack(3, 2, 3))
	n.MustPropose("a")
	n.MustPropose("b")
	ms := n.Drain()
	hasLog(n, 1, 1, 2, 2, 2)
	for _, to := range []uint64{2, 3} {
		if got := sentTo(ms, to); !slices.Equal(got, []uint64{4, 5}) {
			bounds.Failed(t, c.LastSteps(), fmt.Sprintf("node %d receives entries 4 and 5", to), formatIndexes(got))
		}
	}
}

// An entry is committed when a majority has it, for cluster sizes from 1 to 6 (§5.3).
func TestQuorumOfAcksCommits(t *testing.T) {
	for size := 1; size <= 6; size++ {
		c := newCluster(t, quorum)
		n, _ := leader(c, size, nil)
		n.Drain()
		majority := size/2 + 1
		for id := 2; id <= size; id++ {
			// Before node id acknowledges the entry, nodes 1 to id-1 have it.
			if copies := id - 1; copies < majority {
				committed(n, 0)
			}
			n.Receive(ack(uint64(id), 1, 1))
			if id >= majority {
				committed(n, 1)
			}
		}
		committed(n, 1)
	}
}

func TestLearnersDoNotCommit(t *testing.T) {
	c := newCluster(t, quorum)
	conf := raft.ConfState{Voters: voters(3), Learners: []uint64{4, 5}}
	n := c.Start(1, logOf(conf), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, yes))
	n.Receive(ack(4, 1, 1), ack(5, 1, 1))
	committed(n, 0)
	n.Receive(ack(3, 1, 1))
	committed(n, 1)
}

// The commit index is the highest index that a majority has acknowledged.
func TestCommitIsHighestIndexOfMajority(t *testing.T) {
	c := newCluster(t, quorum)
	n, _ := leader(c, 5, nil)
	for range 9 {
		n.MustPropose("x")
	}
	n.Drain()

	// The leader has entries 1 to 10. Each row gives an acknowledgement and the resulting commit
	// index, which is the third highest index among the five nodes.
	for _, tt := range []struct{ from, index, want uint64 }{
		{from: 2, index: 9, want: 0},
		{from: 3, index: 4, want: 4},
		{from: 4, index: 6, want: 6},
		{from: 5, index: 7, want: 7},
		{from: 3, index: 10, want: 9},
		{from: 5, index: 10, want: 10},
	} {
		n.Receive(ack(tt.from, 1, tt.index))
		committed(n, tt.want)
	}
}

// The leader counts itself once its own entries are durable (dissertation §10.2.1).
func TestLeaderCountsItselfWhenDurable(t *testing.T) {
	c := newCluster(t, quorum)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1))
	committed(n, 1)
	n.MustPropose("x")
	rd, err := n.Ready()
	if err != nil {
		t.Fatal(err)
	}
	c.Logf("node 1 takes a Ready with entry 2 and hasn't written it yet")
	n.MustStep(ack(2, 1, 2))
	committed(n, 1)
	n.WriteReady(rd)
	n.Advance()
	c.Logf("node 1 has written entry 2")
	n.Drain()
	committed(n, 2)
}

// Figure 8: an entry from an earlier term isn't committed by counting replicas (§5.4.2). Nodes 3 to
// 5 may have elected node 5 in term 3. With an entry 2/3, node 5 can still win the votes of nodes 2
// to 4.
func TestEntriesOfEarlierTermsCommitIndirectly(t *testing.T) {
	c := newCluster(t, quorum)
	disk := logOf(votersUpTo(5), 1, 2)
	disk.SetHardState(raft.HardState{Term: 3})
	n, _ := elect(c.Start(1, disk, noPreVote), 5)
	term := n.Term()
	n.Receive(ack(2, term, 2), ack(3, term, 2))
	if n.Commit() != 0 {
		c.Broken("commit index 0: entry 2/2 is on three of five nodes, but node 5 may have an entry 2/3, "+
			"win an election and replace it",
			n.Describe())
	}
	n.Receive(ack(2, term, 3), ack(3, term, 3)) // entry 3 is the leader's own empty entry
	committed(n, 3)
}

func TestResponsesOfEarlierTermsAreIgnored(t *testing.T) {
	c := newCluster(t, staleMessages)
	n, _ := leader(c, 3, []uint64{1, 2})
	n.Receive(ack(2, 2, 3), ack(3, 1, 3)) // the leader is in term 3
	committed(n, 0)
	n.Receive(ack(9, n.Term(), 3)) // node 9 isn't a member
	committed(n, 0)
	n.Receive(ack(2, n.Term(), 99)) // the log has no entry 99
	committed(n, 0)
	n.Receive(ack(2, n.Term(), 3))
	committed(n, 3)
}

// Duplicated and delayed responses have no effect.
func TestStaleResponsesDoNotLowerMatch(t *testing.T) {
	c := newCluster(t, staleMessages)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1))
	for range 5 {
		n.MustPropose("x")
	}
	n.Drain()
	n.Receive(ack(2, 1, 5))
	committed(n, 5)
	stale := []raft.Message{
		ack(2, 1, 2), ack(2, 1, 5), ack(2, 1, 0), reject(2, 1, 3, 1, 1), reject(2, 1, 5, 0, 0), ack(2, 1, 4),
	}
	for _, m := range stale {
		n.Receive(m)
		p := n.ProgressOf(2)
		indexesAreKept := p.Match == 5 && p.Next > p.Match
		if !indexesAreKept || p.State != raft.ProgressReplicate {
			if p.Match == 5 {
				c.Rule = explain.NoRule
			}
			c.Broken("the message predates the acknowledgement of 5: node 2 stays in replicate with match 5, and "+
				"next is higher",
				formatProgress(p))
		}
		committed(n, 5)
	}
	n.MustPropose("y") // entry 7
	if got := sentTo(n.Drain(), 2); !slices.Contains(got, 7) {
		c.Broken("node 2 receives entry 7", formatIndexes(got))
	}
}

// In the probe state, a rejection counts only if it responds to the append in flight.
func TestStaleRejectionIsIgnored(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n, _ := leader(c, 3, []uint64{1, 1, 1, 1, 1, 1})
	before := n.ProgressOf(2)
	n.Receive(reject(2, 2, 3, 1, 1))
	if p := n.ProgressOf(2); p.Next != before.Next {
		c.Broken(fmt.Sprintf("next stays %d: no append after entry 3 is in flight", before.Next), formatProgress(p))
	}

	// Now the append in flight is rejected, and the rejection arrives twice.
	rejection := reject(2, 2, before.Next-1, 0, 0)
	n.Receive(rejection, rejection)
	p := n.ProgressOf(2)
	tooLow := p.Next < 1 || p.Next <= p.Match
	if tooLow || p.Next > before.Next-1 {
		c.Broken("next decreases, but not below 1: the follower's log is empty", formatProgress(p))
	}
}

// The append of entry 4 overtakes the append of entry 2, and the two responses are reordered too.
// The rejection therefore counts, but its hint is older than the acknowledgement.
func TestOldHintKeepsNextAboveMatch(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1))
	for _, data := range []string{"x", "y", "z"} {
		n.MustPropose(data)
		n.Drain()
	}
	n.Receive(ack(2, 1, 2), reject(2, 1, 3, 1, 1))
	if p := n.ProgressOf(2); p.Match != 2 || p.Next <= p.Match {
		c.Broken("match is 2, and next is higher: the hint is older than the acknowledgement of 2", formatProgress(p))
	}
}

// A heartbeat's commit index doesn't exceed the follower's match index (§5.3).
func TestHeartbeatCommitIsBoundedByMatch(t *testing.T) {
	c := newCluster(t, followerCommit)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1), ack(3, 1, 1))
	n.MustPropose("x")
	n.MustPropose("y")
	n.Drain()
	n.Receive(ack(2, 1, 3))
	committed(n, 3)
	for _, m := range find(n.TickN(1), raft.MsgHeartbeat, 3) {
		if m.Commit > 1 {
			c.Broken("a heartbeat with commit index at most 1: node 3 has acknowledged only entry 1",
				format([]raft.Message{m}))
		}
	}
}

// The leader itself doesn't need a heartbeat.
func TestHeartbeatsReachAllOthers(t *testing.T) {
	c := newCluster(t, liveness)
	conf := raft.ConfState{Voters: voters(3), Learners: []uint64{4}}
	n := c.Start(1, logOf(conf), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, yes))
	var got []uint64
	for _, m := range find(n.TickN(1), raft.MsgHeartbeat) {
		got = append(got, m.To)
	}
	slices.Sort(got)
	if !slices.Equal(got, []uint64{2, 3, 4}) {
		c.Broken("a heartbeat to each of the other members: 2, 3 and 4", fmt.Sprintf("heartbeats to %v", got))
	}
}

// The leader numbers its heartbeat rounds, and a read starts a new round. Appends and heartbeats
// carry the current round as their Context. The read waits until a quorum has responded to that
// round.
func TestMessagesCarryRound(t *testing.T) {
	c := newCluster(t, rounds)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1), ack(3, 1, 1))
	n.Must("ReadIndex(7)", n.ReadIndex(7))
	beats := find(n.Drain(), raft.MsgHeartbeat, 2)
	if len(beats) != 1 || beats[0].Context == 0 {
		c.Broken("a heartbeat for a new round, because a read is waiting", format(beats))
	}
	n.MustPropose("x")
	for _, m := range find(n.Drain(), raft.MsgApp) {
		if m.Context != beats[0].Context {
			c.Broken(fmt.Sprintf("an append with Context %d, like the last heartbeat", beats[0].Context),
				fmt.Sprintf("Context %d", m.Context))
		}
	}
}

// Followers learn the commit index no later than the next heartbeat.
func TestFollowersLearnCommitIndex(t *testing.T) {
	c := newCluster(t, liveness).StartAll(votersUpTo(3))
	n := c.Elect(1)
	n.MustPropose("x")
	c.Run()
	c.Tick(2)
	for _, f := range c.Nodes {
		committed(f, 2)
		if !slices.Equal(f.Payloads(), []string{"x"}) {
			c.Broken(fmt.Sprintf("node %d applied x", f.ID), fmt.Sprint(f.Payloads()))
		}
	}
}

// The leader resends lost entries.
func TestLostAppendIsResent(t *testing.T) {
	c := newCluster(t, liveness).StartAll(votersUpTo(3))
	n := c.Elect(1)
	c.Isolate(2, 3)
	for _, s := range []string{"x", "y"} {
		n.MustPropose(s)
		c.Run()
	}
	c.Heal()
	c.Tick(4)
	for _, f := range c.Nodes {
		committed(f, 3)
	}
}

// If nothing is lost, the leader sends each entry once per follower.
func TestEachEntryIsSentOnce(t *testing.T) {
	c := newCluster(t, bounds).StartAll(votersUpTo(3))
	n := c.Elect(1)
	c.Sent = nil
	for i := range 50 {
		n.MustPropose(fmt.Sprint(i))
		c.Run()
	}
	for _, to := range []uint64{2, 3} {
		if entries := len(sentTo(c.Sent, to)); entries > 60 {
			c.Broken(fmt.Sprintf("about 50 entries for node %d: none was lost", to), fmt.Sprintf("%d entries", entries))
		}
	}
	committed(n, 51) // the empty entry and the 50 proposals
}

// A leader sends a lagging follower only the tail of the log. Sending the whole log would cost
// gigabytes after each election. (The leader may search further back than necessary.)
func TestOnlyMissingEntriesAreSent(t *testing.T) {
	c := newCluster(t, bounds)
	const has = 197 // the number of entries on node 2
	const all = 201 // the number of entries on the leader, including its empty entry
	n, ms := leader(c, 3, slices.Repeat([]uint64{1}, all-1))

	// The test acts as node 2. It responds to each append until its log matches all of node 1's
	// log.
	sent := 0  // the number of entries in the appends that node 2 has accepted
	match := 0 // the highest index that node 2 has acknowledged
	for round := 0; match < all && round < 3*all; round++ {
		apps := find(ms, raft.MsgApp, 2)
		ms = nil
		if len(apps) == 0 {
			ms = n.TickN(1)
		}
		for _, m := range apps {
			answer := reject(2, n.Term(), m.Index, has, 1)
			hasPrevious := m.Index <= max(has, uint64(match))
			if hasPrevious {
				match = max(match, int(m.Index)+len(m.Entries))
				sent += len(m.Entries)
				answer = ack(2, n.Term(), m.Index+uint64(len(m.Entries)))
			}
			ms = append(ms, n.Receive(answer)...)
		}
	}
	c.Steps = []string{
		fmt.Sprintf("node 1 is the leader with %d entries; node 2 has the first %d and rejects appends that begin "+
			"after them",
			all, has),
	}
	if sent < all-has || sent > all*3/4 {
		c.Broken(fmt.Sprintf("node 2 receives the %d entries it is missing, not the whole log", all-has),
			fmt.Sprintf("%d entries of %d", sent, all))
	}
}

// Appends have a size limit in bytes.
func TestAppendSizeIsBounded(t *testing.T) {
	c := newCluster(t, bounds)
	n, _ := leader(c, 3, nil, func(cfg *raft.Config) { cfg.MaxMessageBytes = 250 })
	n.Receive(ack(2, 1, 1), ack(3, 1, 1))
	for range 5 {
		n.MustPropose(string(make([]byte, 84))) // an entry counts as its data plus 16 bytes: 100
	}
	ms := n.Drain()
	for _, m := range find(ms, raft.MsgApp) {
		if len(m.Entries) > 2 {
			c.Broken("with MaxMessageBytes 250, at most two 100-byte entries per append",
				fmt.Sprintf("%d entries", len(m.Entries)))
		}
	}
	if got := sentTo(ms, 2); !slices.Equal(got, []uint64{2, 3, 4, 5, 6}) {
		c.Broken("node 2 receives all five entries once", formatIndexes(got))
	}
}

func TestInflightAppendsAreBounded(t *testing.T) {
	c := newCluster(t, bounds)
	n, _ := leader(c, 3, nil, func(cfg *raft.Config) { cfg.MaxInflightMessages = 3 })
	n.Receive(ack(2, 1, 1), ack(3, 1, 1))
	var ms []raft.Message
	for range 8 {
		n.MustPropose("x")
		ms = append(ms, n.Drain()...)
	}
	if got := sentTo(ms, 2); !slices.Equal(got, []uint64{2, 3, 4}) {
		c.Broken("three appends with one entry each are in flight, and the others wait", formatIndexes(got))
	}
	ms = n.Receive(ack(2, 1, 3))
	if got := sentTo(ms, 2); len(got) == 0 || got[0] != 5 {
		c.Broken("entry 5 is sent after an acknowledgement", formatIndexes(got))
	}
}

func TestProbeSendsOneAppendAtATime(t *testing.T) {
	c := newCluster(t, bounds)
	n, first := leader(c, 3, nil)
	sent := len(find(first, raft.MsgApp, 2))
	for range 5 {
		n.MustPropose("x")
		sent += len(find(n.Drain(), raft.MsgApp, 2))
	}
	if sent != 1 {
		c.Broken("one append until node 2 responds: the leader doesn't know where the logs match",
			fmt.Sprintf("%d appends", sent))
	}
	ms := n.Receive(ack(2, 1, 1))
	if got := sentTo(ms, 2); !slices.Equal(got, []uint64{2, 3, 4, 5, 6}) {
		c.Broken("entries 2 to 6 are sent after the response", formatIndexes(got))
	}

	// A rejection indicates a lost message, so the leader probes again. A stale response doesn't
	// answer this probe.
	n.MustPropose("z") // entry 7
	n.Drain()
	n.Receive(ack(2, 1, 4))
	again := n.Receive(reject(2, 1, 6, 4, 1))         // node 2 is missing entries 5 and 6, so it rejects entry 7
	again = append(again, n.Receive(ack(2, 1, 2))...) // the stale response
	for range 3 {                                     // entries 8 to 10
		n.MustPropose("y")
		again = append(again, n.Drain()...)
	}
	if apps := find(again, raft.MsgApp, 2); len(apps) != 1 || apps[0].Index != 4 {
		c.Citing(explain.NoRule).Broken("one append after the matching entry 4 until node 2 responds", format(apps))
	}
	ms = n.Receive(ack(2, 1, 7))
	if got := sentTo(ms, 2); !slices.Equal(got, []uint64{8, 9, 10}) {
		c.Broken("entries 8 to 10 are sent after the response", formatIndexes(got))
	}
}

// A queued append keeps its entries when a new leader replaces them in the log, whether or not they
// are already durable.
func TestSentMessagesAreImmutable(t *testing.T) {
	for _, written := range []bool{true, false} {
		c := newCluster(t, immutable)
		n, _ := leader(c, 3, nil)
		n.Receive(ack(2, 1, 1), ack(3, 1, 1))
		n.MustPropose("mine 2")
		n.MustPropose("mine 3")
		rd := n.TakeReady()
		held := find(rd.Messages, raft.MsgApp)
		want := format(held)
		if written {
			n.FinishReady(rd)
		}
		// The leader of term 5 replaces everything after entry 1 with three entries of its own.
		n.MustStep(app(5, 1, 1, 0, 5, 5, 5))
		if !written {
			c.Logf("the appends from term 1 are still queued")
			n.FinishReady(rd)
		}
		n.Drain()
		if len(held) == 0 || len(sentTo(held, 2)) == 0 {
			c.Broken("appends with entries 2 and 3", want)
		}
		if got := format(held); got != want {
			c.Broken("the appends from term 1 are unchanged:\n"+want, got)
		}
		hasLog(n, 1, 5, 5, 5)
	}
}

// The leader's log must not grow without bound while nothing is being committed.
func TestUncommittedEntriesAreBounded(t *testing.T) {
	c := newCluster(t, bounds)
	n, _ := leader(c, 3, nil, func(cfg *raft.Config) { cfg.MaxUncommittedBytes = 1000 })
	n.Receive(ack(2, 1, 1))
	data := make([]byte, 400)
	n.MustPropose(string(data))
	n.MustPropose(string(data))
	if err := n.Propose(data); !errors.Is(err, raft.ErrProposalDropped) {
		c.Broken("with MaxUncommittedBytes 1000, a third proposal of 400 bytes is dropped",
			explain.Mismatch(err, raft.ErrProposalDropped))
	}
	n.Drain()
	n.Receive(ack(2, 1, 3)) // commits both proposals, which makes room
	n.MustPropose(string(data))
}

// With EagerCommit, followers don't have to wait for the next append or heartbeat.
func TestEagerCommitIsSentAtOnce(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n, _ := leader(c, 3, nil, func(cfg *raft.Config) { cfg.EagerCommit = true })
	n.Receive(ack(2, 1, 1), ack(3, 1, 1))
	n.MustPropose("x")
	n.Drain()
	sent := n.Receive(ack(2, 1, 2))
	ms := find(sent, raft.MsgApp)
	if !slices.ContainsFunc(ms, func(m raft.Message) bool { return m.Commit == 2 }) {
		c.Broken("with EagerCommit, the next Ready sends commit index 2 to the followers", format(ms))
	}
}

// A configuration change depends on the result of the previous one, so the leader refuses it until
// the previous one is applied. An ordinary unapplied command, such as "x", doesn't block a change.
func TestConfChangeWaitsForPreviousOne(t *testing.T) {
	c := newCluster(t, onePendingChange)
	n, _ := leader(c, 3, nil)
	n.Receive(ack(2, 1, 1))
	n.MustPropose("x")
	learner := raft.ConfChange{Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeAddLearner, NodeID: 4}}}
	n.Must("ProposeConfChange(learner 4)", n.ProposeConfChange(learner))
	c.Logf("node 1: ProposeConfChange(learner 4)")
	if err := n.ProposeConfChange(learner); !errors.Is(err, raft.ErrConfChangePending) {
		c.Broken("ErrConfChangePending: the first change isn't applied yet",
			explain.Mismatch(err, raft.ErrConfChangePending))
	}
}
