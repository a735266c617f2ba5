// Warnings from retry loops.

package node

import (
	"context"
	"log/slog"
	"time"
)

// repeatedWarning logs a loop's failures, at most once per waitingInterval. It is not safe for
// concurrent use.
type repeatedWarning struct {
	log    *slog.Logger
	logged time.Time
}

// warn logs text with args and err. It does nothing if err is nil, ctx is done, or the last warning
// was too recent.
func (w *repeatedWarning) warn(ctx context.Context, text string, err error, args ...any) {
	if err == nil || ctx.Err() != nil || time.Since(w.logged) < waitingInterval {
		return
	}
	w.logged = time.Now()
	w.log.Warn(text, append(args, "err", err)...)
}
