// One scenario for each part of the algorithm. The hosts check the safety rules on every call.
//
// The steps, such as agree, elect and probe, are in cluster_test.go. run(t, n, ...) runs a scenario
// with n seeds. A few cases are "large". In those, explain.Grows returns one of its arguments; in
// all others it returns the zero value.

package stage6a_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/textbook/raft"
)

// awaitLeader advances time until a group has a leader. Unlike agree, it doesn't need replication.
func (c *cluster) awaitLeader(g group) *host {
	const limit = 20 * raft.MaxElectionTicks
	c.say("the network is healthy for %v", g)
	for i := 0; g.leader() == nil; i++ {
		c.pass(1, g)
		if i == limit {
			c.fail(progress, fmt.Sprintf("a leader within %d ticks", limit), "none; node %d is in term %d",
				g[0].id, g[0].term)
		}
	}
	return g.leader()
}

// requireLeader fails the test unless the node is still the leader in the given term.
func (c *cluster) requireLeader(leader *host, term uint64) {
	if !leader.leader || leader.term != term {
		c.fail(stable, fmt.Sprintf("node %d still leads term %d", leader.id, term),
			"term %d, leader: %t", leader.term, leader.leader)
	}
}

func TestGroupElectsALeader(t *testing.T) {
	run(t, 200, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 1, 2, 5))
		c.awaitLeader(c.hosts)
	})
}

func TestLeaderStaysInAHealthyNetwork(t *testing.T) {
	run(t, 10, func(t *explain.Case) {
		c := newCluster(t, 3)
		c.awaitLeader(c.hosts)
		c.pass(4*raft.MaxElectionTicks, c.hosts) // another election may have been in progress
		leader := c.awaitLeader(c.hosts)
		term := leader.term
		c.pass(6*raft.MaxElectionTicks, c.hosts)
		c.requireLeader(leader, term)
		const idleMessages = 60 // ten from each node to each other node
		if len(c.flying) > idleMessages {
			c.fail(stable, fmt.Sprintf("at most %d messages in flight, because there are no commands", idleMessages),
				"%d messages", len(c.flying))
		}
	})
}

func TestMajorityReplacesItsLeader(t *testing.T) {
	run(t, 100, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 5))
		old := c.awaitLeader(c.hosts)
		c.awaitLeader(c.hosts.without(old))
	})
}

func TestMinorityElectsNoLeader(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 2, 3, 4, 5))
		g := c.hosts[:len(c.hosts)/2]
		c.say("only %v can communicate, and each message arrives three times", g)
		for range 4 * raft.MaxElectionTicks {
			for _, m := range c.take(g) {
				c.deliver(m)
				c.deliver(m)
				c.deliver(m)
			}
			for _, h := range g {
				h.tick()
				if h.leader {
					c.fail(oneLeader, fmt.Sprintf("no leader without a majority of the %d nodes", len(c.hosts)),
						"node %d leads", h.id)
				}
			}
		}
		c.awaitLeader(c.hosts) // a group that never elects a leader proves nothing
	})
}

// Node 2 votes for node 1, and both restart. Then node 3 asks one of them for its vote. A node that
// has forgotten its vote elects a second leader for the same term.
func TestVoteSurvivesARestart(t *testing.T) {
	run(t, 30, func(t *explain.Case) {
		c := newCluster(t, 3)
		if t.Large() {
			c.say("each node times out 270 times, and all messages are lost")
			for _, h := range slices.Repeat(c.hosts, 270) {
				c.timeout(h)
				c.flying = nil
			}
		}
		crash := t.IntN(4) // node 1 or 2 crashes before its first, second or third Save; 0 means no crash
		c.arm(c.hosts[t.IntN(2)], crash)
		if crash > 0 {
			c.elect(c.nodes(1, 2))
		} else {
			c.mustElect(c.nodes(1, 2))
		}
		c.restart(c.nodes(1, 2)...)
		c.elect(c.nodes(3, 1+t.IntN(2)))
	})
}

func TestAllNodesApplyTheCommands(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 1, 2, 5))
		leader := c.agree(c.hosts)
		c.say("clients call Propose on all nodes")
		awkward := " \"two\"\nlines\x00, 世界"
		long := strings.Repeat(".", explain.Grows(t, 70_000))
		for _, suffix := range []string{"", awkward, long} {
			for _, h := range c.hosts {
				h.propose(suffix)
			}
		}
		term := leader.term
		accepted := slices.Clone(c.accepted[len(c.accepted)-3:]) // one command per suffix
		leaderNow := c.agree(c.hosts)
		if leaderNow.term != term {
			return // a new leader may drop them
		}
		for _, command := range accepted {
			if !slices.Contains(c.committed, command) {
				c.fail(progress, "all commands are applied if their leader doesn't change", "%.40q is missing", command)
			}
		}
	})
}

func TestFollowerCatchesUp(t *testing.T) {
	run(t, 10, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		behind := c.hosts.without(leader)[0]
		rest := c.hosts.without(behind)
		c.propose(leader, 30)
		c.stream(leader, rest, explain.Grows(t, 1100))
		c.agree(rest)
		c.agree(c.hosts)
	})
}

// logs counts the entries that an old and a new leader share, those that only the old leader has,
// and those that only the new leader has.
type logs struct{ common, old, new int }

// An isolated leader appends entries that are never committed. Later leaders must replace them.
func TestEntriesOfADeposedLeaderAreReplaced(t *testing.T) {
	run(t, 30, func(t *explain.Case) {
		c := newCluster(t, 3)
		// Large cases have long logs. After a rejection, some leaders back up by a whole term and
		// so send entries that the follower already has. If these don't all fit in one message, the
		// message ends before the first conflicting entry. The follower then still has its wrong
		// entries and must not treat them as committed.
		more := explain.Grows(t, logs{common: 1100, old: 4, new: 4}, logs{common: 20, old: 270, new: 270})
		old := c.agree(c.hosts)
		if more.common > 0 {
			c.stream(old, c.hosts, more.common)
			old = c.agree(c.hosts)
		}

		// The old leader's entries don't reach any other node.
		c.propose(old, 1+t.IntN(8)+more.old)
		leader := c.agree(c.hosts.without(old))
		c.stream(leader, c.hosts.without(old), more.new)
		c.propose(leader, t.IntN(8))
		if more.common > 0 { // the old leader must encounter a leader that knows nothing about it
			c.agree(c.hosts.without(old))
			c.restart(c.hosts...)
			c.agree(c.hosts.without(old))
			c.agree(c.hosts)
			return
		}
		c.agree(c.hosts.without(old))
		c.agree(c.hosts.without(leader))
		c.probeAll()
		c.agree(c.hosts)
	})
}

// Node 1 has a long log from an old term. The new leader's messages for its command are lost once,
// and no more commands follow, so the leader must resend them on its own.
func TestLostAppendIsSentAgain(t *testing.T) {
	run(t, 10, func(t *explain.Case) {
		c := newCluster(t, 3)
		c.mustElect(c.nodes(1, 2, 3))
		c.replicate(c.nodes(1, 2, 3), 8)
		c.propose(c.hosts[0], 5)
		c.mustElect(c.nodes(2, 3))
		leader := c.hosts[1]
		term := leader.term
		c.proposeAndSend(leader)
		c.say("the messages in flight are lost")
		c.flying = nil
		c.settle(c.nodes(2, 1))
		c.requireLeader(leader, term) // otherwise settle proves nothing
	})
}

func TestCommandsSurviveARestartOfAllNodes(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 1, 5))
		for range 3 {
			c.agree(c.hosts)
			c.probeAll()
			c.restart(c.hosts...)
		}
	})
}

// Figure 8 of the paper, with three nodes. Node 1 appends a backlog of commands and crashes. Node 3
// appends one command in a later term and crashes. Node 1 becomes leader again and replicates its
// backlog to node 2. It must not commit these old entries before an entry from its own term,
// because node 3 could still be elected and replace them.
//
// A design that appends a no-op in each term would send that entry along with a short backlog,
// which would hide the bug. With the long backlog, a message size limit means that the first
// messages contain only old entries.
func TestFigure8(t *testing.T) {
	run(t, 1, func(t *explain.Case) {
		for _, backlog := range []int{1, 130} {
			c := newCluster(t, 3)
			for _, step := range []struct{ leader, commands int }{
				{leader: 1, commands: backlog},
				{leader: 3, commands: 1},
				{leader: 1, commands: 0},
			} {
				c.mustElect(c.nodes(step.leader, 2))
				if step.commands > 0 {
					c.propose(c.hosts[step.leader-1], step.commands)
					c.restart(c.hosts...)
				}
			}
			c.say("nodes 1 and 2 exchange messages")
			for i := 0; i < 3*backlog+10 && len(c.committed) == 0; i++ {
				c.exchange(c.nodes(1, 2))
			}
			c.probe(c.nodes(3, 2))
			c.agree(c.hosts) // a group that never commits proves nothing
		}
	})
}

// Node 1 is the leader twice. The acknowledgements from its first term say nothing about the logs
// in its second term, so they must not count towards a commit.
func TestLeaderOfAnEarlierTermLeadsAgain(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, 5)
		first := c.hosts[0]
		// Node 1 replicates six commands to node 2 only.
		c.mustElect(c.nodes(1, 2, 3))
		c.propose(first, 6)
		c.replicate(c.nodes(1, 2), 16)

		// Node 3 becomes leader and replaces these entries on node 1.
		c.elect(c.nodes(3, 4, 5))
		c.propose(c.hosts[2], 1)
		c.replicate(c.nodes(3, 1, 4, 5), 12)

		// Node 1 becomes leader again. Its new commands reach only node 4, which is not enough for
		// a majority. Six of them make its log long enough for the old acknowledgements to look
		// plausible.
		old := slices.Clone(c.sent[1])
		c.elect(c.nodes(1, 4, 5))
		c.propose(first, explain.Pick(t, 1, 6))
		if t.OneIn(2) {
			c.repeat(old)
		}
		c.replicate(c.nodes(1, 4), 8)
		c.probeAll()
		c.agree(c.hosts) // a group that never commits proves nothing
	})
}

// Two nodes receive all their old messages again, newest first. Whenever such a message changes a
// disk, every majority must still have all committed commands.
func TestOldMessagesDoNoHarm(t *testing.T) {
	run(t, 15, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		absent := c.hosts.without(leader)[0]
		g := c.hosts.without(absent)
		for range 3 {
			c.agree(g)
		}
		for _, h := range g {
			for _, m := range slices.Backward(slices.Clone(c.sent[h.id])) {
				before := h.disk
				c.deliver(m)
				if h.disk != before {
					c.say("node %d receives an old message from node %d and saves: %.120s",
						m.to, m.from, explain.Text(m.data))
					c.probeAll()
				}
			}
		}
		c.agree(c.hosts)
	})
}

func (c *cluster) compact(g ...*host) {
	c.say("the application calls Compact on %v", group(g))
	for _, h := range g {
		h.compact()
	}
}

func TestCompactShrinksTheDisk(t *testing.T) {
	run(t, 1, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		c.say("clients propose 100 long commands")
		for range 100 {
			leader.propose(strings.Repeat(".", 100))
			c.pass(2, c.hosts)
		}
		c.agree(c.hosts)
		before := c.fork() // keeps a copy of the disks
		c.compact(c.hosts...)
		c.agree(c.hosts)
		for i, h := range c.hosts {
			if was := len(before.hosts[i].disk); len(h.disk) > was/2 {
				c.fail(snapshots, fmt.Sprintf("node %d saves at most half of its %d bytes", h.id, was),
					"%d bytes", len(h.disk))
			}
		}
	})
}

func TestNodeRestartsFromItsSnapshot(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 1))
		c.padding = strings.Repeat(".", explain.Grows(t, 0, 70_000))
		for round := range 3 {
			leader := c.agree(c.hosts)
			c.propose(leader, t.IntN(3))
			c.pass(t.IntN(4), c.hosts)
			if round == 0 && explain.Grows(t, true, false) { // a long log follows the snapshot
				c.propose(leader, 270)
				c.round(c.hosts)
				c.compact(c.hosts.without(leader)...)
				c.pass(2, c.hosts)
			}
			c.compact(c.hosts...)
			c.probeAll()
			c.restart(c.hosts...)
		}
		c.agree(c.hosts)
	})
}

// The first leader is cut off, possibly with uncommitted entries. The other nodes continue and
// compact their logs, so it needs a snapshot. It may restart right after applying something.
func TestLaggingFollowerGetsASnapshot(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, 3)
		behind := c.agree(c.hosts)
		c.propose(behind, explain.Pick(t, 0, 2, 30))

		rest := c.hosts.without(behind)
		nextLeader := c.agree(rest)
		c.propose(nextLeader, 20)
		leader := c.agree(rest)
		c.padding = strings.Repeat(".", explain.Grows(t, 70_000, 0))
		c.stream(leader, rest, explain.Grows(t, 0, 270))
		c.compact(rest...)

		if t.OneIn(2) {
			c.say("%v exchange messages until the second applies something", group{leader, behind})
			was := behind.applied
			for i := 0; i < 100 && behind.applied == was; i++ {
				c.exchange(group{leader, behind})
			}
			c.restart(behind)
		}
		c.agree(group{leader, behind})
		c.probeAll()
		c.restart(behind)
		c.agree(c.hosts)
	})
}

// The appends to a follower are delayed. The leader compacts those entries and sends a snapshot,
// which is delayed even longer. The appends arrive first, so the snapshot is stale by the time it
// arrives.
func TestLateSnapshotDoesNoHarm(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		behind := c.hosts.without(leader)[0]
		rest := c.hosts.without(behind)

		// Collect the messages that the follower misses: entries[first:] holds those sent before
		// the compaction, and late holds those sent after it.
		first := len(c.sent[behind.id])
		c.agree(rest)
		entries := slices.Clone(c.sent[behind.id])
		c.compact(leader)
		c.agree(rest)
		late := slices.Clone(c.sent[behind.id][len(entries):])

		c.flying = nil
		c.repeat(entries[first:])
		behind.tick()
		c.round(group{leader, behind}) // the leader receives the replies before it resends the snapshot
		c.agree(group{leader, behind})
		c.propose(leader, 1)
		c.replicate(group{leader, behind}, 1+t.IntN(4))

		c.repeat(late)
		c.probeAll()
		c.agree(c.hosts)
	})
}

// A follower stores an entry, but its replies are lost, and the leader compacts that entry. The
// follower therefore receives a snapshot covering entries that it already has and may even have
// applied.
func TestSnapshotAfterALostAcknowledgement(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		c.pass(6, c.hosts)
		mute := c.hosts.without(leader)[0]
		rest := c.hosts.without(mute)
		c.flying = nil
		c.proposeAndSend(leader)

		hears := 1 + t.IntN(4)
		c.say("replies from node %d are lost, and after %d rounds so are messages to it", mute.id, hears)
		for range hears {
			c.exchange(append(group{leader}, c.hosts.without(leader)...))
			c.flying = slices.DeleteFunc(c.flying, func(m message) bool { return m.from == mute.id })
		}
		c.replicate(append(group{leader}, rest.without(leader)...), 4)
		c.compact(leader)
		c.agree(c.hosts)
	})
}

// A snapshot is delayed. Meanwhile, its receiver acknowledges a later entry, and the leader counts
// that copy towards a commit. The receiver doesn't know about the commit when the snapshot arrives.
func TestSnapshotAfterALaterAcknowledgement(t *testing.T) {
	run(t, 20, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		c.pass(6, c.hosts)
		followers := c.hosts.without(leader)
		slow, fast := group{leader, followers[0]}, group{leader, followers[1]}
		// roundTrip delivers messages and their replies, and drops everything that follows.
		roundTrip := func(g group, messages []message) {
			c.flying = messages
			c.round(g)
			c.round(g)
			c.flying = nil
		}

		c.flying = nil
		sentBefore := len(c.sent[slow[1].id])
		c.proposeAndSend(leader)
		firstCommand := c.take(fast)
		c.proposeAndSend(leader)
		bothCommands := slices.Clone(c.sent[slow[1].id][sentBefore:])

		c.say("node %d receives the first of these commands and replies", fast[1].id)
		roundTrip(fast, firstCommand)
		c.compact(leader)
		if t.OneIn(2) {
			c.proposeAndSend(leader)
		}
		late := c.delaySnapshot(leader, slow[1])

		c.say("node %d receives both commands and replies", slow[1].id)
		roundTrip(slow, bothCommands)
		c.repeat(late)
		slow[1].tick()
		c.probeAll()
		c.agree(c.hosts)
	})
}

// delaySnapshot passes messages between a leader and a follower that is missing applied commands,
// stopping when the leader sends a snapshot. It returns that message undelivered. The tests can't
// parse messages, so each one goes first to a copy of the follower to see whether it triggers a
// restore.
//
// A leader may still have the entries in memory, in which case the follower catches up and the
// result is empty. A leader that does neither fails the test.
func (c *cluster) delaySnapshot(leader, follower *host) []message {
	c.say("%v exchange messages until the leader sends a snapshot, which is delayed", group{leader, follower})
	twin := c.fork().hosts[follower.id-1]
	twin.start()
	restores, applied := twin.restores, leader.applied
	g := group{leader, follower}
	const maxRounds = 20 * raft.MaxElectionTicks
	for range maxRounds {
		if c.flying = c.take(g); len(c.flying) == 0 {
			c.timeout(leader)
		}
		for _, m := range c.take(g) {
			if m.to == twin.id {
				twin.c.accepted, twin.c.committed = slices.Clip(c.accepted), slices.Clip(c.committed)
				twin.c.deliver(m)
				twin.tick() // some designs act only on ticks
				twin.c.flying = nil
			}
			if twin.restores > restores {
				c.flying = nil
				return []message{m}
			}
			c.deliver(m)
			if h := c.hosts[m.to-1]; !c.sends(h) {
				h.tick()
			}
		}
		if follower.applied >= applied {
			return nil
		}
	}
	want := fmt.Sprintf("node %d sends node %d a snapshot or the commands it is missing", leader.id, follower.id)
	c.fail(progress, want, "neither, after %d rounds", maxRounds)
	return nil
}

// The new leader has restarted since compacting, so it has no old entries in memory either. Its
// snapshot ends within the old leader's uncommitted entries, at each possible position.
func TestSnapshotInsideAnOldLog(t *testing.T) {
	run(t, 30, func(t *explain.Case) {
		c := newCluster(t, 3)
		old := c.agree(c.hosts)
		c.propose(old, 1+t.IntN(6))
		rest := c.hosts.without(old)
		c.agree(rest)
		c.compact(rest...)
		c.agree(rest) // a design may save its snapshot later
		c.restart(rest...)
		c.agree(rest)
		c.agree(c.hosts)
		if old.restores == 0 {
			want := fmt.Sprintf("node %d needs a snapshot, because no disk has the commands it is missing", old.id)
			c.fail(snapshots, want, "it catches up without one")
		}
		c.probeAll()
	})
}

func TestSameSeedGivesTheSameRun(t *testing.T) {
	run(t, 5, func(t *explain.Case) {
		var runs [2]*cluster
		seed := uint64(t.IntN(1000))
		for i := range runs {
			c := newSeededCluster(t, 3, seed)
			old := c.agree(c.hosts)
			c.agree(c.hosts.without(old))
			runs[i] = c
		}
		for i, e := range runs[0].trace {
			other := runs[1].trace[min(i, len(runs[1].trace)-1)]
			if e != other {
				runs[0].fail(repeatable, fmt.Sprintf("a second run has the same event number %d: %.200s", i, e),
					"%.200s", other)
			}
		}
	})
}
