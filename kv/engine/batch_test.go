// Tests for Batch and ParseCF. They don't need an engine.

package engine

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBatchCopiesWhatItIsGiven(t *testing.T) {
	key, value := []byte("key"), []byte("value")
	var b Batch
	b.Put(Default, key, value)
	b.DeleteRange(Lock, key, value)
	key[0], value[0] = 'x', 'x'
	for op := range b.Ops() {
		assert.Equal(t, "key", string(op.Key))
		assert.Equal(t, "value", string(op.Value))
	}
}

func TestBatchCountsWhatItCosts(t *testing.T) {
	var b Batch
	b.Put(Write, []byte("abc"), []byte("12"))
	b.Delete(Write, []byte("abc"))
	want := len("abc") + len("12") + len("abc") + 2*OpOverhead
	assert.Equal(t, want, b.Size())
	assert.Equal(t, 2, b.Len())
	b.Reset()
	assert.Zero(t, b.Size())
	assert.Zero(t, b.Len())
	assert.Empty(t, slices.Collect(b.Ops()))
}

func TestBatchCheck(t *testing.T) {
	long := make([]byte, MaxKeySize+1) // so long[1:] is the longest valid key
	for _, c := range []struct {
		name string
		fill func(*Batch)
		want error
	}{
		{"empty batch", func(b *Batch) {}, nil},
		{"longest key", func(b *Batch) { b.Put(Default, long[1:], nil) }, nil},
		{"key too long", func(b *Batch) { b.Put(Default, long, nil) }, ErrTooLarge},
		{"key to delete too long", func(b *Batch) { b.Delete(Default, long) }, ErrTooLarge},
		{"start of range too long", func(b *Batch) { b.DeleteRange(Default, long, nil) }, ErrTooLarge},
		{"end of range too long", func(b *Batch) { b.DeleteRange(Default, nil, long) }, ErrTooLarge},
		{"range over everything", func(b *Batch) { b.DeleteRange(Default, nil, nil) }, nil},
		{"largest value", func(b *Batch) { b.Put(Default, []byte("k"), make([]byte, MaxValueSize)) }, nil},
		{"value too large", func(b *Batch) { b.Put(Default, []byte("k"), make([]byte, MaxValueSize+1)) }, ErrTooLarge},
		{"batch too large", func(b *Batch) {
			for range 3 { // each value is valid, but keys and overhead push the total over the limit
				b.Put(Default, []byte("k"), make([]byte, MaxBatchSize/3))
			}
		}, ErrTooLarge},
		{"empty key", func(b *Batch) { b.Put(Default, nil, []byte("v")) }, ErrEmptyKey},
		{"empty key to delete", func(b *Batch) { b.Delete(Default, []byte{}) }, ErrEmptyKey},
		{"unknown family", func(b *Batch) { b.Put(numCFs, []byte("k"), nil) }, ErrUnknownCF},
	} {
		var b Batch
		b.Put(Default, []byte("good"), nil)
		c.fill(&b)
		assert.ErrorIs(t, b.Check(), c.want, c.name)
	}
}

func TestParseCF(t *testing.T) {
	for name, want := range map[string]CF{"": Raw, "default": Raw, "lock": RawLock, "write": RawWrite} {
		got, err := ParseCF(name)
		require.NoError(t, err, "ParseCF(%q)", name)
		assert.Equal(t, want, got, "ParseCF(%q)", name)
	}
	// A misspelled name is rejected, and clients can't name the store's own column family.
	for _, name := range []string{"defualt", Meta.String()} {
		_, err := ParseCF(name)
		assert.ErrorIs(t, err, ErrUnknownCF, "ParseCF(%q)", name)
	}
}
