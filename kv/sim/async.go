// The background jobs of asynchronous apply and asynchronous log writes. Time passes before each
// write, and again before the store learns of it. So a crash may find the disk with or without a
// write that the store still waits for.

package sim

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store"
)

// Switch says whether the stores of a run use an optimization.
type Switch uint8

// The positions of a switch.
const (
	Off Switch = iota
	On
	BySeed // four consecutive seeds have all combinations of the two switches
)

// switches returns which of the two optimizations the stores use.
func (c *Cluster) switches() (asyncApply, asyncLogWrites bool) {
	if m := c.meter; m != nil {
		return m.AsyncApply, m.AsyncLogWrites
	}
	on := func(s Switch, bit uint64) bool { return s == On || s == BySeed && c.seed&bit != 0 }
	return on(c.opts.AsyncApply, 1), on(c.opts.AsyncLogWrites, 2)
}

// writeJob carries out writes one after the other, and then reports an event.
type writeJob struct {
	p      *process
	disk   *disk
	writes []store.Effect // WriteLog or WriteData
	end    store.Event
}

func (p *process) apply(e store.Apply) error {
	p.c.cover("applied in the background")
	batches, err := e.Job.Batches()
	if err != nil {
		if !p.corrupted {
			p.c.fail("apply-order", "store %d: %v", p.id, err)
		}
		return err
	}
	j := &writeJob{p: p, disk: &p.data, end: store.Applied{}}
	for _, b := range batches {
		j.writes = append(j.writes, store.WriteData{Batch: b})
	}
	j.start()
	return nil
}

func (p *process) syncLog() {
	p.c.cover("log synced in the background")
	sync := store.WriteLog{Batch: new(raftlog.Batch), Durability: engine.Synced}
	j := &writeJob{p: p, disk: &p.log, writes: []store.Effect{sync}, end: store.LogSynced{}}
	j.start()
}

func (j *writeJob) start() {
	j.p.writeJobs++
	j.p.later(j.pause(), j)
}

// pause returns the time until the next step. Now and then it is long enough for an election.
func (j *writeJob) pause() time.Duration {
	c := j.p.c
	switch chance := c.draw(drawSync, j.disk.place, j.disk.writes, 1); {
	case c.meter != nil && len(j.writes) == 0:
		return 0
	case c.meter != nil:
		return c.meter.charge(j.writes[0])
	case c.faults && chance%100 == 0:
		return j.disk.latency(engine.Synced) + time.Duration(chance>>8%uint64(20*tick))
	}
	return j.disk.latency(engine.Synced)
}

func (j *writeJob) step() {
	p := j.p
	switch {
	case p.diskErr != nil || p.backgroundErr != nil:
	case j.disk == &p.data && p.postpone(j, p.heldFor(holdApply, 0)):
	case len(j.writes) == 0:
		p.writeJobs--
		p.receive(j.end)
	case !p.reachesCrashPoint(effectName(j.writes[0])):
		if p.backgroundErr = p.execute(j.writes[0]); p.backgroundErr != nil {
			p.turn()
			return
		}
		j.writes = j.writes[1:]
		p.later(j.pause(), j)
	}
}
