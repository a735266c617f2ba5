// Tests for the linearizability check, using hand-written histories.

package sim

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/assert"
)

// The last two arguments to each operation are its start and end times. So put(1, 0, 9) writes the
// value 1 between times 0 and 9, and get(1, 4, 5) reads 1 between 4 and 5. The value 0 means that
// the key has no value.
func TestLinearizabilityOfHistories(t *testing.T) {
	put := func(value uint32, start, end int64) operation { return newOperation(callPut, value, start, end) }
	get := func(value uint32, start, end int64) operation { return newOperation(callGet, value, start, end) }
	remove := func(start, end int64) operation { return newOperation(callDelete, 0, start, end) }
	swap := func(old, value uint32, start, end int64) operation {
		op := newOperation(callSwap, value, start, end)
		op.swap = &attempt{old: old}
		return op
	}
	const unknown = int64(never)
	for _, test := range []struct {
		name string
		ops  []operation
		want porcupine.CheckResult
	}{
		{"empty", []operation{get(0, 0, 1)}, porcupine.Ok},
		{"read of a value that was never put", []operation{get(7, 0, 1)}, porcupine.Illegal},
		{"stale read", []operation{put(1, 0, 1), put(2, 2, 3), get(1, 4, 5)}, porcupine.Illegal},
		{"lost write", []operation{put(1, 0, 1), get(0, 2, 3)}, porcupine.Illegal},
		{"concurrent puts", []operation{put(1, 0, 9), put(2, 0, 9), get(1, 10, 11)}, porcupine.Ok},
		{"read before and after", []operation{put(1, 0, 9), get(1, 1, 2), get(0, 3, 4)}, porcupine.Illegal},
		{"unknown put, late", []operation{put(1, 0, unknown), put(2, 2, 3), get(2, 4, 5), get(1, 6, 7)}, porcupine.Ok},
		{"unknown put, twice", []operation{put(1, 0, unknown), get(1, 2, 3), put(2, 4, 5), get(2, 6, 7), get(1, 8, 9)},
			porcupine.Illegal},
		{"unknown put, never", []operation{put(1, 0, unknown), put(2, 2, 3), get(2, 4, 5)}, porcupine.Ok},
		{"unknown delete", []operation{put(1, 0, 1), remove(2, unknown), get(1, 3, 4), get(0, 5, 6)}, porcupine.Ok},
		{"read after a delete", []operation{put(1, 0, 1), remove(2, 3), get(1, 4, 5)}, porcupine.Illegal},
		{"swap", []operation{put(1, 0, 1), swap(1, 2, 2, 3), get(2, 4, 5)}, porcupine.Ok},
		{"lost update", []operation{put(1, 0, 1), swap(1, 2, 2, 9), swap(1, 3, 2, 9)}, porcupine.Illegal},
		{"unknown swap that was not read",
			[]operation{swap(5, 1, 0, unknown), put(2, 1, 2), get(2, 3, 4)}, porcupine.Ok},
		{"unknown swap that was read", []operation{put(5, 0, 1), put(6, 2, 3), swap(5, 7, 4, unknown), get(7, 5, 6)},
			porcupine.Illegal},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, got := (&history{operations: test.ops}).check()
			assert.Equal(t, test.want, got)
		})
	}
}

func newOperation(kind callKind, value uint32, start, end int64) operation {
	return operation{key: 1, kind: kind, value: value, start: time.Duration(start), end: time.Duration(end)}
}

// The value 1 is written to key 1 and then read from key 2.
func TestKeysAreCheckedSeparately(t *testing.T) {
	h := history{operations: []operation{newOperation(callPut, 1, 0, 1), newOperation(callGet, 1, 2, 3)}}
	h.operations[1].key = 2
	key, result := h.check()
	assert.Equal(t, 2, key)
	assert.Equal(t, porcupine.Illegal, result)
}

func TestHistoryPage(t *testing.T) {
	h := history{operations: []operation{newOperation(callPut, 17, 0, 1), newOperation(callGet, 0, 2, 3)}}
	page := string(h.page(1))
	assert.Contains(t, page, "<html")
	assert.Contains(t, page, "put v17")
}
