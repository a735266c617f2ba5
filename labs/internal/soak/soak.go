// Run: distributes the seeds to processes until all have run, or the time is over.

package soak

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

const (
	// spanTime is how long a span should take: short enough that the run can stop soon, and long
	// compared with the start of a process.
	spanTime           = 3 * time.Second
	firstSpan          = 8                // seeds in a span, while the speed is not known
	maxSpan            = 5000             // the most seeds in a span
	minTimeout         = 30 * time.Second // minimum time limit of a process
	firstTimeout       = 2 * time.Minute  // minimum while the speed is not known
	slowness           = 10               // time limit, as a multiple of the expected time
	defaultMaxFailures = 5
	defaultJobs        = 2
)

// Span is the work of one process: the seeds First, First+1, ... of a test. Test.Timeout is its
// time limit.
type Span struct {
	Test  course.Test
	First uint64
	Seeds uint64
}

// Failure is a seed with which a test fails. Seed is 0 if the failure does not depend on it.
type Failure struct {
	Test   course.Test
	Seed   uint64
	Result grade.TestResult
}

// Options describe a run. The fields Tests and RunSpan are required, and one of Seeds and For.
type Options struct {
	Tests       []course.Test
	First       uint64        // the first seed; default 1
	Seeds       uint64        // for each test; 0: no limit
	For         time.Duration // begin no span after this time; 0: no limit
	Jobs        int           // spans at a time; default 2
	MaxFailures int           // a test is given up after so many failures; default 5

	RunSpan func(ctx context.Context, span Span) grade.TestResult // runs a span in a process of its own
	// Failed is called with each failure. Progress is called after each span. Calls do not overlap.
	// Both functions may be nil.
	Failed   func(Failure)
	Progress func(Result)
}

// Result summarizes a run.
type Result struct {
	Done        uint64  // seeds that have run, of all tests
	Total       uint64  // seeds to run; 0 without a limit
	Next        uint64  // the first seed that no test has got
	Survived    []Count // what has happened in the runs that passed, if the tests say so
	Failures    int
	GivenUp     []string // tests that were given up
	Interrupted bool
	Took        time.Duration
}

// Count says how often something has happened.
type Count struct {
	What  string // "network partitions"
	Times int
}

// survived matches the line with which a test reports a count: "survived: 12 network partitions".
var survived = regexp.MustCompile(`(?m): survived: (\d+) (.+)$`)

// addCounts adds the counts in the output of a test to r.Survived.
func (r *Result) addCounts(output string) {
	for _, match := range survived.FindAllStringSubmatch(output, -1) {
		times, _ := strconv.Atoi(match[1]) // the pattern admits only digits
		what := match[2]
		if i := slices.IndexFunc(r.Survived, func(c Count) bool { return c.What == what }); i >= 0 {
			r.Survived[i].Times += times
		} else {
			r.Survived = append(r.Survived, Count{what, times})
		}
	}
}

// Good reports whether all seeds have run, and none failed.
func (r Result) Good() bool { return r.Failures == 0 && !r.Interrupted }

// Run runs the seeds. It returns when all have run, the time opts.For has passed, every test is
// given up, or ctx is cancelled.
func Run(ctx context.Context, opts Options) Result {
	r := newRun(opts)
	// When ctx is cancelled, wake the workers that wait in take.
	stopWaking := context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.changed.Broadcast()
	})
	defer stopWaking()

	var workers sync.WaitGroup
	for range cmp.Or(opts.Jobs, defaultJobs) {
		workers.Go(func() {
			for {
				span, ok := r.take(ctx)
				if !ok {
					return
				}
				begin := time.Now()
				result := opts.RunSpan(ctx, span)
				r.finish(ctx, span, result, time.Since(begin))
			}
		})
	}
	workers.Wait()
	r.reportSuspects()
	for _, p := range r.tests {
		r.result.Next = max(r.result.Next, p.next)
	}
	r.result.Interrupted = ctx.Err() != nil
	r.result.Took = time.Since(r.began)
	return r.result
}

// run is the state of Run.
type run struct {
	opts  Options
	began time.Time

	mu      sync.Mutex // guards the fields below, and calls of Failed and Progress
	changed *sync.Cond // wakes the workers that wait for a span
	tests   []*progress
	running int // counts the running spans of all tests
	result  Result
}

// progress is the state of a test.
type progress struct {
	test    course.Test
	next    uint64  // the first seed that has not been in a span
	end     uint64  // the seed after the last; 0 without a limit
	queue   []Span  // spans to run again, before any new seeds; the last one runs first
	handed  uint64  // seeds in spans so far: the test with the fewest is next
	rate    float64 // seeds per second; 0 if unknown
	running int     // running spans
	givenUp bool

	failures int
	// A suspect is a seed that has failed in a span of several seeds, and that waits to run again
	// before it is reported. The value is the result of that span.
	suspects map[uint64]grade.TestResult
}

func newRun(opts Options) *run {
	r := &run{opts: opts, began: time.Now()}
	r.changed = sync.NewCond(&r.mu)
	r.opts.MaxFailures = cmp.Or(opts.MaxFailures, defaultMaxFailures)
	r.opts.First = cmp.Or(opts.First, 1)
	for _, t := range opts.Tests {
		p := &progress{test: t, next: r.opts.First, suspects: map[uint64]grade.TestResult{}}
		if opts.Seeds > 0 {
			p.end = p.next + opts.Seeds
		}
		r.tests = append(r.tests, p)
	}
	r.result.Total = opts.Seeds * uint64(len(opts.Tests))
	return r
}

// take waits for the next span. It returns false when there are no more.
func (r *run) take(ctx context.Context) (Span, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		over := r.opts.For > 0 && time.Since(r.began) >= r.opts.For
		if ctx.Err() != nil || over {
			return Span{}, false
		}

		// Choose the test that has had the fewest seeds, so that all tests advance together.
		var best *progress
		for _, p := range r.tests {
			if p.hasWork() && (best == nil || p.handed < best.handed) {
				best = p
			}
		}
		if best != nil {
			r.running++
			best.running++
			return best.take(), true
		}
		if r.running == 0 {
			r.changed.Broadcast()
			return Span{}, false
		}
		r.changed.Wait() // a running span may return seeds to the queue
	}
}

// hasWork reports whether the test has a span to hand out.
func (p *progress) hasWork() bool {
	hasNewSeeds := p.end == 0 || p.next < p.end
	return !p.givenUp && (len(p.queue) > 0 || hasNewSeeds)
}

// take returns the next span of the test.
func (p *progress) take() Span {
	span := Span{First: p.next}
	if n := len(p.queue); n > 0 {
		span = p.queue[n-1]
		p.queue = p.queue[:n-1]
	} else {
		span.Seeds = firstSpan
		if p.rate > 0 {
			seedsInSpanTime := p.rate * spanTime.Seconds()
			span.Seeds = uint64(min(max(seedsInSpanTime, 1), maxSpan))
		}
		if p.end > 0 {
			span.Seeds = min(span.Seeds, p.end-p.next)
		}
		p.next += span.Seeds
		p.handed += span.Seeds
	}

	span.Test = p.test
	limit := firstTimeout
	if p.rate > 0 {
		limitSeconds := slowness * float64(span.Seeds) / p.rate
		limit = max(minTimeout, time.Duration(limitSeconds*float64(time.Second)))
	}
	span.Test.TimeoutSeconds = int(limit / time.Second)
	return span
}

// finish processes the result of a span.
func (r *run) finish(ctx context.Context, span Span, result grade.TestResult, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.changed.Broadcast()
	r.running--
	i := slices.IndexFunc(r.tests, func(p *progress) bool { return p.test.Name == span.Test.Name })
	p := r.tests[i]
	p.running--
	interrupted := result.Outcome == grade.NotRun && ctx.Err() != nil
	if p.givenUp || interrupted {
		return
	}

	switch result.Outcome {
	case grade.Passed:
		r.result.addCounts(result.Output)
		suspects := r.failSuspectsIn(p, span)
		r.result.Done += span.Seeds - suspects // failSuspectsIn has added the suspects to Done
		if suspects == 0 {
			p.rate = float64(span.Seeds) / took.Seconds()
		}
	case grade.NotImplemented, grade.NotBuilt, grade.NeverBegan, grade.NotRun:
		// These outcomes don't depend on the seed.
		r.fail(Failure{Test: p.test, Result: result})
		p.giveUp(&r.result)
	default:
		r.failed(p, span, result)
	}
	if r.opts.Progress != nil {
		r.result.Took = time.Since(r.began)
		r.opts.Progress(r.result)
	}
}

// failed handles a span that has failed. If the span has one seed, the failure is reported. A
// longer span is split and queued again, to find the failing seed.
func (r *run) failed(p *progress, span Span, result grade.TestResult) {
	seeds := seedsOf(result, span)
	switch {
	case len(seeds) > 0 && span.Seeds > 1:
		// Several seeds may have failed. The first runs again alone, to get output for this seed
		// only. The seeds after it run again as one span.
		good := seeds[0] - span.First // the seeds before the first failure have passed
		r.result.Done += good
		if good+1 < span.Seeds {
			p.queue = append(p.queue, Span{First: seeds[0] + 1, Seeds: span.Seeds - good - 1})
		}
		p.queue = append(p.queue, Span{First: seeds[0], Seeds: 1})
		for _, seed := range seeds {
			p.suspects[seed] = result
		}
	case span.Seeds > 1: // the output names no seed, so bisect the span
		half := span.Seeds / 2
		p.queue = append(p.queue,
			Span{First: span.First + half, Seeds: span.Seeds - half}, Span{First: span.First, Seeds: half})
	default:
		r.failedWith(p, span.First, result)
	}
}

// failedWith processes the failure of a single seed.
func (r *run) failedWith(p *progress, seed uint64, result grade.TestResult) {
	delete(p.suspects, seed)
	p.failures++
	r.result.Done++
	r.fail(Failure{Test: p.test, Seed: seed, Result: result})
	// A test whose seeds have all run doesn't count as given up.
	isUnfinished := p.hasWork() || p.running > 0
	if p.failures >= r.opts.MaxFailures && isUnfinished {
		p.giveUp(&r.result)
	}
}

// failSuspectsIn is called for a span that has passed. A suspect in that span has failed earlier
// and passed now, so the test is not deterministic. failSuspectsIn reports each such seed as a
// failure, and returns their number.
func (r *run) failSuspectsIn(p *progress, span Span) uint64 {
	var again []uint64
	for seed := range p.suspects {
		if seed >= span.First && seed-span.First < span.Seeds {
			again = append(again, seed)
		}
	}
	slices.Sort(again)
	for _, seed := range again {
		r.failedWith(p, seed, p.suspects[seed])
	}
	return uint64(len(again))
}

// reportSuspects reports failures whose seeds did not run again before the end.
func (r *run) reportSuspects() {
	for _, p := range r.tests {
		for _, seed := range slices.Sorted(maps.Keys(p.suspects)) {
			if !p.givenUp {
				r.failedWith(p, seed, p.suspects[seed])
			}
		}
	}
}

func (r *run) fail(f Failure) {
	r.result.Failures++
	if r.opts.Failed != nil {
		r.opts.Failed(f)
	}
}

func (p *progress) giveUp(result *Result) {
	p.givenUp = true
	if !slices.Contains(result.GivenUp, p.test.Name) {
		result.GivenUp = append(result.GivenUp, p.test.Name)
	}
}

// seedFlag matches a seed in a command: "-seed=7", "-seed 7" or "SEED=7".
var seedFlag = regexp.MustCompile(`(?:-seed[= ]|SEED=)(\d+)`)

// seedsOf returns the seeds of the span in the replay commands of a failed test, sorted.
func seedsOf(result grade.TestResult, span Span) []uint64 {
	var seeds []uint64
	for _, command := range result.TestReplays {
		m := seedFlag.FindStringSubmatch(command)
		if m == nil {
			continue
		}
		seed, err := strconv.ParseUint(m[1], 10, 64)
		inSpan := seed >= span.First && seed-span.First < span.Seeds
		if err == nil && inSpan {
			seeds = append(seeds, seed)
		}
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}
