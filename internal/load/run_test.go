package load

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

// runVirtual runs a load in virtual time. An operation that starts at a given time takes as long as
// took says.
func runVirtual(t *testing.T, p Pattern, took func(client int, at time.Duration) time.Duration) (r Result) {
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		var err error
		r, err = p.Run(t.Context(), 1, func(ctx context.Context, client, _ int) error {
			sleep(ctx, took(client, time.Since(began)))
			return ctx.Err()
		})
		require.NoError(t, err)
	})
	return r
}

func tenMillis(int, time.Duration) time.Duration { return 10 * time.Millisecond }

// An operation takes nearly as long as the run, and each client's first operation is even slower.
func TestShortRunMeasuresTheSteadyThroughput(t *testing.T) {
	r := runVirtual(t, Pattern{Clients: 4, Duration: time.Second}, func(client int, at time.Duration) time.Duration {
		if at == 0 {
			return time.Duration(client)*time.Second + 800*time.Millisecond
		}
		return 800 * time.Millisecond
	})
	assert.InDelta(t, 4/0.8, r.Throughput, 0.001)
}

func TestPauseLowersTheThroughputAndNotTheLatency(t *testing.T) {
	r := runVirtual(t, Pattern{Clients: 1, Think: 20 * time.Millisecond, Duration: 10 * time.Second}, tenMillis)
	assert.InEpsilon(t, 50, r.Throughput, 0.05)
	assert.Equal(t, 10*time.Millisecond, Percentile(Latencies(r.Samples), 99))
}

func TestCountedLoadRunsEachOperationOnce(t *testing.T) {
	r := runVirtual(t, Pattern{Clients: 4, Operations: 100}, tenMillis)
	require.Len(t, r.Samples, 100)
	for n, s := range r.Samples {
		assert.Equal(t, n, s.Number)
	}
	assert.InDelta(t, 400, r.Throughput, 0.001)
}

// The server stalls from second 5 to second 6. Both loops have a single client.
func TestOnlyTheOpenLoopShowsAStallInItsP99(t *testing.T) {
	stalls := func(_ int, at time.Duration) time.Duration {
		if at >= 5*time.Second && at < 6*time.Second {
			return 6*time.Second - at
		}
		return time.Millisecond
	}
	closed := runVirtual(t, Pattern{Clients: 1, Think: 20 * time.Millisecond, Duration: 10 * time.Second}, stalls)
	assert.Equal(t, time.Millisecond, Percentile(Latencies(closed.Samples), 99))

	open := runVirtual(t, Pattern{Clients: 1, Rate: 100, Duration: 10 * time.Second, Grace: time.Second}, stalls)
	assert.Greater(t, Percentile(Latencies(open.Samples), 99), 800*time.Millisecond)
	assert.InEpsilon(t, 100, open.Throughput, 0.01, "a stall is not an overload")
}

// One client serves 100 requests per second.
func TestOpenLoopSustainsTheRateOrTheCapacity(t *testing.T) {
	for rate, want := range map[int]float64{20: 20, 80: 80, 125: 100, 1000: 100, 100_000: 100} {
		r := runVirtual(t, Pattern{Clients: 1, Rate: rate, Operations: 1000, Grace: 3 * time.Second}, tenMillis)
		assert.Len(t, r.Samples, 1000)
		assert.InEpsilon(t, want, r.Throughput, 0.03, "rate %d", rate)
	}
}

func TestRequestWithoutAnAnswerCountsUntilTheRunEnds(t *testing.T) {
	p := Pattern{Clients: 2, Rate: 100, Operations: 10, Grace: time.Second}
	r := runVirtual(t, p, func(int, time.Duration) time.Duration { return time.Hour })
	assert.Zero(t, r.Throughput)
	assert.Equal(t, time.Second, Latencies(r.Samples)[0])
}

func TestErrorEndsTheLoad(t *testing.T) {
	broken := errors.New("broken")
	closed := Pattern{Clients: 2, Duration: time.Hour}
	open := Pattern{Clients: 2, Rate: 1000, Operations: 9, Grace: time.Hour}
	for _, p := range []Pattern{closed, open} {
		_, err := p.Run(t.Context(), 1, func(context.Context, int, int) error { return broken })
		assert.ErrorIs(t, err, broken)
	}
}
