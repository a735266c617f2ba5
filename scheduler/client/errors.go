// Errors: which ones are retried, and what the caller gets.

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

// notLeaderTexts are the messages by which a scheduler says that another one leads.
var notLeaderTexts = []string{"not leader", "mismatch leader id", "is not served", "not primary"}

// retryable reports whether another attempt may succeed, perhaps at another scheduler.
func retryable(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true // the attempt has timed out; call checks the caller's context
	}
	s, ok := status.FromError(err)
	if !ok {
		return false
	}
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted:
		return true
	case codes.FailedPrecondition:
		// A scheduler of another cluster has this address now. The next attempt looks for the
		// leader again, and returns ErrOtherCluster if it finds none in the Client's cluster.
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

// headerError translates the error in a response header into an error of this package. It returns
// nil if the header has no error.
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

// serverError has the text of the scheduler and a kind for errors.Is.
type serverError struct {
	text string
	kind error
}

func (t serverError) Error() string { return t.text }
func (t serverError) Unwrap() error { return t.kind }

// wrap puts the purpose of a call in front of the text of err. It returns nil if err is nil.
func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	if s, ok := status.FromError(err); ok {
		return serverError{fmt.Sprintf("%s: scheduler error: %s", what, s.Message()), err}
	}
	return fmt.Errorf("%s: %w", what, err)
}

// isTimeout reports whether an attempt has ended only because its time was over.
func isTimeout(err error) bool {
	code := status.Code(err)
	if code == codes.DeadlineExceeded || code == codes.Canceled {
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// isExplanation reports whether a scheduler has responded, and has said why it doesn't serve.
func isExplanation(err error) bool {
	text := err.Error()
	return strings.Contains(text, cluster.ErrRecovering.Error()) ||
		strings.Contains(text, cluster.ErrNoScheduler.Error())
}

// moreTelling chooses which of two attempts' errors the caller should see. The earlier error
// may be nil.
//
// A later error wins if it is permanent, or if it is a scheduler's explanation. Otherwise an
// earlier explanation stays, and a mere timeout never replaces an earlier error. In all other cases
// the later error wins.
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

// blameAfter is how long a scheduler must have been silent before an error says that it doesn't
// respond. If a call times out sooner, the scheduler may be fine: earlier calls may have used up
// most of a deadline that they shared with this call.
const blameAfter = 500 * time.Millisecond

// timeoutError returns the error of a call whose context ended before an attempt succeeded. The
// argument begun is when the call began. The argument last is the error that moreTelling has chosen
// from the errors of all attempts.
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
	// begin as a gRPC server does, for example because it expects TLS.
	advice := "is it running, and is the address correct?"
	if strings.Contains(text, "tls: ") || strings.Contains(text, "server preface") {
		advice += " If one side uses TLS, both need --ca-path, --cert-path and --key-path from the same CA"
	}
	return serverError{
		fmt.Sprintf("%s: no response from a scheduler at %s (%s): %s", what, addrs, text, advice),
		ctx.Err(),
	}
}
