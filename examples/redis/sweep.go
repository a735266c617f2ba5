// The sweeper frees the space of deleted and expired keys. No reply depends on it. Every front has
// one: its steps are ordinary transactions, so two sweepers at worst conflict.

package main

import "context"

// Bounds of one step. A step is small, so that it doesn't delay commands.
const (
	sweptKeys     = 64
	sweptElements = 512
)

// Sweep implements front.Server.
func (s *server) Sweep(ctx context.Context) (more bool, err error) {
	err = s.transact(ctx, nil, func(t *transaction) {
		moreExpired := t.deleteExpired()
		more = t.deleteGarbage() || moreExpired
	})
	return more, err
}

// deleteExpired deletes some expired keys, and reports whether there may be more.
func (t *transaction) deleteExpired() (more bool) {
	var metaKeys []string
	for _, pair := range t.scan(span{expiryPrefix, expiryKey(t.now, "")}, ascending, sweptKeys) {
		metaKeys = append(metaKeys, string(pair.Key[len(expiryKey(0, "")):]))
	}
	t.readMetas(metaKeys...)
	for _, key := range metaKeys {
		t.store(t.load(key))
	}
	return len(metaKeys) == sweptKeys
}

// deleteGarbage deletes some elements of deleted collections, and reports whether there may be
// more.
func (t *transaction) deleteGarbage() (more bool) {
	left := int64(sweptElements)
	garbage := t.scan(withPrefix(garbagePrefix), ascending, sweptKeys)
	for _, g := range garbage {
		id := string(g.Key[len(garbagePrefix):])
		for _, element := range t.scan(withPrefix(elementPrefix+id), ascending, left) {
			t.delete(string(element.Key))
			left--
		}
		if left == 0 {
			return true
		}
		t.delete(string(g.Key))
	}
	return len(garbage) == sweptKeys
}
