// How commands wait in a measurement. Other runs reject a command that can't proceed, which is
// enough for their checks. But a rejection costs a round trip and a backoff, which a real server
// avoids.

package sim

import (
	"cmp"
	"time"

	"tinykv/kv/txn/lockwait"
)

// Durations from packages server and client, which the simulator can't import.
const (
	briefWait      = 150 * time.Millisecond
	minLockBackoff = 2 * time.Millisecond
	maxLockBackoff = 500 * time.Millisecond
)

// lockBackoff returns how long a client sleeps after encountering a live transaction's lock.
func (t *transactor) lockBackoff(attempt int) time.Duration {
	full := min(minLockBackoff<<min(attempt, 10), maxLockBackoff) // the cap of 10 prevents overflow
	return full/2 + t.upTo(full/2)
}

// runAgain reruns a command from the beginning as the next simulation step.
func (p *process) runAgain(a *attempt) {
	p.later(0, oneStep(func() { p.c.receiveRequest(a) }))
}

// retryBlocked reruns the commands waiting for latches, in arrival order.
func (p *process) retryBlocked() {
	for _, a := range p.blocked {
		p.runAgain(a)
	}
	p.blocked = nil
}

// waitBriefly lets a command that has encountered a lock wait for its release, and reports whether
// the command is waiting. Package lockwait makes that decision.
func (p *process) waitBriefly(a *attempt) bool {
	m := p.c.meter
	if m == nil || !m.BriefLockWaits || a.call.command == nil {
		return false
	}
	result, _ := a.result.(commandResult)
	locked := a.call.command.Awaits(result.value)
	if locked == nil {
		return false
	}
	a.waitsUntil = cmp.Or(a.waitsUntil, p.c.now+briefWait)
	if p.c.now >= a.waitsUntil {
		return false
	}

	if p.lockWaits == nil {
		p.lockWaits = lockwait.NewTable()
	}
	var request lockwait.Request
	ended := false
	end := oneStep(func() {
		if !ended {
			ended = true
			p.lockWaits.Leave(&request)
			p.c.receiveRequest(a)
		}
	})
	request.Wake = func() { p.later(0, end) }
	p.later(a.waitsUntil-p.c.now, end)
	p.lockWaits.Watch(&request, locked.Key)
	p.unlatch(a)
	m.note(p.id, "waits")
	return true
}

// wakeWatchers wakes the commands waiting for the locks that a write has released.
func (p *process) wakeWatchers(a *attempt) {
	if p.lockWaits != nil && a.batch != nil {
		p.lockWaits.Written(a.batch, a.call.command.Access.StartTS)
	}
}
