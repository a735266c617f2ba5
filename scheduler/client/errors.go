// Errors: which ones are retried and what the caller sees.

package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

// notLeaderTexts are the messages a scheduler uses to say that another one is the leader.
var notLeaderTexts = []string{"not leader", "mismatch leader id", "is not served", "not primary"}

// retryable reports whether another attempt may succeed, perhaps against another scheduler.
func retryable(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true // the attempt timed out; call checks the caller's context
	}
	s, ok := status.FromError(err)
	if !ok {
		return false
	}
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted:
		return true
	case codes.FailedPrecondition:
		// This address now belongs to a scheduler from another cluster. The next attempt looks for
		// the leader again and returns ErrOtherCluster if it finds none in the Client's cluster.
		return true
	case codes.Unknown, codes.Internal:
		for _, text := range notLeaderTexts {
			if strings.Contains(s.Message(), text) {
				return true
			}
		}
	}
	return false
}

// headerError translates the error in a response header into one of this package's errors. It
// returns nil if the header has no error.
func headerError(h *pdpb.ResponseHeader) error {
	e := h.GetError()
	switch {
	case e == nil || e.GetType() == pdpb.ErrorType_OK:
		return nil
	case e.GetType() == pdpb.ErrorType_NOT_BOOTSTRAPPED:
		return ErrNotBootstrapped
	case e.GetType() == pdpb.ErrorType_STORE_TOMBSTONE:
		return serverError{e.GetMessage(), ErrTombstone}
	case e.GetType() == pdpb.ErrorType_INVALID_VALUE:
		return serverError{e.GetMessage(), ErrInvalid}
	case strings.Contains(e.GetMessage(), "invalid store ID"):
		return serverError{e.GetMessage(), ErrUnknownStore}
	}
	return fmt.Errorf("%s (%v)", e.GetMessage(), e.GetType())
}

// serverError holds the scheduler's message and a kind for errors.Is.
type serverError struct {
	text string
	kind error
}

func (t serverError) Error() string { return t.text }
func (t serverError) Unwrap() error { return t.kind }

// wrap prefixes err's message with the purpose of the call. It returns nil if err is nil.
func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	if s, ok := status.FromError(err); ok {
		return serverError{fmt.Sprintf("%s: scheduler error: %s", what, s.Message()), err}
	}
	return fmt.Errorf("%s: %w", what, err)
}

// isTimeout reports whether an attempt failed only because it ran out of time.
func isTimeout(err error) bool {
	code := status.Code(err)
	if code == codes.DeadlineExceeded || code == codes.Canceled {
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// isExplanation reports whether a scheduler responded and said why it isn't serving.
func isExplanation(err error) bool {
	text := err.Error()
	return strings.Contains(text, cluster.ErrRecovering.Error()) ||
		strings.Contains(text, cluster.ErrNoScheduler.Error())
}

// moreTelling chooses which of two attempts' errors the caller should see. The earlier error
// may be nil.
//
// The later error wins if it is permanent or is a scheduler's explanation. Otherwise an earlier
// explanation is kept, and a plain timeout never replaces an earlier error. In all other cases the
// later error wins.
func moreTelling(earlier, later error) error {
	isPermanent := !retryable(later) && !isTimeout(later)
	switch {
	case earlier == nil || isExplanation(later) || isPermanent:
		return later
	case isExplanation(earlier) || isTimeout(later):
		return earlier
	}
	return later
}

// blameAfter is how long a scheduler must have been silent before an error reports it as
// unresponsive. If a call times out sooner, the scheduler may be fine: earlier calls may have used
// up most of a deadline shared with this call.
const blameAfter = 500 * time.Millisecond

// timeoutError returns the error for a call whose context ended before any attempt succeeded. begun
// is the call's start time, and last is the error that moreTelling chose from all the attempts.
func (c *Client) timeoutError(what string, ctx context.Context, begun time.Time, last error) error {
	if cause := context.Cause(ctx); errors.Is(cause, ErrClosed) {
		return fmt.Errorf("%s: %w", what, ErrClosed)
	}
	if isTimeout(last) && time.Since(begun) < blameAfter {
		return fmt.Errorf("no time was left to %s: %w", what, ctx.Err())
	}
	c.mu.Lock()
	addrs := strings.Join(c.addrs, ", ")
	c.mu.Unlock()
	text := last.Error()
	if s, ok := status.FromError(last); ok {
		text = s.Message()
	}
	if isExplanation(last) {
		return serverError{fmt.Sprintf("%s: %s", what, text), ctx.Err()}
	}

	// Go's TLS errors contain "tls: ". gRPC mentions the "server preface" if the other side doesn't
	// open the connection like a gRPC server, for example because it expects TLS.
	advice := "is it running, and is the address correct?"
	if strings.Contains(text, "tls: ") || strings.Contains(text, "server preface") {
		advice += " If one side uses TLS, both need --ca-path, --cert-path and --key-path from the same CA"
	}
	return serverError{
		fmt.Sprintf("%s: no response from a scheduler at %s (%s): %s", what, addrs, text, advice),
		ctx.Err(),
	}
}
