// Lists. The element at index i is stored at position meta.head + i, and a push on the left
// decrements meta.head. Accessing either end or any index therefore takes constant time, and only
// LINSERT and LREM rewrite the list.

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

// pop removes up to count elements from one end and returns them, outermost first.
func (c *call) pop(o *object, s side, count int64) (values []string) {
	count = min(count, o.count)
	if s == left {
		values = c.elements(o, 0, count)
	} else {
		values = c.elements(o, o.count-count, count)
		slices.Reverse(values)
	}
	c.cut(o, s, count)
	return values
}

// rewrite replaces a list's elements but keeps its expiry.
func (c *call) rewrite(o *object, values []string) {
	c.replace(o, meta{kind: kindList, value: c.t.newID(), expiry: o.expiry})
	c.push(o, right, values...)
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
	values := c.elements(o, 0, o.count)
	i := slices.Index(values, c.args[2])
	if i < 0 {
		return integer(-1) // Redis's reply if the pivot element isn't in the list
	}
	if after {
		i++
	}
	c.rewrite(o, slices.Insert(values, i, c.args[3]))
	return integer(o.count)
}

// lrem implements LREM key n value. It removes up to |n| elements equal to value, from the head if
// n is positive and from the tail if n is negative. If n is 0, it removes all of them.
func lrem(c *call) reply {
	n := c.int(c.args[1])
	o := c.collection(c.args[0], kindList)
	values := c.elements(o, 0, o.count)
	removed := int64(0)
	if n < 0 {
		slices.Reverse(values)
	}
	var kept []string
	for _, value := range values {
		reachedLimit := n != 0 && (removed == n || removed == -n)
		if value == c.args[2] && !reachedLimit {
			removed++
		} else {
			kept = append(kept, value)
		}
	}
	if n < 0 {
		slices.Reverse(kept)
	}
	if removed > 0 {
		c.rewrite(o, kept)
	}
	return integer(removed)
}
