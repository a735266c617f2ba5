// Effects of a turn, carried out one after the other. A crash may come between any two.

package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// crashPoint is a crash at the count-th effect or background step with a name.
type crashPoint struct {
	name   string // "WriteLog", "Chunk"; empty: any effect
	within bool   // in the middle of a write, instead of before the effect
	count  int    // 0: no crash
}

// effectName returns the name of an effect in crash points and event logs.
func effectName(e store.Effect) string { return strings.TrimPrefix(fmt.Sprintf("%T", e), "store.") }

// reachesCrashPoint reports whether the process crashes at the effect or background step with this
// name, which comes next.
func (p *process) reachesCrashPoint(name string) bool {
	if p.crashPoint.count == 0 || p.crashPoint.name != "" && p.crashPoint.name != name {
		return false
	}
	p.crashPoint.count--
	if p.crashPoint.count > 0 {
		return false
	}
	if p.crashPoint.within {
		p.c.cover("crash within a write")
		p.writeUnsynced()
	}
	p.c.cover("crash before " + name)
	p.writing = false
	p.crash()
	return true
}

// writeUnsynced leaves the next write on the disk without a sync, as a crash in the middle of it
// does.
func (p *process) writeUnsynced() {
	if p.next >= len(p.effects) {
		return
	}
	switch e := p.effects[p.next].(type) {
	case store.WriteLog:
		if p.raftLog.Write(e.Batch, engine.Buffered) == nil {
			p.checkLogs(engine.Buffered)
		}
	case store.WriteData:
		if p.engine.Write(e.Batch, engine.Buffered) == nil {
			p.checkWrite(e.Batch)
		}
	}
}

// resumeEffects continues after the time that an effect takes.
func (p *process) resumeEffects() {
	p.waited = true
	p.executeEffects()
	p.turn()
}

// executeEffects carries out effects until one of them takes time, or all are done.
func (p *process) executeEffects() {
	for p.next < len(p.effects) {
		e := p.effects[p.next]
		if !p.waited && p.crashPoint.count > 0 && p.reachesCrashPoint(effectName(e)) {
			return
		}
		if p.delayEffect(e) {
			return
		}
		p.writing = false
		if err := p.execute(e); err != nil {
			p.fail(err)
			return
		}
		if p.core == nil {
			return
		}
		p.next++
	}
	if p.delayEffect(nil) {
		return
	}
	p.core.Done(p.clock())
	p.busy = false
}

// delayEffect reports whether time must pass before an effect, or, if e is nil, before the end of
// the turn. It schedules resumeEffects.
func (p *process) delayEffect(e store.Effect) bool {
	if p.waited {
		p.waited = false
		return false
	}
	d := p.effectDuration(e)
	if d == 0 {
		return false
	}
	p.c.at(p.c.now+d, event{kind: evEffect, process: p, incarnation: p.incarnation})
	return true
}

// effectDuration returns how long an effect blocks the loop.
func (p *process) effectDuration(e store.Effect) time.Duration {
	if m := p.c.meter; m != nil {
		return m.charge(e)
	}
	switch e := e.(type) {
	case store.WriteLog:
		p.writing = true
		return p.log.latency(e.Durability)
	case store.WriteData:
		p.writing = true
		return p.data.latency(engine.Buffered)
	}
	if p.stallBefore != "" && e != nil && p.stallBefore == effectName(e) {
		p.stallBefore = ""
		return p.stallFor
	}
	return p.preemption()
}

// preemption returns how long the machine runs other processes. Messages that were sent arrive
// meanwhile, and readers use the views that were published.
func (p *process) preemption() time.Duration {
	if !p.preempted || p.c.livenessPhase {
		return 0
	}
	p.preemptions++
	chance := p.c.draw(drawPreempt, p.id, uint64(p.incarnation), p.preemptions)
	rest := chance >> 16
	switch {
	case chance%500 == 0:
		return time.Duration(rest % uint64(15*tick))
	case chance%10 == 0:
		return time.Duration(rest % uint64(tick/2))
	}
	return 0
}

// execute carries out one effect. An error is a failure of the disk.
func (p *process) execute(e store.Effect) error {
	defer p.logStates() // also if an invariant breaks
	if p.diskErr != nil {
		p.checkAfterFailure(e)
	}
	switch e := e.(type) {
	case store.Publish:
		p.publish(e.Views)
	case store.Send:
		for i := range e.Messages {
			p.checkSent(&e.Messages[i])
			p.c.network.transmit(p, new(e.Messages[i]))
		}
	case store.WriteLog:
		return p.writeLog(e)
	case store.WriteData:
		return p.writeData(e)
	case store.Checksum:
		return p.checksum(e)
	case store.Answer:
		return p.answer(e.Answers)
	case store.Apply:
		return p.apply(e)
	case store.SyncLog:
		p.syncLog()
	case store.SyncData:
		p.syncData(e)
	case store.Stream:
		p.c.cover("snapshot sent")
		p.stream(e)
	case store.Install:
		p.c.cover("snapshot accepted")
		p.install(e)
	case store.Discard:
		p.discard(e)
	case store.Stopped:
		p.stopped(e.Err)
	}
	return nil
}

// fail reports a failed disk to the store.
func (p *process) fail(err error) {
	p.c.cover("disk failed")
	p.c.hashEvent(p, "disk failed")
	if p.c.opts.LogEvents {
		p.c.logf(p, "disk failed: %v", err)
	}
	p.diskErr = err
	p.core.Fail(err)
	p.busy = false
}

func (p *process) writeLog(e store.WriteLog) error {
	p.c.counts.LogWrites++
	if e.Durability == engine.Synced {
		p.c.counts.LogSyncs++
		p.c.logDetail(p, "ends a sync of its raft log")
	}
	if err := p.raftLog.Write(e.Batch, e.Durability); err != nil {
		p.logFailed = true
		for _, r := range p.replicas {
			r.written = nil // a part of the batch may be on disk
		}
		return err
	}
	p.checkLogs(e.Durability)
	p.c.hashEvent(p, "log", uint64(e.Batch.Len()), uint64(e.Durability))
	return nil
}

// checkLogs checks all logs after a write.
func (p *process) checkLogs(how engine.Durability) {
	regions, err := p.raftLog.Regions()
	if err != nil {
		p.c.fail("disk", "store %d: regions of the log: %v", p.id, err)
	}
	for _, id := range regions {
		p.replica(id)
	}
	for _, r := range p.replicas {
		r.checkLog(how)
	}
}

func (p *process) writeData(e store.WriteData) error {
	p.c.counts.DataWrites++
	p.c.logDetail(p, "writes a batch of data")
	if err := p.engine.Write(e.Batch, engine.Buffered); err != nil {
		return err
	}
	p.checkWrite(e.Batch)
	return nil
}

// checksum computes the checksum of a consistency check. All replicas must get the same one.
func (p *process) checksum(e store.Checksum) error {
	data, err := p.engine.Snapshot()
	if err != nil {
		return err
	}
	defer data.Close()
	sum, err := replica.ChecksumOf(context.Background(), data, e.Range)
	if err != nil || p.corrupted {
		return err
	}
	r := p.replica(e.RegionID)
	switch entry := r.model().at(e.Index); {
	case entry == nil:
		r.fail("checksum", "computes the checksum at %d, which no store has applied", e.Index)
	case entry.reported == nil:
		entry.reported = &sum
	case *entry.reported != sum:
		r.fail("checksum", "the checksum at %d is %x, but another replica has %x", e.Index, sum, *entry.reported)
	default:
		p.c.cover("checksums compared")
	}
	return nil
}

// answer delivers answers. All reads are served from one engine snapshot.
func (p *process) answer(answers []replica.Answer) error {
	var snap engine.Snapshot
	defer func() {
		if snap != nil {
			snap.Close()
		}
	}()
	for i := range answers {
		ans := &answers[i]
		a := p.waiting[ans.ID]
		if a == nil {
			p.c.fail("one-answer", "store %d answers request %d (%v), which doesn't wait", p.id, ans.ID, ans.Err)
		}
		delete(p.waiting, ans.ID)
		p.checkAnswer(a, ans)
		if !a.reads || ans.Err != nil {
			p.unlatch(a)
			p.c.sendReply(a, reply{err: ans.Err, values: []uint32{a.old}, result: a.result})
			continue
		}
		if snap == nil {
			var err error
			if snap, err = p.engine.Snapshot(); err != nil {
				return err
			}
		}
		a.term = ans.Term
		if a.term == 0 {
			p.c.cover("follower read")
		}
		p.checkFresh(a)
		p.afterRead(a, p.serve(snap, a))
	}
	return nil
}

// stopping reports whether the store stops with the current turn, so it receives no more events.
func (p *process) stopping() bool {
	_, stopped := p.effects[len(p.effects)-1].(store.Stopped)
	return stopped
}

// stopped ends the process after the store has stopped.
func (p *process) stopped(err error) {
	c := p.c
	for id, a := range p.waiting {
		if !a.atServer && !p.inInbox(id) {
			c.fail("one-answer", "store %d stops without an answer to %s", p.id, c.describeCall(a))
		}
	}
	if err != nil && p.diskErr == nil && !p.installFailed && !p.corrupted {
		c.fail("stop", "store %d stops by itself: %v", p.id, err)
	}
	p.checkSnapshotsClosed()
	if err == nil {
		c.cover("stopped")
		_ = p.engine.Write(new(engine.Batch), engine.Synced)
	}
	c.hashEvent(p, "stopped")
	p.end()
	c.restartLater(p)
}

// checkSnapshotsClosed checks that the store keeps no engine snapshot that it doesn't need.
func (p *process) checkSnapshotsClosed() {
	if n := p.snapshotsInUse(); p.engine.open != n {
		p.c.fail("snapshots-closed", "store %d has %d open snapshots of its data, but needs %d", p.id, p.engine.open, n)
	}
}

// inInbox reports whether a request is still in the inbox. If the store stops, the server answers
// such a request.
func (p *process) inInbox(id uint64) bool {
	for _, e := range p.inbox {
		if request, _, _ := store.RequestOf(e); request == id {
			return true
		}
	}
	return false
}
