// Batch: a list of operations that an engine applies atomically.

package engine

import (
	"fmt"
	"iter"
	"slices"
)

// OpKind is the kind of an operation.
type OpKind uint8

// The kinds of operations.
const (
	OpPut    OpKind = iota + 1 // set Key to Value
	OpDelete                   // remove Key, if it has a value
	// remove every key in [Key, Value); an empty Value means up to and including the last key
	OpDeleteRange
)

// Op is an operation. For OpDeleteRange, Key is the start of the range and Value is the end.
type Op struct {
	Kind       OpKind
	CF         CF
	Key, Value []byte
}

// Batch collects operations. It doesn't need an engine, so a function that does no I/O can return
// one. The zero value is an empty batch. A batch must not be used by multiple goroutines
// concurrently.
type Batch struct {
	ops  []Op
	size int
}

// Put sets key to value in cf. Put, Delete and DeleteRange copy their arguments.
func (b *Batch) Put(cf CF, key, value []byte) {
	b.add(Op{Kind: OpPut, CF: cf, Key: clone(key), Value: clone(value)})
}

// Delete removes key from cf.
func (b *Batch) Delete(cf CF, key []byte) {
	b.add(Op{Kind: OpDelete, CF: cf, Key: clone(key)})
}

// DeleteRange removes every key in [start, end) from cf. An empty end means up to and including the
// last key. If start is greater than end, it removes nothing.
func (b *Batch) DeleteRange(cf CF, start, end []byte) {
	b.add(Op{Kind: OpDeleteRange, CF: cf, Key: clone(start), Value: clone(end)})
}

// Append adds other's operations to the end of b. The two batches share memory for the keys and
// values.
func (b *Batch) Append(other *Batch) {
	b.ops = append(b.ops, other.ops...)
	b.size += other.size
}

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ops) }

// Size returns the total length of all keys and values in bytes, plus OpOverhead per operation. The
// limit is MaxBatchSize.
func (b *Batch) Size() int { return b.size }

// Check returns the error that every engine would reject the batch with (ErrEmptyKey, ErrTooLarge
// or ErrUnknownCF), or nil.
func (b *Batch) Check() error {
	if b.size > MaxBatchSize {
		return fmt.Errorf("%w: batch of %d bytes, the limit is %d", ErrTooLarge, b.size, MaxBatchSize)
	}
	for i, op := range b.ops {
		if err := op.check(); err != nil {
			return fmt.Errorf("operation %d in the batch: %w", i, err)
		}
	}
	return nil
}

// Reset removes all operations but keeps the allocated memory.
func (b *Batch) Reset() {
	clear(b.ops)
	b.ops = b.ops[:0]
	b.size = 0
}

// Ops yields the operations in order. Their slices belong to the batch: don't modify or retain
// them.
func (b *Batch) Ops() iter.Seq[Op] {
	return func(yield func(Op) bool) {
		for _, op := range b.ops {
			if !yield(op) {
				return
			}
		}
	}
}

// Take adds an operation without copying its slices. The caller must not modify them afterwards.
func (b *Batch) Take(op Op) { b.add(op) }

// Grow allocates memory for n more operations.
func (b *Batch) Grow(n int) { b.ops = slices.Grow(b.ops, n) }

func (b *Batch) add(op Op) {
	b.ops = append(b.ops, op)
	b.size += len(op.Key) + len(op.Value) + OpOverhead
}

func (op Op) check() error {
	if op.CF >= numCFs {
		return fmt.Errorf("%w: %v", ErrUnknownCF, op.CF)
	}
	if len(op.Key) > MaxKeySize {
		return fmt.Errorf("%w: key of %d bytes, the limit is %d", ErrTooLarge, len(op.Key), MaxKeySize)
	}
	if op.Kind == OpDeleteRange {
		if len(op.Value) > MaxKeySize {
			return fmt.Errorf("%w: range end key of %d bytes, the limit is %d", ErrTooLarge, len(op.Value), MaxKeySize)
		}
		return nil
	}
	if len(op.Key) == 0 {
		return ErrEmptyKey
	}
	if len(op.Value) > MaxValueSize {
		return fmt.Errorf("%w: value of %d bytes, the limit is %d", ErrTooLarge, len(op.Value), MaxValueSize)
	}
	return nil
}

// clone copies p. Unlike bytes.Clone, it never returns nil.
func clone(p []byte) []byte { return append([]byte{}, p...) }
