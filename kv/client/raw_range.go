// The raw API for key ranges. A range can span regions.

package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"google.golang.org/grpc/metadata"

	"tinykv/internal/wording"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// maxRawScanLimit is the largest limit a store accepts for a raw scan.
const maxRawScanLimit = 10240

// ScanOptions specifies what a scan reads. Start and End follow the scan direction:
//
//	forward:  Start <= key < End   upwards    an empty Start is the first key,
//	                                          an empty End is beyond the last
//	reverse:  End <= key < Start   downwards  an empty Start is beyond the
//	                                          last key, an empty End is the
//	                                          first
//
// It is an error (ErrRefused) if End comes before Start in the scan direction.
type ScanOptions struct {
	Start, End []byte
	KeyOnly    bool // omit the values
	Reverse    bool
	TTLs       bool // return each raw pair's remaining time to live
	// FirstPage is how many pairs the caller of All expects to read. If it is positive, the scan
	// asks for no more than that until the caller reads on. It doesn't limit the scan.
	FirstPage int
}

// Scan returns at most limit pairs. A negative limit is an error.
func (r Raw) Scan(ctx context.Context, opts ScanOptions, limit int) ([]Pair, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	return firstPairs(r.c.all(ctx, r, opts, limit), limit)
}

// firstPairs returns the first pairs of a scan, up to limit.
func firstPairs(scan iter.Seq2[Pair, error], limit int) (pairs []Pair, _ error) {
	switch {
	case limit < 0:
		return nil, fmt.Errorf("scan: %w: invalid limit %d", ErrRefused, limit)
	case limit == 0:
		return nil, nil
	}
	for pair, err := range scan {
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
		if len(pairs) == limit {
			break
		}
	}
	return pairs, nil
}

// All yields every pair in a range of any size, stopping after an error. It reads in pages, one
// request per page. The pages start small, so stopping early is cheap. Each page is read at a
// different time, within DefaultTimeout if ctx has no deadline.
func (r Raw) All(ctx context.Context, opts ScanOptions) iter.Seq2[Pair, error] {
	return r.c.all(ctx, r, opts, 0)
}

// all yields the pairs of a scan, stopping after an error. needed is the number of pairs that the
// caller is sure to read, or 0 if it may stop at any time. It doesn't limit the scan.
func (c *Client) all(ctx context.Context, r pageReader, opts ScanOptions, needed int) iter.Seq2[Pair, error] {
	// The scan reads its bounds later, in other goroutines, when the caller may be reusing them.
	opts.Start = bytes.Clone(opts.Start)
	opts.End = bytes.Clone(opts.End)
	return func(yield func(Pair, error) bool) {
		if err := opts.check(); err != nil {
			yield(Pair{}, err)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // cancels the read-ahead requests
		s := newScanner(c, r, opts, needed)
		for s.more() {
			page, err := s.next(ctx)
			if err != nil {
				yield(Pair{}, err)
				return
			}
			for _, p := range page {
				if !yield(p, nil) {
					return
				}
			}
		}
	}
}

// firstRegion implements pageReader.
func (r Raw) firstRegion(ctx context.Context, opts ScanOptions) (region.Range, bool) {
	at, known, err := r.find(opts)(ctx)
	return at.Region.Range, known && err == nil
}

// find locates the region where a scan begins.
func (r Raw) find(opts ScanOptions) locateFunc {
	if opts.Reverse {
		return r.c.beforeKey(opts.Start)
	}
	return r.c.atKey(opts.Start)
}

// page implements pageReader. It reads up to limit pairs from the region where the scan begins. It
// also returns whether the scan continues, and at which key. As long as the response would be too
// large, it retries with half the limit.
func (r Raw) page(
	ctx context.Context, opts ScanOptions, limit int,
) (pairs []Pair, next []byte, more bool, err error) {
	limit = min(limit, maxRawScanLimit)
	for {
		pairs, next, more, err = r.pageOf(ctx, opts, limit)
		if limit <= 1 || !errors.Is(err, ErrTooLarge) {
			return pairs, next, more, err
		}
		limit /= 2
	}
}

// pageOf reads a page with exactly the given limit. It returns ErrTooLarge if the pairs don't fit
// in a response.
func (r Raw) pageOf(
	ctx context.Context, opts ScanOptions, limit int,
) (pairs []Pair, next []byte, more bool, err error) {
	what := fmt.Sprintf("scan %v", region.Range{Start: opts.Start, End: opts.End})
	if opts.Reverse {
		what = fmt.Sprintf("scan backwards %v", region.Range{Start: opts.End, End: opts.Start})
	}
	if opts.TTLs { // our protocol extension: each pair's commit_ts holds its time to live
		ctx = metadata.AppendToOutgoingContext(ctx, "tinykv-scan-ttl", "1")
	}
	res, at, err := r.c.call(ctx, what, reads, r.find(opts), func(at regionLocation, kv *kvrpcpb.Context) request {
		req := rawScan(&kvrpcpb.RawScanRequest{
			Context: kv, StartKey: opts.Start, EndKey: opts.clip(at.Region.Range), Limit: uint32(limit),
			KeyOnly: opts.KeyOnly, Reverse: opts.Reverse, Cf: r.cf,
		})
		if opts.TTLs {
			req.frame = nil // a request in a frame has no headers
		}
		return req
	})
	if err != nil {
		return nil, nil, false, err
	}
	for _, p := range res.(*kvrpcpb.RawScanResponse).GetKvs() {
		if err := keyError(p.GetError()); err != nil {
			return nil, nil, false, fmt.Errorf("%s: %w", what, err)
		}
		pair := Pair{Key: p.GetKey(), TTL: time.Duration(p.GetCommitTs()) * time.Second}
		if !opts.KeyOnly {
			pair.Value = nonNil(p.GetValue())
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) >= limit { // the region may have more
		return pairs, opts.after(pairs[len(pairs)-1].Key), true, nil
	}
	next, more = opts.nextRegion(at.Region.Range)
	return pairs, next, more, nil
}

// bounds returns the scan's inclusive lower bound and exclusive upper bound.
func (o ScanOptions) bounds() (lower, upper []byte) {
	lower, upper = o.Start, o.End
	if o.Reverse {
		lower, upper = upper, lower
	}
	return lower, upper
}

// check returns an error if the range is inverted.
func (o ScanOptions) check() error {
	lower, upper := o.bounds()
	order := "a forward scan must not end below its start"
	if o.Reverse {
		order = "a reverse scan must not end above its start"
	}
	if len(upper) > 0 && bytes.Compare(lower, upper) > 0 {
		return fmt.Errorf("scan from %s to %s: %w: the range is inverted: %s",
			wording.Key(o.Start), wording.Key(o.End), ErrRefused, order)
	}
	return nil
}

// clip returns the End for the part of the scan that lies in the region with range r. This is o.End
// or the region's boundary, whichever the scan reaches first.
func (o ScanOptions) clip(r region.Range) []byte {
	if o.Reverse {
		if bytes.Compare(o.End, r.Start) > 0 {
			return o.End
		}
		return r.Start
	}
	if len(o.End) == 0 { // an empty end is beyond the last key
		return r.End
	}
	if len(r.End) > 0 && bytes.Compare(r.End, o.End) < 0 {
		return r.End
	}
	return o.End
}

// after returns where the scan resumes after key. The result is a copy, because the scan's caller
// receives key and may modify it.
func (o ScanOptions) after(key []byte) []byte {
	if o.Reverse {
		return bytes.Clone(key) // a reverse scan excludes its Start
	}
	return append(bytes.Clone(key), 0) // the smallest key greater than key
}

// nextRegion returns the key where the scan continues after the region with range r. It returns
// false if the scan ends in that region.
func (o ScanOptions) nextRegion(r region.Range) (next []byte, more bool) {
	if o.Reverse {
		return r.Start, len(r.Start) > 0 && bytes.Compare(r.Start, o.End) > 0
	}
	if len(r.End) == 0 { // the last region
		return r.End, false
	}
	return r.End, len(o.End) == 0 || bytes.Compare(r.End, o.End) < 0
}

// DeleteRange removes all keys in a range. Each region deletes its part atomically, but the regions
// do so at different times.
func (r Raw) DeleteRange(ctx context.Context, keys region.Range) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := fmt.Sprintf("delete the range %v", keys)
	build := func(part region.Range, kv *kvrpcpb.Context) request {
		req := &kvrpcpb.RawDeleteRangeRequest{Context: kv, StartKey: part.Start, EndKey: part.End, Cf: r.cf}
		return rawDeleteRange(req)
	}
	done := func(res Response) error {
		return textError(res.(*kvrpcpb.RawDeleteRangeResponse).GetError())
	}
	return r.eachRegion(ctx, what, writes, keys, build, done)
}

// Checksum is the checksum of a range. It doesn't depend on the order of the pairs or on region
// boundaries.
type Checksum struct {
	XOR   uint64 // the XOR of the CRC-64 (ECMA) of each pair (key followed by value)
	Pairs uint64
	Bytes uint64 // the total length of all keys and values
}

// Checksum returns the checksum of a range in the "default" column family. The protocol doesn't
// support checksums for other column families, so for them it returns ErrRefused.
func (r Raw) Checksum(ctx context.Context, keys region.Range) (Checksum, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := fmt.Sprintf("checksum the range %v", keys)
	if r.cf != "" && r.cf != "default" {
		return Checksum{}, fmt.Errorf(`%s: %w: only the "default" column family has checksums`, what, ErrRefused)
	}
	var sum Checksum
	build := func(part region.Range, kv *kvrpcpb.Context) request {
		ranges := []*kvrpcpb.KeyRange{{StartKey: part.Start, EndKey: part.End}}
		return rawChecksum(&kvrpcpb.RawChecksumRequest{Context: kv, Ranges: ranges})
	}
	add := func(res Response) error {
		got := res.(*kvrpcpb.RawChecksumResponse)
		sum.XOR ^= got.GetChecksum()
		sum.Pairs += got.GetTotalKvs()
		sum.Bytes += got.GetTotalBytes()
		return textError(got.GetError())
	}
	if err := r.eachRegion(ctx, what, reads, keys, build, add); err != nil {
		return Checksum{}, err
	}
	return sum, nil
}

// eachRegion sends each region in a range a request for its part of the range. done processes each
// response and is never called concurrently.
func (r Raw) eachRegion(
	ctx context.Context, what string, e effect, keys region.Range,
	build func(part region.Range, kv *kvrpcpb.Context) request, done func(Response) error,
) error {
	j := job[region.Range]{
		what:   what,
		effect: e,
		key:    func(part region.Range) []byte { return part.Start },
		clip:   clip,
		size:   func(region.Range) int { return maxGroupBytes }, // each part gets its own request
		build: func(parts []region.Range) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request { return build(parts[0], kv) }
		},
		done: func(_ []region.Range, res Response) error { return done(res) },
	}
	return run(ctx, r.c, j, []region.Range{keys})
}

// clip serves as job.clip. r is the range of the region that contains keys.Start. clip returns the
// part of keys inside that region, the remainder beyond it, and whether there is a remainder.
func clip(keys, r region.Range) (part, rest region.Range, more bool) {
	upwards := ScanOptions{End: keys.End}
	next, more := upwards.nextRegion(r)
	part = region.Range{Start: keys.Start, End: upwards.clip(r)}
	rest = region.Range{Start: next, End: keys.End}
	return part, rest, more
}
