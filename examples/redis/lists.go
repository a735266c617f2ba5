// Lists. The element at index i is stored at position meta.head + i, and a push on the left
// decrements meta.head. Accessing either end or any index therefore takes constant time. LINSERT
// and LREM rewrite the elements from one end through their last match: see cutThrough.

package main

import (
	"slices"
	"strings"
)

// side is one end of a list.
type side bool

const (
	left  side = false
	right side = true
)

// side parses a LEFT or RIGHT argument.
func (c *call) side(text string) side {
	c.refuseIf(!strings.EqualFold(text, "left") && !strings.EqualFold(text, "right"), errSyntax)
	return side(strings.EqualFold(text, "right"))
}

// elements returns count elements, starting at index first.
func (c *call) elements(o *object, first, count int64) (values []string) {
	for _, pair := range c.t.scan(span{o.position(first), o.position(first + count)}, ascending, count) {
		values = append(values, string(pair.Value))
	}
	return values
}

// push adds values to one end of a list, one at a time.
func (c *call) push(o *object, s side, values ...string) {
	for _, value := range values {
		index := o.count
		if s == left {
			o.head--
			index = 0
		}
		o.count++
		c.put(o, o.position(index), value)
	}
}

// cut removes count elements from one end.
func (c *call) cut(o *object, s side, count int64) {
	for range count {
		o.count--
		if s == right {
			c.remove(o, o.position(o.count))
		} else {
			c.remove(o, o.position(0))
			o.head++
		}
	}
}

// peek skips some elements at one end and returns up to count of the next ones, outermost first.
func (c *call) peek(o *object, s side, skip, count int64) []string {
	count = min(count, o.count-skip)
	if s == left {
		return c.elements(o, skip, count)
	}
	values := c.elements(o, o.count-skip-count, count)
	slices.Reverse(values)
	return values
}

// pop removes up to count elements from one end and returns them, outermost first.
func (c *call) pop(o *object, s side, count int64) []string {
	values := c.peek(o, s, 0, count)
	c.cut(o, s, int64(len(values)))
	return values
}

// firstSearchPage is how many elements a search reads first. Each further page is twice as large.
const firstSearchPage = 8

// cutThrough searches from one end for up to n elements equal to value, or for all of them if n is
// not positive. It removes the elements from that end through the last match, and returns them
// innermost first, which is the order in which push restores them.
func (c *call) cutThrough(o *object, s side, value string, n int64) (values []string) {
	var found, through int64 // the number of matches, and of elements through the last one
	done := func() bool { return n > 0 && found == n }
	for skip, page := int64(0), int64(firstSearchPage); skip < o.count && !done(); skip, page = skip+page, 2*page {
		for _, element := range c.peek(o, s, skip, page) {
			values = append(values, element)
			if element == value && !done() {
				found++
				through = int64(len(values))
			}
		}
	}
	// Cutting writes a pair for each match, which could exceed the transaction size limit. If it
	// takes fewer bytes, discard the list and copy the remaining elements to a new id.
	rest := o.count - through
	var kept []string
	copies := rest+1 < found
	if copies {
		kept = c.peek(o, s, through, rest)
		saved := int(found-rest) * len(o.position(0))
		for _, element := range kept {
			saved -= len(element)
		}
		copies = saved > 0
	}
	if copies {
		slices.Reverse(kept)
		c.replace(o, meta{kind: kindList, value: c.t.newID(), expiry: o.expiry})
		c.push(o, s, kept...)
	} else {
		c.cut(o, s, through)
	}
	slices.Reverse(values[:through])
	return values[:through]
}

// push returns the handler for LPUSH and LPUSHX, or for RPUSH and RPUSHX. The commands ending in X
// push only to an existing list.
func push(s side) handler {
	return func(c *call) reply {
		o := c.collection(c.args[0], kindList)
		if o.exists() || !strings.HasSuffix(c.name, "x") {
			c.push(o, s, c.args[1:]...)
		}
		return integer(o.count)
	}
}

// pop returns the handler for LPOP or RPOP. The reply is an array if a count is given, and a single
// value otherwise.
func pop(s side) handler {
	return func(c *call) reply {
		c.refuseIf(len(c.args) > 2, errArity(c.name))
		count, counted := c.optionalCount()
		switch o := c.collection(c.args[0], kindList); {
		case !counted:
			return c.firstOf(c.pop(o, s, 1))
		case !o.exists():
			return c.nullArray()
		default:
			return bulks(c.pop(o, s, count))
		}
	}
}

func (c *call) firstOf(values []string) reply {
	if len(values) == 0 {
		return c.null()
	}
	return bulk(values[0])
}

func lmove(c *call, from, to side) reply {
	source := c.collection(c.args[0], kindList)
	if !source.exists() {
		return c.null()
	}
	target := c.collection(c.args[1], kindList)
	values := c.pop(source, from, 1)
	c.push(target, to, values...)
	return c.firstOf(values)
}

// index parses an argument into an index from the head and reports whether it is in range. A
// negative argument counts from the tail.
func (c *call) index(o *object, text string) (int64, bool) {
	i := c.int(text)
	if i < 0 {
		i += o.count
	}
	return i, 0 <= i && i < o.count
}

func lindex(c *call) reply {
	if o := c.collection(c.args[0], kindList); o.exists() {
		if i, found := c.index(o, c.args[1]); found {
			return c.firstOf(c.elements(o, i, 1))
		}
	}
	return c.null()
}

func lset(c *call) reply {
	o := c.collection(c.args[0], kindList)
	c.refuseIf(!o.exists(), errNoSuchKey)
	i, found := c.index(o, c.args[1])
	c.refuseIf(!found, "ERR index out of range")
	c.put(o, o.position(i), c.args[2])
	return ok
}

// listRange returns the list and range specified by the arguments.
func (c *call) listRange() (o *object, first, count int64) {
	start, stop := c.int(c.args[1]), c.int(c.args[2])
	o = c.collection(c.args[0], kindList)
	first, count = indexRange(start, stop, o.count)
	return o, first, count
}

func lrange(c *call) reply { return bulks(c.elements(c.listRange())) }

func ltrim(c *call) reply {
	o, first, count := c.listRange()
	o.changed = o.exists() // as in Redis, WATCH sees a change even if nothing is removed
	c.cut(o, left, first)
	c.cut(o, right, o.count-count)
	return ok
}

func linsert(c *call) reply {
	after := strings.EqualFold(c.args[1], "after")
	c.refuseIf(!after && !strings.EqualFold(c.args[1], "before"), errSyntax)
	o := c.collection(c.args[0], kindList)
	if !o.exists() {
		return integer(0)
	}
	values := c.cutThrough(o, left, c.args[2], 1) // the pivot comes first
	if len(values) == 0 {
		return integer(-1) // Redis's reply if the pivot element isn't in the list
	}
	i := 1
	if after {
		i = 0
	}
	c.push(o, left, slices.Insert(values, i, c.args[3])...)
	return integer(o.count)
}

// lrem implements LREM key n value. It removes up to |n| elements equal to value, from the head if
// n is positive and from the tail if n is negative. If n is 0, it removes all of them.
func lrem(c *call) reply {
	n := c.int(c.args[1])
	o := c.collection(c.args[0], kindList)
	from := left
	if n < 0 {
		from, n = right, -n
	}
	before := o.count
	values := c.cutThrough(o, from, c.args[2], n)
	c.push(o, from, slices.DeleteFunc(values, func(value string) bool { return value == c.args[2] })...)
	return integer(before - o.count)
}
