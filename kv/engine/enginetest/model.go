// Model: what an engine must contain, stored in maps.

package enginetest

import (
	"maps"
	"slices"
	"strings"

	"tinykv/kv/engine"
)

// Pair is a key and its value.
type Pair struct{ Key, Value string }

// Model holds an engine's expected contents: values indexed by column family and key.
type Model map[engine.CF]map[string]string

// Apply applies a batch's operations.
func (m Model) Apply(ops ...engine.Op) {
	for _, op := range ops {
		if m[op.CF] == nil {
			m[op.CF] = map[string]string{}
		}
		values := m[op.CF]
		switch op.Kind {
		case engine.OpPut:
			values[string(op.Key)] = string(op.Value)
		case engine.OpDelete:
			delete(values, string(op.Key))
		case engine.OpDeleteRange: // op.Value is the end of the range
			for _, p := range m.Pairs(op.CF, string(op.Key), string(op.Value)) {
				delete(values, p.Key)
			}
		}
	}
}

// Pairs returns the pairs in [lower, upper), in key order. An empty upper means no bound.
func (m Model) Pairs(cf engine.CF, lower, upper string) []Pair {
	var pairs []Pair
	for key, value := range m[cf] {
		belowUpper := upper == "" || key < upper
		if key >= lower && belowUpper {
			pairs = append(pairs, Pair{key, value})
		}
	}
	sortPairs(pairs)
	return pairs
}

// clone returns a copy that is unaffected by later operations.
func (m Model) clone() Model {
	copied := Model{}
	for cf, values := range m {
		copied[cf] = maps.Clone(values)
	}
	return copied
}

func sortPairs(pairs []Pair) {
	slices.SortFunc(pairs, func(a, b Pair) int { return strings.Compare(a.Key, b.Key) })
}

// countBelow returns how many of the sorted pairs have a key less than the given one. This is the
// index where SeekGE lands.
func countBelow(pairs []Pair, key string) int {
	n, _ := slices.BinarySearchFunc(pairs, key, func(p Pair, key string) int { return strings.Compare(p.Key, key) })
	return n
}
