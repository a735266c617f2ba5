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
	// warningInterval is the shortest time between two equal warnings.
	warningInterval = time.Minute
	// maxWarnings bounds the remembered warnings.
	maxWarnings = 256
)

// rateLimitedLog logs a warning at level Warn, and its repetitions within warningInterval at level
// Debug. Otherwise a refused store, which retries every second, would fill the log.
type rateLimitedLog struct {
	log *slog.Logger

	mu         sync.Mutex // guards the following
	lastWarned map[string]time.Time
}

func newRateLimitedLog(log *slog.Logger) *rateLimitedLog {
	return &rateLimitedLog{log: log, lastWarned: map[string]time.Time{}}
}

// warn logs a warning about the store with the id from. err may be nil.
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

// allow reports whether a warning may be logged at level Warn now. If so, allow records the time.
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
