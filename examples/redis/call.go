// What a command works with: its arguments, its keys, and their fields.
//
// Each Redis key has one meta pair in the cluster, stored under its meta key (see layout.go). A
// command works on an object, which is an in-memory copy of a meta pair.

package main

// Redis's errors. Clients match on their text.
const (
	errSyntax     = "ERR syntax error"
	errWrongType  = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errNotInteger = "ERR value is not an integer or out of range"
	errNotFloat   = "ERR value is not a valid float"
	errNoSuchKey  = "ERR no such key"
)

// call is one command in a transaction.
//
// A command refuses to run by calling refuse with an error message. The first refusal becomes the
// reply, and all later writes in the call are no-ops, so a handler doesn't have to return after
// each check. It only has to make its checks in the same order as Redis, and before its first
// write.
type call struct {
	t *transaction
	*options
	name string
	args []string // excluding the name

	objects map[string]*object // the keys the command has looked up, by meta key
	refusal string             // the text of the first refusal, or ""
}

func (t *transaction) newCall(opts *options) *call {
	return &call{t: t, options: opts, objects: map[string]*object{}}
}

// run executes a command and returns its reply.
func (c *call) run(req request) reply {
	c.name, c.args = req.name, req.args
	if keys := req.keyArgs(); len(keys) > 1 {
		// Prefetch the meta pairs for all keys in one round trip.
		for i, key := range keys {
			keys[i] = keysOf(c.db).key(key) // its meta key
		}
		c.t.readMetas(keys...)
	}
	answer := req.run(c)
	if c.refusal != "" {
		return errorReply(c.refusal)
	}
	c.save()
	return answer
}

// save writes the rank trees and meta pairs of the keys the command has changed.
func (c *call) save() {
	for _, o := range c.objects {
		if len(o.indexChanges) > 0 {
			c.updateTree(o)
		}
		if o.changed {
			c.t.store(o)
		}
	}
}

// refuse sets the reply to the error text, unless there was an earlier refusal. It returns an empty
// value only so that a handler can write "return c.refuse(text)".
func (c *call) refuse(text string) reply {
	if c.refusal == "" {
		c.refusal = text
	}
	return ""
}

// refuseIf refuses the command if condition is true.
func (c *call) refuseIf(condition bool, text string) {
	if condition {
		c.refuse(text)
	}
}

// replyForEach returns an array with one item for each name. Names may repeat, so a short command
// can ask for a huge reply, and the size has to be checked along the way.
func (c *call) replyForEach(names []string, item func(name string) reply) reply {
	items := make([]reply, len(names))
	bytes := 0
	for i, name := range names {
		items[i] = item(name)
		if bytes += len(items[i]); !c.t.hasRoom(bytes) {
			return ""
		}
	}
	return array(items...)
}

// lookup returns the object for a Redis key of any kind, even a missing key. Within one call, it
// returns the same object for the same key.
func (c *call) lookup(key string) *object { return c.object(keysOf(c.db).key(key)) }

func (c *call) object(metaKey string) *object {
	if c.objects[metaKey] == nil {
		c.objects[metaKey] = c.t.load(metaKey)
	}
	return c.objects[metaKey]
}

// lookupString is like lookup, but the key must be a string or missing. It refuses a collection.
func (c *call) lookupString(key string) *object {
	o := c.lookup(key)
	isCollection := o.count > 0
	c.refuseIf(isCollection, errWrongType)
	return o
}

// collection is like lookup, but expects a collection of kind k and refuses any other kind. For a
// missing key, it returns an empty collection with a new id, which is stored only if the command
// adds an element.
func (c *call) collection(key string, k kind) *object {
	o := c.lookup(key)
	switch {
	case o.kind == k:
	case o.exists():
		c.refuse(errWrongType)
		return &object{}
	default:
		o.meta = meta{kind: k, value: c.t.newID()}
	}
	return o
}

// replace gives a key a new value of any kind. The zero meta deletes the key.
func (c *call) replace(o *object, m meta) {
	if c.refusal == "" && (o.exists() || m.kind != kindNone) {
		c.t.discard(o.meta)
		o.meta = m
		o.changed = true
	}
}

// put writes a collection element.
func (c *call) put(o *object, key, value string) {
	if c.refusal == "" {
		o.changed = true
		c.t.set(key, value)
	}
}

// remove deletes a collection element.
func (c *call) remove(o *object, key string) {
	if c.refusal == "" {
		o.changed = true
		c.t.delete(key)
	}
}

// getFields reads the named fields of a hash, or members of a set or sorted set. It returns the
// values by name, omitting names that don't exist.
func (c *call) getFields(o *object, names ...string) map[string]string {
	found := map[string]string{}
	if o.count == 0 {
		return found
	}
	names = distinct(names)
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = o.fields().key(name)
	}
	for i, value := range c.t.get(keys...) {
		if value != nil {
			found[names[i]] = string(value)
		}
	}
	return found
}

// allFields returns all fields or members with their values.
func (c *call) allFields(o *object) map[string]string {
	found := map[string]string{}
	for _, pair := range c.t.scan(o.fields().from(0), ascending, o.count) {
		found[o.fields().name(pair.Key)] = string(pair.Value)
	}
	return found
}

// setField writes a field or member and counts it if it is new. The known map must come from a
// getFields call that requested this name. setField adds the new value to that map.
func (c *call) setField(o *object, known map[string]string, name, value string) {
	if _, found := known[name]; !found {
		o.count++
	}
	known[name] = value
	c.put(o, o.fields().key(name), value)
}

// removeField deletes an existing field or member.
func (c *call) removeField(o *object, name string) {
	o.count--
	c.remove(o, o.fields().key(name))
}

// length returns the handler that counts the elements of a collection: HLEN, SCARD, LLEN or ZCARD.
func length(k kind) handler {
	return func(c *call) reply { return integer(c.collection(c.args[0], k).count) }
}

// hasField returns the handler for HEXISTS or SISMEMBER.
func hasField(k kind) handler {
	return func(c *call) reply {
		found := c.getFields(c.collection(c.args[0], k), c.args[1])
		return integer(len(found))
	}
}

// removeFields returns the handler for HDEL or SREM.
func removeFields(k kind) handler {
	return func(c *call) reply {
		o := c.collection(c.args[0], k)
		found := c.getFields(o, c.args[1:]...)
		for name := range found {
			c.removeField(o, name)
		}
		return integer(len(found))
	}
}
