// Warnings of loops that try again.

package node

import (
	"context"
	"log/slog"
	"time"
)

// repeatedWarning logs the failures of a loop, at most one every waitingInterval. It is not safe
// for concurrent use.
type repeatedWarning struct {
	log    *slog.Logger
	logged time.Time
}

// warn logs text with args and err. It does nothing if err is nil, if ctx has ended, or if the last
// warning is too recent.
func (w *repeatedWarning) warn(ctx context.Context, text string, err error, args ...any) {
	if err == nil || ctx.Err() != nil || time.Since(w.logged) < waitingInterval {
		return
	}
	w.logged = time.Now()
	w.log.Warn(text, append(args, "err", err)...)
}
