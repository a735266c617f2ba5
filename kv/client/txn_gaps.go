// Where a repeated scan can begin. A transaction that drains a queue scans for the first key,
// deletes it, and scans again. Each scan would otherwise pass over all the keys deleted so far.

package client

import (
	"iter"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// maxGaps bounds the memory that gaps use. Beyond it, a transaction forgets them all.
const maxGaps = 1000

// gaps holds ranges in which a transaction's scans have found no pair. They neither overlap nor
// touch. The zero value is ready for use.
type gaps struct {
	uppers *btreemap.BTreeMap[string, string] // by lower bound; nil until the first gap
	fills  int                                // counts the calls to fill
}

// gap is the range of positions from lower (inclusive) to upper (exclusive). A position is a key
// with a prefix, which leaves room for afterAllKeys.
type gap struct{ lower, upper string }

const keyPrefix, afterAllKeys = "0", "1"

// gapAt returns the range that holds only key.
func gapAt(key []byte) gap {
	position := keyPrefix + string(key)
	return gap{position, position + "\x00"}
}

// gapOf returns the range of a scan.
func gapOf(opts ScanOptions) gap {
	lower, upper := opts.bounds()
	if len(upper) == 0 {
		return gap{keyPrefix + string(lower), afterAllKeys}
	}
	return gap{keyPrefix + string(lower), keyPrefix + string(upper)}
}

// touching returns the last gap that overlaps or touches r.
func (g *gaps) touching(r gap) (gap, bool) {
	if g.uppers != nil {
		for lower, upper := range g.uppers.Descend(btreemap.LE(r.upper), btreemap.Min[string]()) {
			return gap{lower, upper}, upper >= r.lower
		}
	}
	return gap{}, false
}

// add records that r has no pair.
func (g *gaps) add(r gap) {
	if r.lower >= r.upper {
		return
	}
	if g.uppers == nil || g.uppers.Len() >= maxGaps {
		const degree = 8
		g.uppers = btreemap.New[string, string](degree, strings.Compare)
	}
	for other, found := g.touching(r); found; other, found = g.touching(r) {
		g.uppers.Delete(other.lower)
		r = gap{min(r.lower, other.lower), max(r.upper, other.upper)}
	}
	g.uppers.ReplaceOrInsert(r.lower, r.upper)
}

// fill records that key may have a value.
func (g *gaps) fill(key []byte) {
	g.fills++
	if g.uppers == nil {
		return
	}
	at := gapAt(key)
	if around, found := g.touching(gap{at.lower, at.lower}); found {
		g.uppers.Delete(around.lower)
		g.add(gap{around.lower, at.lower})
		g.add(gap{at.upper, around.upper})
	}
}

// clear records that key has been deleted, if that extends a gap.
func (g *gaps) clear(key []byte) {
	if g.uppers == nil {
		return
	}
	if _, found := g.touching(gapAt(key)); found {
		g.add(gapAt(key))
	}
}

// skip returns options that yield the same pairs as opts, but begin after any gap at its start.
// isEmpty means that the gap covers the whole range.
func (g *gaps) skip(opts ScanOptions) (rest ScanOptions, isEmpty bool) {
	whole := gapOf(opts)
	start := whole.lower
	if opts.Reverse {
		start = whole.upper
	}
	first, found := g.touching(gap{start, start})
	switch {
	case !found || whole.lower >= whole.upper: // the scan reports an inverted range
	case first.lower <= whole.lower && first.upper >= whole.upper:
		return opts, true
	case opts.Reverse:
		opts.Start = []byte(first.lower[len(keyPrefix):])
	default:
		opts.Start = []byte(first.upper[len(keyPrefix):])
	}
	return opts, false
}

// watch passes on the pairs of a scan that has just been created, and records the gap before the
// first one. It records nothing if the scan may have missed a later write.
func (g *gaps) watch(opts ScanOptions, scan iter.Seq2[Pair, error]) iter.Seq2[Pair, error] {
	whole, fills := gapOf(opts), g.fills
	return func(yield func(Pair, error) bool) {
		record := g.fills == fills
		for pair, err := range scan {
			switch {
			case !record || err != nil:
			case opts.Reverse:
				g.add(gap{gapAt(pair.Key).upper, whole.upper})
			default:
				g.add(gap{whole.lower, gapAt(pair.Key).lower})
			}
			record = false
			if !yield(pair, err) {
				return
			}
		}
		if record {
			g.add(whole)
		}
	}
}
