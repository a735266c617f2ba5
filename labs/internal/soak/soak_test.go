// The tests run in virtual time, with fake tests in place of processes.

package soak

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// fakeTests simulates tests. Each seed takes ten milliseconds; some seeds fail, some crash the
// process, and some hang.
type fakeTests struct {
	named       []uint64 // seeds that fail and are named in a replay command
	crash, hang []uint64

	mu     sync.Mutex
	passed map[string]map[uint64]int // number of passes, by test and seed
	most   time.Duration             // the duration of the longest span
}

// runSpan implements Options.RunSpan. It stops at the first seed that doesn't pass.
func (fake *fakeTests) runSpan(ctx context.Context, span Span) grade.TestResult {
	begin := time.Now()
	defer func() {
		fake.mu.Lock()
		defer fake.mu.Unlock()
		fake.most = max(fake.most, time.Since(begin))
	}()
	for seed := span.First; seed < span.First+span.Seeds; seed++ {
		if !sleep(ctx, 10*time.Millisecond) {
			return grade.TestResult{Outcome: grade.NotRun}
		}
		switch {
		case slices.Contains(fake.named, seed):
			fake.count(span.Test, span.First, seed)
			command := fmt.Sprintf("go test ./x -count=1 -run '^%s$' -seed=%d", span.Test.Name, seed)
			return grade.TestResult{Outcome: grade.Failed, TestReplays: []string{command}}
		case slices.Contains(fake.crash, seed):
			return grade.TestResult{Outcome: grade.Crashed}
		case slices.Contains(fake.hang, seed):
			if !sleep(ctx, span.Test.Timeout()) {
				return grade.TestResult{Outcome: grade.NotRun}
			}
			return grade.TestResult{Outcome: grade.TimedOut}
		}
	}
	fake.count(span.Test, span.First, span.First+span.Seeds)
	return grade.TestResult{Outcome: grade.Passed}
}

// count records that the seeds in [first, end) passed.
func (fake *fakeTests) count(test course.Test, first, end uint64) {
	fake.mu.Lock()
	defer fake.mu.Unlock()
	if fake.passed == nil {
		fake.passed = map[string]map[uint64]int{}
	}
	if fake.passed[test.Name] == nil {
		fake.passed[test.Name] = map[uint64]int{}
	}
	for seed := first; seed < end; seed++ {
		fake.passed[test.Name][seed]++
	}
}

// sleep waits for d. It returns false if ctx is cancelled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

var two = []course.Test{{Name: "TestOne"}, {Name: "TestTwo"}}

// Two tests run 1000 seeds each, and six seeds go wrong in each test. Each of those six must be
// reported once, and every other seed must pass once.
func TestEverySeedRunsOnce(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		fake := &fakeTests{named: []uint64{7, 8, 700}, crash: []uint64{20, 1000}, hang: []uint64{333}}
		reported := map[string][]uint64{}
		var last Result
		result := Run(t.Context(), Options{
			Tests: two, Seeds: 1000, Jobs: 3, MaxFailures: 10, RunSpan: fake.runSpan,
			Failed: func(f Failure) { reported[f.Test.Name] = append(reported[f.Test.Name], f.Seed) },
			Progress: func(r Result) {
				assert.GreaterOrEqual(t, r.Done, last.Done)
				assert.Equal(t, uint64(2000), r.Total)
				last = r
			},
		})
		assert.Equal(t, uint64(2000), result.Done)
		assert.Equal(t, 12, result.Failures)
		assert.False(t, result.Good(), "the result is %+v", result)
		assert.False(t, result.Interrupted, "the result is %+v", result)
		assert.Nil(t, result.GivenUp)
		for _, test := range two {
			slices.Sort(reported[test.Name])
			assert.Equal(t, []uint64{7, 8, 20, 333, 700, 1000}, reported[test.Name], test.Name)
			for seed := uint64(1); seed <= 1000; seed++ {
				wantPasses := 1
				if slices.Contains(reported[test.Name], seed) {
					wantPasses = 0
				}
				assert.Equal(t, wantPasses, fake.passed[test.Name][seed], "%s, seed %d", test.Name, seed)
			}
		}
	})
}

func TestSpansTakeAFewSeconds(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		fake := &fakeTests{}
		result := Run(t.Context(), Options{Tests: two, First: 500, Seeds: 3000, RunSpan: fake.runSpan})
		assert.True(t, result.Good())
		assert.Equal(t, uint64(6000), result.Done)
		assert.LessOrEqual(t, fake.most, 2*spanTime)
		seeds := slices.Sorted(maps.Keys(fake.passed["TestOne"]))
		require.Equal(t, uint64(500), seeds[0])
		assert.Equal(t, uint64(3499), seeds[len(seeds)-1])
	})
}

func TestFailingTestIsGivenUp(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		fake := &fakeTests{named: []uint64{1, 2, 3, 4, 5}}
		result := Run(t.Context(), Options{Tests: two[:1], Seeds: 100, Jobs: 1, MaxFailures: 3, RunSpan: fake.runSpan})
		assert.Equal(t, 3, result.Failures)
		assert.Equal(t, uint64(3), result.Done)
		assert.Equal(t, []string{"TestOne"}, result.GivenUp)

		// If the outcome doesn't depend on the seed, Run gives up on each test after one failure.
		for _, outcome := range []grade.Outcome{grade.NotImplemented, grade.NotRun} { // a stub, or a full disk
			always := func(context.Context, Span) grade.TestResult { return grade.TestResult{Outcome: outcome} }
			result = Run(t.Context(), Options{Tests: two, Seeds: 100, Jobs: 1, RunSpan: always})
			assert.Equal(t, 2, result.Failures, outcome)
			assert.Zero(t, result.Done, outcome)
			assert.Len(t, result.GivenUp, 2, outcome)
		}
	})
}

func TestRunEndsAtItsTimeLimitOrWhenCancelled(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		fake := &fakeTests{}
		result := Run(t.Context(), Options{Tests: two, For: time.Minute, RunSpan: fake.runSpan})
		assert.True(t, result.Good(), "after a minute, the result is %+v", result)
		assert.GreaterOrEqual(t, result.Took, time.Minute)
		assert.LessOrEqual(t, result.Took, time.Minute+2*spanTime)
		assert.GreaterOrEqual(t, result.Done, uint64(10_000)) // two jobs at 100 seeds per second run 12,000

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		result = Run(ctx, Options{Tests: two, Seeds: 100_000, RunSpan: fake.runSpan})
		assert.False(t, result.Good(), "interrupted, the result is %+v", result)
		assert.True(t, result.Interrupted, "interrupted, the result is %+v", result)
		assert.Equal(t, 10*time.Second, result.Took)
		assert.NotZero(t, result.Done)
		assert.LessOrEqual(t, result.Failures, 0)
	})
}

// Seeds 25 and 30 fail in every run. Seed 70 fails only once, in a span containing all three seeds.
// Its report must therefore carry that span's message, and each of the other reports only its own.
func TestFailureIsReportedFromARunOfItsSeedAlone(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		hasFailed := map[uint64]bool{} // by seed
		runSpan := func(_ context.Context, span Span) grade.TestResult {
			time.Sleep(time.Duration(span.Seeds) * 10 * time.Millisecond)
			result := grade.TestResult{Outcome: grade.Passed}
			for _, bad := range []uint64{30, 25, 70} {
				inSpan := span.First <= bad && bad < span.First+span.Seeds
				passesNow := bad == 70 && hasFailed[bad]
				if !inSpan || passesNow {
					continue
				}
				hasFailed[bad] = true
				result.Outcome = grade.Failed
				result.Message += fmt.Sprintf("seed %d is bad;", bad)
				result.TestReplays = append(result.TestReplays, fmt.Sprintf("go test -seed=%d", bad))
			}
			return result
		}
		reported := map[uint64]string{}
		o := Options{
			Tests:   two[:1],
			Seeds:   100,
			Jobs:    1,
			RunSpan: runSpan,
			Failed:  func(f Failure) { reported[f.Seed] = f.Result.Message },
		}
		result := Run(t.Context(), o)
		all := "seed 30 is bad;seed 25 is bad;seed 70 is bad;"
		want := map[uint64]string{25: "seed 25 is bad;", 30: "seed 30 is bad;", 70: all}
		assert.Equal(t, want, reported)
		assert.Equal(t, 3, result.Failures)
		assert.Equal(t, uint64(100), result.Done)

		// The run ends after its first span, seeds 24 to 31. There is no time to rerun seeds 25 and
		// 30 on their own, but they must still be reported.
		clear(reported)
		o.Seeds = 0
		o.For = 10 * time.Millisecond // expires during the first span
		o.First = 24
		result = Run(t.Context(), o)
		assert.Equal(t, 2, result.Failures)
		assert.NotEmpty(t, reported[25])
		assert.False(t, result.Good())
	})
}
