// The two phases of a run: first faults, then progress without them.

package rafttest

import (
	"slices"

	"tinykv/raft"
)

// faultPhase runs clients while injecting faults.
func (c *Cluster) faultPhase() {
	c.faults = !c.opts.NoFaults
	if c.faults {
		// The probability that a node crashes between two effects, in units of 2^-32: never, or one
		// in 65536, 8192 or 2048.
		rates := []uint32{0, 1 << 16, 1 << 19, 1 << 21}
		c.crashes = rates[c.rnd.IntN(len(rates))]
		c.net.drawFaults(c.rnd)
		c.schedule(tickMicros, event{kind: evNemesis})
	}
	c.scheduleClients()
	end := c.opts.Ticks * tickMicros
	for c.now < end {
		c.step()
	}
	if c.opts.Bias != BiasChanges {
		return
	}

	// With BiasChanges, the faults continue until a follower applies the next configuration change.
	// node.applyConf then sets failedLeader to that follower's leader.
	c.failedLeader = raft.None
	end = c.now + 200*tickMicros
	for c.now < end && c.failedLeader == raft.None {
		c.step()
	}
}

func (c *Cluster) scheduleClients() {
	c.schedule(tickMicros, event{kind: evPropose})
	c.schedule(tickMicros, event{kind: evRead})
}

// livenessPhase ends the faults. A random minority of nodes stays down. The clients must make
// progress.
func (c *Cluster) livenessPhase() {
	c.do(&Decision{At: c.now, Verb: VerbRecover})
	if c.opts.PartialNetwork {
		c.cutRandomLinks()
	}
	down := c.choosePermanentlyDown()
	for i, n := range c.nodes {
		switch {
		case down[i]:
			c.crashNode(n)
			n.incarnation++ // cancels a pending restart
		case !n.running():
			n.incarnation++ // cancels a pending restart
			c.startNode(n)
		}
	}
	c.runUntilProgress()
}

// runUntilProgress runs until the clients have made progress since the recovery began. It fails if
// they haven't after some node has been electable for Options.LivenessTicks.
func (c *Cluster) runUntilProgress() {
	limit := c.opts.LivenessTicks * tickMicros
	begin := c.now
	electableSince := c.now
	for !c.progressed() {
		if c.opts.Extra > 0 {
			c.restoreMajorities()
		}
		if c.opts.PartialNetwork && !c.electable() {
			// No progress is possible, so this time doesn't count. If the run has lasted long
			// enough, it ends here without failing.
			electableSince = c.now
			if c.now-begin > limit {
				c.cover("no electable node")
				return
			}
		}

		if c.now-electableSince > limit {
			c.fail("liveness", "only %d writes and %d reads in %d ticks after the faults",
				c.acks-c.acksAtRecovery, c.readsDone-c.readsAtRecovery, c.opts.LivenessTicks)
		}
		c.step()
	}
	if c.opts.PartialNetwork {
		c.cover("progress in a partial network")
	}
}

// electable reports whether some node can be elected, meaning that it has two-way links to a quorum
// whose logs aren't ahead of its own (§5.4.1).
func (c *Cluster) electable() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		votes := 0
		for _, voter := range c.nodes {
			bothRun := voter.running() && n.running()
			reachable := bothRun && c.net.linked(n.index(), voter.index())
			if reachable && n.upToDate(voter) {
				votes++
			}
		}
		return votes > len(c.nodes)/2
	})
}

// choosePermanentlyDown chooses the nodes that stay down after the faults: the failed leader with
// BiasChanges, or else a random minority. The result has one element per node in c.nodes.
// restoreMajorities may start a chosen node later.
func (c *Cluster) choosePermanentlyDown() []bool {
	down := make([]bool, len(c.nodes))
	if c.failedLeader != raft.None {
		down[c.failedLeader-1] = true
		return down
	}
	minority := (len(c.nodes) - 1) / 2
	for _, i := range c.rnd.Perm(len(c.nodes))[:minority] {
		down[i] = c.rnd.IntN(3) > 0 // two times out of three
	}
	return down
}

// restoreMajorities starts nodes until every running node's configuration has a majority running.
// Nodes disagree about the configuration while it is changing.
func (c *Cluster) restoreMajorities() {
	hasMajority := func(voters []uint64) bool {
		running := 0
		for _, id := range voters {
			if c.nodes[id-1].running() {
				running++
			}
		}
		return len(voters) == 0 || running > len(voters)/2
	}
	lacksMajority := func(n *node) bool {
		hasQuorum := hasMajority(n.app.conf.Voters) && hasMajority(n.app.conf.VotersOutgoing)
		return n.running() && !hasQuorum
	}
	isMember := func(n *node) bool { return n.running() && len(n.app.conf.Voters) > 0 }

	for _, n := range c.nodes {
		if n.running() {
			continue
		}
		noMemberRuns := !slices.ContainsFunc(c.nodes, isMember)
		if noMemberRuns || slices.ContainsFunc(c.nodes, lacksMajority) {
			n.incarnation++ // cancels a pending restart
			c.startNode(n)
		}
	}
}
