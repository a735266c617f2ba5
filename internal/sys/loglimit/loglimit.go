// Package loglimit keeps a repeated warning or error from filling the disk.
//
// Lines at lower levels report progress, and are not limited.
package loglimit

import (
	"context"
	"log/slog"
	"regexp"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// After burst lines with the same message, one line is written per interval.
	burst    = 100
	interval = 10 * time.Second
	// maxMessages limits how many messages have a limit of their own. The rest share one.
	maxMessages = 1024
)

// numbers matches the parts of a message that vary between repeats, such as ports, ids and
// durations. Other people's libraries put them in the message instead of in attributes.
var numbers = regexp.MustCompile(`\w*\d[\w.µ]*`)

// New returns a logger that writes to h, except for too frequent repeats. The next line with that
// message says how many were dropped.
func New(h slog.Handler) *slog.Logger {
	return slog.New(handler{h, &limits{byMessage: map[string]*limit{}}})
}

type handler struct {
	slog.Handler
	limits *limits // shared with the handlers that are derived from this one
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, line slog.Record) error {
	if line.Level >= slog.LevelWarn {
		dropped, allowed := h.limits.allow(numbers.ReplaceAllString(line.Message, "0"))
		if !allowed {
			return nil
		}
		if dropped > 0 {
			line = line.Clone()
			line.AddAttrs(slog.Int("dropped_repeats", dropped))
		}
	}
	return h.Handler.Handle(ctx, line)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.limits}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.limits}
}

type limits struct {
	mu        sync.Mutex
	byMessage map[string]*limit
}

type limit struct {
	lines   *rate.Limiter
	dropped int // since the last line that was written
}

// allow reports whether a line with this message may be written now, and if so, how many were
// dropped before it.
func (l *limits) allow(message string) (dropped int, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byMessage[message] == nil && len(l.byMessage) >= maxMessages {
		message = ""
	}
	if l.byMessage[message] == nil {
		l.byMessage[message] = &limit{lines: rate.NewLimiter(rate.Every(interval), burst)}
	}
	own := l.byMessage[message]
	if !own.lines.Allow() {
		own.dropped++
		return 0, false
	}
	dropped, own.dropped = own.dropped, 0
	return dropped, true
}
