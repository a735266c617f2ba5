// HTTP requests to stores and schedulers.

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
	"time"

	"tinykv/kv/security"
)

// callTimeout is the timeout for a request to a store or scheduler, which may be paused or busy.
const callTimeout = 10 * time.Second

// ErrRetry means that the store or scheduler isn't responding or can't serve the request right now.
var ErrRetry = errors.New("try again")

// errNotFound means that the response status was 404.
var errNotFound = errors.New("not found")

// Command posts a request such as "/check" to an address. The error wraps ErrRetry if the request
// may succeed later. Any other error includes the server's explanation.
func Command(ctx context.Context, tls *security.TLS, addr, path string, args url.Values) error {
	return call(ctx, tls, http.MethodPost, addr+path+"?"+args.Encode(), nil, ignoreBody)
}

func ignoreBody(io.Reader) error { return nil }

// call sends a request to target, which is HOST:PORT followed by a path. It passes the body of a
// successful response to read.
func call(
	ctx context.Context, tls *security.TLS, method, target string, body io.Reader, read func(io.Reader) error,
) error {
	return callVia(ctx, tls.Transport(), method, tls.Scheme()+"://"+target, body, read)
}

// callVia is like call but takes a transport and a full URL.
func callVia(
	ctx context.Context, transport http.RoundTripper, method, url string, body io.Reader, read func(io.Reader) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return read(resp.Body)
	}

	// The body explains the error. A store sends plain text. A scheduler sends a JSON string, in
	// which case Unmarshal succeeds and overwrites text.
	line, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	text := strings.TrimSpace(string(line))
	_ = json.Unmarshal(line, &text)
	switch resp.StatusCode {
	case http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", ErrRetry, text)
	case http.StatusNotFound:
		return fmt.Errorf("%w: %s", errNotFound, text)
	}
	return errors.New(text)
}
