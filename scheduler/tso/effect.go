// Effects: what the caller of an Oracle must do.

package tso

import "errors"

// Effect is a Persist, a Grant or a Reject.
type Effect interface{ effect() }

// Persist asks the caller to make UpTo durable as the bound below which timestamps are allocated.
// The caller responds with Persisted or PersistFailed. No other Persist is issued until then.
type Persist struct {
	UpTo int64 // milliseconds since 1970
}

// Grant answers a request: the requester owns the Count timestamps ending at Last. They all have
// the same physical part.
type Grant struct {
	ID    uint64
	Count uint32
	Last  Timestamp
}

// First returns the first timestamp in the grant.
func (g Grant) First() Timestamp {
	return Timestamp{Physical: g.Last.Physical, Logical: g.Last.Logical - int64(g.Count) + 1}
}

// Reject answers a request without granting any timestamps. Err is, or wraps, one of the errors
// below.
type Reject struct {
	ID  uint64
	Err error
}

func (Persist) effect() {}
func (Grant) effect()   {}
func (Reject) effect()  {}

// Reasons for rejecting a request. Test for them with errors.Is.
var (
	// ErrCount: the count is 0 or greater than MaxCount. Use multiple requests.
	ErrCount = errors.New("the timestamp count must be from 1 to 262144")
	// ErrBusy: too many requests are waiting for the disk. Retry later.
	ErrBusy = errors.New("too many requests are waiting for timestamps; retry later")
	// ErrStorage: the bound could not be made durable. Retry; if the error persists, check the
	// scheduler's disk.
	ErrStorage = errors.New("the timestamp bound could not be saved")
	// ErrStopped: this scheduler no longer allocates timestamps. Use the leader. TiKV's clients
	// recognize the text "not leader".
	ErrStopped = errors.New("not leader: this scheduler no longer allocates timestamps")
	// ErrExhausted: the physical part has reached MaxPhysical, so the clock or the saved bound is
	// off by a thousand years.
	ErrExhausted = errors.New("no timestamps left: the clock or the saved bound is in the year 3084")
)
