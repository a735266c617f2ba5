// A scan reads its range in pages. A page is the result of one request to one region. The scanner
// returns the pages in order, and requests some of them ahead of time:
//
//	region 1         region 2         region 3         region 4
//	page page page   page page        page             page
//	└ being read ┘   └──── the first page of each is read ahead ────
//
// A scan starts without reading ahead. The more regions it has read, the more it reads ahead: a
// short scan sends no needless request, and a long scan doesn't wait for each region. For the same
// reason, the pages start small and grow.

package client

import (
	"context"

	"tinykv/kv/region"
)

// The limit of a page doubles after each full page whose keys and values take at most
// smallPageBytes.
const (
	firstPagePairs = 1024
	maxPagePairs   = 64 * 1024
	smallPageBytes = 1 << 20
)

// pageReader reads pairs in pages: raw pairs, or the pairs of a transaction. Its methods run
// concurrently.
type pageReader interface {
	// firstRegion returns the range of the region in which a scan begins, or false if that is
	// unknown.
	firstRegion(ctx context.Context, opts ScanOptions) (region.Range, bool)
	// page returns up to limit pairs of one region, or fewer if they are large. If more is true,
	// the scan continues at the key next.
	page(ctx context.Context, opts ScanOptions, limit int) (pairs []Pair, next []byte, more bool, err error)
}

// scanner reads the pages of a scan.
type scanner struct {
	c      *Client
	reader pageReader
	parts  []scanPart  // the parts of consecutive regions, in the order of the scan
	rest   ScanOptions // the range after the last part
	done   bool        // the last part reaches the end of the scan, so rest is unused
	window int         // how many parts are read at once
	limit  int         // the most pairs in a page
}

// scanPart is what is left of the scan in one region.
type scanPart struct {
	opts ScanOptions
	page <-chan page // delivers the part's next page; nil if that page is not requested yet
}

// page is the result of pageReader.page.
type page struct {
	pairs []Pair
	next  []byte
	more  bool
	err   error
}

func newScanner(c *Client, r pageReader, opts ScanOptions) *scanner {
	return &scanner{c: c, reader: r, rest: opts, window: 1, limit: firstPagePairs}
}

// more reports whether there may be another page.
func (s *scanner) more() bool { return len(s.parts) > 0 || !s.done }

// next returns the next page, which may be empty. limit is how many pairs the caller still wants;
// the page may hold more.
func (s *scanner) next(ctx context.Context, limit int) ([]Pair, error) {
	// Fill the window with parts, and request a page for each part that has no request under way.
	for !s.done && len(s.parts) < s.window {
		s.addPart(ctx)
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.page == nil {
			p.page = s.read(ctx, p.opts, min(limit, s.limit))
		}
	}

	// Wait for the page of the first part.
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

// growPages doubles the limit of a page if the last page was full and had few bytes.
func (s *scanner) growPages(last []Pair) {
	size := 0
	for _, p := range last {
		size += len(p.Key) + len(p.Value)
	}
	if len(last) == s.limit && size <= smallPageBytes {
		s.limit = min(2*s.limit, maxPagePairs)
	}
}

// addPart divides the rest of the scan at the end of its first region. If the region is unknown,
// all of the rest becomes one part. The read of that part then waits until the region is known, or
// returns the error.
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
