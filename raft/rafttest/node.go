package rafttest

import (
	"encoding/binary"
	"math/rand/v2"

	"tinykv/raft"
)

// node is one simulated process: a RawNode, its disk and its application. The node handles each
// Ready as package raft requires. It performs one effect at a time, such as sending a message or
// applying an entry, so that it can crash between any two effects.
type node struct {
	c           *Cluster
	id          uint64
	rn          *raft.RawNode // nil while the node is down
	disk        *Disk
	incarnation int // incremented on each start; events scheduled for an earlier value are ignored
	app         app // the application's in-memory state

	outstanding    bool           // without AsyncStorage: a Ready is waiting for its sync
	unsyncedWrites int            // completed writes without MustSync; the next sync includes them
	writes         []pendingWrite // oldest first
	applies        []raft.Ready   // with AsyncStorage: committed entries to apply

	proposed     []proposal       // entries this node has proposed as leader but not yet applied
	pendingReads []raft.ReadState // reads waiting for their index to be applied
	hard         raft.HardState   // the hard state at the last checkNode
	wasLeader    bool             // whether the node was the leader at the last checkNode
	period       int64            // microseconds between ticks

	tickedAt    int64  // in a replay: when the node last ticked or started
	loggedState string // the state that logState last wrote to the event log

	readyAt int64 // the time of the last Ready
	readies int   // how many Readies the node has produced at time readyAt
}

// pendingWrite is a Ready whose write hasn't completed.
type pendingWrite struct {
	rd    raft.Ready
	dirty int // the number of writes that rd added to Disk.unsynced: 0 or 1
}

// proposal identifies a proposed entry so that it can be recognized when it is applied.
type proposal struct{ index, term uint64 }

// encodeChain returns a snapshot's data: the application's hash of all applied entries.
func encodeChain(h uint64) []byte { return binary.LittleEndian.AppendUint64(nil, h) }

// decodeChain is the inverse of encodeChain. It returns 0 for a snapshot with no data.
func decodeChain(b []byte) uint64 {
	if len(b) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

// start starts or restarts the node from its disk. The seed determines the node's own random
// choices, such as election timeouts.
func (n *node) start(seed uint64) {
	n.incarnation++
	cfg := n.c.opts.Config
	cfg.ID = n.id
	cfg.Storage = n.disk
	cfg.Applied = n.disk.app.applied
	cfg.Rand = rand.New(rand.NewPCG(seed, n.id))
	rn, err := raft.NewRawNode(cfg)
	if err != nil {
		n.c.fail("restart", "node %d fails to start: %v", n.id, err)
	}

	// The node loses all state that was only in memory.
	*n = node{
		c:           n.c,
		id:          n.id,
		rn:          rn,
		disk:        n.disk,
		incarnation: n.incarnation,
		app:         n.disk.app,
		period:      n.c.period(),
	}
	n.c.hashEvent(n, "start", n.app.applied)
	n.c.checkOneChangeBehind(n)
	n.schedule(n.c.rnd.Int64N(n.period), evTick)
}

// index returns the node's position in Cluster.nodes.
func (n *node) index() int { return int(n.id - 1) }

func (n *node) running() bool { return n.rn != nil }

func (n *node) leads() bool { return n.running() && n.rn.IsLeader() }

// upToDate reports whether this node's log is at least as up to date as another's (§5.4.1).
func (n *node) upToDate(other *node) bool {
	mine, theirs := n.rn.LastIndex(), other.rn.LastIndex()
	myTerm, _ := n.rn.TermOf(mine)
	theirTerm, _ := other.rn.TermOf(theirs)
	return myTerm > theirTerm || (myTerm == theirTerm && mine >= theirs)
}

// crash stops the node. Unsynced writes may be lost.
func (n *node) crash(crash *Crash) {
	n.rn = nil
	lost, err := n.disk.crash(crash)
	if err != nil {
		n.c.fail("disk", "node %d: %v", n.id, err)
	}
	n.c.forgetLostTerms(n)
	n.c.cover("crash")
	if lost > 0 {
		n.c.cover("writes lost in a crash")
	}
	n.c.hashEvent(n, "crash", uint64(lost))
}

// mayCrash is called between any two effects. It may crash the node at this point and schedule a
// restart. It reports whether the node is down, in which case the caller must stop.
func (n *node) mayCrash() bool {
	if !n.running() {
		return true
	}
	if crash := n.c.crashHere(n); crash != nil {
		n.crash(crash)
		n.schedule(n.c.rnd.Int64N(40*tickMicros), evRestart)
	}
	return !n.running()
}

// pump processes the node's Readies. It is called after every input.
func (n *node) pump() {
	for n.running() && !n.outstanding && n.rn.HasReady() {
		n.countReady()
		n.c.checkNode(n)
		rd, err := n.rn.Ready()
		if err != nil {
			n.c.fail("ready", "node %d: %v", n.id, err)
		}
		if n.c.opts.Config.AsyncStorage {
			n.rn.Advance()
		} else {
			n.outstanding = true
		}
		if n.c.opts.LogEvents {
			n.c.logNode(n, "     "+FormatReady(&rd))
		}
		if n.mayCrash() {
			return
		}
		n.beginReady(rd)
	}
}

// countReady fails the run if the node produces an endless stream of Readies. A Ready takes no
// virtual time, so such a run would never finish.
func (n *node) countReady() {
	// The limit is higher than floodLimit, so if a repeated message is causing the Readies, Flood
	// fails the run first, with an error that names the message.
	const limit = 3 * floodLimit
	if n.readyAt != n.c.now {
		n.readyAt = n.c.now
		n.readies = 0
	}
	n.readies++
	if n.readies > limit {
		n.c.fail("rest", "node %d is never idle: it produces more than %d Readies in one instant", n.id, limit)
	}
}

// beginReady sends a Ready's immediate messages and starts its write.
func (n *node) beginReady(rd raft.Ready) {
	n.takeReads(&rd)
	for _, m := range rd.Immediate() {
		n.send(m)
		if n.mayCrash() {
			return
		}
	}

	if rd.Snapshot != nil {
		n.c.cover("snapshot installed")
	}
	n.checkTruncation(&rd)
	unsyncedBefore := len(n.disk.unsynced)
	if err := n.disk.write(&rd); err != nil {
		n.c.fail("disk", "node %d: %v", n.id, err)
	}
	n.c.registerEntries(n.id, n.disk, rd.Entries)
	if n.mayCrash() {
		return
	}

	// finishReady takes over when the write completes. That happens immediately, unless the write
	// needs a sync or an earlier write is still pending.
	n.writes = append(n.writes, pendingWrite{rd: rd, dirty: len(n.disk.unsynced) - unsyncedBefore})
	var delay int64
	if rd.MustSync || len(n.writes) > 1 {
		delay = n.c.syncDelay()
	}
	n.schedule(delay, evSynced)
}

// finishReady completes the oldest write: it syncs the disk, sends the deferred messages and
// applies the committed entries. It reports whether there was a write, even if the node crashes
// partway through.
func (n *node) finishReady() bool {
	if len(n.writes) == 0 {
		return false
	}
	w := n.writes[0]
	n.writes = append(n.writes[:0], n.writes[1:]...)
	n.unsyncedWrites += w.dirty
	if w.rd.MustSync {
		if err := n.disk.sync(n.unsyncedWrites); err != nil {
			n.c.fail("disk", "node %d: %v", n.id, err)
		}
		n.unsyncedWrites = 0
	}
	if w.rd.Snapshot != nil {
		n.app = appOf(w.rd.Snapshot)
		n.c.checkChain(n.id, n.app.applied, n.app.chain)
	}
	if n.mayCrash() {
		return true
	}

	for _, m := range w.rd.Deferred() {
		n.c.checkDeferred(n, &m)
		n.send(m)
		if n.mayCrash() {
			return true
		}
	}

	// With AsyncStorage, applyNext applies the entries later.
	if n.c.opts.Config.AsyncStorage {
		n.rn.Persisted(w.rd.Number)
		if len(w.rd.CommittedEntries) > 0 {
			n.applies = append(n.applies, w.rd)
			n.schedule(n.c.syncDelay(), evApply)
		}
		return true
	}
	if stillUp := n.apply(w.rd.CommittedEntries); stillUp {
		n.outstanding = false
		n.rn.Advance()
	}
	return true
}

// applyNext applies the oldest batch of committed entries when AsyncStorage is set. It reports
// whether there was one.
func (n *node) applyNext() bool {
	if len(n.applies) == 0 {
		return false
	}
	entries := n.applies[0].CommittedEntries
	n.applies = n.applies[1:]
	for len(entries) > 0 && entries[0].Index <= n.app.applied {
		entries = entries[1:] // covered by a newer snapshot
	}
	if stillUp := n.apply(entries); stillUp {
		n.rn.Applied(n.app.applied)
	}
	return true
}

// apply applies committed entries. It reports whether the node is still up.
func (n *node) apply(entries []raft.Entry) bool {
	for i := range entries {
		e := &entries[i]
		if e.Index != n.app.applied+1 {
			n.c.fail("apply-order", "node %d applies entry %d after %d", n.id, e.Index, n.app.applied)
		}
		n.app.chain = extendChain(n.app.chain, e)
		n.app.applied = e.Index
		n.c.checkChain(n.id, e.Index, n.app.chain)
		n.c.checkDurableQuorum(e)
		if e.Type == raft.EntryConfChange {
			n.applyConf(e)
		}
		n.acknowledge(e)
		if n.mayCrash() {
			return false
		}
	}
	n.serveReads()
	return true
}

// applyConf applies a configuration change. If the RawNode rejects it, the configuration is left
// unchanged.
func (n *node) applyConf(e *raft.Entry) {
	cc, err := raft.DecodeConfChange(e.Data)
	if err != nil {
		n.c.fail("conf", "node %d: entry %d: %v", n.id, e.Index, err)
	}
	conf, err := n.rn.ApplyConfChange(cc)
	if err == nil {
		n.app.conf = conf
	}
	// With BiasChanges, the faults continue past Options.Ticks until a follower applies a change.
	// That follower's leader then stays down (see faultPhase).
	choosesFailedLeader := n.c.faults && n.c.opts.Bias == BiasChanges
	if choosesFailedLeader && !n.rn.IsLeader() {
		n.c.failedLeader = n.rn.Lead()
	}
	if len(conf.VotersOutgoing) > 0 {
		n.c.cover("joint configuration")
	}
	n.c.cover("configuration changed")
	n.c.hashEvent(n, "conf", uint64(len(conf.Voters)), uint64(len(conf.VotersOutgoing)))
}

// addProposal records a proposal. It discards earlier proposals at the same or a higher index,
// which have been overwritten and get no response.
func (n *node) addProposal(p proposal) {
	for len(n.proposed) > 0 && n.proposed[len(n.proposed)-1].index >= p.index {
		n.proposed = n.proposed[:len(n.proposed)-1]
	}
	n.proposed = append(n.proposed, p)
}

// acknowledge counts the applied entry e as an acknowledged write if this node proposed it. It
// discards all proposals up to e's index.
func (n *node) acknowledge(e *raft.Entry) {
	for len(n.proposed) > 0 && n.proposed[0].index <= e.Index {
		p := n.proposed[0]
		n.proposed = n.proposed[1:]
		if p.index == e.Index && p.term == e.Term {
			n.c.acknowledged = max(n.c.acknowledged, e.Index)
			n.c.acks++
		}
	}
}

// takeReads collects a Ready's read states and serves those whose index has been applied.
func (n *node) takeReads(rd *raft.Ready) {
	if len(rd.ReadStates) > 0 {
		n.pendingReads = append(n.pendingReads, rd.ReadStates...)
		n.serveReads()
	}
}

// serveReads serves the pending reads whose index has been applied and keeps the rest.
func (n *node) serveReads() {
	kept := n.pendingReads[:0]
	for _, r := range n.pendingReads {
		if n.app.applied < r.Index {
			kept = append(kept, r)
			continue
		}
		n.c.checkRead(n, r.RequestID)
	}
	n.pendingReads = kept
}

// send passes a message to the network.
func (n *node) send(m raft.Message) {
	n.c.checkSent(n, &m)
	n.c.transmit(n, m)
}

// checkTruncation counts a coverage point if the Ready truncates the node's log.
func (n *node) checkTruncation(rd *raft.Ready) {
	if len(rd.Entries) == 0 {
		return
	}
	if last, _ := n.disk.LastIndex(); rd.Entries[0].Index <= last {
		n.c.cover("log truncated")
	}
}
