// The kinds of errors. The server translates them into responses in one place.

package cluster

import "errors"

// Errors of this package. Test with errors.Is; the text says what was attempted.
var (
	// ErrNotBootstrapped: the cluster doesn't exist yet. The first store creates it with Bootstrap;
	// others retry.
	ErrNotBootstrapped = errors.New("the cluster is not bootstrapped: start a store")
	// ErrBootstrapped: the cluster exists already. Join it with PutStore.
	ErrBootstrapped = errors.New("the cluster is already bootstrapped")
	// ErrUnknownStore: no store has this id. A store that gets this error for its own id uses the
	// wrong scheduler, or has not called PutStore.
	ErrUnknownStore = errors.New("store not found")
	// ErrTombstone: the store was removed permanently. Its process should exit; its id is never
	// used again.
	ErrTombstone = errors.New("store was removed from the cluster")
	// ErrInvalid: the value violates a rule, which the text names. The sender has a bug.
	ErrInvalid = errors.New("invalid")
	// ErrStale: the heartbeat is older than the view, which doesn't change. No action is needed.
	ErrStale = errors.New("stale")
)
