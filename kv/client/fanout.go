// Calls on many keys or on a range. The client groups the keys by region and size, or divides the
// range by region. It sends the groups concurrently and regroups the items from failed requests.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/kv/region"
)

const (
	// Limits on a single request, so that it doesn't delay others on the same stream.
	maxGroupKeys  = 512
	maxGroupBytes = 1 << 20
	// maxGroupsAtOnce limits the concurrent requests per call.
	maxGroupsAtOnce = 8
	// diskFullTimeout is how long a job with blocksOthers keeps retrying on a full disk. During
	// that time, a store with free space may become the leader.
	diskFullTimeout = 2 * time.Second
)

// job is a call on many items. An item is a key, a pair or a range.
type job[T any] struct {
	what   string // names the call in errors
	effect effect // says whether a request may be sent twice
	// If ordered is true, no item is sent before all earlier items are done. The items must then be
	// sorted by key.
	ordered bool
	// blocksOthers means that the caller may hold locks that other transactions are waiting for, so
	// on a full disk the job gives up after diskFullTimeout.
	blocksOthers bool
	key          func(T) []byte // returns the key that selects an item's region
	size         func(T) int    // returns how many bytes an item adds to a request
	// clip divides an item that is a range. r is the range of the region containing the item's key.
	// clip returns the part of the item within r, the remainder after r, and whether there is a
	// remainder. It is nil if each item is a single key.
	clip  func(item T, r region.Range) (part, rest T, more bool)
	build func(items []T) builder // builds the request for one group
	// done processes a response. Calls to it never overlap. Any error it returns ends the job,
	// except ErrTooLarge, which causes the items to be resent in smaller groups.
	done func(items []T, res Response) error
	// unanswered, if not nil, is called with the items of each request whose outcome is unknown.
	// Such a request may still take effect, even after a retry. Calls to unanswered never overlap.
	unanswered func(items []T)
}

// group holds the items for one request.
type group[T any] struct {
	at    regionLocation
	items []T
	bytes int
}

// accepts reports whether another item of size bytes can join the group. The item must have been
// located in the same region epoch, and the group must stay within maxKeys items and maxGroupBytes.
func (g *group[T]) accepts(at regionLocation, size, maxKeys int) bool {
	sameEpoch := g.at.Region.Epoch == at.Region.Epoch
	hasRoom := len(g.items) != maxKeys && g.bytes+size <= maxGroupBytes
	return sameEpoch && hasRoom
}

// run executes a job in rounds: it groups the items, sends the groups concurrently, and repeats
// this for the failed ones, whose regions may have changed. The items must have distinct keys,
// since the order of the groups is undefined.
func run[T any](ctx context.Context, c *Client, j job[T], items []T) error {
	b := c.newBackoff()
	begun := time.Now()
	var retryCause error // why the previous round had to be repeated
	maxKeys := maxGroupKeys
	for len(items) > 0 {
		groups, unlocated, later, err := split(ctx, c, j, items, maxKeys)
		if err != nil {
			return c.timeoutOr(ctx, j.what, err, err)
		}
		round := sendGroups(ctx, c, begun, j, groups)
		if round.undetermined != nil && j.effect == writes {
			return fmt.Errorf("%s: %w", j.what, round.undetermined)
		}
		if len(unlocated) > 0 {
			round.noteRetry(outcome{err: errNoRegion, retry: true, reason: noLeader})
		}
		items = slices.Concat(unlocated, round.failed, later)
		if round.permanent != nil {
			return c.timeoutOr(ctx, j.what, retryCause, round.permanent)
		}
		if len(items) == 0 {
			return nil
		}

		// Prepare the next round.
		if round.tooLarge > 0 {
			maxKeys = round.tooLarge / 2
		}
		if round.progress {
			// Go back to the shortest delays: earlier failures of the finished items say nothing
			// about the remaining ones. Also, if the finished items locked keys for a transaction,
			// a long delay here would hold up all the others waiting for those locks.
			b.reset()
		}
		if round.slowest.err == nil {
			continue // no failure needs a backoff; at worst, a response was too large
		}
		retryCause = round.slowest.err
		if err := c.wait(ctx, b, round.slowest); err != nil {
			return c.timeoutError(ctx, j.what, retryCause)
		}
	}
	return nil
}

// timeoutOr returns timeoutError if the call must end, and err otherwise.
func (c *Client) timeoutOr(ctx context.Context, what string, last, err error) error {
	if c.ended(ctx) != nil {
		return c.timeoutError(ctx, what, last)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// split groups items by region, with at most maxKeys items per group. unlocated holds the items
// whose region is currently unknown. For an ordered job, split builds only the first group and
// returns the remaining items in later.
func split[T any](
	ctx context.Context, c *Client, j job[T], items []T, maxKeys int,
) (groups []*group[T], unlocated, later []T, err error) {
	open := map[uint64]*group[T]{} // by region id: the newest group, to which items are added
	for len(items) > 0 {
		fromHere := items // what is left if an ordered job stops at this item
		item := items[0]
		items = items[1:]
		at, known, err := c.locate(ctx, j.key(item))
		if err != nil {
			return nil, nil, nil, err
		}
		if !known && j.ordered { // no later item may overtake this one
			if len(groups) > 0 {
				return groups, nil, fromHere, nil
			}
			return nil, fromHere, nil, nil // all items wait for the first one's region
		}
		if !known {
			unlocated = append(unlocated, item)
			continue
		}

		if j.clip != nil { // the item is a range; the part beyond this region becomes a new item
			part, rest, more := j.clip(item, at.Region.Range)
			if more {
				items = append(items, rest)
			}
			item = part
		}
		g := open[at.Region.ID]
		size := j.size(item)
		if g == nil || !g.accepts(at, size, maxKeys) {
			if j.ordered && len(groups) > 0 {
				return groups, nil, fromHere, nil
			}
			g = &group[T]{at: at}
			open[at.Region.ID] = g
			groups = append(groups, g)
		}
		g.items = append(g.items, item)
		g.bytes += size
	}
	return groups, unlocated, nil, nil
}

// round is the result of one round of requests.
type round[T any] struct {
	mu           sync.Mutex // guards the fields below
	progress     bool       // a group has succeeded
	failed       []T        // items to send again
	slowest      outcome    // the failure that determines the backoff; see noteRetry
	permanent    error      // the first error that a retry can't fix
	undetermined error      // the error from a request that may have taken effect
	// tooLarge is the number of items in the largest group whose response would have been too
	// large. Those items are also in failed.
	tooLarge int
}

// noteRetry chooses the failure that determines the round's backoff. It records o in r.slowest,
// unless an earlier failure has a higher retryReason.
func (r *round[T]) noteRetry(o outcome) {
	if r.slowest.err == nil || o.reason >= r.slowest.reason {
		r.slowest = o
	}
}

// sendGroups sends each group once, concurrently.
func sendGroups[T any](ctx context.Context, c *Client, begun time.Time, j job[T], groups []*group[T]) *round[T] {
	var r round[T]
	send := func(part *group[T]) error {
		o := c.sendOnce(ctx, begun, j.effect, part.at, j.build(part.items))
		r.record(&j, begun, part.items, o)
		return nil
	}
	if len(groups) == 1 { // the usual case, which isn't worth growing a new goroutine's stack
		_ = send(groups[0])
		return &r
	}
	var g errgroup.Group
	g.SetLimit(maxGroupsAtOnce)
	for _, part := range groups {
		g.Go(func() error { return send(part) })
	}
	_ = g.Wait()
	return &r
}

// record passes the outcome of one group's request to the job and adds it to the round.
func (r *round[T]) record(j *job[T], begun time.Time, items []T, o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.undetermined {
		r.undetermined = fmt.Errorf("%w: %w", ErrUndetermined, o.err)
	}
	if o.err == nil {
		// The job may find an error in the response. The code below treats it as the request's
		// error.
		o.err = j.done(items, o.res)
		if errors.Is(o.err, ErrUndetermined) {
			r.undetermined = o.err
		}
	}
	if j.unanswered != nil {
		mayTakeEffect := o.undetermined || errors.Is(o.err, ErrUndetermined)
		if mayTakeEffect {
			j.unanswered(items)
		}
	}
	blocksOthersOnFullDisk := o.diskFull && j.blocksOthers
	if blocksOthersOnFullDisk && time.Since(begun) >= diskFullTimeout {
		o.retry = false
	}

	switch {
	case o.err == nil:
		r.progress = true
	case o.retry:
		r.failed = append(r.failed, items...)
		r.noteRetry(o)
	case errors.Is(o.err, ErrTooLarge) && len(items) > 1:
		r.failed = append(r.failed, items...)
		r.tooLarge = max(r.tooLarge, len(items))
	case r.permanent == nil:
		r.permanent = o.err
	}
}
