// The sweeper reclaims the space used by deleted and expired keys. No reply depends on it, because
// commands already treat such keys as missing. Every front runs a sweeper. Its steps are ordinary
// transactions, so at worst two sweepers conflict and one retries.

package main

import "context"

// Limits for one step. Steps are small so that they don't delay commands.
const (
	sweptKeys     = 64
	sweptElements = 512
)

// sweepPosition is where the sweeper's next step begins. The zero value is the start of a pass.
//
// A deleted pair stays in the cluster until its versions are collected, and a scan has to pass over
// it. If each step began at the start, a pass would therefore take quadratic time.
type sweepPosition struct {
	expiry  string // a key in the expiry index
	garbage string // a collection's garbage key
	element string // the key of one of that collection's elements, or of an earlier element
}

// Sweep implements front.Server. It must not be called concurrently.
func (s *server) Sweep(ctx context.Context) (more bool, err error) {
	var next sweepPosition
	err = s.transact(ctx, nil, func(t *transaction) {
		next = s.swept
		moreExpired := t.deleteExpired(&next)
		more = t.deleteGarbage(&next) || moreExpired
	})
	switch {
	case err != nil: // repeat the step
	case more:
		s.swept = next
	default:
		s.swept = sweepPosition{}
	}
	return more, err
}

// deleteExpired deletes some expired keys, advances at, and reports whether there may be more.
func (t *transaction) deleteExpired(at *sweepPosition) (more bool) {
	var metaKeys []string
	for _, pair := range t.scan(expiredBy(t.now).from(at.expiry), ascending, sweptKeys) {
		at.expiry = string(pair.Key)
		metaKeys = append(metaKeys, expiringKey(pair.Key))
	}
	t.deleteIfExpired(metaKeys)
	return len(metaKeys) == sweptKeys
}

func (t *transaction) deleteIfExpired(metaKeys []string) {
	t.readMetas(metaKeys...)
	for _, key := range metaKeys {
		t.load(key) // deletes an expired key
	}
}

// deleteGarbage deletes some elements of deleted collections, advances at, and reports whether
// there may be more.
func (t *transaction) deleteGarbage(at *sweepPosition) (more bool) {
	left := int64(sweptElements) // how many more elements this step may delete
	garbage := t.scan(withPrefix(garbagePrefix).from(at.garbage), ascending, sweptKeys)
	for _, g := range garbage {
		at.garbage = string(g.Key)
		elements := withPrefix(elementPrefix + at.garbage[len(garbagePrefix):])
		for _, element := range t.scan(elements.from(at.element), ascending, left) {
			at.element = string(element.Key)
			t.delete(at.element)
			left--
		}
		if left == 0 { // the collection may have more elements, so leave it marked as garbage
			return true
		}
		t.delete(at.garbage)
	}
	return len(garbage) == sweptKeys
}
