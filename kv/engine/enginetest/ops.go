// Helpers that build batch operations from strings and format them for reports.

package enginetest

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// Put returns an operation that sets a key.
func Put(cf engine.CF, key, value string) engine.Op {
	return engine.Op{Kind: engine.OpPut, CF: cf, Key: []byte(key), Value: []byte(value)}
}

// Delete returns an operation that deletes a key.
func Delete(cf engine.CF, key string) engine.Op {
	return engine.Op{Kind: engine.OpDelete, CF: cf, Key: []byte(key)}
}

// DeleteRange returns an operation that deletes the keys in [start, end).
func DeleteRange(cf engine.CF, start, end string) engine.Op {
	return engine.Op{Kind: engine.OpDeleteRange, CF: cf, Key: []byte(start), Value: []byte(end)}
}

// putAll returns a put for each pair.
func putAll(cf engine.CF, pairs []Pair) (ops []engine.Op) {
	for _, p := range pairs {
		ops = append(ops, Put(cf, p.Key, p.Value))
	}
	return ops
}

// batchOf builds a batch from operations.
func batchOf(ops ...engine.Op) *engine.Batch {
	var b engine.Batch
	for _, op := range ops {
		switch op.Kind {
		case engine.OpPut:
			b.Put(op.CF, op.Key, op.Value)
		case engine.OpDelete:
			b.Delete(op.CF, op.Key)
		case engine.OpDeleteRange:
			b.DeleteRange(op.CF, op.Key, op.Value)
		}
	}
	return &b
}

// formatOps formats the first few operations in a batch.
func formatOps(ops []engine.Op) string {
	const shown = 4
	if len(ops) > shown+1 { // show a single extra operation rather than "1 more"
		return fmt.Sprintf("%s, … %d more", formatOps(ops[:shown]), len(ops)-shown)
	}
	var texts []string
	for _, op := range ops {
		key := explain.Bytes(op.Key)
		value := explain.Bytes(op.Value)
		switch op.Kind {
		case engine.OpPut:
			texts = append(texts, fmt.Sprintf("put %v %s=%s", op.CF, key, value))
		case engine.OpDelete:
			texts = append(texts, fmt.Sprintf("delete %v %s", op.CF, key))
		case engine.OpDeleteRange:
			texts = append(texts, fmt.Sprintf("delete %v [%s, %s)", op.CF, key, value))
		}
	}
	return strings.Join(texts, ", ")
}

// quote formats a key or a value.
func quote(s string) string { return explain.Bytes([]byte(s)) }

// Noise fills p with incompressible bytes.
func Noise(rng *rand.Rand, p []byte) {
	for ; len(p) >= 8; p = p[8:] {
		binary.LittleEndian.PutUint64(p, rng.Uint64())
	}
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
}

// noise returns a value of n incompressible bytes.
func noise(rng *rand.Rand, n int) string {
	value := make([]byte, n)
	Noise(rng, value)
	return string(value)
}
