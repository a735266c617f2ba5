// Recording and replaying a run's decisions.

package sim

import (
	"fmt"
	"time"

	"tinykv/internal/simkit"
)

// recorder records and replays decisions.
type recorder struct {
	recording bool
	replaying bool // decisions come from the list field
	decisions []Decision
	causes    []string // the faults and requests, as sentences for Result.Causes
	logged    int      // number of event log lines that belong to earlier decisions

	list      []Decision    // still to be replayed
	replayEnd time.Duration // when the replay is considered complete
	skipped   int           // counts the replayed decisions that didn't apply
}

// record records a decision before it is carried out.
func (c *Cluster) record(d Decision) {
	if !c.recording {
		return
	}
	c.recordLog()
	c.decisions = append(c.decisions, d)
	if c.opts.LogEvents && isCause(d) {
		c.causes = append(c.causes, fmt.Sprintf("%.3f %s", ticks(d.At), c.sentence(&d)))
	}
	hasOwnLine := d.Verb == VerbCall || d.Verb == VerbStart // sendRequest and start log these
	if c.opts.LogEvents && !hasOwnLine {
		c.logf(nil, "! %s", c.sentence(&d))
		c.logged = len(c.eventLog)
	}
}

// recordLog assigns new event log lines to the last decision.
func (c *Cluster) recordLog() {
	if len(c.decisions) > 0 {
		last := &c.decisions[len(c.decisions)-1]
		last.Log = append(last.Log, c.eventLog[c.logged:]...)
	}
	c.logged = len(c.eventLog)
}

// quietTicks is the time from the last decision until a replay is complete.
const quietTicks = 100

// Replay carries out decisions in a new cluster with the same seed. If the code has not changed,
// the run is identical. Decisions that no longer apply are skipped. If the decisions include
// VerbLiveness, clients make more calls after those in the trace; otherwise only the invariants up
// to the end of the trace are checked.
func Replay(seed uint64, decisions []Decision, opts Options) Result {
	opts.Record = opts.Record || opts.LogEvents
	return newCluster(seed, opts).replay(decisions)
}

// replay schedules each decision at its recorded time and runs the cluster.
func (c *Cluster) replay(decisions []Decision) Result {
	c.replaying = true
	c.list = decisions
	for i := range decisions {
		c.at(decisions[i].At, event{kind: evDecision})
	}
	return c.catch(c.replayList)
}

// replayList replays the whole list and continues to the end of the run.
func (c *Cluster) replayList() {
	var last time.Duration
	if n := len(c.list); n > 0 {
		last = c.list[n-1].At
	}
	c.replayEnd = last + quietTicks*tick
	c.at(c.replayEnd, event{kind: evReplayed})
	for !c.livenessPhase {
		c.step()
		if c.now > c.replayEnd {
			c.checkEnd()
			return
		}
	}
	c.checkLiveness()
	c.converge()
}

// replayNext carries out the next decision in the list.
func (c *Cluster) replayNext() {
	d := c.list[0]
	c.list = c.list[1:]
	d.Log = nil
	if !c.do(d) {
		c.skipped++
	}
}

// logf adds a line to the event log, attributed to store p if p is not nil.
func (c *Cluster) logf(p *process, format string, args ...any) {
	if !c.opts.LogEvents {
		return
	}
	text := fmt.Sprintf(format, args...)
	if p != nil {
		text = fmt.Sprintf("s%d %s", p.id, text)
	}
	c.eventLog = append(c.eventLog, fmt.Sprintf("%9.3f  %s", ticks(c.now), text))
}

// ticks converts a duration to a number of ticks.
func ticks(d time.Duration) float64 { return float64(d) / float64(tick) }

// hashEvent adds an event to the run's hash and the event log.
func (c *Cluster) hashEvent(p *process, what string, values ...uint64) {
	c.hash = simkit.Mix(c.hash, uint64(c.now))
	if p != nil {
		c.hash = simkit.Mix(c.hash, p.id)
	}
	c.hash = simkit.MixBytes(c.hash, what)
	c.hash = simkit.Mix(c.hash, values...)
	if c.opts.LogEvents && p != nil {
		c.logf(p, "%s %v", what, values)
	}
}
