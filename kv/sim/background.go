// The timing of a store's background jobs. Anything else, including a crash, can happen between two
// steps of a job.

package sim

import (
	"strings"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// StartJob schedules a job's first step.
func (p *process) StartJob(j *simstore.Job) {
	switch e := j.Effect.(type) {
	case store.Apply:
		p.c.cover("applied in the background")
		p.startWrites(j, &p.data, store.WriteData{})
	case store.SyncLog:
		p.c.cover("log synced in the background")
		p.startWrites(j, &p.log, store.WriteLog{Durability: engine.Synced})
	case store.SyncData:
		p.c.counts.DataSyncs++
		p.later(p.data.latency(engine.Synced), &syncJob{p: p, work: j, covered: p.written()})
	case store.Install:
		p.startInstall(j, &e)
	case store.Discard:
		p.startDiscard(j)
	default:
		panic("sim: no timing for job " + simstore.Name(e))
	}
}

// later schedules a job's next step.
func (p *process) later(delay time.Duration, j job) {
	p.at(p.c.now+delay, event{kind: evJob, job: j})
}

// writeJob times the steps of an asynchronous apply or an asynchronous log write. Time passes
// before each write, and again before the store learns of the last one. So after a crash, a write
// the store was still waiting for may or may not be on disk.
type writeJob struct {
	p    *process
	work *simstore.Job
	disk *disk
	like store.Effect // for crash points and costs, each step counts as this effect
	done bool         // all writes are done; the next step just reports them to the store
}

func (p *process) startWrites(work *simstore.Job, d *disk, like store.Effect) {
	p.openJobs++
	j := &writeJob{p: p, work: work, disk: d, like: like}
	p.later(j.pause(), j)
}

// pause returns the time until the next step. Occasionally it is long enough for an election.
func (j *writeJob) pause() time.Duration {
	c := j.p.c
	if c.meter != nil {
		return c.meter.chargeJob(j)
	}
	// The trailing 1 makes this number differ from the one disk.latency draws.
	chance := c.draw(drawSync, j.disk.place, j.disk.writes, 1)
	pause := j.disk.latency(engine.Synced)
	if c.faults && chance.oneIn(100) {
		pause += chance.skip(8).upTo(20 * tick)
	}
	return pause
}

// step performs the next write, or reports the result after the last one. Alternatively, the job
// may be postponed or the process may crash.
func (j *writeJob) step() {
	p := j.p
	if p.Failing() {
		return
	}
	if j.disk == &p.data {
		held := p.heldFor(holdApply, noRegion)
		if p.postpone(j, held) {
			return
		}
	}
	if j.done {
		p.openJobs--
		j.work.Report()
		return
	}
	if p.reachesCrashPoint(simstore.Name(j.like)) {
		return
	}
	j.write()
	if j.work.Err != nil {
		j.work.Report()
		p.turn()
		return
	}
	p.later(j.pause(), j)
}

func (j *writeJob) write() {
	p := j.p
	defer p.logStates() // even if an invariant is violated
	j.done = j.work.Step()
}

// installJob decides when each batch of a snapshot installation is written.
type installJob struct {
	p       *process
	work    *simstore.Job
	header  *snapshot.Header
	batches uint64
}

// startInstall checks that the store may install a snapshot and schedules the first batch.
func (p *process) startInstall(work *simstore.Job, e *store.Install) {
	p.c.cover("snapshot accepted")
	p.c.logf(p, "installs %s at %v", e.File, e.Header.Position)
	r := p.replica(e.RegionID)
	if strings.HasPrefix(e.File, forgedName) {
		r.fail("snapshot", "installs forged snapshot %s", e.File)
	}
	hasCompleteData := r.exists && !r.installing
	if at := e.Header.Position.Index; hasCompleteData && r.applied >= at {
		r.fail("snapshot", "installs a snapshot at %d, but has applied %d", at, r.applied)
	}
	r.checkInstallsAlone(&e.Header.Region)

	// From now on the snapshot's keys belong to this replica, and their data is incomplete.
	r.installing = true
	r.dataRange = e.Header.Region.Range
	r.compactable = 0
	r.checkViewWithdrawn()
	p.checkData([]*replicaState{r})

	j := &installJob{p: p, work: work, header: &e.Header}
	p.later(j.pause(), j)
}

// pause returns how long the next batch takes. Occasionally it is long enough for an election.
func (j *installJob) pause() time.Duration {
	p := j.p
	j.batches++
	chance := p.c.draw(drawInstall, p.id, uint64(p.incarnation), j.batches)
	if p.c.faults && chance.oneIn(3) {
		return chance.skip(8).upTo(20 * tick)
	}
	return p.data.latency(engine.Synced)
}

func (j *installJob) step() {
	p := j.p
	held := p.heldFor(holdInstall, noRegion)
	if p.postpone(j, held) {
		return
	}
	if crashed := p.reachesCrashPoint("InstallStep"); crashed {
		return
	}
	if done := j.work.Step(); !done {
		p.later(j.pause(), j)
		return
	}
	if j.work.Err != nil {
		p.c.hashEvent(p, "install failed")
		p.installFailed = true
	} else {
		j.checkInstalled()
	}
	j.work.Report()
}

// checkInstalled checks a completed installation. From now on the data must match the model.
func (j *installJob) checkInstalled() {
	p := j.p
	p.c.counts.DataSyncs++
	p.c.cover("snapshot installed")
	p.loadData()
	r := p.replica(j.header.RegionID)
	if at := j.header.Position.Index; r.applied != at {
		r.fail("snapshot", "the data is at %d after installing a snapshot at %d", r.applied, at)
	}
	p.synced(p.written())
	p.c.hashEvent(p, "installed", r.id, r.applied)
}

// discardJob removes a snapshot file.
type discardJob struct {
	p    *process
	work *simstore.Job
}

// startDiscard lets the store remove the file now or later.
func (p *process) startDiscard(work *simstore.Job) {
	p.discards++
	p.openJobs++
	j := &discardJob{p: p, work: work}
	chance := p.c.draw(drawDiscard, p.id, uint64(p.incarnation), p.discards)
	mayBeLate := p.preempted && !p.c.livenessPhase
	if mayBeLate && chance.oneIn(2) {
		p.later(chance.skip(8).upTo(20*tick), j)
		return
	}
	j.step()
}

func (j *discardJob) step() {
	j.p.openJobs--
	j.work.Step()
	j.work.Report()
}

// syncJob is a data sync. Its only step is the sync's completion.
type syncJob struct {
	p       *process
	work    *simstore.Job
	covered written // what was written before the sync started
}

func (j *syncJob) step() {
	p := j.p
	held := p.heldFor(holdSync, noRegion)
	if p.postpone(j, held) {
		return
	}
	if crashed := p.reachesCrashPoint("SyncEnd"); crashed {
		return
	}
	j.work.Step()
	if j.work.Err != nil {
		j.work.Report()
		p.turn()
		return
	}
	p.c.cover("data synced")
	p.synced(j.covered)
	if crashed := p.reachesCrashPoint("DataSynced"); !crashed {
		j.work.Report()
	}
}
