// A scan reads its range in pages. A page is the result of one request to one region. The scanner
// returns the pages in order and requests some of them ahead of time:
//
//	region 1         region 2         region 3         region 4
//	page page page   page page        page             page
//	└ being read ┘   └──── the first page of each is read ahead ────
//
// A scan starts with no read-ahead. The more regions it has read, the further it reads ahead, so a
// short scan sends no unnecessary requests and a long scan doesn't wait for each region. For the
// same reason, pages start small and grow.

package client

import (
	"context"

	"tinykv/kv/region"
)

// Each full page quadruples the page limit up to usualPagePairs, where round trips dominate the
// cost, and then doubles it up to maxPagePairs. Large pairs reduce it to about pageBytes.
const (
	firstPagePairs = 8    // for a caller that may stop at any time
	usualPagePairs = 1024 // also the largest first page, because the pairs' size is still unknown
	maxPagePairs   = 64 * 1024
	pageBytes      = 2 << 20
)

// pageReader reads raw or transactional pairs in pages. Its methods are called concurrently.
type pageReader interface {
	// firstRegion returns the range of the region where a scan begins, or false if it is unknown.
	firstRegion(ctx context.Context, opts ScanOptions) (region.Range, bool)
	// page returns up to limit pairs from one region, or fewer if they are large. If more is true,
	// the scan continues at next.
	page(ctx context.Context, opts ScanOptions, limit int) (pairs []Pair, next []byte, more bool, err error)
}

// scanner reads the pages of a scan.
type scanner struct {
	c      *Client
	reader pageReader
	parts  []scanPart  // the parts for consecutive regions, in scan order
	rest   ScanOptions // the range after the last part
	done   bool        // the last part reaches the end of the scan, so rest is unused
	window int         // how many parts are read concurrently
	limit  int         // the maximum number of pairs per page
	wanted int         // if positive, how many more pairs the caller expects to read
}

// scanPart is what is left of the scan in one region.
type scanPart struct {
	opts ScanOptions
	page <-chan page // delivers the part's next page; nil if it hasn't been requested yet
}

// page is the result of pageReader.page.
type page struct {
	limit int // as requested
	pairs []Pair
	next  []byte
	more  bool
	err   error
}

// newScanner returns a scanner. needed is as for Client.all.
func newScanner(c *Client, r pageReader, opts ScanOptions, needed int) *scanner {
	s := &scanner{c: c, reader: r, rest: opts, window: 1, limit: firstPagePairs, wanted: opts.FirstPage}
	if needed > 0 {
		s.limit = min(needed, usualPagePairs)
		s.wanted = needed
	}
	return s
}

// more reports whether there may be another page.
func (s *scanner) more() bool { return len(s.parts) > 0 || !s.done }

// next returns the next page, which may be empty.
func (s *scanner) next(ctx context.Context) ([]Pair, error) {
	limit := s.limit
	if s.wanted > 0 {
		limit = min(limit, s.wanted)
	}

	// Fill the window with parts, and request a page for each part with no request in flight.
	for !s.done && len(s.parts) < s.window {
		s.addPart(ctx)
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.page == nil {
			p.page = s.read(ctx, p.opts, limit)
		}
	}

	// Wait for the first part's page.
	first := &s.parts[0]
	got := <-first.page
	switch {
	case got.err != nil:
		return nil, got.err
	case got.more:
		first.opts.Start = got.next
		first.page = nil
	default: // the first part is complete
		s.parts = s.parts[1:]
		s.window = min(2*s.window, maxGroupsAtOnce)
	}
	s.wanted -= len(got.pairs)
	s.resizePages(got)
	return got.pairs, nil
}

// resizePages sets the page limit after a page has arrived. A full page may hold few pairs, because
// the store also counts locked keys that turn out to have no value.
func (s *scanner) resizePages(last page) {
	if last.more {
		s.limit = max(s.limit, min(4*last.limit, usualPagePairs), min(2*last.limit, maxPagePairs))
	}
	size := 0
	for _, p := range last.pairs {
		size += len(p.Key) + len(p.Value)
	}
	if size > 0 {
		pairBytes := size / len(last.pairs)
		s.limit = min(s.limit, 1+pageBytes/(1+pairBytes))
	}
}

// addPart splits the rest of the scan at the end of its first region. If the region is unknown, the
// entire remainder becomes one part. Reading that part then either waits until the region is known
// or returns the error.
func (s *scanner) addPart(ctx context.Context) {
	part := s.rest
	s.done = true
	if first, known := s.reader.firstRegion(ctx, s.rest); known {
		part.End = s.rest.clip(first)
		next, more := s.rest.nextRegion(first)
		s.rest.Start = next
		s.done = !more
	}
	s.parts = append(s.parts, scanPart{opts: part})
}

// read requests a page in the background. If the part's region has split since addPart, the page
// comes from the first of the new regions, and later pages cover the rest of the part.
func (s *scanner) read(ctx context.Context, opts ScanOptions, limit int) <-chan page {
	result := make(chan page, 1)
	go func() {
		ctx, cancel := withDeadline(ctx)
		defer cancel()
		p := page{limit: limit}
		p.pairs, p.next, p.more, p.err = s.reader.page(ctx, opts, limit)
		result <- p
	}()
	return result
}
