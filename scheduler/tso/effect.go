// Effects: what the caller of an Oracle must do.

package tso

import "errors"

// Effect is Persist, Grant or Reject.
type Effect interface{ effect() }

// Persist asks the caller to make UpTo durable, as the bound below which timestamps are allocated.
// The caller answers with Persisted or PersistFailed. There is no other Persist until then.
type Persist struct {
	UpTo int64 // milliseconds since 1970
}

// Grant answers a request: the requester owns the Count timestamps that end with Last. They have
// the same physical part.
type Grant struct {
	ID    uint64
	Count uint32
	Last  Timestamp
}

// First returns the first timestamp of the grant.
func (g Grant) First() Timestamp {
	return Timestamp{Physical: g.Last.Physical, Logical: g.Last.Logical - int64(g.Count) + 1}
}

// Reject answers a request that gets no timestamps. Err is, or wraps, one of the errors below.
type Reject struct {
	ID  uint64
	Err error
}

func (Persist) effect() {}
func (Grant) effect()   {}
func (Reject) effect()  {}

// Why a request is rejected. Test with errors.Is.
var (
	// ErrCount: the count is 0 or greater than MaxCount. Use several requests.
	ErrCount = errors.New("the timestamp count must be from 1 to 262144")
	// ErrBusy: too many requests wait for the disk. Retry later.
	ErrBusy = errors.New("too many requests are waiting for timestamps; retry later")
	// ErrStorage: the bound could not be made durable. Retry; if the error persists, check the
	// scheduler's disk.
	ErrStorage = errors.New("the timestamp bound could not be saved")
	// ErrStopped: this scheduler no longer allocates timestamps. Use the leader. TiKV's clients
	// recognise the text "not leader".
	ErrStopped = errors.New("not leader: this scheduler no longer allocates timestamps")
	// ErrExhausted: the physical part has reached MaxPhysical, so the clock or the saved bound is
	// wrong by a thousand years.
	ErrExhausted = errors.New("no timestamps left: the clock or the saved bound is in the year 3084")
)
