// Sorted sets. Each member has two pairs: a field with its score, and an entry of an index that is
// ordered by score and member. The index has no ranks, so finding a rank takes as long as the
// members before it.

package main

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
)

// encodeScore returns 8 bytes that are ordered as the scores are.
func encodeScore(f float64) string {
	bits := int64(math.Float64bits(math.Abs(f)))
	if f < 0 {
		bits = -bits
	}
	return encodeInt(bits)
}

func decodeScore(encoded string) float64 {
	bits := decodeInt([]byte(encoded))
	if bits < 0 {
		return -math.Float64frombits(uint64(-bits))
	}
	return math.Float64frombits(uint64(bits))
}

// member is a member with its encoded score.
type member struct{ score, name string }

func (o *object) indexKey(m member) string { return o.scorePrefix() + m.score + m.name }

// members returns the first members of a span of the index.
func (c *call) members(o *object, s span, d direction, limit int64) (members []member) {
	for _, pair := range c.t.scan(s, d, min(limit, o.count)) {
		entry := string(pair.Key[len(o.scorePrefix()):])
		members = append(members, member{entry[:8], entry[8:]})
	}
	return members
}

func (c *call) removeMembers(o *object, members []member) {
	for _, m := range members {
		c.removeField(o, m.name)
		c.remove(o, o.indexKey(m))
	}
}

// membersReply returns members, or members and their scores in turn. With paired, each member and
// its score are an array of their own.
func (c *call) membersReply(members []member, withScores, paired bool) reply {
	var items []reply
	for _, m := range members {
		switch {
		case !withScores:
			items = append(items, bulk(m.name))
		case paired:
			items = append(items, array(bulk(m.name), c.double(decodeScore(m.score))))
		default:
			items = append(items, bulk(m.name), c.double(decodeScore(m.score)))
		}
	}
	return array(items...)
}

// zaddArguments returns the options of ZADD or ZINCRBY, and their scores and members.
func (c *call) zaddArguments() (has map[string]bool, scores []float64, names []string) {
	has = map[string]bool{"incr": c.name == "zincrby"}
	args := c.args[1:]
	for len(args) > 0 && slices.Contains([]string{"nx", "xx", "gt", "lt", "ch", "incr"}, strings.ToLower(args[0])) {
		has[strings.ToLower(args[0])] = true
		args = args[1:]
	}
	c.refuseIf(len(args) == 0 || len(args)%2 != 0, errSyntax)
	c.refuseIf(has["nx"] && has["xx"], "ERR XX and NX options at the same time are not compatible")
	c.refuseIf((has["nx"] && (has["gt"] || has["lt"])) || (has["gt"] && has["lt"]),
		"ERR GT, LT, and/or NX options at the same time are not compatible")
	c.refuseIf(has["incr"] && len(args) > 2, "ERR INCR option supports a single increment-element pair")
	for i := 1; i < len(args); i += 2 {
		scores = append(scores, c.score(args[i-1]))
		names = append(names, args[i])
	}
	return has, scores, names
}

// zadd is ZADD and ZINCRBY.
func zadd(c *call) reply {
	has, scores, names := c.zaddArguments()
	o := c.collection(c.args[0], kindSortedSet)
	known := c.getFields(o, names...)
	counted := 0
	lastScore := c.null()
	for i, name := range names {
		score := scores[i]
		encoded, found := known[name]
		if (found && has["nx"]) || (!found && has["xx"]) {
			continue
		}
		if found {
			old := decodeScore(encoded)
			if has["incr"] {
				score += old
			}
			c.refuseIf(math.IsNaN(score), "ERR resulting score is not a number (NaN)")
			if (has["gt"] && score <= old) || (has["lt"] && score >= old) {
				continue
			}
		}
		lastScore = c.double(score)
		if encodeScore(score) == encoded {
			continue
		}
		if found {
			c.remove(o, o.indexKey(member{encoded, name}))
		}
		c.setField(o, known, name, encodeScore(score))
		c.put(o, o.indexKey(member{encodeScore(score), name}), "")
		if !found || has["ch"] {
			counted++
		}
	}
	if has["incr"] {
		return lastScore
	}
	return integer(counted)
}

func zrem(c *call) reply {
	o := c.collection(c.args[0], kindSortedSet)
	found := c.getFields(o, c.args[1:]...)
	for name, score := range found {
		c.removeMembers(o, []member{{score, name}})
	}
	return integer(len(found))
}

// zscore is ZSCORE and ZMSCORE.
func zscore(c *call) reply {
	known := c.getFields(c.collection(c.args[0], kindSortedSet), c.args[1:]...)
	var scores []reply
	for _, name := range c.args[1:] {
		if score, found := known[name]; found {
			scores = append(scores, c.double(decodeScore(score)))
		} else {
			scores = append(scores, c.null())
		}
	}
	if c.name == "zscore" {
		return scores[0]
	}
	return array(scores...)
}

func zrank(d direction) handler {
	return func(c *call) reply {
		o := c.collection(c.args[0], kindSortedSet)
		name := c.args[1]
		score, found := c.getFields(o, name)[name]
		if !found {
			return c.null()
		}
		lower := span{o.scorePrefix(), o.indexKey(member{score, name})}
		before := int64(len(c.members(o, lower, ascending, o.count)))
		if d == descending {
			return integer(o.count - 1 - before)
		}
		return integer(before)
	}
}

func zpop(d direction) handler {
	return func(c *call) reply {
		c.refuseIf(len(c.args) > 2, errSyntax)
		count, counted := c.optionalCount()
		o := c.collection(c.args[0], kindSortedSet)
		members := c.members(o, withPrefix(o.scorePrefix()), d, count)
		c.removeMembers(o, members)
		return c.membersReply(members, true, c.resp3 && counted)
	}
}

// rangeKind says what the two bounds of a range are.
type rangeKind uint8

const (
	byRank rangeKind = iota
	byScore
	byLex
)

// selection is a range of a sorted set.
type selection struct {
	by            rangeKind
	direction     direction
	offset, limit int64 // a negative limit is none
}

// bound is a place in the index: before the entries that begin with prefix, or after them.
type bound struct {
	prefix string
	after  bool
}

func (b bound) key(base string) string {
	if b.after {
		return withPrefix(base + b.prefix).end
	}
	return base + b.prefix
}

// scoreBound parses "1.5" or the exclusive "(1.5". Redis is less strict here than for scores.
func (c *call) scoreBound(text string, upper bool) bound {
	text, exclusive := strings.CutPrefix(text, "(")
	text, _, valid := goFloat(strings.TrimLeft(cmp.Or(text, "0"), " \t\r\n\v\f"))
	c.refuseIf(!valid, "ERR min or max is not a float")
	score, _ := strconv.ParseFloat(text, 64)
	// An exclusive lower bound and an inclusive upper bound lie after the entries with this score.
	return bound{prefix: encodeScore(score), after: exclusive != upper}
}

// lexBound parses "[a", the exclusive "(a", or "-" and "+" for the two ends.
func (c *call) lexBound(text string, upper bool) bound {
	switch {
	case text == "-" || text == "+":
		return bound{after: text == "+"}
	case text == "" || (text[0] != '(' && text[0] != '['):
		c.refuse("ERR min or max not valid string range item")
		return bound{}
	case (text[0] == '(') != upper: // an exclusive lower or an inclusive upper bound: just after the name
		return bound{prefix: text[1:] + "\x00"}
	}
	return bound{prefix: text[1:]}
}

// selectMembers returns the sorted set that the first argument names, and its members between the
// next two.
func (c *call) selectMembers(s selection) (*object, []member) {
	from, to := c.args[1], c.args[2]
	if s.direction == descending && s.by != byRank {
		from, to = to, from
	}
	var start, stop int64
	low, high := bound{}, bound{after: true}
	switch s.by {
	case byRank:
		start, stop = c.int(from), c.int(to)
	case byScore:
		low = c.scoreBound(from, false)
		high = c.scoreBound(to, true)
	case byLex:
		low = c.lexBound(from, false)
		high = c.lexBound(to, true)
	}
	o := c.collection(c.args[0], kindSortedSet)
	base := o.scorePrefix()
	if s.by == byRank {
		s.offset, s.limit = indexRange(start, stop, o.count)
	}
	if s.limit < 0 || s.limit > o.count {
		s.limit = o.count
	}
	if s.offset < 0 || s.offset >= o.count {
		return o, nil
	}
	if s.by == byLex {
		first := c.members(o, withPrefix(base), ascending, 1)
		last := c.members(o, withPrefix(base), descending, 1)
		if len(first) == 0 || len(last) == 0 { // the transaction has failed
			return o, nil
		}
		if first[0].score != last[0].score {
			return o, walkByLex(c.members(o, withPrefix(base), s.direction, o.count), low, high, s)
		}
		base += first[0].score
	}
	members := c.members(o, span{low.key(base), high.key(base)}, s.direction, s.offset+s.limit)
	return o, members[min(int(s.offset), len(members)):]
}

// walkByLex selects from all members, which are in the direction of s, if their scores differ. Then
// the names are not sorted, and Redis promises nothing. We do what it does with a small set: begin
// at the first member within the near bound, and end at the first one beyond the far bound.
func walkByLex(members []member, low, high bound, s selection) []member {
	const base = "." // a bound needs one
	near := func(m member) bool { return base+m.name >= low.key(base) }
	far := func(m member) bool { return base+m.name < high.key(base) }
	if s.direction == descending {
		near, far = far, near
	}
	start := slices.IndexFunc(members, near)
	if start < 0 || !far(members[start]) || !far(members[0]) || !near(members[len(members)-1]) {
		return nil
	}
	members = members[min(start+int(s.offset), len(members)):]
	end := 0
	for end < min(len(members), int(s.limit)) && far(members[end]) {
		end++
	}
	return members[:end]
}

// zrange returns ZRANGE or one of its older forms. Only ZRANGE takes its kind and direction from
// options.
func zrange(by rangeKind, d direction) handler {
	return func(c *call) reply {
		s := selection{by: by, direction: d, limit: -1}
		withScores := false
		modern := c.name == "zrange"
		for i := 3; i < len(c.args); i++ {
			switch option := strings.ToLower(c.args[i]); {
			case option == "withscores":
				withScores = true
			case option == "limit" && i+2 < len(c.args):
				s.offset = c.int(c.args[i+1])
				s.limit = c.int(c.args[i+2])
				i += 2
			case option == "rev" && modern && s.direction == ascending:
				s.direction = descending
			case option == "byscore" && modern && s.by == byRank:
				s.by = byScore
			case option == "bylex" && modern && s.by == byRank:
				s.by = byLex
			default:
				c.refuse(errSyntax)
			}
		}
		c.refuseIf(s.limit != -1 && s.by == byRank,
			errSyntax+", LIMIT is only supported in combination with either BYSCORE or BYLEX")
		c.refuseIf(withScores && s.by == byLex, errSyntax+", WITHSCORES not supported in combination with BYLEX")
		_, members := c.selectMembers(s)
		return c.membersReply(members, withScores, c.resp3)
	}
}

func zcount(by rangeKind) handler {
	return func(c *call) reply {
		_, members := c.selectMembers(selection{by: by, limit: -1})
		return integer(len(members))
	}
}

func zremRange(by rangeKind) handler {
	return func(c *call) reply {
		o, members := c.selectMembers(selection{by: by, limit: -1})
		c.removeMembers(o, members)
		return integer(len(members))
	}
}
