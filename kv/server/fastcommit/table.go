// The fast commits in progress.

package fastcommit

import (
	"bytes"
	"context"
	"slices"
	"sync"
)

// Table tracks the fast commits in progress on a store. It is safe for concurrent use.
//
// A read waits only for commits in its own region. That is enough even if a split or merge has just
// moved the key here from another region. A commit in that other region either was applied before
// the split or merge, or will be rejected because its epoch is stale.
type Table struct {
	mu       sync.Mutex
	byRegion map[uint64][]*commit
}

// commit is the prewrite of an async or one-phase commit.
type commit struct {
	keys  [][]byte      // sorted
	ended chan struct{} // closed once the prewrite is written or fails
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{byRegion: map[uint64][]*commit{}} }

// Announce makes reads of the keys wait until withdraw is called. Call withdraw once.
func (t *Table) Announce(regionID uint64, keys [][]byte) (withdraw func()) {
	c := &commit{keys: slices.Clone(keys), ended: make(chan struct{})}
	slices.SortFunc(c.keys, bytes.Compare)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byRegion[regionID] = append(t.byRegion[regionID], c)
	return func() { t.withdraw(regionID, c) }
}

func (t *Table) withdraw(regionID uint64, c *commit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rest := slices.DeleteFunc(t.byRegion[regionID], func(other *commit) bool { return other == c })
	if len(rest) > 0 {
		t.byRegion[regionID] = rest
	} else {
		delete(t.byRegion, regionID)
	}
	close(c.ended)
}

// Await waits for the fast commits in progress in a span. It doesn't wait for commits announced
// later, because they get higher timestamps than the read. Await fails only if ctx is done.
func (t *Table) Await(ctx context.Context, regionID uint64, read Span) error {
	for _, c := range t.blocking(regionID, read) {
		select {
		case <-c.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// MustWait reports whether Await would wait. It is for callers that can't block.
func (t *Table) MustWait(regionID uint64, read Span) bool { return len(t.blocking(regionID, read)) > 0 }

// blocking returns the commits a read must wait for.
func (t *Table) blocking(regionID uint64, read Span) []*commit {
	t.mu.Lock()
	running := slices.Clone(t.byRegion[regionID])
	t.mu.Unlock()
	return slices.DeleteFunc(running, func(c *commit) bool { return !read.overlaps(c.keys) })
}
