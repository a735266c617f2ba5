// Tests of HighestTimestamp, using records written directly.

package mvcc

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// In every case the highest timestamp that counts is 50, but it is in a different place each time.
func TestHighestTimestampIsFoundInEveryPlace(t *testing.T) {
	const want, limit = 50, 100
	key := NewKey([]byte("k"))
	locked := func(lock Lock) func(*engine.Batch) {
		lock.Kind = KindLock
		lock.Primary = []byte("k")
		return func(b *engine.Batch) { PutLock(b, key, lock) }
	}
	committedAt := func(commitTS ...uint64) func(*engine.Batch) {
		return func(b *engine.Batch) {
			for _, ts := range commitTS {
				PutWrite(b, key, ts, Write{Kind: KindDelete, StartTS: ts - 1})
			}
		}
	}
	for name, fill := range map[string]func(*engine.Batch){
		"safe point":                 func(b *engine.Batch) { b.RaiseSafePoint(want) },
		"commit timestamp":           committedAt(10, want),
		"start timestamp":            locked(Lock{StartTS: want}),
		"for-update timestamp":       locked(Lock{StartTS: 10, ForUpdateTS: want}),
		"minimum commit timestamp":   locked(Lock{StartTS: 10, MinCommitTS: want}),
		"commit above the limit":     committedAt(want, limit+1),
		"for-update above the limit": locked(Lock{StartTS: want, ForUpdateTS: limit + 1}),
	} {
		t.Run(name, func(t *testing.T) {
			var batch engine.Batch
			fill(&batch)
			got, err := HighestTimestamp(t.Context(), newSnapshot(t, &batch), limit)
			require.NoError(t, err)
			assert.EqualValues(t, want, got)
		})
	}
}
