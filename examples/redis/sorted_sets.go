// The commands for sorted sets. score_index.go describes how they are stored.

package main

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
)

// membersReply returns the members, optionally alternating with their scores. If paired is true,
// each member and its score form a separate array.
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

// zaddArguments returns the options, scores and members passed to ZADD or ZINCRBY. The options are:
//
//	nx, xx   only add new members; only update existing members
//	gt, lt   update a score only if the new one is greater; only if it is less
//	ch       count changed members in the reply, not just new ones
//	incr     add to the score and reply with the new score
func (c *call) zaddArguments() (has map[string]bool, scores []float64, names []string) {
	has = map[string]bool{"incr": c.name == "zincrby"}
	args := c.args[1:]
	for len(args) > 0 && slices.Contains([]string{"nx", "xx", "gt", "lt", "ch", "incr"}, strings.ToLower(args[0])) {
		has[strings.ToLower(args[0])] = true
		args = args[1:]
	}
	c.refuseIf(len(args) == 0 || len(args)%2 != 0, errSyntax)
	c.refuseIf(has["nx"] && has["xx"], "ERR XX and NX options at the same time are not compatible")
	compares := has["gt"] || has["lt"]
	comparesBothWays := has["gt"] && has["lt"]
	c.refuseIf((has["nx"] && compares) || comparesBothWays,
		"ERR GT, LT, and/or NX options at the same time are not compatible")
	c.refuseIf(has["incr"] && len(args) > 2, "ERR INCR option supports a single increment-element pair")
	for i := 1; i < len(args); i += 2 {
		scores = append(scores, c.score(args[i-1]))
		names = append(names, args[i])
	}
	return has, scores, names
}

// zadd implements ZADD and ZINCRBY.
func zadd(c *call) reply {
	has, scores, names := c.zaddArguments()
	o := c.collection(c.args[0], kindSortedSet)
	known := c.getFields(o, names...)
	counted := 0          // the reply without INCR
	lastScore := c.null() // the reply with INCR
	var moved []member    // with their old scores
	for i, name := range names {
		score := scores[i]
		oldEncoded, found := known[name]
		if found && has["nx"] || !found && has["xx"] {
			continue
		}
		if found {
			old := decodeScore(oldEncoded)
			if has["incr"] {
				score += old
			}
			c.refuseIf(math.IsNaN(score), "ERR resulting score is not a number (NaN)")
			failsGT := has["gt"] && score <= old
			failsLT := has["lt"] && score >= old
			if failsGT || failsLT {
				continue
			}
		}
		lastScore = c.double(score)
		if encodeScore(score) == oldEncoded {
			continue // the score is unchanged
		}

		// Write the field and move the member's index entry.
		if found {
			moved = append(moved, member{oldEncoded, name})
			c.removeEntry(o, member{oldEncoded, name})
		}
		c.setField(o, known, name, encodeScore(score))
		c.addEntry(o, member{encodeScore(score), name})
		if !found || has["ch"] { // CH counts changed members as well as new ones
			counted++
		}
	}
	c.findEnds(o, moved)
	if has["incr"] {
		return lastScore
	}
	return integer(counted)
}

func zrem(c *call) reply {
	o := c.collection(c.args[0], kindSortedSet)
	var members []member
	for name, score := range c.getFields(o, c.args[1:]...) {
		members = append(members, member{score, name})
	}
	c.removeMembers(o, members)
	return integer(len(members))
}

// zscore implements ZSCORE and ZMSCORE.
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
		key := o.indexKey(member{score, name})
		if d == ascending {
			return integer(c.countMembers(o, o.root(), span{o.scorePrefix(), key}))
		}
		const itself = 1
		return integer(c.countMembers(o, o.root(), o.root().from(key)) - itself)
	}
}

func zpop(d direction) handler {
	return func(c *call) reply {
		c.refuseIf(len(c.args) > 2, errSyntax)
		count, counted := c.optionalCount()
		o := c.collection(c.args[0], kindSortedSet)
		members := c.members(o, withPrefix(o.scorePrefix()), d, count)
		c.removeMembers(o, members)
		const withScores = true
		paired := c.resp3 && counted
		return c.membersReply(members, withScores, paired)
	}
}

// rangeKind says how to interpret the bounds of a range.
type rangeKind uint8

const (
	byRank rangeKind = iota
	byScore
	byLex
)

// selection is a range within a sorted set.
type selection struct {
	by            rangeKind
	direction     direction
	offset, limit int64 // how many members to skip, and the maximum to take; a negative limit means all
}

// bound is a position in the index, either before or after the entries that begin with prefix.
type bound struct {
	prefix string
	after  bool
}

// key returns the bound as a key in the cluster. base is the part of an index key that precedes
// b.prefix.
func (b bound) key(base string) string {
	if b.after {
		return withPrefix(base + b.prefix).end
	}
	return base + b.prefix
}

// Values for the upper parameter of scoreBound and lexBound.
const (
	lowerBound = false
	upperBound = true
)

// scoreBound parses "1.5" or the exclusive "(1.5". Redis is less strict here than for scores: an
// empty number means 0, and leading white space is allowed.
func (c *call) scoreBound(text string, upper bool) bound {
	text, exclusive := strings.CutPrefix(text, "(")
	text = strings.TrimLeft(cmp.Or(text, "0"), " \t\r\n\v\f")
	text, _, valid := goFloat(text)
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

// bounds parses the scores or names in the second and third arguments.
func (c *call) bounds(s selection) (low, high bound) {
	from, to := c.args[1], c.args[2]
	if s.direction == descending {
		from, to = to, from // these commands take the upper bound first
	}
	if s.by == byScore {
		return c.scoreBound(from, lowerBound), c.scoreBound(to, upperBound)
	}
	return c.lexBound(from, lowerBound), c.lexBound(to, upperBound)
}

// between returns the span of the index between two bounds, and reports whether there is one. The
// index is ordered by name only if all members have the same score.
func (c *call) between(o *object, by rangeKind, low, high bound) (s span, ordered bool) {
	base := o.scorePrefix()
	if by == byLex {
		first := c.members(o, withPrefix(base), ascending, 1)
		last := c.members(o, withPrefix(base), descending, 1)
		if len(first) == 0 || len(last) == 0 { // the set is empty, or the transaction has failed
			return span{}, true
		}
		if first[0].score != last[0].score {
			return span{}, false
		}
		base += first[0].score
	}
	return span{low.key(base), high.key(base)}, true
}

// selectMembers returns the sorted set named by the first argument, and its members between the
// bounds in the second and third arguments. s says how to interpret the bounds.
func (c *call) selectMembers(s selection) (*object, []member) {
	if s.by == byRank {
		start, stop := c.int(c.args[1]), c.int(c.args[2])
		o := c.collection(c.args[0], kindSortedSet)
		offset, limit := indexRange(start, stop, o.count)
		return o, c.membersByRank(o, s.direction, offset, limit)
	}

	low, high := c.bounds(s)
	o := c.collection(c.args[0], kindSortedSet)
	if s.limit < 0 || s.limit > o.count {
		s.limit = o.count
	}
	if s.offset < 0 || s.offset >= o.count {
		return o, nil
	}
	selected, ordered := c.between(o, s.by, low, high)
	if !ordered {
		all := c.members(o, withPrefix(o.scorePrefix()), s.direction, o.count)
		return o, walkByLex(all, low, high, s)
	}
	members := c.members(o, selected, s.direction, s.offset+s.limit)
	return o, members[min(int(s.offset), len(members)):]
}

// walkByLex selects a range of names from a sorted set whose scores differ. The first argument
// holds all of the set's members, in the direction given by s.
//
// The names in such a set are not sorted, and Redis doesn't guarantee any particular result.
// walkByLex does what Redis does for a small set. The near bound is the one the walk starts from,
// and the far bound is the other one. The walk begins at the first member within the near bound and
// stops before the first member beyond the far bound.
func walkByLex(members []member, low, high bound, s selection) []member {
	const base = "." // any prefix works, but bound.key needs a non-empty one
	near := func(m member) bool { return base+m.name >= low.key(base) }
	far := func(m member) bool { return base+m.name < high.key(base) }
	if s.direction == descending {
		near, far = far, near
	}
	start := slices.IndexFunc(members, near)
	if start < 0 || !far(members[start]) {
		return nil
	}
	// Redis also treats the range as empty if it appears to lie before the first member or after
	// the last.
	if !far(members[0]) || !near(members[len(members)-1]) {
		return nil
	}
	members = members[min(start+int(s.offset), len(members)):]
	end := 0
	for end < min(len(members), int(s.limit)) && far(members[end]) {
		end++
	}
	return members[:end]
}

// zrange returns the handler for ZRANGE or one of its older forms, such as ZREVRANGEBYSCORE. The
// older forms have a fixed range kind and direction. Only ZRANGE has options to change them.
func zrange(by rangeKind, d direction) handler {
	return func(c *call) reply {
		s := selection{by: by, direction: d, limit: -1}
		withScores := false
		modern := c.name == "zrange"
		for i := 3; i < len(c.args); i++ { // the options follow the key and the two bounds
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
		s := selection{by: by, limit: -1}
		low, high := c.bounds(s)
		o := c.collection(c.args[0], kindSortedSet)
		if selected, ordered := c.between(o, by, low, high); ordered {
			return integer(c.countMembers(o, o.root(), selected))
		}
		_, members := c.selectMembers(s)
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
