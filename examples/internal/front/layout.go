// What the fronts' layouts share: the encoding of numbers in keys, and a stored version.

package front

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math"
	"strconv"

	"tinykv/kv/client"
)

// OrderedInt returns 8 bytes that sort in numeric order. It flips the sign bit so that negative
// numbers come first.
func OrderedInt(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n)^1<<63)) }

// OrderedFloat returns 8 bytes that sort in numeric order, with NaN first. It relies on IEEE 754:
// the bits of a non-negative float, read as an integer, increase with its value.
func OrderedFloat(f float64) string {
	bits := int64(math.Float64bits(math.Abs(f)))
	switch {
	case math.IsNaN(f):
		return OrderedInt(math.MinInt64)
	case f < 0:
		return OrderedInt(-bits)
	}
	return OrderedInt(bits)
}

var errNewerLayout = errors.New("run the release that wrote it, or a later one")

// layout is the layout that a front implements. Releases 1.0.0 and 1.1.0 recorded no version.
type layout struct {
	client  *client.Client
	name    string
	version int
}

// key sorts after all of the front's other keys.
func (l layout) key() []byte { return []byte(l.name + "/\xffversion") }

// check reports whether the data has this layout. It fails if the data has a newer one. If record
// is true, it replaces an older version.
func (l layout) check(ctx context.Context, record bool) (current bool, _ error) {
	err := l.client.Run(ctx, func(txn *client.Txn) error {
		value, found, err := txn.Get(ctx, l.key())
		if err != nil {
			return err
		}
		stored, err := strconv.Atoi(string(value))
		if found && (err != nil || stored > l.version) {
			return fmt.Errorf("the cluster's data has layout version %.20q, but this front end knows only %d: %w",
				value, l.version, errNewerLayout)
		}
		if current = stored == l.version; current || !record {
			return nil
		}
		return txn.Set(l.key(), []byte(strconv.Itoa(l.version)))
	})
	return current, err
}

// upgrade rebuilds the derived data if its layout is older, or if force is true. It records the
// version last, so the next start repeats an interrupted upgrade.
func (l layout) upgrade(ctx context.Context, s Server, force bool) error {
	if current, err := l.check(ctx, false); err != nil || current && !force {
		return err
	}
	log.Printf("building the indexes and counts of any stored data for layout version %d", l.version)
	if err := s.Rebuild(ctx); err != nil {
		return fmt.Errorf("rebuild the indexes and counts: %w", err)
	}
	_, err := l.check(ctx, true)
	return err
}

// watch ends the process once a later release has upgraded the data. It returns when ctx is done.
func (l layout) watch(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx) {
		if _, err := l.check(ctx, false); errors.Is(err, errNewerLayout) { // the sweep reports an outage
			log.Fatal(err)
		}
	}
}
