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
	// remove every key in [Key, Value); with an empty Value, up to and including the last key
	OpDeleteRange
)

// Op is an operation. For OpDeleteRange, Key is the start and Value the end of the range.
type Op struct {
	Kind       OpKind
	CF         CF
	Key, Value []byte
}

// Batch collects operations. It needs no engine, so a function without I/O can return one as its
// result. The zero value is an empty batch. It must not be used by several goroutines at once.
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

// DeleteRange removes every key of cf in [start, end). With an empty end, it removes up to and
// including the last key. If start is above end, it removes nothing.
func (b *Batch) DeleteRange(cf CF, start, end []byte) {
	b.add(Op{Kind: OpDeleteRange, CF: cf, Key: clone(start), Value: clone(end)})
}

// Append adds the operations of other after the operations of b. The batches share the memory of
// keys and values.
func (b *Batch) Append(other *Batch) {
	b.ops = append(b.ops, other.ops...)
	b.size += other.size
}

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ops) }

// Size returns the length of all keys and values in bytes, plus OpOverhead for each operation. The
// limit is MaxBatchSize.
func (b *Batch) Size() int { return b.size }

// Check returns the error with which every engine rejects the batch: ErrEmptyKey, ErrTooLarge,
// ErrUnknownCF, or nil.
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

// Reset removes all operations and keeps the memory.
func (b *Batch) Reset() {
	clear(b.ops)
	b.ops = b.ops[:0]
	b.size = 0
}

// Ops yields the operations in order. Their slices belong to the batch: don't change or keep them.
func (b *Batch) Ops() iter.Seq[Op] {
	return func(yield func(Op) bool) {
		for _, op := range b.ops {
			if !yield(op) {
				return
			}
		}
	}
}

// Take adds an operation without copying its slices. The caller must not change them afterwards.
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
