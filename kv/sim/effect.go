// The timing of a store's effects. Each turn of the store's loop returns a list of effects, such as
// writes and messages. This file decides how long each effect takes and whether the process crashes
// before it.

package sim

import (
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// crashPoint is a planned crash. It happens at the count-th upcoming effect or background step with
// the given name.
type crashPoint struct {
	name   string // "WriteLog", "Chunk"; empty means any effect
	within bool   // in the middle of a write rather than before the effect
	count  int    // 0 means no crash
}

// reachesCrashPoint is called before an effect or background step with the given name. It counts
// the step towards the planned crash. If the crash is due, it crashes the process and returns true.
func (p *process) reachesCrashPoint(name string) bool {
	matches := p.crashPoint.name == "" || p.crashPoint.name == name
	if p.crashPoint.count == 0 || !matches {
		return false
	}
	p.crashPoint.count--
	if p.crashPoint.count > 0 {
		return false
	}
	if p.crashPoint.within {
		p.c.cover("crash within a write")
		p.TearWrite()
	}
	p.c.cover("crash before " + name)
	p.writing = false
	p.crash()
	return true
}

// resumeEffects continues once an effect's duration has elapsed.
func (p *process) resumeEffects() {
	p.waited = true
	p.stepEffects()
	p.turn()
}

// stepEffects has the store carry out effects until one of them takes time or the turn ends.
func (p *process) stepEffects() {
	for len(p.Effects) > 0 {
		e := p.Effects[0]
		// A delayed effect was already counted towards the crash point before its delay.
		if !p.waited && p.crashPoint.count > 0 {
			if crashed := p.reachesCrashPoint(simstore.Name(e)); crashed {
				return
			}
		}
		if delayed := p.delayEffect(e); delayed {
			return
		}
		p.writing = false
		p.stepEffect(e)
	}
	if !p.InTurn() {
		return // a disk failure or a stop ended the turn
	}
	if delayed := p.delayEffect(nil); !delayed { // nil stands for the end of the turn
		p.EndTurn()
	}
}

func (p *process) stepEffect(e store.Effect) {
	defer p.logStates() // even if an invariant is violated
	if p.Failed() {
		p.checkAfterFailure(e)
	}
	p.Step()
	if m := p.c.meter; m != nil {
		m.carriedOut(p, e)
	}
}

// delayEffect reports whether time must pass before an effect or, if e is nil, before the end of
// the turn. If so, it schedules resumeEffects, and the next call returns false because the time has
// passed.
func (p *process) delayEffect(e store.Effect) bool {
	if p.waited {
		p.waited = false
		return false
	}
	d := p.effectDuration(e)
	if d == 0 {
		return false
	}
	p.at(p.c.now+d, event{kind: evEffect})
	return true
}

// effectDuration returns how long an effect blocks the loop.
func (p *process) effectDuration(e store.Effect) time.Duration {
	if m := p.c.meter; m != nil {
		return m.chargeLoop(p, e)
	}
	switch e := e.(type) {
	case store.WriteLog:
		p.writing = true
		return p.log.latency(e.Durability)
	case store.WriteData:
		p.writing = true
		return p.data.latency(engine.Buffered)
	}
	stallPlanned := p.stallBefore != ""
	if stallPlanned && e != nil && p.stallBefore == simstore.Name(e) {
		p.stallBefore = ""
		return p.stallFor
	}
	return p.preemption()
}

// preemption returns how long the machine spends running other processes. Meanwhile, messages
// already sent arrive, and readers use the views already published.
func (p *process) preemption() time.Duration {
	if !p.preempted || p.c.livenessPhase {
		return 0
	}
	p.preemptions++
	chance := p.c.draw(drawPreempt, p.id, uint64(p.incarnation), p.preemptions)
	rest := chance.skip(16)
	switch {
	case chance.oneIn(500):
		return rest.upTo(15 * tick)
	case chance.oneIn(10):
		return rest.upTo(tick / 2)
	}
	return 0
}
