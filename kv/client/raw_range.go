// The raw API for ranges of keys. A range can span regions.

package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"google.golang.org/grpc/metadata"

	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// maxRawScanLimit is the largest limit of a raw scan that a store accepts.
const maxRawScanLimit = 10240

// ScanOptions say what a scan reads. Start and End are in the direction of the scan:
//
//	forward:  Start <= key < End   upwards    an empty Start is the first key,
//	                                          an empty End is beyond the last
//	reverse:  End <= key < Start   downwards  an empty Start is beyond the
//	                                          last key, an empty End is the
//	                                          first
//
// It is an error (ErrRefused) if End comes before Start in the direction of the scan.
type ScanOptions struct {
	Start, End []byte
	KeyOnly    bool // leave the values out
	Reverse    bool
	TTLs       bool // raw pairs come with their remaining times to live
}

// Scan returns at most limit pairs. A negative limit is an error.
func (r Raw) Scan(ctx context.Context, opts ScanOptions, limit int) ([]Pair, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	return firstPairs(r.c.all(ctx, r, opts, limit), limit)
}

// firstPairs returns the first pairs of a scan, at most limit of them.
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

// All yields all pairs of a range of any size, and ends after an error. It reads them in pages, one
// request each. Each page is read at a different time, within DefaultTimeout if ctx has no
// deadline.
func (r Raw) All(ctx context.Context, opts ScanOptions) iter.Seq2[Pair, error] {
	return r.c.all(ctx, r, opts, math.MaxInt)
}

// all yields the pairs of a scan, and ends after an error. The argument limit is how many pairs the
// caller wants: no page is requested beyond them.
func (c *Client) all(ctx context.Context, r pageReader, opts ScanOptions, limit int) iter.Seq2[Pair, error] {
	// The scan reads its bounds later and in other goroutines, when the caller may reuse them.
	opts.Start = bytes.Clone(opts.Start)
	opts.End = bytes.Clone(opts.End)
	return func(yield func(Pair, error) bool) {
		if err := opts.check(); err != nil {
			yield(Pair{}, err)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the requests for pages that are read ahead
		s := newScanner(c, r, opts)
		left := limit
		for left > 0 && s.more() {
			page, err := s.next(ctx, left)
			if err != nil {
				yield(Pair{}, err)
				return
			}
			left -= len(page)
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

// find locates the region in which a scan begins.
func (r Raw) find(opts ScanOptions) locateFunc {
	if opts.Reverse {
		return r.c.beforeKey(opts.Start)
	}
	return r.c.atKey(opts.Start)
}

// page implements pageReader. It reads up to limit pairs from the region in which the scan begins.
// It also returns the key at which the scan continues, and whether it does. While the response
// would be too large, it tries again with half the limit.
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

// pageOf reads a page with exactly this limit. It returns ErrTooLarge if the pairs don't fit into a
// response.
func (r Raw) pageOf(
	ctx context.Context, opts ScanOptions, limit int,
) (pairs []Pair, next []byte, more bool, err error) {
	what := fmt.Sprintf("scan %v", region.Range{Start: opts.Start, End: opts.End})
	if opts.Reverse {
		what = fmt.Sprintf("scan backwards %v", region.Range{Start: opts.End, End: opts.Start})
	}
	if opts.TTLs { // our extension of the protocol: commit_ts of each pair holds its time to live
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
	if len(pairs) >= limit { // the region can have more
		return pairs, opts.after(pairs[len(pairs)-1].Key), true, nil
	}
	next, more = opts.nextRegion(at.Region.Range)
	return pairs, next, more, nil
}

// check returns an error if the range is inverted.
func (o ScanOptions) check() error {
	lower, upper := o.Start, o.End
	order := "a forward scan must not end below its start"
	if o.Reverse {
		lower, upper = o.End, o.Start
		order = "a reverse scan must not end above its start"
	}
	if len(upper) > 0 && bytes.Compare(lower, upper) > 0 {
		return fmt.Errorf("scan from %s to %s: %w: the range is inverted: %s",
			quoteKey(o.Start), quoteKey(o.End), ErrRefused, order)
	}
	return nil
}

// clip returns the End for the part of the scan in the region with the range r. That is o.End or
// the region's boundary, whichever the scan reaches first.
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

// after returns where the scan continues after key. The result is a copy, because the caller of the
// scan gets key, and may change it.
func (o ScanOptions) after(key []byte) []byte {
	if o.Reverse {
		return bytes.Clone(key) // a reverse scan excludes its Start
	}
	return append(bytes.Clone(key), 0) // the smallest key above key
}

// nextRegion returns the key at which the scan continues after the region with the range r. It
// returns false if the scan ends in that region.
func (o ScanOptions) nextRegion(r region.Range) (next []byte, more bool) {
	if o.Reverse {
		return r.Start, len(r.Start) > 0 && bytes.Compare(r.Start, o.End) > 0
	}
	if len(r.End) == 0 { // the last region
		return r.End, false
	}
	return r.End, len(o.End) == 0 || bytes.Compare(r.End, o.End) < 0
}

// DeleteRange removes all keys of a range. Each region deletes its part atomically, but at a
// different time.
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
	XOR   uint64 // the XOR of the CRC-64 (ECMA) of each key followed by its value
	Pairs uint64
	Bytes uint64 // the lengths of all keys and values together
}

// Checksum returns the checksum of a range in the column family "default": the protocol has no
// checksums of other column families.
func (r Raw) Checksum(ctx context.Context, keys region.Range) (Checksum, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := fmt.Sprintf("checksum the range %v", keys)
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

// eachRegion sends a request to each region of a range, for the part of the range in that region.
// The function done processes a response, and never runs concurrently with itself.
func (r Raw) eachRegion(
	ctx context.Context, what string, e effect, keys region.Range,
	build func(part region.Range, kv *kvrpcpb.Context) request, done func(Response) error,
) error {
	j := job[region.Range]{
		what:   what,
		effect: e,
		key:    func(part region.Range) []byte { return part.Start },
		clip:   clip,
		size:   func(region.Range) int { return maxGroupBytes }, // each part is a request of its own
		build: func(parts []region.Range) builder {
			return func(_ regionLocation, kv *kvrpcpb.Context) request { return build(parts[0], kv) }
		},
		done: func(_ []region.Range, res Response) error { return done(res) },
	}
	return run(ctx, r.c, j, []region.Range{keys})
}

// clip serves as job.clip. r is the range of the region that contains keys.Start. It returns the
// part of the range keys in that region, the rest beyond the region, and whether there is such a
// rest.
func clip(keys, r region.Range) (part, rest region.Range, more bool) {
	upwards := ScanOptions{End: keys.End}
	next, more := upwards.nextRegion(r)
	part = region.Range{Start: keys.Start, End: upwards.clip(r)}
	rest = region.Range{Start: next, End: keys.End}
	return part, rest, more
}
