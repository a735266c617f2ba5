package loglimit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/virtualtime"
)

// logged returns what a limited logger writes during use, in virtual time.
func logged(t *testing.T, use func(*slog.Logger)) string {
	var out strings.Builder
	virtualtime.Test(t, func(*testing.T) { use(New(slog.NewTextHandler(&out, nil))) })
	return out.String()
}

func TestRepeatsAreLimitedWhateverTheirNumbersAndAttributes(t *testing.T) {
	out := logged(t, func(log *slog.Logger) {
		for i := range 10 * burst {
			message := fmt.Sprintf("request 7%x from 10.0.0.1:%d failed after %v", i, i, time.Duration(i*i*i))
			log.With("attempt", i).WithGroup("peer").Warn(message)
		}
	})
	assert.Equal(t, burst, strings.Count(out, "\n"))
}

func TestNextLineCountsTheDroppedOnes(t *testing.T) {
	out := logged(t, func(log *slog.Logger) {
		for range burst + 7 {
			log.Error("failed")
		}
		time.Sleep(interval)
		log.Error("failed")
	})
	assert.Regexp(t, "msg=failed dropped_repeats=7\n$", out)
}

func TestRepeatsDoNotHideAnotherWarning(t *testing.T) {
	out := logged(t, func(log *slog.Logger) {
		for range 2 * burst {
			log.Warn("failed")
		}
		log.Warn("the disk is full")
	})
	assert.Contains(t, out, "the disk is full")
}

func TestProgressIsNotLimited(t *testing.T) {
	out := logged(t, func(log *slog.Logger) {
		for range 2 * burst {
			log.Info("region split")
		}
	})
	assert.Equal(t, 2*burst, strings.Count(out, "\n"))
}

func TestEndlesslyVaryingMessagesAreLimited(t *testing.T) {
	out := logged(t, func(log *slog.Logger) {
		for i := range 2 * maxMessages {
			log.Warn(strings.Repeat("x", i+1))
		}
	})
	assert.Equal(t, maxMessages+burst, strings.Count(out, "\n"))
}
