// Run: distributes seeds to processes until all have run or time is up.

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
	// spanTime is how long a span should take: short enough for the run to stop promptly, but long
	// compared with process startup.
	spanTime           = 3 * time.Second
	firstSpan          = 8                // seeds per span while the rate is unknown
	maxSpan            = 5000             // maximum seeds per span
	minTimeout         = 30 * time.Second // minimum time limit for a process
	firstTimeout       = 2 * time.Minute  // the minimum while the rate is unknown
	slowness           = 10               // time limit, as a multiple of the expected time
	defaultMaxFailures = 5
	defaultJobs        = 2
)

// Span is the work for one process: a test's seeds First, First+1, ... Its time limit is
// Test.Timeout.
type Span struct {
	Test  course.Test
	First uint64
	Seeds uint64
}

// Failure is a seed that makes a test fail. Seed is 0 if the failure does not depend on the seed.
type Failure struct {
	Test   course.Test
	Seed   uint64
	Result grade.TestResult
}

// Options describe a run. Tests and RunSpan are required, as is one of Seeds and For.
type Options struct {
	Tests       []course.Test
	First       uint64        // the first seed; default 1
	Seeds       uint64        // per test; 0 means no limit
	For         time.Duration // start no spans after this long; 0 means no limit
	Jobs        int           // concurrent spans; default 2
	MaxFailures int           // give up on a test after this many failures; default 5

	RunSpan func(ctx context.Context, span Span) grade.TestResult // runs a span in its own process
	// Failed is called for each failure. Progress is called after each span. Calls do not overlap.
	// Either function may be nil.
	Failed   func(Failure)
	Progress func(Result)
}

// Result summarizes a run.
type Result struct {
	Done        uint64  // seeds run, across all tests
	Total       uint64  // seeds to run; 0 if unlimited
	Next        uint64  // the first seed not yet given to any test
	Survived    []Count // what happened in the passing runs, if the tests report it
	Failures    int
	GivenUp     []string // tests that the run gave up on
	Interrupted bool
	Took        time.Duration
}

// Count records how many times something happened.
type Count struct {
	What  string // "network partitions"
	Times int
}

// survived matches the line a test prints to report a count: "survived: 12 network partitions".
var survived = regexp.MustCompile(`(?m): survived: (\d+) (.+)$`)

// addCounts adds the counts in a test's output to r.Survived.
func (r *Result) addCounts(output string) {
	for _, match := range survived.FindAllStringSubmatch(output, -1) {
		times, _ := strconv.Atoi(match[1]) // the pattern matches only digits
		what := match[2]
		if i := slices.IndexFunc(r.Survived, func(c Count) bool { return c.What == what }); i >= 0 {
			r.Survived[i].Times += times
		} else {
			r.Survived = append(r.Survived, Count{what, times})
		}
	}
}

// Good reports whether all seeds ran and none failed.
func (r Result) Good() bool { return r.Failures == 0 && !r.Interrupted }

// Run runs the seeds. It returns when they have all run, opts.For has elapsed, it has given up on
// every test, or ctx is cancelled.
func Run(ctx context.Context, opts Options) Result {
	r := newRun(opts)
	// When ctx is cancelled, wake the workers waiting in take.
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

	mu      sync.Mutex // guards the fields below, and calls to Failed and Progress
	changed *sync.Cond // wakes workers waiting for a span
	tests   []*progress
	running int // running spans, across all tests
	result  Result
}

// progress is the state of a test.
type progress struct {
	test    course.Test
	next    uint64  // the first seed that has not been in a span
	end     uint64  // one past the last seed; 0 if unlimited
	queue   []Span  // spans to rerun before any new seeds; the last one runs first
	handed  uint64  // seeds handed out so far; the test with the fewest goes next
	rate    float64 // seeds per second; 0 if unknown
	running int     // running spans
	givenUp bool

	failures int
	// A suspect is a seed that failed in a multi-seed span and is waiting to be rerun before it is
	// reported. The map value is that span's result.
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

// take returns the test's next span.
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
		r.result.Done += span.Seeds - suspects // failSuspectsIn already added the suspects to Done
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

// failed handles a failed span. If the span has one seed, the failure is reported. A longer span is
// split and requeued to find the failing seed.
func (r *run) failed(p *progress, span Span, result grade.TestResult) {
	seeds := seedsOf(result, span)
	switch {
	case len(seeds) > 0 && span.Seeds > 1:
		// Several seeds may have failed. Rerun the first alone to get output for just that seed.
		// Rerun the seeds after it as one span.
		good := seeds[0] - span.First // the seeds before the first failure passed
		r.result.Done += good
		if good+1 < span.Seeds {
			p.queue = append(p.queue, Span{First: seeds[0] + 1, Seeds: span.Seeds - good - 1})
		}
		p.queue = append(p.queue, Span{First: seeds[0], Seeds: 1})
		for _, seed := range seeds {
			p.suspects[seed] = result
		}
	case span.Seeds > 1: // the output doesn't name a seed, so bisect the span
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

// failSuspectsIn is called for a span that passed. Any suspect in that span failed earlier but
// passed this time, so the test is nondeterministic. failSuspectsIn reports each such seed as a
// failure and returns how many there were.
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

// reportSuspects reports failures whose seeds were not rerun before the run ended.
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

// seedsOf returns the span's seeds that appear in a failed test's replay commands, sorted.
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
