// The process as its store's environment (simstore.Environment): what the simulator does and checks
// after the store takes a step.

package sim

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// Send checks a message and hands it to the network.
func (p *process) Send(m *replica.Message) {
	p.checkSent(m)
	copied := *m
	p.c.network.transmit(p, &copied)
}

// DiskFailed records the failure.
func (p *process) DiskFailed(err error) {
	p.c.cover("disk failed")
	p.c.hashEvent(p, "disk failed")
	p.c.logf(p, "disk failed: %v", err)
}

// WroteLog checks the logs after a write.
func (p *process) WroteLog(w store.WriteLog, err error) {
	p.c.counts.LogWrites++
	if w.Durability == engine.Synced {
		p.c.counts.LogSyncs++
		p.c.logDetail(p, "finishes syncing its raft log")
	}
	if err != nil {
		p.logFailed = true
		for _, r := range p.replicas {
			r.written = nil // part of the batch may be on disk
		}
		return
	}
	p.checkLogs(w.Durability)
	p.c.checkCopies()
	p.c.hashEvent(p, "log", uint64(w.Batch.Len()), uint64(w.Durability))
}

// WroteData checks the data after a write. An installation is checked when it completes.
func (p *process) WroteData(b *engine.Batch, job *simstore.Job) {
	p.c.counts.DataWrites++
	if job != nil && simstore.Is[store.Install](job.Effect) {
		return
	}
	if job != nil && p.c.meter != nil {
		p.threads.applyKeys = clientKeys(b)
	}
	p.c.logDetail(p, "writes a batch of data")
	p.checkWrite(b)
	p.c.checkCopies()
}

// Checksum checks that all replicas get the same result in a consistency check.
func (p *process) Checksum(e store.Checksum, sum uint64) {
	if p.corrupted {
		return
	}
	r := p.replica(e.RegionID)
	if r.history().At(e.Index) == nil {
		r.fail("checksum", "computes the checksum at %d, which no store has applied", e.Index)
	}
	at := position{region: e.RegionID, index: e.Index}
	first, computed := p.c.model.checksums[at]
	if !computed {
		p.c.model.checksums[at] = sum
		return
	}
	if sum != first {
		r.fail("checksum", "the checksum at %d is %x, but another replica has %x", e.Index, sum, first)
	}
	p.c.cover("checksums compared")
}

// Answer checks an answer, then replies to the client or continues processing its request.
func (p *process) Answer(ans *replica.Answer, data engine.Snapshot) {
	a := p.waiting[ans.ID]
	if a == nil {
		p.c.fail("one-answer", "store %d answers request %d (%v), which isn't waiting", p.id, ans.ID, ans.Err)
	}
	delete(p.waiting, ans.ID)
	p.checkAnswer(a, ans)

	// An error or the answer to a write completes the request.
	if !a.reads || ans.Err != nil {
		if ans.Err == nil {
			p.wakeWatchers(a)
		}
		p.unlatch(a)
		p.c.sendReply(a, reply{err: ans.Err, values: []uint32{a.old}, result: a.result})
		return
	}

	// The store has allowed a read. Read the keys from this answer's engine snapshot.
	a.term = ans.Term
	if a.term == 0 { // only a leader's answer has a term
		p.c.cover("follower read")
	}
	p.checkFresh(a)
	p.afterRead(a, p.serve(data, a))
}

// Stopped terminates the process after the store has stopped.
func (p *process) Stopped(err error) {
	c := p.c
	for id, a := range p.waiting {
		if !a.atServer && !p.inInbox(id) {
			c.fail("one-answer", "store %d stops without answering %s", p.id, c.describeCall(a))
		}
	}
	hasReason := p.Failed() || p.installFailed || p.corrupted
	if err != nil && !hasReason {
		c.fail("stop", "store %d stops on its own: %v", p.id, err)
	}
	p.checkSnapshotsClosed()
	if err == nil {
		c.cover("stopped")
		_ = p.Data.Write(new(engine.Batch), engine.Synced) // a clean stop syncs the data
	}
	c.hashEvent(p, "stopped")
	p.end()
	c.restartLater(p)
}

// checkSnapshotsClosed checks that the store isn't holding any unneeded engine snapshots.
func (p *process) checkSnapshotsClosed() {
	if n := p.snapshotsInUse(); p.Data.OpenSnapshots != n {
		p.c.fail("snapshots-closed", "store %d has %d open snapshots of its data, but needs %d",
			p.id, p.Data.OpenSnapshots, n)
	}
}

// inInbox reports whether a request is still in the inbox. If the store stops, the server answers
// such requests.
func (p *process) inInbox(id uint64) bool {
	for _, e := range p.Inbox {
		if request, _, _ := store.RequestOf(e); request == id {
			return true
		}
	}
	return false
}
