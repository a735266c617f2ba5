// How DBSIZE knows the number of keys without reading them. A single counter would be a hot key, so
// each gap (layout.go) has its own counters. A transaction that creates a key has to conflict on
// that key's gap anyway.
//
// The counters include an expired key until it is deleted, and never include a placeholder. The
// base pair covers the keys that an earlier release has created or deleted without counting them:
//
//	stored keys = base + the sum over all gaps
//
// Every transaction changes both sides equally. The base is therefore a constant, which Rebuild can
// compute from any snapshot without blocking writers.

package main

import (
	"context"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"tinykv/kv/client"
)

// rebuildTimeout is how long Rebuild may take to read all keys.
const rebuildTimeout = time.Hour

// keyCounts holds a number of keys for each database. The numbers in a gap may be negative, because
// a deleted key may have been counted in the base.
type keyCounts [databases]int64

func (k keyCounts) encode() string {
	var value []byte
	for _, count := range k {
		value = binary.AppendVarint(value, count)
	}
	return string(value)
}

// addCounts adds encoded counts to sum. A missing pair counts as zero.
func (t *transaction) addCounts(sum *keyCounts, value []byte) {
	for db := 0; db < databases && value != nil; db++ {
		count, size := binary.Varint(value)
		if size <= 0 {
			t.abort(errForeignPair(gapPrefix))
			return
		}
		sum[db] += count
		value = value[size:]
	}
}

// countKey records that a key has been created (1) or deleted (-1). The transaction will write the
// key's gap even if the changes add up to zero, so it conflicts with one that has listed the keys.
func (t *transaction) countKey(metaKey string, delta int64) {
	db := databaseOf(metaKey)
	if db >= databases {
		t.abort(errForeignPair(metaPrefix))
		return
	}
	gap := string(gapKey(hashOf(metaKey)))
	counts := t.unsavedCounts[gap]
	counts[db] += delta
	t.unsavedCounts[gap] = counts
}

// saveCounts writes the changes that countKey has recorded. It reads their gaps in one round trip.
func (t *transaction) saveCounts() {
	if len(t.unsavedCounts) == 0 {
		return
	}
	gaps := slices.Collect(maps.Keys(t.unsavedCounts))
	t.asUpkeep(func() {
		for i, value := range t.get(gaps...) {
			counts := t.unsavedCounts[gaps[i]]
			if t.addCounts(&counts, value); counts == (keyCounts{}) {
				t.delete(gaps[i])
			} else {
				t.set(gaps[i], counts.encode())
			}
		}
	})
	t.unsavedCounts = map[string]keyCounts{}
}

// sumOfGaps returns the total of all gaps' counts.
func (t *transaction) sumOfGaps() (counts keyCounts) {
	t.saveCounts()
	for _, pair := range t.scan(withPrefix(gapPrefix), ascending, gapCount) {
		t.addCounts(&counts, pair.Value)
	}
	return counts
}

// Rebuild implements front.Server. It counts the stored keys and corrects the base. Sorted sets
// need nothing: a front that doesn't maintain rank trees refuses the sets that have one.
func (s *server) Rebuild(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rebuildTimeout)
	defer cancel()
	return s.client.Run(ctx, func(txn *client.Txn) error {
		var base keyCounts
		all := withPrefix(metaPrefix)
		for pair, err := range txn.All(ctx, client.ScanOptions{Start: []byte(all.start), End: []byte(all.end)}) {
			m, valid := decodeMeta(pair.Value)
			switch db := databaseOf(string(pair.Key)); {
			case err != nil:
				return err
			case !valid || db >= databases:
				return errForeignPair(metaPrefix)
			case m.exists():
				base[db]++
			}
		}
		t := s.newTransaction(ctx, txn)
		for db, counted := range t.sumOfGaps() {
			base[db] -= counted
		}
		t.set(baseKey, base.encode())
		return t.err
	})
}

// dbSize implements DBSIZE. It first deletes the expired keys that the sweeper hasn't reached.
func dbSize(c *call) reply {
	c.t.listed = true
	var expired []string
	for _, pair := range c.t.scan(expiredBy(c.t.now), ascending, math.MaxInt) {
		if metaKey := expiringKey(pair.Key); strings.HasPrefix(metaKey, string(keysOf(c.db))) {
			expired = append(expired, metaKey)
		}
	}
	c.t.deleteIfExpired(expired)
	counts := c.t.sumOfGaps()
	c.t.addCounts(&counts, c.t.get(baseKey)[0])
	return integer(counts[c.db])
}
