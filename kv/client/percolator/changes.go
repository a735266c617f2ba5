// A transaction's changes in key order, for its scans.

package percolator

import (
	"bytes"
	"iter"

	"github.com/RaduBerinde/btreemap"
)

// changeTree holds changes by key. It is a copy-on-write B-tree, so a clone takes constant time.
type changeTree = btreemap.BTreeMap[[]byte, *Change]

// treeDegree is small because the first write after a scan copies a node on each level.
const treeDegree = 8

// Changes yields the changes to keys from lower (inclusive) to upper (exclusive), in the order of a
// scan. An empty key means no bound. Later changes don't affect the result. The caller must not
// modify the keys and values. To scan the transaction, scan its Snapshot and apply these changes.
// Errors: ErrEnded, or the error of a failed LockKeys.
func (t *Transaction) Changes(lower, upper []byte, descending bool) (iter.Seq2[[]byte, *Change], error) {
	if t.failed != nil {
		return nil, t.failed
	}
	if len(t.changes) == 0 {
		return func(func([]byte, *Change) bool) {}, nil
	}
	if t.ordered == nil { // only a transaction that scans after it has written pays for the tree
		t.ordered = btreemap.New[[]byte, *Change](treeDegree, bytes.Compare)
		for _, c := range t.changes {
			t.ordered.ReplaceOrInsert(c.Key, new(c))
		}
	}
	from, to := btreemap.GE(bytes.Clone(lower)), btreemap.Max[[]byte]()
	if len(upper) > 0 {
		to = btreemap.LT(bytes.Clone(upper))
	}
	if descending {
		return t.ordered.Clone().Descend(to, from), nil
	}
	return t.ordered.Clone().Ascend(from, to), nil
}

// Err returns why the transaction can't continue, or nil if it can.
func (t *Transaction) Err() error { return t.failed }

// putChange adds or replaces the change to a key.
func (t *Transaction) putChange(c Change) {
	t.changes[string(c.Key)] = c
	if t.ordered != nil {
		t.ordered.ReplaceOrInsert(c.Key, new(c))
	}
}
