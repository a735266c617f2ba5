// Rate-limited warnings about other stores.

package transport

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	// warningInterval is the minimum time between identical warnings.
	warningInterval = time.Minute
	// maxWarnings limits how many warnings are remembered.
	maxWarnings = 256
)

// rateLimitedLog logs a warning at Warn level, and any repeats within warningInterval at Debug
// level. Otherwise a refused store, which retries every second, would flood the log.
type rateLimitedLog struct {
	log *slog.Logger

	mu         sync.Mutex // guards the following
	lastWarned map[string]time.Time
}

func newRateLimitedLog(log *slog.Logger) *rateLimitedLog {
	return &rateLimitedLog{log: log, lastWarned: map[string]time.Time{}}
}

// warn logs a warning about the store identified by from. err may be nil.
func (w *rateLimitedLog) warn(text string, from uint64, err error) {
	level := slog.LevelDebug
	if w.allow(fmt.Sprint(from, text, err)) {
		level = slog.LevelWarn
	}
	args := []any{"from", from}
	if err != nil {
		args = append(args, "err", err)
	}
	w.log.Log(context.Background(), level, text, args...)
}

// allow reports whether a warning may be logged at Warn level now. If so, it records the time.
func (w *rateLimitedLog) allow(what string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if at, ok := w.lastWarned[what]; ok && now.Sub(at) < warningInterval {
		return false
	}
	if len(w.lastWarned) >= maxWarnings {
		clear(w.lastWarned)
	}
	w.lastWarned[what] = now
	return true
}
