// Fail points on stores running with --faults.

package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"tinykv/internal/sys/failpoint"
	"tinykv/kv/security"
)

// FailPoints sets and lists fail points on stores. Its errors are one line long.
type FailPoints struct {
	Scheduler Scheduler
	TLS       *security.TLS // nil means plain connections
}

// Set sets the action for a fail point on a store; see package failpoint.
func (f FailPoints) Set(ctx context.Context, storeID uint64, name, action string) error {
	return f.call(ctx, storeID, http.MethodPut, "/fail/"+url.PathEscape(name), strings.NewReader(action), ignoreBody)
}

// List returns all fail points on a store.
func (f FailPoints) List(ctx context.Context, storeID uint64) (states []failpoint.State, err error) {
	err = f.call(ctx, storeID, http.MethodGet, "/fail", nil, func(body io.Reader) error {
		return json.NewDecoder(body).Decode(&states)
	})
	return states, err
}

// call sends a request to a store's status address and passes the response body to read.
func (f FailPoints) call(
	ctx context.Context, storeID uint64, method, path string, body io.Reader, read func(io.Reader) error,
) error {
	info, err := f.Scheduler.Store(ctx, storeID)
	if err != nil {
		return err
	}
	err = call(ctx, f.TLS, method, info.Store.StatusAddress+path, body, read)
	switch {
	case errors.Is(err, errNotFound):
		return fmt.Errorf("store %d has no fail points: they exist only in a cluster started with --faults",
			storeID)
	case errors.Is(err, ErrRetry):
		return fmt.Errorf("store %d isn't responding; if it has crashed, restart it (%w)", storeID, err)
	default:
		return err
	}
}
