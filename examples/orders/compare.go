// The comparison: both designs side by side, under the same fault schedule.
//
// The "cluster" design uses one replicated database. The "units" design uses several isolated
// databases, called units. Its prober places a test order in each unit to find out which ones are
// working.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// phase is a part of the schedule.
type phase string

const (
	calm        phase = "no fault"
	lostReplies phase = "replies are lost"
	hang        phase = "a machine hangs"
	crash       phase = "a machine is killed"
	proberCut   phase = "the prober is cut off"
	growth      phase = "a machine is added"
	coldMove    phase = "a unit moves to cold storage"
)

// schedule lists the phase for each second.
var schedule = slices.Concat(
	repeat(calm, 3), repeat(lostReplies, 3), repeat(calm, 1), repeat(hang, 6), repeat(calm, 3),
	repeat(crash, 5), repeat(calm, 3),
	repeat(proberCut, 2), repeat(growth, 2), repeat(coldMove, 2),
)

func repeat(p phase, seconds int) []phase { return slices.Repeat([]phase{p}, seconds) }

// faults is a function that injects a phase's fault into a design's machines. The caller calls the
// returned end function when the phase is over.
type faults func(ctx context.Context, p phase) (end func() error, err error)

// noEnd is the end function for a phase that leaves nothing to undo.
func noEnd() error { return nil }

// design is one side of the comparison.
type design struct {
	service Service
	faults  faults
}

// comparison configures how the load runs.
type comparison struct {
	rate    int           // buyers per second
	timeout time.Duration // bounds one call
	// If lockstep is set, the run ignores the clock: each second of the schedule ends when all its
	// calls have returned, so the counts don't depend on the machine's speed.
	lockstep bool
	progress io.Writer
}

// run runs the schedule on both designs concurrently. outcomes[0] is for units, outcomes[1] for
// cluster.
func (c comparison) run(ctx context.Context, units, cluster design) (outcomes [2]outcome, _ error) {
	var errs [2]error
	var both sync.WaitGroup
	both.Go(func() { outcomes[0], errs[0] = c.runDesign(ctx, units, c.progress) })
	both.Go(func() { outcomes[1], errs[1] = c.runDesign(ctx, cluster, io.Discard) })
	both.Wait()
	return outcomes, errors.Join(errs[:]...)
}

// runDesign opens the accounts, runs the load against one design for the whole schedule, and
// returns the counts. It prints each new phase to progress.
func (c comparison) runDesign(ctx context.Context, d design, progress io.Writer) (outcome, error) {
	for account := range accountCount {
		if err := persist(ctx, func() error { return d.service.Open(ctx, account, openingBalance) }); err != nil {
			return outcome{}, err
		}
	}
	l := &load{
		service: d.service,
		timeout: c.timeout,
		rate:    c.rate,
		numbers: map[int]string{},
		seconds: make([]counts, len(schedule)),
	}

	var calls sync.WaitGroup
	defer calls.Wait()
	end := noEnd // ends the current phase
	for second, p := range schedule {
		phaseBegins := second == 0 || p != schedule[second-1]
		if phaseBegins {
			fmt.Fprintf(progress, "%2d s of %d: %s\n", second, len(schedule), p)
			err := cmp.Or(end(), ctx.Err())
			if err == nil {
				end, err = d.faults(ctx, p)
			}
			if err != nil {
				return outcome{}, err
			}
		}
		c.runSecond(ctx, l, second, &calls)
	}
	calls.Wait()
	if err := end(); err != nil {
		return outcome{}, err
	}
	return finalOutcome(ctx, l)
}

// finalOutcome completes the transfers still in flight between units and then computes the outcome.
func finalOutcome(ctx context.Context, l *load) (o outcome, err error) {
	err = persist(ctx, func() (err error) {
		if units, isUnits := l.service.(*Units); isUnits {
			if err := units.Relay(ctx); err != nil {
				return err
			}
		}
		o, err = l.outcome(ctx)
		return err
	})
	return o, err
}

// runSecond starts one second's calls in the given WaitGroup, spread evenly over that second. No
// call waits for another, because real buyers arrive independently.
func (c comparison) runSecond(ctx context.Context, l *load, second int, calls *sync.WaitGroup) {
	if units, isUnits := l.service.(*Units); isUnits {
		// Units run two background jobs per second. To cut off the prober, cancel its context,
		// which makes all its probes fail.
		probes, cut := context.WithCancel(ctx)
		if schedule[second] == proberCut {
			cut()
		}
		calls.Go(func() {
			defer cut()
			units.Probe(probes)
		})
		calls.Go(func() { _ = units.Relay(ctx) }) // on error, it is retried in the next second
	}

	began := time.Now()
	for i := range c.rate {
		buyer := second*c.rate + i
		lossy := schedule[second] == lostReplies
		calls.Go(func() { l.step(ctx, buyer, lossy) })
		if i == 0 { // one audit per second
			calls.Go(func() { l.audit(ctx, second) })
		}
		if !c.lockstep && ctx.Err() == nil {
			nextBuyer := time.Second * time.Duration(i+1) / time.Duration(c.rate)
			time.Sleep(time.Until(began.Add(nextBuyer)))
		}
	}
	if c.lockstep {
		calls.Wait()
	}
}

// persist retries f for up to a minute until it succeeds. It is used for the steps before and after
// the load.
func persist(ctx context.Context, f func() error) error {
	began := time.Now()
	for {
		err := f()
		if err == nil || ctx.Err() != nil || time.Since(began) > time.Minute {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}
