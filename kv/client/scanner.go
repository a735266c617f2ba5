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

// The page limit doubles after each full page whose keys and values total at most smallPageBytes.
const (
	firstPagePairs = 1024
	maxPagePairs   = 64 * 1024
	smallPageBytes = 1 << 20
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
}

// scanPart is what is left of the scan in one region.
type scanPart struct {
	opts ScanOptions
	page <-chan page // delivers the part's next page; nil if it hasn't been requested yet
}

// page is the result of pageReader.page.
type page struct {
	pairs []Pair
	next  []byte
	more  bool
	err   error
}

func newScanner(c *Client, r pageReader, opts ScanOptions) *scanner {
	s := &scanner{c: c, reader: r, rest: opts, window: 1, limit: firstPagePairs}
	if opts.FirstPage > 0 {
		s.limit = min(s.limit, opts.FirstPage)
	}
	return s
}

// more reports whether there may be another page.
func (s *scanner) more() bool { return len(s.parts) > 0 || !s.done }

// next returns the next page, which may be empty. limit is the number of pairs the caller still
// wants; the page may hold more.
func (s *scanner) next(ctx context.Context, limit int) ([]Pair, error) {
	// Fill the window with parts, and request a page for each part with no request in flight.
	for !s.done && len(s.parts) < s.window {
		s.addPart(ctx)
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.page == nil {
			p.page = s.read(ctx, p.opts, min(limit, s.limit))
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
	s.growPages(got.pairs)
	return got.pairs, nil
}

// growPages doubles the page limit if the last page was full but small in bytes.
func (s *scanner) growPages(last []Pair) {
	size := 0
	for _, p := range last {
		size += len(p.Key) + len(p.Value)
	}
	if len(last) == s.limit && size <= smallPageBytes {
		s.limit = min(2*s.limit, maxPagePairs)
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
		var p page
		p.pairs, p.next, p.more, p.err = s.reader.page(ctx, opts, limit)
		result <- p
	}()
	return result
}
