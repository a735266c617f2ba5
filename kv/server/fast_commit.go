// Fast commits: async and one-phase commits get their timestamp from the store. That timestamp must
// be above all reads that have missed the transaction.
//
//	reader at 30                          prewrite
//	1. maxReadTS = 30                     1. announce the keys
//	2. wait for the announced keys        2. commit timestamp = maxReadTS + 1
//	3. snapshot                           3. write, and withdraw the keys
//
// If the reader's step 1 comes before the prewrite's step 2, the commit is above 30. Otherwise the
// reader waits at its step 2 until the prewrite is in its snapshot.
//
// txn.Timestamps keeps maxReadTS and chooses the commit timestamp. This file has the waiting.

package server

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"tinykv/kv/region"
)

// span is what a read looks at: some keys, or a range if there are no keys. The zero value is the
// whole region.
type span struct {
	keys   [][]byte
	bounds region.Range // in users' keys
}

// spanOf returns the smallest span that contains the ranges.
func spanOf(ranges []region.Range) span {
	if len(ranges) == 0 {
		return span{}
	}
	all := ranges[0]
	for _, r := range ranges[1:] {
		if bytes.Compare(r.Start, all.Start) < 0 {
			all.Start = r.Start
		}
		if len(all.End) > 0 && (len(r.End) == 0 || bytes.Compare(r.End, all.End) > 0) {
			all.End = r.End
		}
	}
	return span{bounds: all}
}

// overlaps reports whether the span contains one of the keys, which must be sorted.
func (s span) overlaps(sorted [][]byte) bool {
	if len(s.keys) == 0 {
		first, _ := slices.BinarySearchFunc(sorted, s.bounds.Start, bytes.Compare)
		return first < len(sorted) && s.bounds.Contains(sorted[first])
	}
	return slices.ContainsFunc(s.keys, func(key []byte) bool {
		_, found := slices.BinarySearchFunc(sorted, key, bytes.Compare)
		return found
	})
}

// fastCommits are the fast commits in progress. Its methods may be called from any goroutine.
//
// A read looks only at its own region. If a key has come from another region, a commit in that
// region was either applied before the split or merge, or will be refused for its epoch.
type fastCommits struct {
	mu       sync.Mutex
	byRegion map[uint64][]*fastCommit
}

// fastCommit is the prewrite of an async or one-phase commit.
type fastCommit struct {
	keys  [][]byte      // sorted
	ended chan struct{} // closed when the prewrite is written or has failed
}

// announce makes reads of the keys wait until withdraw is called.
func (c *fastCommits) announce(regionID uint64, keys [][]byte) (withdraw func()) {
	commit := &fastCommit{keys: slices.Clone(keys), ended: make(chan struct{})}
	slices.SortFunc(commit.keys, bytes.Compare)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byRegion[regionID] = append(c.byRegion[regionID], commit)
	return func() { c.withdraw(regionID, commit) }
}

func (c *fastCommits) withdraw(regionID uint64, commit *fastCommit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := slices.DeleteFunc(c.byRegion[regionID], func(other *fastCommit) bool { return other == commit })
	if len(rest) > 0 {
		c.byRegion[regionID] = rest
	} else {
		delete(c.byRegion, regionID)
	}
	close(commit.ended)
}

// await waits for the fast commits that are in progress in a span. Later commits land above the
// read, so neither waits for the other. It fails only if ctx ends.
func (c *fastCommits) await(ctx context.Context, regionID uint64, read span) error {
	c.mu.Lock()
	running := slices.Clone(c.byRegion[regionID])
	c.mu.Unlock()
	for _, commit := range running {
		if !read.overlaps(commit.keys) {
			continue
		}
		select {
		case <-commit.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
