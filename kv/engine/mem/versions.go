// The version tree: the value of each key at each sequence number.

package mem

import (
	"bytes"
	"hash/crc32"
	"math"

	"github.com/petar/GoLLRB/llrb"

	"tinykv/kv/engine"
)

// version is a key's value or deletion, written by the batch numbered seq. The tree orders versions
// by column family, then by key, then from newest to oldest.
type version struct {
	cf      engine.CF
	key     []byte
	seq     uint64
	deleted bool
	value   []byte // points into the record on the disk
	sum     uint32 // checksum of value, for reads
}

// Less orders the tree.
func (v *version) Less(than llrb.Item) bool {
	w := than.(*version)
	if v.cf != w.cf {
		return v.cf < w.cf
	}
	if c := bytes.Compare(v.key, w.key); c != 0 {
		return c < 0
	}
	return v.seq > w.seq
}

func (v *version) intact() bool { return crc32.Checksum(v.value, castagnoli) == v.sum }

func (v *version) size() int64 { return int64(len(v.key) + len(v.value) + opHeader) }

// versions holds the versions of all keys in a balanced search tree.
type versions struct {
	tree    *llrb.LLRB
	garbage []superseded // versions that collect will remove, sorted by their since field
	live    int64        // the total size of the newest versions, excluding deletions
}

// superseded is a version needed only by old snapshots: those numbered below its since field.
type superseded struct {
	v     *version
	since uint64
}

func newVersions() *versions { return &versions{tree: llrb.New()} }

// apply applies an operation from the batch numbered seq, the highest number so far.
func (t *versions) apply(op engine.Op, seq uint64) {
	switch op.Kind {
	case engine.OpPut:
		sum := crc32.Checksum(op.Value, castagnoli)
		t.put(&version{cf: op.CF, key: bytes.Clone(op.Key), seq: seq, value: op.Value, sum: sum})
	case engine.OpDelete:
		t.remove(op.CF, op.Key, seq)
	case engine.OpDeleteRange:
		start, end := op.Key, op.Value
		for v := t.atOrAfter(op.CF, start, seq); v != nil; v = t.atOrAfter(op.CF, successor(v.key), seq) {
			if len(end) > 0 && bytes.Compare(v.key, end) >= 0 {
				return
			}
			t.remove(op.CF, v.key, seq)
		}
	}
}

// remove adds a deletion for key if the key has a value.
func (t *versions) remove(cf engine.CF, key []byte, seq uint64) {
	if v := t.newest(cf, key, seq); v != nil && !v.deleted {
		t.put(&version{cf: cf, key: v.key, seq: seq, deleted: true})
	}
}

// put inserts v as the newest version of its key and records which versions become garbage.
func (t *versions) put(v *version) {
	if old := t.newest(v.cf, v.key, v.seq); old != nil && !old.deleted {
		t.live -= old.size()
		if old.seq < v.seq { // otherwise both come from the same batch, and v replaces old in the tree
			t.garbage = append(t.garbage, superseded{v: old, since: v.seq})
		}
	}
	if v.deleted { // a deletion can be removed along with the version it hides
		t.garbage = append(t.garbage, superseded{v: v, since: v.seq})
	} else {
		t.live += v.size()
	}
	t.tree.ReplaceOrInsert(v)
}

// collect removes the versions that no snapshot numbered >= oldest can see.
func (t *versions) collect(oldest uint64) {
	for len(t.garbage) > 0 && t.garbage[0].since <= oldest {
		v := t.garbage[0].v
		inTree := t.tree.Get(v) == llrb.Item(v) // a later operation in its batch may have replaced it
		if inTree {
			t.tree.Delete(v)
		}
		t.garbage[0].v = nil // so that the backing array doesn't keep v alive
		t.garbage = t.garbage[1:]
	}
}

// newest returns the version of key visible to a snapshot numbered seq, even if it is a deletion,
// or nil.
func (t *versions) newest(cf engine.CF, key []byte, seq uint64) (found *version) {
	t.tree.AscendGreaterOrEqual(&version{cf: cf, key: key, seq: seq}, func(i llrb.Item) bool {
		if v := i.(*version); v.cf == cf && bytes.Equal(v.key, key) {
			found = v
		}
		return false // only the first item can be the result
	})
	return found
}

// atOrAfter returns the first pair at or after key that is visible to a snapshot numbered seq, or
// nil.
func (t *versions) atOrAfter(cf engine.CF, key []byte, seq uint64) (found *version) {
	var deletion *version // the last visible deletion; older versions of its key don't count
	// The callback returns true to continue to the next version and false to stop.
	t.tree.AscendGreaterOrEqual(&version{cf: cf, key: key, seq: math.MaxUint64}, func(i llrb.Item) bool {
		v := i.(*version)
		switch {
		case v.cf != cf:
			return false
		case v.seq > seq:
			return true // too new for the snapshot
		case deletion != nil && bytes.Equal(v.key, deletion.key):
			return true // hidden by a deletion
		case v.deleted:
			deletion = v
			return true
		}
		found = v
		return false
	})
	return found
}

// before returns the last pair before key that is visible to a snapshot numbered seq, or nil. If
// end is true, it ignores key and returns the last such pair in cf.
func (t *versions) before(cf engine.CF, key []byte, end bool, seq uint64) *version {
	pivot := &version{cf: cf, key: key, seq: math.MaxUint64} // sorts before every version of key
	if end {
		pivot = &version{cf: cf + 1, seq: math.MaxUint64} // sorts after every version in cf
	}

	// Walk backwards from pivot. In this direction, a key's oldest version comes first, so found
	// (the last visible version so far) isn't final until the walk reaches another key. If found is
	// a deletion at that point, the walk continues.
	var found *version
	t.tree.DescendLessOrEqual(pivot, func(i llrb.Item) bool {
		v := i.(*version)
		pastResult := found != nil && !found.deleted && !bytes.Equal(v.key, found.key)
		if v.cf != cf || pastResult {
			return false
		}
		if v.seq <= seq {
			found = v
		}
		return true
	})
	if found != nil && found.deleted {
		return nil
	}
	return found
}

// successor returns the smallest key greater than key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
