// The kinds of errors. The server translates them into responses in a single place.

package cluster

import "errors"

// Errors returned by this package. Test for them with errors.Is; the message says what was
// attempted.
var (
	// ErrNotBootstrapped: the cluster doesn't exist yet. The first store creates it with Bootstrap;
	// others retry.
	ErrNotBootstrapped = errors.New("the cluster is not bootstrapped: start a store")
	// ErrBootstrapped: the cluster already exists. Join it with PutStore.
	ErrBootstrapped = errors.New("the cluster is already bootstrapped")
	// ErrUnknownStore: no store has this id. A store that gets this error for its own id is using
	// the wrong scheduler or has not called PutStore.
	ErrUnknownStore = errors.New("store not found")
	// ErrTombstone: the store was removed permanently. Its process should exit, and its id is never
	// reused.
	ErrTombstone = errors.New("store was removed from the cluster")
	// ErrInvalid: the value violates a rule; the message says which. The sender has a bug.
	ErrInvalid = errors.New("invalid")
	// ErrStale: the heartbeat is older than the view, which is left unchanged. No action is needed.
	ErrStale = errors.New("stale")
)
