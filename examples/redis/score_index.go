// How a sorted set is stored. Each member is two pairs: a field holding its score, and an entry in
// an index ordered by score and member. The index doesn't store ranks: see rank_tree.go.
//
// The meta pair records the first and the last entry. A set that is used as a queue leaves a trail
// of deleted entries beyond them, and each ZPOPMIN would otherwise have to pass over that trail.

package main

import (
	"math"
	"slices"
)

// decodeScore is the inverse of encodeScore.
func decodeScore(encoded string) float64 {
	bits := decodeInt([]byte(encoded))
	if bits < 0 {
		return -math.Float64frombits(uint64(-bits))
	}
	return math.Float64frombits(uint64(bits))
}

// member is a member with its encoded score.
type member struct{ score, name string }

// entry returns the member's key in the index, without the index's prefix.
func (m member) entry() string { return m.score + m.name }

func (o *object) indexKey(m member) string { return o.scorePrefix() + m.entry() }

// members returns up to limit members from a span of the index, in direction d.
func (c *call) members(o *object, s span, d direction, limit int64) (members []member) {
	if o.first != "" {
		s = s.from(o.scorePrefix() + o.first)
		s.end = min(s.end, withPrefix(o.scorePrefix()+o.last).end)
	}
	for _, pair := range c.t.scan(s, d, min(limit, o.count)) {
		entry := string(pair.Key[len(o.scorePrefix()):])
		members = append(members, member{score: entry[:8], name: entry[8:]})
	}
	return members
}

// addEntry adds a member to the index. The member must already have its field.
func (c *call) addEntry(o *object, m member) {
	c.put(o, o.indexKey(m), "")
	o.indexChanges = append(o.indexChanges, indexChange{o.indexKey(m), 1})
	switch {
	case o.count == 1:
		o.first, o.last = m.entry(), m.entry()
	case o.first != "":
		o.first, o.last = min(o.first, m.entry()), max(o.last, m.entry())
	}
}

// removeEntry removes a member from the index. The caller must then call findEnds.
func (c *call) removeEntry(o *object, m member) {
	c.remove(o, o.indexKey(m))
	o.indexChanges = append(o.indexChanges, indexChange{o.indexKey(m), -1})
}

func (c *call) removeMembers(o *object, members []member) {
	for _, m := range members {
		c.removeField(o, m.name)
		c.removeEntry(o, m)
	}
	c.findEnds(o, members)
}

// findEnds updates o.first and o.last after the entries of some members have been deleted.
func (c *call) findEnds(o *object, deleted []member) {
	end := func(old string, d direction) string {
		wasDeleted := slices.ContainsFunc(deleted, func(m member) bool { return old == "" || old == m.entry() })
		if !wasDeleted || o.count == 0 {
			return old
		}
		outermost := c.members(o, withPrefix(o.scorePrefix()), d, 1)
		if len(outermost) == 0 { // the transaction has failed
			return old
		}
		return outermost[0].entry()
	}
	o.first, o.last = end(o.first, ascending), end(o.last, descending)
}
