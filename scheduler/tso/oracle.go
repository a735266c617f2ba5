// Oracle: the state machine that allocates timestamps.

package tso

import (
	"fmt"
	"slices"
)

const (
	// MaxCount is the maximum count per request. A grant never spans two milliseconds.
	MaxCount = MaxLogical + 1
	// DefaultWindowMillis is the default window: how far a newly saved bound is ahead of the next
	// timestamp. PD uses the same value. Under load, the bound is written every 1.5 seconds. After
	// a restart, physical time jumps ahead by at most 3 seconds.
	DefaultWindowMillis = 3000
	// maxWaiting limits the number of requests waiting for the disk. Clients batch requests, so a
	// healthy scheduler doesn't reach this limit.
	maxWaiting = 1 << 16
)

// Options configures an Oracle. The zero value is a good default.
type Options struct {
	WindowMillis int64 // how far a new bound is ahead of the next timestamp; default: DefaultWindowMillis
}

// Oracle allocates timestamps. It is not safe for concurrent use.
type Oracle struct {
	window int64

	// The position: the next timestamp is at or after (physical, logical). It only advances (T1).
	// logical may be MaxLogical+1, which means this millisecond is used up.
	physical int64
	logical  int64

	saved  int64 // the durable bound; grants stay below it (T2)
	saving int64 // the bound being saved, or 0; never below the durable bound (T3)

	waiting []request // in arrival order; empty unless saving != 0
	stopped bool
}

type request struct {
	id    uint64
	count uint32
}

// New returns an Oracle that continues from earlier ones. saved is the highest bound that any of
// their Persist effects may have made durable, or 0 if there was none. The Oracle doesn't grant
// anything until it has saved its own bound.
func New(saved int64, opts Options) *Oracle {
	if opts.WindowMillis <= 0 {
		opts.WindowMillis = DefaultWindowMillis
	}
	saved = max(saved, 0)
	return &Oracle{window: opts.WindowMillis, physical: saved, saved: saved}
}

// Request asks for count timestamps. now is in milliseconds since 1970. The answer, a Grant or a
// Reject, carries id and is returned by this call or a later one.
func (o *Oracle) Request(now int64, id uint64, count uint32) []Effect {
	switch {
	case o.stopped:
		return []Effect{Reject{id, ErrStopped}}
	case count == 0 || count > MaxCount:
		return []Effect{Reject{id, fmt.Errorf("%w, not %d", ErrCount, count)}}
	case len(o.waiting) >= maxWaiting:
		return []Effect{Reject{id, ErrBusy}}
	}
	o.waiting = append(o.waiting, request{id, count})
	o.followClock(now)
	return o.serve()
}

// Persisted reports that the bound from the last Persist is durable. It does nothing if no Persist
// is in flight.
func (o *Oracle) Persisted(now int64) []Effect {
	if o.saving == 0 || o.stopped {
		return nil
	}
	o.followClock(now)
	o.saved, o.saving = o.saving, 0
	return o.serve()
}

// PersistFailed reports that the bound from the last Persist may not be durable. Waiting requests
// are rejected with ErrStorage; the next request triggers a retry.
func (o *Oracle) PersistFailed(err error) []Effect {
	if o.saving == 0 || o.stopped {
		return nil
	}
	// The disk may contain the old bound or the new one. Both are above all grants, so a restart
	// may load either.
	o.saving = 0
	return o.rejectWaiting(fmt.Errorf("%w: %w", ErrStorage, err))
}

// Stop rejects all waiting and future requests with ErrStopped. Call it when another scheduler
// becomes the leader, or at shutdown. To resume later, load the saved bound and create a new
// Oracle.
func (o *Oracle) Stop() []Effect {
	o.stopped = true
	return o.rejectWaiting(ErrStopped)
}

// followClock advances the position to the wall clock. It ignores a clock that is behind the
// position or beyond MaxPhysical. While a bound is being saved, the position stays below it.
// Otherwise, if each write took longer than the window, the position would pass every bound before
// it became durable, and requests would wait forever (T5).
func (o *Oracle) followClock(now int64) {
	if now > MaxPhysical {
		return
	}
	if o.saving != 0 {
		now = min(now, o.saving-1)
	}
	if now > o.physical {
		o.physical, o.logical = now, 0
	}
}

// serve grants the requests that fit below the durable bound, in arrival order, and asks for a new
// bound if needed.
func (o *Oracle) serve() []Effect {
	var effects []Effect
	served := 0
	for _, r := range o.waiting {
		physical, logical := o.allocate(r.count)
		if physical > MaxPhysical {
			o.waiting = slices.Delete(o.waiting, 0, served)
			return append(effects, o.rejectWaiting(ErrExhausted)...)
		}
		if physical >= o.saved {
			break // this request and all later ones wait for a higher bound (T2)
		}
		last := logical + int64(r.count) - 1
		o.physical, o.logical = physical, last+1
		effects = append(effects, Grant{ID: r.id, Count: r.count, Last: Timestamp{physical, last}})
		served++
	}
	o.waiting = slices.Delete(o.waiting, 0, served)
	return append(effects, o.extend()...)
}

// allocate returns the first timestamp of a grant, in the current millisecond or, if that has too
// few timestamps left, in the next. It doesn't advance the position.
func (o *Oracle) allocate(count uint32) (physical, logical int64) {
	if o.logical+int64(count) > MaxCount {
		return o.physical + 1, 0
	}
	return o.physical, o.logical
}

// extend returns a Persist for a new bound if requests are waiting for one or half the window is
// used up. It returns nothing while another Persist is in flight.
func (o *Oracle) extend() []Effect {
	isNeeded := len(o.waiting) > 0 || o.physical+o.window/2 >= o.saved
	if o.saving != 0 || !isNeeded {
		return nil
	}
	// The bound is at least 2 milliseconds ahead of the position, even with the smallest window. A
	// request may need the next millisecond, and that millisecond must be below the bound.
	upTo := min(o.physical+max(o.window, 2), MaxPhysical+1)
	if upTo <= o.saved {
		return nil // only near MaxPhysical
	}
	o.saving = upTo
	return []Effect{Persist{upTo}}
}

func (o *Oracle) rejectWaiting(err error) []Effect {
	var effects []Effect
	for _, r := range o.waiting {
		effects = append(effects, Reject{r.id, err})
	}
	o.waiting = o.waiting[:0]
	return effects
}
