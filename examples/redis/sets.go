// Sets: hashes whose fields have no values.

package main

import (
	"cmp"
	"maps"
	"slices"
)

func sadd(c *call) reply {
	return integer(c.addMembers(c.collection(c.args[0], kindSet), c.args[1:]...))
}

// addMembers adds members to a set and returns how many were new.
func (c *call) addMembers(o *object, members ...string) int64 {
	before := o.count
	known := c.getFields(o, members...)
	for _, member := range members {
		if _, found := known[member]; !found {
			c.setField(o, known, member, "")
		}
	}
	return o.count - before
}

func smisMember(c *call) reply {
	known := c.getFields(c.collection(c.args[0], kindSet), c.args[1:]...)
	return c.replyForEach(c.args[1:], func(member string) reply {
		_, found := known[member]
		return boolean(found)
	})
}

// spop removes random members. Members are stored in hash order, so it takes the ones that follow a
// random hash. The hash of a new id serves as the random number.
func spop(c *call) reply {
	c.refuseIf(len(c.args) > 2, errSyntax)
	count, counted := c.optionalCount()
	o := c.collection(c.args[0], kindSet)
	count = min(count, o.count)
	tail := o.fields().from(hashOf(c.t.newID()))
	pairs := c.t.scan(tail, ascending, count)
	head := span{string(o.fields()), tail.start} // if the tail has too few, wrap around to the start
	lacking := count - int64(len(pairs))
	pairs = append(pairs, c.t.scan(head, ascending, lacking)...)
	var members []string
	for _, pair := range pairs {
		members = append(members, o.fields().name(pair.Key))
		c.removeField(o, o.fields().name(pair.Key))
	}
	if counted {
		return c.asSet(bulks(members))
	}
	return c.firstOf(members)
}

func smove(c *call) reply {
	from := c.collection(c.args[0], kindSet)
	member := c.args[2]
	if !from.exists() {
		return integer(0)
	}
	to := c.collection(c.args[1], kindSet)
	found := len(c.getFields(from, member)) > 0
	if found && from != to {
		c.removeField(from, member)
		c.addMembers(to, member)
	}
	return boolean(found)
}

// setOperation returns the members of a combination of sets.
type setOperation func(c *call, sets []*object) map[string]string

func union(c *call, sets []*object) map[string]string {
	members := map[string]string{}
	for _, set := range sets {
		maps.Copy(members, c.allFields(set))
	}
	return members
}

// intersection reads only the smallest set in full.
func intersection(c *call, sets []*object) map[string]string {
	slices.SortStableFunc(sets, func(a, b *object) int { return cmp.Compare(a.count, b.count) })
	members := c.allFields(sets[0])
	for _, set := range sets[1:] {
		members = c.getFields(set, sortedNames(members)...)
	}
	return members
}

func difference(c *call, sets []*object) map[string]string {
	members := c.allFields(sets[0])
	for _, set := range sets[1:] {
		var unwanted map[string]string
		if set.count < int64(len(members)) {
			unwanted = c.allFields(set)
		} else {
			unwanted = c.getFields(set, sortedNames(members)...)
		}
		for member := range unwanted {
			delete(members, member)
		}
	}
	return members
}

func (c *call) combineSets(keys []string, op setOperation) []string {
	sets := make([]*object, len(keys))
	for i, key := range keys {
		sets[i] = c.collection(key, kindSet)
	}
	return sortedNames(op(c, sets))
}

// combine returns the handler for SUNION, SINTER or SDIFF. SMEMBERS is the union of a single set.
func combine(op setOperation) handler {
	return func(c *call) reply { return c.asSet(bulks(c.combineSets(c.args, op))) }
}

// combineAndStore returns the handler for SUNIONSTORE, SINTERSTORE or SDIFFSTORE. The first
// argument is the destination, whose old value is deleted regardless of its kind.
func combineAndStore(op setOperation) handler {
	return func(c *call) reply {
		members := c.combineSets(c.args[1:], op)
		c.replace(c.lookup(c.args[0]), meta{})
		destination := c.collection(c.args[0], kindSet)
		return integer(c.addMembers(destination, members...))
	}
}
