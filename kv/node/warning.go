// Warnings of loops that try again.

package node

import (
	"context"
	"log/slog"
	"time"
)

// repeatedWarning logs the failures of a loop, at most one every waitingInterval. One goroutine
// uses it.
type repeatedWarning struct {
	log    *slog.Logger
	logged time.Time
}

// warn does nothing without an error, or when ctx has ended.
func (w *repeatedWarning) warn(ctx context.Context, text string, err error, args ...any) {
	if err == nil || ctx.Err() != nil || time.Since(w.logged) < waitingInterval {
		return
	}
	w.logged = time.Now()
	w.log.Warn(text, append(args, "err", err)...)
}
